/** The port on which a process accepts links. It stays open while the region moves. */
import { type Connection, type ConnectionHandler, type Listener, type Member, sleep } from '@sojourn/core/internal'
import { CertificateWatch } from '@sojourn/replica'
import type { RegionSettings } from '../options.js'
import type { AnswerRequest } from '../routing/process-requests.js'
import { LinkListener, RETRY_MS } from './link-listener.js'
import { answeringPort, havePort } from './port-owner.js'

/** Questions for the owner of the port, before another program must be it. */
const MAX_ATTEMPTS = 5

export const NOBODY = { connections: 0, evicted: 0 }

export class LinkPort {
  readonly #settings: RegionSettings
  readonly #listener: LinkListener | undefined
  readonly #certificates: CertificateWatch
  #opening: Promise<void> | undefined

  constructor(
    settings: RegionSettings,
    accept: (connection: Connection) => ConnectionHandler,
    failed: (error: unknown) => void,
  ) {
    const { clock, links } = settings
    const { listen: at, transport, transportOptions, certificates } = links
    this.#settings = settings
    this.#listener = at && new LinkListener({ at, transport, transportOptions, clock, failed, accept })
    this.#certificates = new CertificateWatch({ certificates, clock, failed })
  }

  /** Undefined if this process accepts no links. */
  get address(): Listener['address'] | undefined {
    return this.#listener?.address
  }

  /** Unauthenticated connections of other regions to this process, and those closed to make room for newer ones. */
  get unauthenticated(): NonNullable<Listener['unauthenticated']> {
    return this.#listener?.unauthenticated ?? NOBODY
  }

  get certificateExpiresAt(): number | undefined {
    return this.#settings.links.certificates?.files.expiresAt
  }

  /** @throws INVALID_OPTION if it cannot listen on the address, unless another process does */
  async listen(): Promise<void> {
    this.#certificates.start()
    this.#opening ??= this.#listener?.open()
    await this.#opening
  }

  /** Answers requests of other processes. @param others answers those that are not about links */
  answering(others?: AnswerRequest): AnswerRequest {
    return answeringPort((port) => this.#listener?.has(port) === true, others)
  }

  /** @param others the other processes of the region @throws INVALID_OPTION if another program uses the port */
  async check(others: () => readonly Member[], ask: Parameters<typeof havePort>[2]): Promise<void> {
    const { clock, links } = this.#settings
    // While one process takes the port over from another one, none has it.
    for (let attempt = 1; this.#listener?.inUse !== undefined; attempt++) {
      const asked = others()
      if (await havePort(asked, links.listen!.port, ask, clock)) return
      if (asked.length === 0 || attempt === MAX_ATTEMPTS) throw this.#listener.inUse
      await sleep(clock, RETRY_MS, true)
    }
  }

  async close(): Promise<void> {
    this.#certificates.close()
    await this.#listener?.close()
  }
}
