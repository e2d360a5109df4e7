/**
 * Caches the status of all shards of a region, including those on other servers. A restored region needs it, because it
 * accepts clients only when every shard has caught up.
 */
import type { Clock } from '@sojourn/core/internal'
import type { ReplicaStatus } from '@sojourn/wire'
import type { ServerRegion } from './server-calls.js'

/** The minimum interval between two refreshes. */
const PAUSE_MS = 250

export class WholeStatus {
  readonly #whole: ServerRegion
  readonly #clock: Clock
  #latest: readonly ReplicaStatus[]
  #isRefreshing = false

  private constructor(whole: ServerRegion, clock: Clock, latest: readonly ReplicaStatus[]) {
    this.#whole = whole
    this.#clock = clock
    this.#latest = latest
  }

  /** @throws UNAVAILABLE if no server runs a shard */
  static async of(whole: ServerRegion, clock: Clock): Promise<WholeStatus> {
    return new WholeStatus(whole, clock, await statusOf(whole))
  }

  /** The last known status of each shard, in shard order. Reading it starts a refresh in the background. */
  get ofShards(): readonly ReplicaStatus[] {
    if (!this.#isRefreshing) {
      this.#isRefreshing = true
      const allowNextRefresh = () =>
        this.#clock.after(PAUSE_MS, () => {
          this.#isRefreshing = false
        })
      statusOf(this.#whole)
        .then((status) => {
          this.#latest = status
        })
        .then(allowNextRefresh, allowNextRefresh)
    }
    return this.#latest
  }
}

const statusOf = async (whole: ServerRegion): Promise<readonly ReplicaStatus[]> =>
  [...(await whole.onShards('status', []))].sort(([a], [b]) => a - b).map(([, status]) => status)
