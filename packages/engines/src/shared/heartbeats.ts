/**
 * Leases that need no clock in the database (ADR 32). Each process keeps posting a heartbeat with the shards that it
 * claims. Others take it for dead when they have seen the same heartbeat for the time of a lease.
 */
import type { Member, SharedStorageOptions } from '@sojourn/core/internal'
import { Batcher } from './batcher.js'
import { hex } from './bytes.js'
import type { Confirmed, LeaseRenewal, Leases, OpenedShard, ShardEnd } from './database.js'
import type { EngineSettings } from './options.js'

export interface ProcessHeartbeat {
  /** A random name for a period without a late heartbeat. A term that has expired never becomes valid again. */
  readonly term: string
  /** Grows with each heartbeat. */
  readonly beat: number
  readonly member: Member
  readonly leaseMs: number
  /** The run of each shard that the process has opened, or is opening. */
  readonly claims: { readonly [shard: number]: string }
}

export interface Posted {
  readonly heartbeats: readonly ProcessHeartbeat[]
  /** True for one lease after a failover that may have lost heartbeats. */
  readonly mayBeIncomplete?: boolean
}

/** The operations of a database on which these leases rest. */
export interface HeartbeatStore<O> {
  /** Stores a heartbeat unless its term has a later one, deletes the expired terms, and then reads all others. */
  post(own: ProcessHeartbeat | undefined, expired: readonly string[], timeoutMs: number): Promise<Posted>
  /** The run that last opened a shard; empty if there was none. */
  runOf(shard: number): Promise<string>
  /** Opens a shard, unless another run than `former` has opened it last. From then on, `former` cannot write. */
  take(shard: number, former: string, run: string): Promise<O | undefined>
  ends(open: readonly Confirmed<O>[], timeoutMs: number): Promise<readonly ShardEnd[]>
}

/** When this process first saw a heartbeat of another one, monotonic. */
interface Sighting {
  readonly beat: number
  readonly since: number
}

export class HeartbeatLeases<O extends OpenedShard> implements Leases<O> {
  readonly #store: HeartbeatStore<O>
  readonly #region: SharedStorageOptions
  readonly #timeoutMs: number
  /** One heartbeat at a time, for all callers that wait. Each gives its time limit, and gets the live heartbeats. */
  readonly #beats: Batcher<number, Posted>
  readonly #claims = new Map<number, string>()
  #term: string
  #beat = 0
  /** Before this time, nobody can take the term for expired. Monotonic; undefined before its first heartbeat. */
  #validUntil: number | undefined
  #sightings = new Map<string, Sighting>()
  #expired: string[] = []
  #hasLeft = false

  constructor(store: HeartbeatStore<O>, region: SharedStorageOptions, { timeoutMs, maxWaiting }: EngineSettings) {
    this.#store = store
    this.#region = region
    this.#timeoutMs = timeoutMs
    this.#term = hex(region.random.bytes(12))
    this.#beats = new Batcher({
      ...{ clock: region.clock, maxWaiting, maxTrips: 1, maxItems: maxWaiting, maxBytes: 0 },
      sizeOf: () => 0,
      send: async (limits) => {
        const live = await this.#post(Math.max(...limits))
        return limits.map(() => live)
      },
    })
  }

  async renew(open: readonly Confirmed<O>[], timeoutMs: number): Promise<LeaseRenewal> {
    const [{ heartbeats }, ends] = await Promise.all([
      this.#beats.add(timeoutMs),
      open.length > 0 ? this.#store.ends(open, timeoutMs) : [],
    ])
    const members = new Map<string, Member>()
    const owners = new Map<number, Member>()
    // This process comes last, because the claim of another one to its shard is an attempt that will fail.
    for (const { member, claims } of [...heartbeats, this.#heartbeat]) {
      members.set(member.id, member)
      for (const shard of Object.keys(claims)) owners.set(Number(shard), member)
    }
    return { members: [...members.values()], owners, ends }
  }

  async open(shard: number, run: string): Promise<O | undefined> {
    // An owner posts its claim before it takes a shard. So heartbeats that are read after its run have the claim.
    const former = await this.#store.runOf(shard)
    // Any claim counts, because a failover may have lost the run of the owner.
    const { heartbeats, mayBeIncomplete } = await this.#beats.add(this.#timeoutMs)
    if (mayBeIncomplete || heartbeats.some(({ claims }) => shard in claims)) return undefined
    let opening: O | undefined
    try {
      this.#claims.set(shard, run)
      await this.#beats.add(this.#timeoutMs)
      opening = await this.#store.take(shard, former, run)
      return opening
    } finally {
      if (opening === undefined) await this.release({ shard, run }).catch(() => {})
    }
  }

  async release({ shard, run }: Pick<OpenedShard, 'shard' | 'run'>): Promise<void> {
    if (this.#claims.get(shard) === run) this.#claims.delete(shard)
    await this.#beats.add(this.#timeoutMs)
  }

  async leave(): Promise<void> {
    this.#hasLeft = true
    await this.#beats.add(this.#timeoutMs)
  }

  get #heartbeat(): ProcessHeartbeat {
    const { member, leaseMs } = this.#region
    return { term: this.#term, beat: this.#beat, member, leaseMs, claims: Object.fromEntries(this.#claims) }
  }

  async #post(timeoutMs: number): Promise<Posted> {
    if (this.#hasLeft) return this.#store.post(undefined, [...this.#expired, this.#term], timeoutMs)
    const { clock, leaseMs } = this.#region
    const askedAt = clock.monotonic()
    this.#validUntil ??= askedAt + leaseMs
    this.#beat++
    const posted = await this.#store.post(this.#heartbeat, this.#expired, timeoutMs)
    const heartbeats = this.#liveAmong(posted, askedAt)
    // The time of the answer counts: until then, others may have seen the previous heartbeat.
    if (clock.monotonic() < this.#validUntil) this.#validUntil = askedAt + leaseMs
    else this.#endTerm()
    return { ...posted, heartbeats }
  }

  #endTerm(): void {
    this.#expired.push(this.#term)
    this.#claims.clear()
    this.#term = hex(this.#region.random.bytes(12))
    this.#validUntil = undefined
  }

  /** A heartbeat is known to be unchanged from the first answer that had it to the last request. */
  #liveAmong({ heartbeats, mayBeIncomplete }: Posted, askedAt: number): ProcessHeartbeat[] {
    const now = this.#region.clock.monotonic()
    const before = mayBeIncomplete ? undefined : this.#sightings
    this.#sightings = new Map()
    this.#expired = []
    return heartbeats.filter(({ term, beat, leaseMs }) => {
      if (term === this.#term) return false
      const seen = before?.get(term)
      const since = seen?.beat === beat ? seen.since : now
      this.#sightings.set(term, { beat, since })
      if (askedAt - since < leaseMs) return true
      this.#expired.push(term)
      return false
    })
  }
}
