/**
 * The loop that keeps a region's shards running. A *lease* is the right to run a shard, and the *roster* lists the live
 * processes and the owner of each shard. Each round renews this process's leases ({@link OwnLeases}), applies the
 * roster to the state of each shard (`shard-state.ts`), and opens or closes the shards that `shares.ts` picks. The
 * rounds also drive moves.
 *
 * Other files answer its questions. `non-owners.ts` says which processes may run shards, and `ranking.ts` which of them
 * should, by their taints. `candidacy.ts` finds the taints of this process, and `contacts.ts` learns those of the
 * others.
 */
import {
  type BlameClock,
  backoffMs,
  blameClockOf,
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
  type Timer,
} from '@sojourn/core/internal'
import type { HeldState, Replica } from '@sojourn/replica'
import { shardOf } from '@sojourn/wire'
import { HandoverBackoff } from './handover-backoff.js'
import { LeaseLength } from './lease-length.js'
import { NO_CANDIDATE_TEXT } from './non-owners.js'
import { OpenFailures } from './open-failures.js'
import { OwnShard, type ShardStates } from './own-shard.js'
import type { WantedShards } from './ranking.js'
import {
  countFailure,
  ELSEWHERE,
  type Failure,
  nextState,
  type ReservedShard,
  type ShardEvent,
  type ShardState,
} from './shard-state.js'
import { assignShards, isBelowShare, planHandovers, RETRY_MS, ROSTER_MS } from './shares.js'

/**
 * Urgent rounds pause for this many times the length of the last one, up to a limit. A renewal shares its connection with
 * reads, so on a busy machine or database, constant renewals would delay the very opening that they wait for.
 */
const PAUSE_PER_ROUND = 3
const MAX_URGENT_PAUSE_MS = 150
/** How long a process that keeps stalling tries to close a shard cleanly, before it just releases the lease. */
const STALLING_CLOSE_MS = 1_000
/** How often a closing process checks whether its database is away. */
const OUTAGE_POLL_MS = 250
/** How often the loop runs while the region moves. */
export const MOVE_STEP_MS = 500

/** A roster, and the roles of its processes. */
export interface Roles {
  readonly roster: Roster
  /** The roster of the processes that divide the shards between them. The shards of the others have no owner in it. */
  readonly takers: Roster
  readonly wants: WantedShards
  /** False if no process may run shards, because all apps have `runsShards: false`. */
  readonly hasCandidate: boolean
  /** True if every owner is known to say when it has freed a shard. Otherwise, a taker must watch the roster. */
  readonly isToldOfFreeShards?: boolean
  /** True if this process has the taint `stalling`. */
  readonly isStalling?: boolean
}

export interface ShardsOptions {
  readonly storage: SharedStorage
  readonly member: Member
  readonly clock: Clock
  /** True if a shard that opens now will catch up with other regions. */
  readonly hasPeers: () => boolean
  readonly rolesIn: (roster: Roster) => Roles
  /** Tells another process that a shard is free for it. */
  readonly prompt: (id: string) => void
  /** Names a process in an error message. */
  readonly nameOf: (id: string) => string
  /** @param isHandover true if this process has seen the shard run before */
  readonly openReplica: (
    shard: number,
    storage: Storage,
    reserved: ReservedShard | undefined,
    isHandover: boolean,
  ) => Promise<Replica>
  /** Called before the shard takes its first call. If it throws, the shard is released. */
  readonly onOpened: (shard: OwnShard) => void
  /** Called when a shard stops taking calls, because another process will open it. */
  readonly onLeaving: () => void
  /** True while a move needs frequent calls of `onChange`, which drive its steps. */
  readonly isMoving: () => boolean
  /** Called when the roster was read, or a shard was opened or closed. */
  readonly onChange: (roster: Roster) => void
  readonly onError: (error: unknown) => void
}

const NO_ROSTER: Roster = { members: [], owners: [] }

