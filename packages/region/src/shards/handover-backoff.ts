/** Notices that the shards which this process gives away come back, because no other process can open them. */
import { backoffMs } from '@sojourn/core/internal'

/** If a shard that this process gave away comes back within this time, no other process could open it. */
const RETURN_WINDOW_MS = 5_000
const MIN_PAUSE_MS = 1_000
const MAX_PAUSE_MS = 60_000

/** Pauses handovers while shards keep coming back, because each handover delays calls. Times are monotonic. */
export class HandoverBackoff {
  readonly #givenAt = new Map<number, number>()
  #returnCount = 0
  #pausedUntil = Number.NEGATIVE_INFINITY

  isPaused(now: number): boolean {
    return now < this.#pausedUntil
  }

  recordRelease(shard: number, now: number): void {
    this.#givenAt.set(shard, now)
  }

  recordAcquisition(shard: number, now: number): void {
    if (this.isPaused(now) || now > (this.#givenAt.get(shard) ?? Number.NEGATIVE_INFINITY) + RETURN_WINDOW_MS) return
    this.#returnCount = now < this.#pausedUntil + RETURN_WINDOW_MS ? this.#returnCount + 1 : 1
    this.#pausedUntil = now + backoffMs(this.#returnCount, MIN_PAUSE_MS, MAX_PAUSE_MS)
  }
}
