/**
 * Shard leases for databases without a usable clock (ADR 32). Each process keeps posting a heartbeat that lists the
 * shards it has leased. The others consider it dead once they have seen the same heartbeat for a whole lease period.
 *
 * A run is the random name of one opening of a shard. The database accepts writes only from the latest run, so a
 * process that was wrongly presumed dead cannot corrupt the shard.
 */
import type { Member, SharedStorageOptions } from '@sojourn/core/internal'
import { Batcher } from './batcher.js'
import { hex } from './bytes.js'
import type { ConfirmedShard, LeaseRenewal, Leases, OpenedShard, ShardEnd } from './database.js'
import type { EngineSettings } from './options.js'

export interface ProcessHeartbeat {
  /** A random name for a period in which no heartbeat was late. An expired term never becomes valid again. */
  readonly term: string
  /** A counter that increases with each heartbeat. */
  readonly beat: number
  readonly member: Member
  readonly leaseMs: number
  /** The process's leases: the run of each shard that it has opened or is opening. `claims` is the stored name. */
  readonly claims: { readonly [shard: number]: string }
}

export interface HeartbeatListing {
  readonly heartbeats: readonly ProcessHeartbeat[]
  /** True for one lease period after a failover, which may have lost heartbeats. */
  readonly mayBeIncomplete?: boolean
}

/** The database operations that these leases need. */
export interface HeartbeatStore<O> {
  /** Stores a heartbeat unless its term has a later one, deletes the expired terms, and then reads all heartbeats. */
  postHeartbeat(
    heartbeat: ProcessHeartbeat | undefined,
    expired: readonly string[],
    timeoutMs: number,
  ): Promise<HeartbeatListing>
  /** Returns the run that last opened a shard, or '' if none has. */
  readLatestRun(shard: number): Promise<string>
  /** Opens a shard if `previousRun` is still its latest run. From then on, `previousRun` cannot write. */
  takeOverShard(shard: number, previousRun: string, run: string): Promise<O | undefined>
  readLogEnds(open: readonly ConfirmedShard<O>[], timeoutMs: number): Promise<readonly ShardEnd[]>
}

/** Another process's latest heartbeat, and the monotonic time at which this process first saw it. */
interface Sighting {
  readonly beat: number
  readonly firstSeenAt: number
}

export class HeartbeatLeases<O extends OpenedShard> implements Leases<O> {
  readonly #store: HeartbeatStore<O>
  readonly #region: SharedStorageOptions
  readonly #timeoutMs: number
  /** Posts one heartbeat at a time for all waiting callers. Each passes its timeout, and gets the live heartbeats. */
  readonly #heartbeatBatcher: Batcher<number, HeartbeatListing>
  readonly #leasedRuns = new Map<number, string>()
  #term: string
  #beat = 0
  /** The monotonic time before which no process can consider this term expired. Undefined before its first beat. */
  #validUntil: number | undefined
  #sightings = new Map<string, Sighting>()
  #expiredTerms: string[] = []
  #hasLeft = false

