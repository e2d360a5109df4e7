/**
 * Chooses how long a process's leases last. A slow database, or a process that is short of CPU, delays each renewal.
 * That must not look like an outage, so the leases grow with the recent delays, and calls wait that much longer. Times
 * are monotonic. A longer fixed lease would delay every takeover after a crash.
 */

/**
 * A lease lasts this many times the longest recent delay of a renewal. It must cover at least two delays: that of the
 * renewal which began it, and that of the next one.
 */
const DELAYS_PER_LEASE = 6
/** The longest lease, in periods of `processes.lease`. A delay is remembered for as long. */
export const MAX_LEASE_FACTOR = 5

export class LeaseLength {
  readonly #baseMs: number
  #delayMs = 0
  #delayedAt = 0

  /** @param baseMs the option `processes.lease` */
  constructor(baseMs: number) {
    this.#baseMs = baseMs
  }

  get ms(): number {
    return Math.min(
      MAX_LEASE_FACTOR * this.#baseMs,
      Math.max(this.#baseMs, Math.ceil(DELAYS_PER_LEASE * this.#delayMs)),
    )
  }

  /** The time by which the leases, and the timeouts of calls, exceed their options. */
  get extraMs(): number {
    return this.ms - this.#baseMs
  }

  /** @param delayMs the time from when a renewal was due until its answer */
  record(delayMs: number, now: number): void {
    // No lease would have bridged such a delay: it was an outage, or the process was frozen.
    if (delayMs > this.ms + this.#baseMs / 2) return
    if (delayMs < this.#delayMs && now - this.#delayedAt < MAX_LEASE_FACTOR * this.#baseMs) return
    this.#delayMs = delayMs
    this.#delayedAt = now
  }
}
