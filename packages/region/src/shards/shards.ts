/** Keeps the shards of a region running: takes free ones, and gives away what exceeds the fair share of this process. */
import {
  type Clock,
  type Deferred,
  deferred,
  isSojournError,
  type Member,
  type Roster,
  type SessionKey,
  type SharedStorage,
  SojournError,
  type Storage,
  Task,
} from '@sojourn/core/internal'
import type { HeldState, Replica } from '@sojourn/replica'
import { shardOf } from '@sojourn/wire'
import type { Grants } from '../routing/grants.js'
import type { Roles } from './guests.js'
import { OwnShard } from './own-shard.js'
import {
  ELSEWHERE,
  type Failure,
  type Lease,
  ORPHANED_MS,
  pauseAfter,
  RETRY_MS,
  type Reserved,
  ROSTER_MS,
  releasing,
  type ShardState,
} from './shard-state.js'
import { Handovers, hasSurplus, isShort, sharesOf } from './shares.js'

/** A lease is renewed several times before it expires. */
export const RENEWALS = 3
/** The share of a lease that is not used, because clocks may run at slightly different speeds. */
const MARGIN = 0.1
/** Shards that open or close at the same time. More would delay each other, and the renewal of the leases. */
const MAX_MOVING = 4

export interface ShardsOptions {
  readonly storage: SharedStorage
  readonly member: Member
  readonly clock: Clock
  readonly grants: Grants
  readonly rolesIn: (roster: Roster) => Roles
  readonly openReplica: (
    shard: number,
    storage: Storage,
    isOwner: () => boolean,
    index: Reserved['index'],
  ) => Promise<Replica>
  readonly opened: (shard: OwnShard) => void
  /** A shard takes no more calls, and another process will open it. */
  readonly leaving: () => void
  /** The roster was read, or a shard was opened or closed. */
  readonly changed: (roster: Roster) => void
  readonly failed: (error: unknown) => void
}

export class Shards {
  readonly #options: ShardsOptions
  readonly #states: ShardState[]
  /** The process that was last seen to run each shard. */
  readonly #former = new Map<number, string>()
  /** Reads the roster. Closed when all shards are. */
  readonly #task: Task
  #roster: Roster = { members: [], owners: [] }
  #runners: Roster = this.#roster
  #isGuest = false
  #heldUntil = 0
  #isReading = false
  #isPoked = false
  /** The attempts to read the roster that have failed since the last success. */
  #failure: Failure | undefined
  /** When the roster was last read, monotonic. */
  #readAt = Number.NEGATIVE_INFINITY
  readonly #handovers = new Handovers()
  /** They are opened when a roster has confirmed their leases. */
  #reserved: ReadonlyMap<number, Reserved> = new Map()
  /** False until `ready` or `adopt`: before, the region may still be in another place. */
  #isStarted = false
  /** No shards are taken any more. */
  #isClosing = false
  #changes = 0
  /** Set while somebody waits for the next change. */
  #change: Deferred | undefined

  constructor(options: ShardsOptions) {
    this.#options = options
    this.#states = Array.from({ length: options.storage.shards }, () => ELSEWHERE)
    this.#task = new Task(options.clock)
  }

