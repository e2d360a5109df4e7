/**
 * The port on which a process accepts links from other regions. It stays open while the region moves. The processes of
 * a machine may be given the same port: one binds it, and another takes it over when that process exits.
 *
 * The process with the port relays all incoming links, so they stop if it hangs. A process on standby therefore offers
 * the port to the one that runs the shards. It does not just release it, because the two may have different addresses.
 *
 * A process that drains makes the same offer as soon as its shards have left. The relayed links end when the port closes.
 * During a handover, that is harmless, because the next owner's calls wait for a link. Seconds later, at `close`, no call
 * would wait, and both regions would confirm writes that the other lacks, as in a network partition.
 */
import { hostname } from 'node:os'
import { type Connection, type ConnectionHandler, type Listener, type Member, Task } from '@sojourn/core/internal'
import { CertificateWatch } from '@sojourn/replica'
import type { RegionSettings } from '../options.js'
import { NO_CONNECTIONS } from '../process-sockets.js'
import type { Processes } from '../shards/processes.js'

const BIND_RETRY_MS = 200
/** The same after an offer. The other processes keep trying, too, and one that won would have to cut its links again. */
const OFFERED_RETRY_MS = 5
/** How long a process leaves the port free for the one that has accepted its offer. */
const OFFER_MS = 1_000
/** How long another process may take to say whether it has the port. */
const ANSWER_TIMEOUT_MS = 1_000
/** Attempts to find the process that has the port, before we assume that another program has it. */
const MAX_ATTEMPTS = 5

/** Asks another process whether it has bound this port on this machine. */
export interface PortRequest {
  readonly linkPort: number
  readonly machine: string
  /** Asks instead whether it waits to bind the port on this host. */
  readonly offeredHost?: string | undefined
}

export type Accept = (connection: Connection) => ConnectionHandler

export class LinkPort {
  /** True while this process drains, has no shards, and has a replacement. It then leaves a free port to them. */
  isLeaving = false
  readonly #settings: RegionSettings
  readonly #accept: Accept
  readonly #onError: (error: unknown) => void
  readonly #certificates: CertificateWatch
  readonly #task: Task
  #opening: Promise<void> | undefined
  #listener: Listener | undefined
  /** The error of the last attempt, while another process or program has the port. */
  #inUseError: unknown
  /** The id of the process that has declined the port, or is being asked. */
  #offeredTo: string | undefined
  /** The process that got the latest offer, and the time until which links to it wait for its answer (monotonic). */
  #heldRelays: { readonly ownerId: string; readonly until: number } | undefined
  /** The end of the latest offer that this process has accepted (monotonic). */
  #offerEndsAt = -Infinity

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
      this.#listenAfter(this.#settings.clock.monotonic() < this.#offerEndsAt ? OFFERED_RETRY_MS : BIND_RETRY_MS)
    }
  }

  #listenAfter(delayMs: number): void {
    this.#task.after(delayMs, () => {
      if (this.isLeaving) this.#listenAfter(BIND_RETRY_MS)
      else this.#task.track(this.#listen()).catch(this.#onError)
    })
  }

  /** Answers another process's {@link checkPortOwner} or {@link offerTo}. */
  answer({ linkPort, machine, offeredHost }: PortRequest): boolean | 'wanted' {
    if (machine !== hostname() || this.address?.port !== linkPort) return false
    if (this.#listener) return true
    if (offeredHost !== this.address.host) return false
    this.#offerEndsAt = this.#settings.clock.monotonic() + OFFER_MS
    // Without a timer, an attempt is running, which schedules the next one itself.
    if (this.#task.timer) this.#listenAfter(OFFERED_RETRY_MS)
    return 'wanted'
  }

  /** Releases the port if this process has it, and the other one waits for it. */
  offerTo(owner: Member, processes: Processes): void {
    const listener = this.#listener
    if (listener === undefined || this.#offeredTo === owner.id) return
    this.#offeredTo = owner.id
    if (this.#heldRelays?.ownerId !== owner.id)
      this.#heldRelays = { ownerId: owner.id, until: this.#settings.clock.monotonic() + ANSWER_TIMEOUT_MS }
    const { host, port } = this.#settings.links.listen!
    const request: PortRequest = { linkPort: port, machine: hostname(), offeredHost: host }
    const offer = async () => {
      const answer = await processes.askOnce(owner, request, this.#task.signal).catch(() => undefined)
      if (answer !== 'wanted' && this.#heldRelays?.ownerId === owner.id)
        this.#heldRelays = { ownerId: owner.id, until: -Infinity }
      if (typeof answer === 'boolean' || this.#listener !== listener) return
      this.#offeredTo = undefined
      if (answer !== 'wanted') return
      this.#listener = undefined
      await listener.close()
      this.#listenAfter(OFFER_MS)
    }
    this.#task.track(offer()).catch(this.#onError)
  }

  /** False while the owner may be about to take the port, which would cut a link that has just opened. */
  mayRelayTo(ownerId: string): boolean {
    return this.#heldRelays?.ownerId !== ownerId || this.#settings.clock.monotonic() >= this.#heldRelays.until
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