  constructor(store: HeartbeatStore<O>, region: SharedStorageOptions, { timeoutMs, maxWaiting }: EngineSettings) {
    this.#store = store
    this.#region = region
    this.#timeoutMs = timeoutMs
    this.#term = hex(region.random.bytes(12))
    this.#heartbeatBatcher = new Batcher({
      ...{ clock: region.clock, maxWaiting, maxInFlight: 1, maxItems: maxWaiting, maxBytes: 0 },
      sizeOf: () => 0,
      send: async (timeoutsMs) => {
        const live = await this.#post(Math.max(...timeoutsMs))
        return timeoutsMs.map(() => live)
      },
    })
  }

  async renew(open: readonly ConfirmedShard<O>[], timeoutMs: number): Promise<LeaseRenewal> {
    const [{ heartbeats }, ends] = await Promise.all([
      this.#heartbeatBatcher.add(timeoutMs),
      open.length > 0 ? this.#store.readLogEnds(open, timeoutMs) : [],
    ])
    const members = new Map<string, Member>()
    const owners = new Map<number, Member>()
    // This process comes last so that it wins: another process that lists one of its shards will fail to open it.
    for (const { member, claims } of [...heartbeats, this.#heartbeat]) {
      members.set(member.id, member)
      for (const shard of Object.keys(claims)) owners.set(Number(shard), member)
    }
    return { members: [...members.values()], owners, ends }
  }

  async open(shard: number, run: string): Promise<O | undefined> {
    // An owner announces its lease before it takes a shard, so read the run first, and the heartbeats after it.
    const previousRun = await this.#store.readLatestRun(shard)
    // Any announced lease blocks the opening, because a failover may have lost the owner's run.
    const { heartbeats, mayBeIncomplete } = await this.#heartbeatBatcher.add(this.#timeoutMs)
    if (mayBeIncomplete || heartbeats.some(({ claims }) => shard in claims)) return undefined
    let opening: O | undefined
    try {
      this.#leasedRuns.set(shard, run)
      await this.#heartbeatBatcher.add(this.#timeoutMs)
      opening = await this.#store.takeOverShard(shard, previousRun, run)
      return opening
    } finally {
      if (opening === undefined) await this.release({ shard, run }).catch(() => {})
    }
  }

  async release({ shard, run }: Pick<OpenedShard, 'shard' | 'run'>): Promise<void> {
    if (this.#leasedRuns.get(shard) === run) this.#leasedRuns.delete(shard)
    await this.#heartbeatBatcher.add(this.#timeoutMs)
  }

  async leave(): Promise<void> {
    this.#hasLeft = true
    await this.#heartbeatBatcher.add(this.#timeoutMs)
  }

  get #heartbeat(): ProcessHeartbeat {
    const { member, leaseMs } = this.#region
    return { term: this.#term, beat: this.#beat, member, leaseMs, claims: Object.fromEntries(this.#leasedRuns) }
  }

  async #post(timeoutMs: number): Promise<HeartbeatListing> {
    if (this.#hasLeft) return this.#store.postHeartbeat(undefined, [...this.#expiredTerms, this.#term], timeoutMs)
    const { clock, leaseMs } = this.#region
    const requestedAt = clock.monotonic()
    this.#validUntil ??= requestedAt + leaseMs
    this.#beat++
    const listing = await this.#store.postHeartbeat(this.#heartbeat, this.#expiredTerms, timeoutMs)
    const heartbeats = this.#filterLive(listing, requestedAt)
    // Check the time of the response: until then, other processes may still have seen the previous heartbeat.
    if (clock.monotonic() < this.#validUntil) this.#validUntil = requestedAt + leaseMs
    else this.#endTerm()
    return { ...listing, heartbeats }
  }

  /** Gives up all leases and starts a new term, because other processes may already consider this one dead. */
  #endTerm(): void {
    this.#expiredTerms.push(this.#term)
    this.#leasedRuns.clear()
    this.#term = hex(this.#region.random.bytes(12))
    this.#validUntil = undefined
  }

  /**
   * Filters out expired heartbeats. A heartbeat's age runs from the first response that contained it to the start of
   * the latest request, because only for that span is it certain to have been unchanged.
   */
  #filterLive({ heartbeats, mayBeIncomplete }: HeartbeatListing, requestedAt: number): ProcessHeartbeat[] {
    const now = this.#region.clock.monotonic()
    const previousSightings = mayBeIncomplete ? undefined : this.#sightings
    this.#sightings = new Map()
    this.#expiredTerms = []
    return heartbeats.filter(({ term, beat, leaseMs }) => {
      if (term === this.#term) return false
      const sighting = previousSightings?.get(term)
      const firstSeenAt = sighting?.beat === beat ? sighting.firstSeenAt : now
      this.#sightings.set(term, { beat, firstSeenAt })
      if (requestedAt - firstSeenAt < leaseMs) return true
      this.#expiredTerms.push(term)
      return false
    })
  }
}