export class Shards implements ShardStates {
  /** This process, as the roster lists it. */
  readonly member: Member
  readonly storage: SharedStorage
  readonly count: number
  /** True if another process can take a shard over while this one runs. */
  readonly hasExpiringLeases: boolean
  /** Counts the changes of the roster and of the shards. */
  changeCount = 0
  readonly leases: OwnLeases
  readonly failures: OpenFailures
  readonly #options: ShardsOptions
  readonly #states: ShardState<OwnShard>[]
  /** The id of the process that was last seen to run each shard. */
  readonly #previousOwners = new Map<number, string>()
  /** The id of the process that should take each free shard. */
  #assigned: ReadonlyMap<number, string> = new Map()
  /** The storage of each shard that runs here. Closing it releases the lease. */
  readonly #storages = new WeakMap<OwnShard, Storage>()
  readonly #handoverBackoff = new HandoverBackoff()
  /** Schedules the rounds. It is closed after the last shard. */
  readonly #task: Task
  /**
   * While `joined`, the loop does not run yet, because the region may still be in another storage location. `gone`
   * means that the process has left without handing its shards over.
   */
  #phase: 'joined' | 'running' | 'closing' | 'gone' = 'joined'
  /** The last roster, and which processes may run shards. A shard that is still opening here has no owner in it. */
  #roles: Roles = { roster: NO_ROSTER, takers: NO_ROSTER, wants: 'keep', hasCandidate: true }
  /** The monotonic time at which the last round ended, and its length. */
  #lastRoundAt = Number.NEGATIVE_INFINITY
  #lastRoundMs = 0
  /**
   * After a database outage, the other processes have until this monotonic time to regain their leases. This process
   * does not take their shards before then.
   */
  #sparesOthersUntil = 0
  #isRoundRequested = false
  /** Shards that a move has copied into this location. They are opened when a roster has confirmed their leases. */
  readonly #reservedShards = new Map<number, ReservedShard>()
  /** Set while a caller waits for the next change. */
  #pendingChange: Deferred | undefined

  constructor(options: ShardsOptions) {
    this.#options = options
    this.member = options.member
    this.storage = options.storage
    this.count = options.storage.shards
    this.hasExpiringLeases = options.storage.leaseMs !== undefined
    this.leases = new OwnLeases(options.storage, options.clock)
    this.failures = new OpenFailures(options.clock)
    this.#states = Array.from({ length: this.count }, () => ELSEWHERE)
    this.#task = new Task(options.clock)
  }

  /** The number of shards for each process, if they are evenly divided. */
  get fairShare(): number {
    return Math.ceil(this.count / Math.max(1, this.#roles.takers.members.length))
  }

  get #isClosing(): boolean {
    return this.#phase === 'closing' || this.#phase === 'gone'
  }

  get roster(): Roster {
    return this.#roles.roster
  }

  /** False if no process may run shards. */
  get hasCandidate(): boolean {
    return this.#roles.hasCandidate
  }

  nameOf({ id }: Member): string {
    return this.#options.nameOf(id)
  }

  /** The ids of the processes whose shards this one leaves free, because they may regain them in a moment. */
  get sparedIds(): string[] {
    return this.#states.flatMap((_, shard) =>
      this.#isSpared(shard, this.roster) ? this.#previousOwners.get(shard)! : [],
    )
  }

