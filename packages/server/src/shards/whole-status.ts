/** The status of all shards, wherever they run, for a restored region: it accepts clients when all have caught up. */
import type { Clock } from '@sojourn/core/internal'
import type { ReplicaStatus } from '@sojourn/wire'
import type { ServerRegion } from './server-calls.js'

/** The pause between two questions. */
const PAUSE_MS = 250

export class WholeStatus {
  readonly #whole: ServerRegion
  readonly #clock: Clock
  #latest: readonly ReplicaStatus[]
  #isAsking = false

  private constructor(whole: ServerRegion, clock: Clock, latest: readonly ReplicaStatus[]) {
    this.#whole = whole
    this.#clock = clock
    this.#latest = latest
  }

  /** @throws UNAVAILABLE if no server runs a shard */
  static async of(whole: ServerRegion, clock: Clock): Promise<WholeStatus> {
    return new WholeStatus(whole, clock, await statusOf(whole))
  }

  /** In the order of their numbers, and at most a moment old. */
  get ofShards(): readonly ReplicaStatus[] {
    if (!this.#isAsking) {
      this.#isAsking = true
      const again = () =>
        this.#clock.after(PAUSE_MS, () => {
          this.#isAsking = false
        })
      statusOf(this.#whole)
        .then((status) => {
          this.#latest = status
        })
        .then(again, again)
    }
    return this.#latest
  }
}

const statusOf = async (whole: ServerRegion): Promise<readonly ReplicaStatus[]> =>
  [...(await whole.onShards('status', []))].sort(([a], [b]) => a - b).map(([, status]) => status)
