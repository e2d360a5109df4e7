/** Gives an app or a command the status and metrics that a server has. */
import { refuseOption, SojournError, VERSION } from '@sojourn/core/internal'
import type { AdminStatus } from '@sojourn/wire'
import type { Region } from '../region.js'
import { archiveCallsOf } from './archive-calls.js'
import { Meter } from './meter.js'
import { checkRegistry, exposeMetrics, type MetricsRegistry } from './metrics/registry.js'
import { ActivityRecorder } from './recorder.js'
import { type ProcessCalls, reportOf } from './report.js'
import { WholeRegion } from './whole-region.js'

type Role = NonNullable<AdminStatus['role']>

const appProcesses = new WeakMap<Region, AppProcess>()

export class AppProcess {
  readonly wholeRegion: WholeRegion<ProcessCalls>
  readonly meter: Meter
  readonly #role: Role
  readonly #calls: ProcessCalls

  /** Starts timing the app's calls. */
  private constructor(region: Region, role: Role) {
    this.#role = role
    this.meter = new Meter(region, () => this.#status())
    const recorder = new ActivityRecorder(this.meter, { isOnDemand: true })
    if (role === 'app') region.probes.meter = this.meter
    region.probes.onClose.push(() => recorder.stop())
    // A command counts as a process of the region only while it runs shards.
    const ifCounted = <T>(answer: () => T): T => {
      if (role === 'app' || region.replicas.size > 0) return answer()
      throw new SojournError('UNAVAILABLE', 'this process may run no shard')
    }
    this.#calls = {
      ...archiveCallsOf(region),
      report: () => ifCounted(() => reportOf(region, this.#status())),
      activity: (after) => ifCounted(() => recorder.activitySince(after)),
    }
    this.wholeRegion = new WholeRegion(region, this.#calls)
  }

  /** Returns the region's only instance, and creates it at the first call. */
  static of(region: Region, role: Role = 'app'): AppProcess {
    return appProcesses.getOrInsertComputed(region, () => new AppProcess(region, role))
  }

  /** Refuses requests that only a server can answer, such as its list of clients. The caller skips this process. */
  answer(request: unknown): AsyncIterable<Uint8Array> {
    const { server = 'report' } = request as { readonly server?: string }
    if (!Object.hasOwn(this.#calls, server)) throw new SojournError('UNAVAILABLE', 'this process is no server')
    return this.wholeRegion.answer(request)
  }

  #status(): AdminStatus {
    const { region, ownShards, totals } = this.meter
    const { address, peers, move } = region
    const { memory, unauthenticated, certificateExpiresAt } = region.status()
    const replica = ownShards.status()
    const reasons = [...(this.#role === 'command' ? ['no app or server is running'] : []), ...region.unhealthyReasons()]
    return {
      region: region.region,
      role: this.#role,
      version: VERSION,
      ready: reasons.length === 0,
      reasons,
      uptimeSeconds: Math.round(process.uptime()),
      calls: { ...totals },
      members: Object.entries(peers).map(([name, url]) => ({ region: name, url, from: 'settings' })),
      replica,
      memory,
      move,
      unauthenticated: address ? { links: unauthenticated } : {},
      listeners: { links: address },
      certificates: certificateExpiresAt === undefined ? {} : { links: certificateExpiresAt },
    }
  }
}

/**
 * Adds the metrics of a region to a registry of `prom-client` or `@prometheus-io/client`, under the names that a
 * server uses. Call it in every process: each one reports its own calls and shards, and those of its keeper.
 * @example
 * import { register } from 'prom-client'
 * registerMetrics(await openRegion({ region: 'eu', location: './data/eu' }), register)
 * @throws INVALID_OPTION
 */
export const registerMetrics = (sessions: Region, registry: MetricsRegistry): void => {
  if (sessions?.probes === undefined)
    refuseOption('sessions', 'give the result of `await openRegion(…)`. For a client, read /metrics of its server')
  checkRegistry(registry)
  const { instruments } = AppProcess.of(sessions).meter
  const metrics = sessions.keeping?.extendMetrics(instruments.all) ?? instruments.all
  sessions.probes.onClose.push(exposeMetrics(registry, sessions.region, metrics))
}
