/**
 * Notices that a running process has been *away*, so that its region may have missed logouts (ADR 9): its storage or
 * all owners were gone, its machine was suspended, or it was frozen. It has no timer, because a health check can come
 * before any timer fires. Call {@link Absences.notice} before each use of the region's phase.
 */
import { blameClockOf, type Clock } from '@sojourn/core/internal'

interface AbsenceOptions {
  readonly clock: Clock
  /** A pause counts as an absence only if it is longer than this. During a shorter one, the peers keep their links. */
  readonly linkTimeoutMs: number
  /** Returns the length of the current outage, or 0. */
  readonly outageMs: () => number
  /** Returns the length of an outage that has ended since the last call, or 0. */
  readonly takeEndedOutageMs: () => number
  readonly onAway: () => void
  readonly onReturn: (awayMs: number) => void
}

export class Absences {
  readonly #options: AbsenceOptions
  #pauseCounter: number
  /** The length of the current outage, when it was last noticed. */
  #outageMs = 0

  constructor(options: AbsenceOptions) {
    this.#options = options
    this.#pauseCounter = pauseCounterOf(options.clock)
  }

  notice(): void {
    const { clock, linkTimeoutMs, outageMs, takeEndedOutageMs, onAway, onReturn } = this.#options
    const pauseCounter = pauseCounterOf(clock)
    const gapMs = pauseCounter - this.#pauseCounter
    const pausedMs = gapMs > linkTimeoutMs ? gapMs : 0
    const awayMs = Math.max(this.#outageMs, takeEndedOutageMs()) + pausedMs
    this.#pauseCounter = pauseCounter
    this.#outageMs = outageMs()
    if (this.#outageMs > 0) onAway()
    else if (awayMs > 0) onReturn(awayMs)
  }
}

/**
 * Returns a number that grows by the length of each pause of the process. A suspension adds to it because the wall
 * clock runs on while the monotonic clock stands still. A freeze adds to it through `frozenMs`.
 */
const pauseCounterOf = (clock: Clock): number => clock.now() - clock.monotonic() + blameClockOf(clock).frozenMs