  #isSpared(shard: number, { members, owners }: Roster): boolean {
    const id = this.#previousOwners.get(shard)
    const isSparing = this.#options.clock.monotonic() < this.#sparesOthersUntil
    return isSparing && id !== undefined && !owners[shard] && !members.some((member) => member.id === id)
  }

  /** The first shard that has no owner, or is leaving this process. -1 if there is none. */
  get firstUnserved(): number {
    return this.#states.findIndex((_, shard) => this.own(shard)?.isLeaving ?? !this.otherOwner(shard))
  }

  /** Returns the shard if this process runs it. */
  own(shard: number): OwnShard | undefined {
    return (this.#states[shard] as { own?: OwnShard } | undefined)?.own
  }

  /** The shards that this process runs, including those that are paused or being handed over. */
  get all(): readonly OwnShard[] {
    return this.#states.flatMap((state) => ('own' in state ? state.own : []))
  }

  /** Returns the other process that runs the shard. Undefined while the shard is free, or opens here. */
  otherOwner(shard: number): Member | undefined {
    const owner = this.roster.owners[shard]
    return owner?.id === this.member.id ? undefined : owner
  }

  get otherOwners(): Member[] {
    const { members, owners } = this.roster
    return members.filter(({ id }) => id !== this.member.id && owners.some((owner) => owner?.id === id))
  }

  /** Returns a session's latest state. Undefined unless its shard is open here, so that nobody caches it anew. */
  latest(key: SessionKey): HeldState | undefined {
    const own = this.own(shardOf(key, this.count))
    return own?.isOpen ? own.replica.states.latest(key) : undefined
  }

  /** Returns the error with which this process failed to open a shard that still has no owner. */
  errorOf(shard: number): unknown {
    const state = this.#states[shard]
    return state && 'failure' in state ? state.failure?.error : undefined
  }

  /** Like {@link errorOf}, but without STORE_FENCED: another process has taken that shard, so it will have an owner soon. */
  lastingErrorOf(shard: number): unknown {
    const error = this.errorOf(shard)
    return isSojournError(error, 'STORE_FENCED') ? undefined : error
  }

  /**
   * The recent error of a process that runs no shard because its encryption keys do not fit. It is set even if other
   * processes run all shards for now.
   */
  get keyError(): SojournError | undefined {
    return this.all.length === 0 ? this.failures.keyError : undefined
  }

  /**
   * True while this process opens the shard. Callers then need not poll the roster, because {@link nextChange} resolves
   * when the opening ends.
   */
  isOpening(shard: number): boolean {
    return this.#states[shard]?.name === 'opening'
  }

  isOwner(shard: number): boolean {
    const state = this.#states[shard]!
    return ('isLost' in state ? !state.isLost : 'own' in state) && this.leases.areValid
  }

  stateOf(ownShard: OwnShard): string | undefined {
    return this.own(ownShard.number) === ownShard ? this.#states[ownShard.number]!.name : undefined
  }

  dispatch(ownShard: OwnShard, name: 'pause' | 'resume' | 'give' | 'lose'): void {
    if (this.stateOf(ownShard)) this.#apply(ownShard.number, { name })
  }

  /** All changes of a shard's state go through this method. */
  #apply(shard: number, event: ShardEvent<OwnShard>): void {
    const previous = this.#states[shard]!
    const state = nextState(previous, event, this.#options.clock.monotonic())
    this.#states[shard] = state
    if (state.name === 'leaving' && previous.name !== 'leaving') void this.#drainAndClose(state.own)
  }

  /** Resolves after the next change of the roster or a shard. @param sinceCount an earlier {@link changeCount} */
  nextChange(sinceCount = this.changeCount): Promise<void> {
    if (sinceCount !== this.changeCount) return Promise.resolve()
    this.#pendingChange ??= deferred()
    this.#task.timer?.hold()
    return this.#pendingChange.promise
  }

  /** Wakes the callers that wait for a change. */
  notify(): void {
    this.changeCount++
    this.#pendingChange?.resolve()
    this.#pendingChange = undefined
    this.#callHook(() => this.#options.onChange(this.roster))
  }

  /** Catches a hook's error, which must not stop the loop or leave a shard between two states. */
  #callHook(hook: () => void): void {
    try {
      hook()
    } catch (error) {
      this.#options.onError(error)
    }
  }

  /** Starts the loop. @param reserved the shards that a move has copied here, which are opened first */
  start(reserved: ReadonlyMap<number, ReservedShard> = new Map()): void {
    for (const [shard, reservedShard] of reserved) this.#reservedShards.set(shard, reservedShard)
    if (this.#phase === 'joined') this.#phase = 'running'
    this.requestStep()
  }

  /** Requests a round of the loop soon. Rounds stay {@link RETRY_MS} apart, however many calls wait. */
  requestStep(): void {
    if (this.#isRoundRequested || this.#phase === 'joined') return
    this.#isRoundRequested = true
    if (!this.#task.isBusy) this.#schedule()
  }

  #schedule(): void {
    const { clock, isMoving } = this.#options
    const { leaseMs = RENEWALS_PER_LEASE * ROSTER_MS } = this.storage
    // Poll quickly while a caller waits or a shard is about to change its owner. Otherwise, just renew the leases.
    const isUrgent =
      this.#isRoundRequested ||
      (this.hasExpiringLeases && !this.leases.areValid) ||
      this.#states.some(({ name }) => name === 'free') ||
      this.failures.isWatching ||
      ((this.#wants === 'fewer' || this.#roles.wants === 'none') && this.all.length > 0) ||
      (!this.#roles.isToldOfFreeShards && isBelowShare(this.member.id, this.#roles.takers))
    const idleMs = Math.min(leaseMs / RENEWALS_PER_LEASE, isMoving() ? MOVE_STEP_MS : leaseMs)
    const retryMs = backoffMs((this.leases.failure?.count ?? 0) + 1, RETRY_MS, ROSTER_MS)
    const restMs = Math.min(PAUSE_PER_ROUND * this.#lastRoundMs, MAX_URGENT_PAUSE_MS, idleMs)
    const pauseMs = isUrgent ? Math.max(retryMs, restMs) : idleMs
    const dueAt = Math.max(clock.monotonic(), this.#lastRoundAt + pauseMs)
    this.#task.after(dueAt - clock.monotonic(), () => this.#round(dueAt))
    if (this.#pendingChange) this.#task.timer?.hold()
  }

  async #round(dueAt: number): Promise<void> {
    const { clock, onError } = this.#options
    const requestedAt = clock.monotonic()
    this.#isRoundRequested = false
    this.#task.enter()
    await this.leases.renew(dueAt, (renewal) => this.#applyRoster(renewal))
    const { failure } = this.leases
    if (failure === undefined) this.#callHook(() => this.#moveShards())
    this.#task.leave()
    if (failure?.count === 1 && this.#phase !== 'gone') onError(failure.error)
    this.#lastRoundAt = clock.monotonic()
    this.#lastRoundMs = this.#lastRoundAt - requestedAt
    this.notify()
    this.#schedule()
  }

  #applyRoster({ roster: storedRoster, requestedAt, hadLeasesExpired, wasDatabaseSilent }: RenewedRoster): void {
    if (this.#phase === 'gone') throw new SojournError('REPLICA_CLOSED', 'the process has left its region')
    const roles = this.#options.rolesIn(storedRoster)
    const { roster, wants } = roles
    const hadAllOwners = this.roster.owners.length > 0 && !this.roster.owners.includes(undefined)
    const isListedAsOwn = (shard: number) => roster.owners[shard]?.id === this.member.id
    const owners = roster.owners.map((owner, shard) => (isListedAsOwn(shard) && !this.own(shard) ? undefined : owner))
    this.#roles = { ...roles, roster: { ...roster, owners } }
    this.failures.onRoster(this.roster)
    // If our leases have expired because the database was silent, so have those of the others. They get time to regain
    // them, which is faster than reopening their shards. They get none if only this process was paused, or if a shard
    // already had no owner before.
    if (hadLeasesExpired && wasDatabaseSilent && hadAllOwners)
      this.#sparesOthersUntil = this.#options.clock.monotonic() + this.leases.length.ms
    for (let shard = 0; shard < this.count; shard++) {
      const listedOwner = roster.owners[shard]
      const isBarred = listedOwner || wants === 'none' || this.#isSpared(shard, roster)
      const owner = isListedAsOwn(shard) ? 'self' : isBarred ? 'other' : 'none'
      if (listedOwner) this.#previousOwners.set(shard, listedOwner.id)
      this.#apply(shard, { name: 'listed', owner, requestedAt, hadLeasesExpired })
    }
    for (const [shard, reserved] of this.#reservedShards)
      if (isListedAsOwn(shard)) void this.#acquire(shard, reserved)
      else reserved.storage.close().catch(() => {})
    this.#reservedShards.clear()
  }

  #moveShards(): void {
    this.#assignFreeShards()
    this.#rebalance()
  }

  /** Finds the taker of each free shard, and tells it. An idle one would notice the shard only in its next round. */
  #assignFreeShards(): void {
    const { roster, takers } = this.#roles
    // The roster may be older than the leases that this process has just taken.
    const isHere = (shard: number) => !['elsewhere', 'free'].includes(this.#states[shard]!.name)
    const free = roster.owners.flatMap((owner, shard) => (owner || isHere(shard) ? [] : shard))
    const self = takers.members.find(({ id }) => id === this.member.id)
    const owners = takers.owners.map((owner, shard) => (isHere(shard) ? self : owner))
    const assigned = assignShards(free, { ...takers, owners }, this.#previousOwners)
    const untold = [...assigned].filter(([shard, id]) => id !== this.member.id && id !== this.#assigned.get(shard))
    this.#assigned = assigned
    for (const id of new Set(untold.map(([, id]) => id))) this.#options.prompt(id)
  }

  /** True while a shard is starting. If it moved now, its calls would wait for its links twice: here, and at the next owner. */
  get #isStarting(): boolean {
    return this.all.some((ownShard) => ownShard.isStarting)
  }

  /** The shards that this process wants now, for `planHandovers`. */
  get #wants(): WantedShards {
    const { wants } = this.#roles
    if (wants === 'none' || this.#isClosing) return 'none'
    const isPaused = this.#handoverBackoff.isPaused(this.#options.clock.monotonic())
    return !this.leases.areValid || isPaused || this.#isStarting ? 'keep' : wants
  }

  #rebalance(): void {
    const now = this.#options.clock.monotonic()
    const { takers } = this.#roles
    const hasOtherOwners = takers.members.some(({ id }) => id !== this.member.id)
    if (this.#phase === 'closing' && this.#isStarting && hasOtherOwners) return void this.requestStep()
    const wants = this.#wants
    const { take, give } = planHandovers(this.#states, {
      id: this.member.id,
      takers,
      assigned: this.#assigned,
      wants,
      failureCountOf: this.failures.countOf,
      now,
    })
    for (const shard of take) void this.#acquire(shard)
    for (const shard of give) {
      if (this.own(shard)?.isReadyToLeave(() => this.requestStep()) === false) continue
      if (wants !== 'none') this.#handoverBackoff.recordRelease(shard, now)
      this.#apply(shard, { name: 'give' })
    }
  }

  /** Opens a free shard, unless another process is faster. */
  async #acquire(shard: number, reserved?: ReservedShard): Promise<void> {
    const isHandover = this.#previousOwners.has(shard)
    this.#apply(shard, { name: 'take' })
    try {
      const shardStorage = reserved?.storage ?? (await this.storage.open(shard, { hasPeers: this.#options.hasPeers() }))
      if (shardStorage) await this.#open(shard, shardStorage, isHandover, reserved)
      else this.#apply(shard, { name: 'missed' })
    } catch (error) {
      this.failures.onFailed(shard, error)
      this.#apply(shard, { name: 'failed', error })
      this.#options.onError(error)
    }
    this.requestStep()
    this.notify()
  }

  /** Opens the shard's replica, and releases the lease if that fails. */
  async #open(shard: number, shardStorage: Storage, isHandover: boolean, reserved?: ReservedShard): Promise<void> {
    const { openReplica, onOpened, clock } = this.#options
    // Closing must be idempotent: a replica that fails to open may or may not have closed its storage.
    const close = shardStorage.close.bind(shardStorage)
    let closing: Promise<void> | undefined
    shardStorage.close = () => (closing ??= close())
    let replica: Replica | undefined
    try {
      replica = await openReplica(shard, shardStorage, reserved, isHandover)
      const own = new OwnShard(shard, replica, this)
      replica.on('fenced', () => this.dispatch(own, 'lose'))
      onOpened(own)
      this.failures.onOpened(shard)
      this.#handoverBackoff.recordAcquisition(shard, clock.monotonic())
      this.#storages.set(own, shardStorage)
      this.#apply(shard, { name: 'opened', own })
      if (this.#isClosing) this.#apply(shard, { name: 'give' })
    } catch (error) {
      await (replica ?? shardStorage).close().catch(() => {})
      throw error
    }
  }

  /** Answers a shard's open calls, and closes it. New calls wait until another process has opened it. */
  async #drainAndClose(ownShard: OwnShard): Promise<void> {
    const { onLeaving, onError } = this.#options
    const draining = ownShard.drain()
    const deadline = this.#limitHandover(ownShard)
    this.#callHook(onLeaving)
    try {
      await draining
      await ownShard.replica.close()
    } catch (error) {
      if (!isSojournError(error, 'STORE_FENCED')) onError(error)
    }
    deadline?.cancel()
    this.#apply(ownShard.number, { name: 'closed' })
    this.requestStep()
    this.notify()
  }

  /**
   * A handover takes many round trips to a database, and a process that keeps stalling may need seconds for each. So that
   * one ends its lease early. The next owner then fences it, and reads the journal, as if the lease had expired.
   */
  #limitHandover(ownShard: OwnShard): Timer | undefined {
    if (!this.hasExpiringLeases || !this.#roles.isStalling) return undefined
    return this.#options.clock.after(STALLING_CLOSE_MS, () => {
      this.dispatch(ownShard, 'lose')
      this.#storages.get(ownShard)!.close().catch(this.#options.onError)
    })
  }

  /** Resolves when every shard has an owner. @throws UNAVAILABLE at the monotonic `deadline`; errors of the storage */
  async waitUntilServed(deadline: number): Promise<void> {
    this.start()
    while (!this.#isClosing) {
      const { firstUnserved } = this
      if (firstUnserved < 0 && this.roster.members.length > 0) return
      const error = this.lastingErrorOf(firstUnserved)
      if (error !== undefined) throw error
      const isLate = this.#options.clock.monotonic() > deadline
      // A database that has answered before may be in a failover.
      const mayRecover = this.hasExpiringLeases && this.roster.members.length > 0 && !isLate
      if (this.leases.failure && !mayRecover) throw this.leases.failure.error
      if (isLate) {
        const why = this.hasCandidate ? '. Look for a paused process with `sojourn status`' : `: ${NO_CANDIDATE_TEXT}`
        throw new SojournError('UNAVAILABLE', `no process opened shard ${Math.max(0, firstUnserved)} in time${why}`)
      }
      await this.nextChange()
    }
  }

  /** Hands all shards over, a few at a time, and serves the others meanwhile. */
  async close(): Promise<void> {
    const reserved = [...this.#reservedShards.values()]
    this.#phase = 'closing'
    this.#reservedShards.clear()
    for (const { storage: shardStorage } of reserved) await shardStorage.close().catch(() => {})
    const hasShards = () => this.#states.some(({ name }) => name !== 'elsewhere' && name !== 'free')
    const outage = new Task(this.#options.clock)
    if (this.hasExpiringLeases) outage.every(OUTAGE_POLL_MS, () => this.leases.isStorageAway && this.notify())
    while (hasShards() && !this.leases.isStorageAway) {
      this.#rebalance()
      await this.nextChange()
    }
    outage.close()
    const lastRound = this.#task.close()
    if (this.leases.isStorageAway) this.#phase = 'gone'
    else await lastRound
    // Without a database, each shard would wait for its timeouts. On a closed storage, they all fail at once.
    await this.storage.close()
    for (const { number } of this.all) this.#apply(number, { name: 'lose' })
    while (hasShards()) await this.nextChange()
    this.notify()
  }
}

/** A lease is renewed this many times within its period. */
export const RENEWALS_PER_LEASE = 3
/** This share of a lease stays unused, because clocks may run at slightly different speeds. */
const CLOCK_MARGIN = 0.1

/** A renewal that has succeeded. */
interface RenewedRoster {
  readonly roster: Roster
  readonly requestedAt: number
  /** True if the leases had expired before it. */
  readonly hadLeasesExpired: boolean
  /** True if the database had left renewals unanswered while this process ran. */
  readonly wasDatabaseSilent: boolean
}

/**
 * Returns the time at which we consider a lease expired. It counts from when the renewal was requested, which is the
 * earliest moment at which the storage can have made it.
 */
const expiryOf = (requestedAt: number, leaseMs = Number.POSITIVE_INFINITY): number =>
  requestedAt + leaseMs * (1 - CLOCK_MARGIN)

/**
 * Renews this process's *leases*, its rights to run shards, and knows until when they are valid. The renewals also show
 * whether a database is slow or away. Leases expire in real time. The database's silence is measured on the blame
 * clock, which leaves out the time in which this process was blocked.
 */
class OwnLeases {
  readonly length: LeaseLength
  /** The renewals that have failed since the last success. */
  failure: Failure | undefined
  readonly #storage: SharedStorage
  readonly #clock: Clock
  readonly #blameClock: BlameClock
  #validUntil = 0
  /** The length of the database outage that has just ended. It is reported once, and then reset to 0. */
  #outageMs = 0
  /** The time of the first renewal since the last answer. Undefined while none is unanswered. */
  #unansweredSince: number | undefined

  constructor(storage: SharedStorage, clock: Clock) {
    this.#storage = storage
    this.#clock = clock
    this.length = new LeaseLength(storage.leaseMs ?? 0)
    this.#blameClock = blameClockOf(clock)
  }

  /** True while the leases are certainly valid. */
  get areValid(): boolean {
    return this.#clock.monotonic() < this.#validUntil
  }

  /** How long a database has not answered the renewals. */
  get silentMs(): number {
    const now = this.#blameClock.monotonic()
    return now - (this.#unansweredSince ?? now)
  }

  /** True if the leases have expired because the database is away, and not merely slow. */
  get isStorageAway(): boolean {
    return !this.areValid && this.silentMs > this.length.ms * (1 - CLOCK_MARGIN)
  }

  /**
   * Renews the leases once, or records the {@link failure}.
   * @param dueAt when the renewal should have begun
   * @param dropLost gives up the shards that the roster no longer lists. The leases count again only after that
   */
  async renew(dueAt: number, dropLost: (renewal: RenewedRoster) => void): Promise<void> {
    const { leaseMs } = this.#storage
    const requestedAt = this.#clock.monotonic()
    if (leaseMs !== undefined) this.#unansweredSince ??= this.#blameClock.monotonic()
    const wantedMs = leaseMs === undefined ? undefined : this.length.ms
    // The storage may shorten the leases even if its answer is lost.
    this.#validUntil = Math.min(this.#validUntil, expiryOf(requestedAt, wantedMs))
    try {
      const roster = await this.#storage.renew(wantedMs)
      const now = this.#clock.monotonic()
      const hadLeasesExpired = !this.areValid
      const wasDatabaseSilent = this.silentMs >= (leaseMs ?? Infinity) / RENEWALS_PER_LEASE
      this.#outageMs = this.isStorageAway ? this.silentMs : 0
      this.#unansweredSince = undefined
      if (!this.failure) this.length.record(now - dueAt, now)
      dropLost({ roster, requestedAt, hadLeasesExpired, wasDatabaseSilent })
      this.#validUntil = expiryOf(requestedAt, roster.leaseMs ?? leaseMs)
      this.failure = undefined
    } catch (error) {
      this.failure = countFailure(this.failure, error)
    }
  }

  /** Returns the length of an outage that has just ended, and otherwise 0. */
  takeEndedOutageMs(): number {
    const ms = this.#outageMs
    this.#outageMs = 0
    return ms
  }
}
