/**
 * Readiness for a server that runs no shard. Such a server forwards every call, so it is ready when the servers that
 * own the shards are. This file polls them in the background.
 */
import type { Clock } from '@sojourn/core/internal'
import type { Region } from '@sojourn/region'
import type { ServerRegion } from './server-calls.js'

const MIN_POLL_INTERVAL_MS = 250

export class OwnerReadiness {
  readonly #region: Region
  readonly #wholeRegion: ServerRegion
  readonly #clock: Clock
  #reasons: readonly string[] = ['the servers that run the sessions have not answered yet']
  #isPolling = false

  constructor(region: Region, wholeRegion: ServerRegion, clock: Clock) {
    this.#region = region
    this.#wholeRegion = wholeRegion
    this.#clock = clock
  }

  /** Returns the last known reasons why the owners are not ready. Undefined if this server runs a shard itself. */
  notReadyReasons(): readonly string[] | undefined {
    if (this.#region.replicas.size > 0) return undefined
    if (!this.#isPolling) {
      this.#isPolling = true
      this.#poll().then(
        () => this.#clock.after(MIN_POLL_INTERVAL_MS, () => this.#allowNextPoll()),
        () => this.#allowNextPoll(),
      )
    }
    return this.#reasons
  }

  #allowNextPoll(): void {
    this.#isPolling = false
  }

  async #poll(): Promise<void> {
    const reports = [...(await this.#wholeRegion.onProcesses('report')).values()]
    const owners = reports.filter(({ shards }) => shards.length > 0)
    if (owners.length > 0) this.#reasons = owners.flatMap(({ status }) => status.reasons)
  }
}