  /** The shards of each process if they are evenly divided. */
  get fairShare(): number {
    return Math.ceil(this.count / Math.max(1, this.#runners.members.length))
  }

  /** This process. */
  get member(): Member {
    return this.#options.member
  }

  get storage(): SharedStorage {
    return this.#options.storage
  }

  get count(): number {
    return this.#states.length
  }

  /** True if another process can take a shard over while this one runs. */
  get mayLose(): boolean {
    return this.#options.storage.leaseMs !== undefined
  }

  get roster(): Roster {
    return this.#roster
  }

  /** Undefined if this process does not run the shard. */
  own(shard: number): OwnShard | undefined {
    const state = this.#states[shard]
    return state && 'own' in state ? state.own : undefined
  }

  /** See `OwnShard.latest`. */
  latest(key: SessionKey): HeldState | undefined {
    return this.own(shardOf(key, this.count))?.latest(key)
  }

  get all(): readonly OwnShard[] {
    return this.#states.flatMap((state) => ('own' in state ? state.own : []))
  }

  /** The reason why this process could not open a shard that nobody runs. */
  errorOf(shard: number): unknown {
    const state = this.#states[shard]
    return state && 'failure' in state ? state.failure?.error : undefined
  }

  /** The number of shards that open or close. */
  get #moving(): number {
    return this.#states.filter(({ name }) => name === 'opening' || name === 'leaving').length
  }

  /** The number of changes of the roster and of shards. */
  get changes(): number {
    return this.#changes
  }

  /** Resolves after the next change of the roster or of a shard. @param since an earlier number of changes */
  changed(since = this.#changes): Promise<void> {
    if (since !== this.#changes) return Promise.resolve()
    this.#change ??= deferred()
    this.#task.timer?.hold()
    return this.#change.promise
  }

  /** Reads the roster soon. Never more often than every {@link RETRY_MS}, however many calls wait for it. */
  poke(): void {
    if (this.#isPoked || !this.#isStarted) return
    this.#isPoked = true
    if (!this.#isReading) this.#later(Math.max(0, this.#readAt + this.#retryMs - this.#options.clock.monotonic()))
  }

  async #read(): Promise<void> {
    this.#isPoked = false
    this.#isReading = true
    try {
      await this.#turn()
      this.#failure = undefined
    } catch (error) {
      // Repeated while the storage does not answer.
      this.#failure = { error, count: (this.#failure?.count ?? 0) + 1 }
      if (this.#failure.count === 1) this.#options.failed(error)
    }
    this.#isReading = false
    this.#readAt = this.#options.clock.monotonic()
    this.notify()
    const isAwaited =
      this.#isPoked ||
      this.#states.some(({ name }) => name === 'free' || name === 'opening') ||
      (this.#isGuest ? this.all.length > 0 : isShort(this.member.id, this.#runners))
    this.#later(isAwaited ? this.#retryMs : this.#intervalMs)
  }

  /** Doubles while the storage does not answer. */
  get #retryMs(): number {
    return Math.min(ROSTER_MS, RETRY_MS * 2 ** (this.#failure?.count ?? 0))
  }

  get #intervalMs(): number {
    const { leaseMs } = this.#options.storage
    return leaseMs === undefined ? ROSTER_MS : leaseMs / RENEWALS
  }

  #later(delayMs: number): void {
    this.#task.after(delayMs, () => this.#task.track(this.#read()))
    if (this.#change) this.#task.timer?.hold()
  }

  /** Wakes those who wait for a change. */
  notify(): void {
    this.#changes++
    this.#options.changed(this.#roster)
    this.#change?.resolve()
    this.#change = undefined
  }

  async #turn(): Promise<void> {
    const { storage, clock, member } = this.#options
    const askedAt = clock.monotonic()
    const { roster, runners, isGuest } = this.#options.rolesIn(await storage.renew())
    const { members, owners } = roster
    // A shard that this process is still opening has no owner yet.
    const isOpen = (owner: Member | undefined, shard: number) => owner?.id !== member.id || this.own(shard)
    this.#roster = { members, owners: owners.map((owner, shard) => (isOpen(owner, shard) ? owner : undefined)) }
    this.#runners = { ...runners, owners: runners.owners.map((owner, shard) => owner && this.#roster.owners[shard]) }
    this.#isGuest = isGuest
    // This roster may be older than the lease of a shard. But after a lapse, only a lease that it lists is certain.
    const hasLapsed = !this.isHeld()
    this.#heldUntil = askedAt + (storage.leaseMs ?? Number.POSITIVE_INFINITY) * (1 - MARGIN)
    for (const [shard, state] of this.#states.entries()) {
      if (!('lease' in state) || owners[shard]?.id === member.id) continue
      if (hasLapsed) state.lease.isExpired = true
      if ('own' in state && (hasLapsed || state.own.openedAt < askedAt)) this.#lose(state.own)
    }
    for (const [shard, owner] of owners.entries()) if (owner) this.#former.set(shard, owner.id)
    if (this.#isClosing) return
    for (const [shard, reserved] of this.#takeReserved())
      if (owners[shard]?.id === member.id) void this.#take(shard, askedAt, undefined, reserved)
      else reserved.opening.close().catch(() => {})
    if (isGuest) this.#giveAway()
    else this.#balance()
  }

  /** Begins to run shards, and these first of all. */
  adopt(reserved: ReadonlyMap<number, Reserved>): void {
    this.#reserved = reserved
    this.#isStarted = true
    this.poke()
  }

  #takeReserved(): ReadonlyMap<number, Reserved> {
    const reserved = this.#reserved
    if (reserved.size > 0) this.#reserved = new Map()
    return reserved
  }

  /** A guest runs no shard. */
  #giveAway(): void {
    for (const [shard, state] of this.#states.entries())
      if (state.name === 'free') this.#states[shard] = ELSEWHERE
      else if (state.name === 'open' && this.#moving < MAX_MOVING) void this.#leave(state.own)
  }

  /** True while no other process can have taken a shard of this one over. @param forMs true for so long, at least */
  readonly isHeld = (forMs = 0): boolean => this.#options.clock.monotonic() + forMs < this.#heldUntil

  #balance(): void {
    const { clock, member } = this.#options
    const now = clock.monotonic()
    const free: number[] = []
    for (const [shard, state] of this.#states.entries()) {
      if ('lease' in state) continue
      if (this.#roster.owners[shard]) this.#states[shard] = ELSEWHERE
      else if (state.name === 'elsewhere') this.#states[shard] = { name: 'free', since: now }
      if (this.#states[shard]!.name === 'free') free.push(shard)
    }
    const mine = sharesOf(member.id, free, this.#runners, this.#former)
    for (const shard of free) {
      const { since, failure } = this.#states[shard] as Extract<ShardState, { name: 'free' }>
      const pauseMs = failure ? pauseAfter(failure, this.#runners) : mine.includes(shard) ? 0 : ORPHANED_MS
      if (now - since >= pauseMs && this.#moving < MAX_MOVING) void this.#take(shard, since, failure)
    }
    if (free.length > 0 || this.#moving > 0 || this.#handovers.isPaused(now)) return
    const last = this.all.at(-1)
    // Giving a paused shard away would end the switch to another place.
    if (!last?.isOpen || !hasSurplus(member.id, this.#runners)) return
    this.#handovers.gave(last.number, now)
    void this.#leave(last)
  }

  /** Opens a free shard, unless another process is faster. */
  async #take(shard: number, since: number, failure: Failure | undefined, reserved?: Reserved): Promise<void> {
    const { clock, failed } = this.#options
    const lease = { isExpired: false }
    this.#states[shard] = { name: 'opening', lease, failure }
    try {
      if (!(await this.#open(shard, lease, reserved))) this.#states[shard] = { name: 'free', since, failure }
    } catch (error) {
      const count = (failure?.count ?? 0) + 1
      this.#states[shard] = { name: 'free', since: clock.monotonic(), failure: { error, count } }
      failed(error)
    }
    this.notify()
  }

  /** Returns false if another process has the lease. */
  async #open(shard: number, lease: Lease, reserved: Reserved | undefined): Promise<boolean> {
    const { storage, openReplica, opened, clock, grants } = this.#options
    // The shard was free in this roster, so nobody who is missing in it has copies of its sessions.
    const isAlone = this.#roster.members.length <= 1
    const opening = reserved?.opening ?? (await storage.open(shard))
    if (opening === undefined) return false
    const isClear = reserved || opening.isReleased || grants.marks.endFormer(opening.formerOwner, shard)
    let own: OwnShard | undefined
    const isOwner = () => this.isHeld() && !lease.isExpired && !own?.isLost
    const replica = await releasing(opening, () => openReplica(shard, opening, isOwner, reserved?.index))
    own = new OwnShard(shard, replica, clock.monotonic(), this.isHeld, grants)
    grants.opened(shard, replica, !this.mayLose && !isAlone && !isClear)
    if (this.#isClosing || lease.isExpired) {
      await this.#close(own)
      return true
    }
    this.#states[shard] = { name: 'open', lease, own }
    this.#handovers.took(shard, clock.monotonic())
    replica.on('fenced', () => this.#lose(own))
    opened(own)
    return true
  }

  #lose(own: OwnShard): void {
    own.lose()
    void this.#leave(own)
  }

  /** Gives a shard away. Calls wait until another process has opened it. */
  async #leave(own: OwnShard): Promise<void> {
    const state = this.#states[own.number]!
    if (state.name !== 'open' || state.own !== own) return
    this.#states[own.number] = { ...state, name: 'leaving' }
    const closing = this.#close(own)
    this.#options.leaving()
    await closing
    this.notify()
  }

  async #close(own: OwnShard): Promise<void> {
    try {
      await own.close()
    } catch (error) {
      if (!isSojournError(error, 'STORE_FENCED')) this.#options.failed(error)
    }
    this.#states[own.number] = ELSEWHERE
  }

  /** @throws UNAVAILABLE, or the error with which the roster could not be read or a shard not be opened */
  async ready(untilMs: number): Promise<void> {
    const { clock } = this.#options
    this.#isStarted = true
    this.poke()
    while (!this.#isClosing) {
      const missing = this.#states.findIndex((state, shard) => !('own' in state) && !this.otherOwner(shard))
      if (missing < 0 && this.#roster.members.length > 0) return
      const error = this.errorOf(missing)
      // A shard that another process took while it opened here has an owner soon.
      if (error !== undefined && !isSojournError(error, 'STORE_FENCED')) throw error
      const isLate = clock.monotonic() > untilMs
      // A database that has answered before may be in a failover.
      const mayReturn = this.mayLose && this.#roster.members.length > 0 && !isLate
      if (this.#failure && !mayReturn) throw this.#failure.error
      if (isLate) throw new SojournError('UNAVAILABLE', `no process opened shard ${Math.max(0, missing)} in time`)
      await this.changed()
    }
  }

  /** The other process that runs the shard. Undefined while it is free, or opens here. */
  otherOwner(shard: number): Member | undefined {
    const owner = this.#roster.owners[shard]
    return owner?.id === this.#options.member.id ? undefined : owner
  }

  /** Serves the other shards while some are handed over. */
  async close(): Promise<void> {
    this.#isClosing = true
    for (const { opening } of this.#takeReserved().values()) await opening.close().catch(() => {})
    while (this.#moving > 0) await this.changed()
    const leaving = this.all.values()
    const leave = async () => {
      for (const own of leaving) await this.#leave(own)
    }
    await Promise.all(Array.from({ length: MAX_MOVING }, leave))
    while (this.#moving > 0) await this.changed()
    await this.#task.close()
    await this.#options.storage.close()
    this.notify()
  }
}
