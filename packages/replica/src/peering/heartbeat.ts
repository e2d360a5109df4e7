/** The heartbeat of a link, which measures silence, round trips and clock differences. */
import { SojournError } from '@sojourn/core/internal'
import type { Heartbeat } from '@sojourn/wire'
import type { ShownClock, TrustedClock } from '../agreement/trusted-clock.js'

export interface LinkHeartbeatOptions {
  readonly region: string
  readonly clock: TrustedClock
  readonly heartbeatMs: number
  readonly linkTimeoutMs: number
  readonly maxClockSkewMs: number
  /** The highest possible age of the peer's first message, which may have waited here while this process was paused. */
  readonly greetedMs: number
}

export class LinkHeartbeat {
  readonly #options: LinkHeartbeatOptions
  readonly #openedAt: number
  readonly #greetedAt: number
  #heardAt: number
  #beatAt: number
  /** The peer's last heartbeat, which our next one answers. */
  #last: { readonly sentAt: number; readonly at: number } | undefined
  /** The time when our last answered heartbeat was sent. */
  #echoedAt = Number.NEGATIVE_INFINITY
  #rttMs: number | undefined
  #skewMs = 0

  constructor(options: LinkHeartbeatOptions) {
    this.#options = options
    this.#openedAt = this.#heardAt = this.#beatAt = options.clock.monotonic()
    this.#greetedAt = this.#openedAt - options.greetedMs
  }

  /** The round-trip time in milliseconds; undefined before the first answer. */
  get rttMs(): number | undefined {
    return this.#rttMs
  }

  /** How far the peer's clock is ahead of ours, milliseconds. */
  get skewMs(): number {
    return this.#skewMs
  }

  /** The age of the link. */
  get ageMs(): number {
    return this.#options.clock.monotonic() - this.#openedAt
  }

  /** Called for every received frame. */
  heard(): void {
    this.#heardAt = this.#options.clock.monotonic()
  }

  /** Called at each beat. Returns true if the peer was silent for too long. */
  isSilent(): boolean {
    const { clock, heartbeatMs, linkTimeoutMs } = this.#options
    const now = clock.monotonic()
    // If this process was paused or busy, it could not read, and the peer may have sent something.
    const wasLate = now - this.#beatAt > heartbeatMs + linkTimeoutMs / 2
    this.#beatAt = now
    return now - this.#heardAt > linkTimeoutMs && !wasLate
  }

  /** The timing fields of our heartbeat. */
  beat(): Pick<Heartbeat, 'sentAt' | 'echo' | 'echoAge' | 'clock' | 'isClockSure'> {
    const { clock } = this.#options
    const now = clock.monotonic()
    return {
      sentAt: Math.round(now * 1_000),
      echo: this.#last?.sentAt ?? 0,
      echoAge: this.#last ? Math.round((now - this.#last.at) * 1_000) : 0,
      ...clock.shown(),
    }
  }

  /** @throws LINK_SKEW */
  received({ sentAt, echo, echoAge, ...shown }: Heartbeat): void {
    const now = this.#options.clock.monotonic()
    // The peer wrote it after it had received the heartbeat that it answers.
    const ageMs = echo > 0 ? Math.max(0, now - (echo + echoAge) / 1_000) : now - this.#greetedAt
    if (echo > 0) this.#rttMs = ageMs
    // A forged value only harms the peer itself, whose link would be kept.
    this.#echoedAt = Math.max(this.#echoedAt, echo / 1_000)
    this.#last = { sentAt, at: now }
    this.checkSkew(shown, ageMs)
  }

  /** True if the peer has confirmed a heartbeat that was sent after `time` on the monotonic clock. */
  answeredSince(time: number): boolean {
    return this.#echoedAt >= time
  }

  /**
   * @param theirs the peer's wall clock
   * @param ageMs the highest possible age of that value
   * @throws LINK_SKEW if the difference certainly exceeds the limit
   */
  checkSkew(theirs: ShownClock, ageMs: number): void {
    const { region, clock, maxClockSkewMs } = this.#options
    clock.heard(region, theirs, ageMs)
    const aheadMs = theirs.clock - clock.wall()
    this.#skewMs = aheadMs + ageMs / 2
    if (aheadMs > maxClockSkewMs || aheadMs + ageMs < -maxClockSkewMs)
      throw new SojournError(
        'LINK_SKEW',
        `the clock of ${region} is off by ${Math.round(this.#skewMs)} ms. The limit maxClockSkew is ${maxClockSkewMs} ms`,
      )
  }
}
