/** Presents the shards that this process runs as one replica, for metrics, logs and health checks. */
import type { Replica, ReplicaEvents } from '@sojourn/replica'
import type { ReplicaStatus } from '@sojourn/wire'
import type { Region } from '../region.js'
import { addUp, joinStatuses } from './joined-status.js'

/** Returns the counters of a status: the values that only increase. */
const countersOf = ({ cache, store, unauthenticated, links, totals, events }: ReplicaStatus) => ({
  cache: { hits: cache.hits, misses: cache.misses },
  store: { checkpoints: store.checkpoints },
  unauthenticated: { evicted: unauthenticated.evicted },
  links: Object.fromEntries(Object.entries(links).map(([peer, { bytes, failures }]) => [peer, { bytes, failures }])),
  totals,
  events: events && {
    sinks: Object.fromEntries(
      Object.entries(events.sinks).map(([name, { lastError: _, ...sink }]) => [name, { ...sink, behind: 0, lagMs: 0 }]),
    ),
    archive: events.archive && { ...events.archive, purgeDelayMs: 0, maxPurgeDelayMs: 0 },
  },
})

export class OwnShards {
  readonly region: Region
  #knownReplicas = new Set<Replica>()
  /** The counters of shards that have left this process. They are kept, because a counter must not decrease. */
  #retainedCounters: ReturnType<typeof countersOf> | undefined
  #snapshot: ReplicaStatus | undefined

  constructor(region: Region) {
    this.region = region
  }

  /** The number of shards that this process runs. With several, `logReplica` logs their combined links. */
  get shards(): number {
    return this.region.replicas.size
  }

  on<K extends keyof ReplicaEvents>(name: K, listener: (...event: ReplicaEvents[K]) => void): void {
    // A process that never runs a shard warns of listeners for their events.
    if (name === 'fault' || this.region.settings.processes.runsShards) this.region.onOwnShards(name, listener)
  }

  status(): ReplicaStatus {
    const replicas = new Set(this.region.replicas.values())
    for (const replica of this.#knownReplicas)
      if (!replicas.has(replica)) this.#retainedCounters = addUp([this.#retainedCounters, countersOf(replica.status())])
    this.#knownReplicas = replicas
    const statuses = [...replicas].map((replica) => replica.status())
    const current = joinStatuses(this.region.region, statuses)
    if (this.#retainedCounters === undefined) return current
    const links = Object.fromEntries(
      Object.entries(this.#retainedCounters.links).filter(([peer]) => peer in current.links),
    )
    return addUp<object>([current, { ...this.#retainedCounters, links }]) as ReplicaStatus
  }

  /** Returns one cached status for all metrics of a scrape, which are read in the same tick. */
  snapshot(): ReplicaStatus {
    if (this.#snapshot) return this.#snapshot
    this.#snapshot = this.status()
    void Promise.resolve().then(() => {
      this.#snapshot = undefined
    })
    return this.#snapshot
  }
}
