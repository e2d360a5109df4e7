/** Finds out if the servers that run the sessions are ready, for a server that runs none. */
import type { Clock } from '@sojourn/core/internal'
import type { Region } from '@sojourn/region'
import type { ServerRegion } from './server-calls.js'

/** The pause between two questions. */
const PAUSE_MS = 250

export class OwnerReadiness {
  readonly #region: Region
  readonly #whole: ServerRegion
  readonly #clock: Clock
  #missing: readonly string[] = ['the servers that run the sessions have not answered yet']
  #isAsking = false

  constructor(region: Region, whole: ServerRegion, clock: Clock) {
    this.#region = region
    this.#whole = whole
    this.#clock = clock
  }

  /** The reasons why they are not ready. Undefined if this server runs sessions itself. */
  missing(): readonly string[] | undefined {
    if (this.#region.replicas.size > 0) return undefined
    if (!this.#isAsking) {
      this.#isAsking = true
      this.#ask().then(
        () => this.#clock.after(PAUSE_MS, () => this.#again()),
        () => this.#again(),
      )
    }
    return this.#missing
  }

  #again(): void {
    this.#isAsking = false
  }

  async #ask(): Promise<void> {
    const reports = [...(await this.#whole.onProcesses('report')).values()]
    const owners = reports.filter(({ shards }) => shards.length > 0)
    if (owners.length > 0) this.#missing = owners.flatMap(({ status }) => status.reasons)
  }
}
