/**
 * The port on which a process accepts links from other regions. It stays open while the region moves. The processes of
 * a machine may be given the same port: one binds it, and another takes it over when that process exits.
 */
import { hostname } from 'node:os'
import { type Connection, type ConnectionHandler, type Listener, type Member, Task } from '@sojourn/core/internal'
import { CertificateWatch } from '@sojourn/replica'
import type { RegionSettings } from '../options.js'
import { NO_CONNECTIONS } from '../process-sockets.js'
import type { Processes } from '../routing/processes.js'

const BIND_RETRY_MS = 200
/** How long another process may take to say whether it has the port. */
const ANSWER_TIMEOUT_MS = 1_000
/** Attempts to find the process that has the port, before we assume that another program has it. */
const MAX_ATTEMPTS = 5

/** Asks another process whether it has bound this port on this machine. */
export interface PortRequest {
  readonly linkPort: number
  readonly machine: string
}

export type Accept = (connection: Connection) => ConnectionHandler

export class LinkPort {
  readonly #settings: RegionSettings
  readonly #accept: Accept
  readonly #onError: (error: unknown) => void
  readonly #certificates: CertificateWatch
  readonly #task: Task
  #opening: Promise<void> | undefined
  #listener: Listener | undefined
  /** The error of the last attempt, while another process or program has the port. */
  #inUseError: unknown

  constructor(settings: RegionSettings, accept: Accept, onError: (error: unknown) => void) {
    const { clock, links } = settings
    this.#settings = settings
    this.#accept = accept
    this.#onError = onError
    this.#task = new Task(clock)
    this.#certificates = new CertificateWatch({ certificates: links.certificates, clock, onError })
  }

  /** Undefined if this process accepts no links. */
  get address(): Listener['address'] | undefined {
    return this.#listener?.address ?? this.#settings.links.listen
  }

  /** Unauthenticated connections from other regions, and the number evicted in favor of newer ones. */
  get unauthenticated(): NonNullable<Listener['unauthenticated']> {
    return this.#listener?.unauthenticated ?? NO_CONNECTIONS
  }

  /** Binds the port, or keeps retrying while it is in use. @throws INVALID_OPTION for any other failure */
  listen(): Promise<void> {
    this.#certificates.start()
    this.#opening ??= this.#task.track(this.#listen())
    return this.#opening
  }

  async #listen(): Promise<void> {
    const { listen: address, transport, transportOptions } = this.#settings.links
    try {
      this.#listener = address && (await transport.listen(address, this.#accept, transportOptions))
      this.#inUseError = undefined
    } catch (error) {
      if (((error as Error | undefined)?.cause as NodeJS.ErrnoException | undefined)?.code !== 'EADDRINUSE') throw error
      this.#inUseError = error
      this.#task.after(BIND_RETRY_MS, () => this.#task.track(this.#listen()).catch(this.#onError))
    }
  }

  /** Answers another process's {@link checkPortOwner}. */
  ownsPort({ linkPort, machine }: PortRequest): boolean {
    return machine === hostname() && this.#listener?.address.port === linkPort
  }

  /** Checks that a port in use belongs to a process of the region. @throws INVALID_OPTION if another program has it */
  async checkPortOwner(otherMembers: () => readonly Member[], processes: Processes): Promise<void> {
    // Retry, because no process has the port while one takes it over from another.
    for (let attempt = 1; this.#inUseError !== undefined; attempt++) {
      const request: PortRequest = { linkPort: this.address!.port, machine: hostname() }
      const answers = otherMembers().map((member) => processes.askOnce(member, request).catch(() => undefined))
      const timeout = this.#task.sleep(ANSWER_TIMEOUT_MS).then(() => [undefined])
      // A process that does not answer may have the port.
      if ((await Promise.race([Promise.all(answers), timeout])).some((answer) => answer !== false)) return
      if (answers.length === 0 || attempt === MAX_ATTEMPTS) throw this.#inUseError
      await this.#task.sleep(BIND_RETRY_MS, true)
    }
  }

  async close(): Promise<void> {
    this.#certificates.close()
    await this.#task.close()
    await this.#listener?.close()
  }
}
