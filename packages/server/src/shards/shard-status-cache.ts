/**
 * Caches the status of all shards of a region, including those on other servers. A restored region needs it, because it
 * accepts clients only when every shard has caught up.
 */
import type { Clock } from '@sojourn/core/internal'
import type { ReplicaStatus } from '@sojourn/wire'
import type { ServerRegion } from './server-calls.js'

const MIN_REFRESH_INTERVAL_MS = 250

export class ShardStatusCache {
  readonly #wholeRegion: ServerRegion
  readonly #clock: Clock
  #statuses: readonly ReplicaStatus[]
  #isRefreshing = false

  private constructor(wholeRegion: ServerRegion, clock: Clock, statuses: readonly ReplicaStatus[]) {
    this.#wholeRegion = wholeRegion
    this.#clock = clock
    this.#statuses = statuses
  }

  /** @throws UNAVAILABLE if no server runs a shard */
  static async load(wholeRegion: ServerRegion, clock: Clock): Promise<ShardStatusCache> {
    return new ShardStatusCache(wholeRegion, clock, await fetchStatuses(wholeRegion))
  }

  /** The last known status of each shard, in shard order. Reading it starts a refresh in the background. */
  get statuses(): readonly ReplicaStatus[] {
    if (!this.#isRefreshing) {
      this.#isRefreshing = true
      const allowNextRefresh = () =>
        this.#clock.after(MIN_REFRESH_INTERVAL_MS, () => {
          this.#isRefreshing = false
        })
      fetchStatuses(this.#wholeRegion)
        .then((statuses) => {
          this.#statuses = statuses
        })
        .then(allowNextRefresh, allowNextRefresh)
    }
    return this.#statuses
  }
}

const fetchStatuses = async (wholeRegion: ServerRegion): Promise<readonly ReplicaStatus[]> =>
  [...(await wholeRegion.onShards('status', []))].sort(([a], [b]) => a - b).map(([, status]) => status)
