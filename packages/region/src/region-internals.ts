/** The members of a region that only Sojourn's own servers, gateways and middleware use. `region.ts` has the public API. */
import { SessionCalls, type SessionKey, type SharedStorage, sleep } from '@sojourn/core/internal'
import type { HealthCheck } from './health/health-check.js'
import type { Membership } from './membership.js'
import { noteMigration } from './migration.js'
import type { RegionSettings } from './options.js'
import type { Probes } from './probes.js'
import type { Shards } from './shards/shards.js'

const HANDOVER_POLL_MS = 25

export abstract class RegionInternals<D extends object> extends SessionCalls<D> {
  /** @internal */
  readonly probes: Probes = { meter: undefined, onWrite: undefined, onFault: undefined, onClose: [] }
  /** @internal */
  abstract readonly readiness: HealthCheck
  /** @internal */
  abstract get settings(): RegionSettings
  /** @internal */
  abstract get membership(): Membership
  abstract drain(): void

  /** @internal */
  timeLockWait(wait: () => Promise<void>): Promise<void> {
    return this.probes.meter?.timeLockWait(wait) ?? wait()
  }

  /** @internal */
  unhealthyReasons(): string[] {
    return this.readiness.reasons()
  }

  /**
   * @internal Drains, and resolves when the shards have left, when no process could take them, or after `maxMs`. A drain
   * frees shards only as fast as others open them, while `close` frees them all, and their calls wait.
   */
  async handOver(maxMs: number): Promise<void> {
    const { clock } = this.settings
    const deadline = clock.monotonic() + maxMs
    this.drain()
    const isWorthWaiting = () =>
      this.membership.shards.all.length > 0 &&
      this.membership.hasReplacement &&
      !this.membership.shards.leases.isStorageAway
    while (isWorthWaiting() && clock.monotonic() < deadline) await sleep(clock, HANDOVER_POLL_MS, true)
  }

  /** @internal True if this process runs the session and has caught up, so that its events report all changes. */
  runs(key: SessionKey): boolean {
    return this.membership.served.runs(key)
  }

  /** @internal The latest states of this process's sessions, for the caches of clients. */
  get states(): Pick<Shards, 'latest'> {
    return this.membership.shards
  }

  /** @internal */
  get storage(): SharedStorage {
    return this.membership.shards.storage
  }

  /** @internal Called at the first read of a previous store. */
  async onMigration(syncsWithRedis: boolean): Promise<void> {
    await noteMigration(this.storage, syncsWithRedis)
  }

  /** @internal Completes the waiting calls of a client that has disconnected. */
  abandon(caller: object): void {
    for (const { replica } of this.membership.shards.all) replica.abandon(caller)
  }
}
