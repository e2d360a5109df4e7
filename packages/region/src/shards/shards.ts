/**
 * The loop that keeps a region's shards running. A *lease* is the right to run a shard, and the *roster* lists the live
 * processes and the owner of each shard. Each round renews this process's leases, applies the roster to the state of
 * each shard (`shard-state.ts`), and opens or closes the shards that `shares.ts` picks. The rounds also drive moves.
 */
import {
  backoffMs,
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
import type { Roles } from './non-owners.js'
import { OwnShard, type ShardStates } from './own-shard.js'
import {
  countFailure,
  ELSEWHERE,
  type Failure,
  nextState,
  type Reserved,
  type ShardEvent,
  type ShardState,
} from './shard-state.js'
import { Handovers, isShort, RETRY_MS, ROSTER_MS, step } from './shares.js'

/** A lease is renewed this many times within its period. */
export const RENEWALS = 3
/** This share of a lease stays unused, because clocks may run at slightly different speeds. */
const MARGIN = 0.1
/** How often the loop runs while the region moves. */
export const MOVE_STEP_MS = 500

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
  /** Called before the shard takes its first call. If it throws, the shard is released. */
  readonly opened: (shard: OwnShard) => void
  /** Called when a shard stops taking calls, because another process will open it. */
  readonly leaving: () => void
  /** True while a move needs frequent calls of `changed`, which drive its steps. */
  readonly isMoving: () => boolean
  /** Called when the roster was read, or a shard was opened or closed. */
  readonly changed: (roster: Roster) => void
  readonly failed: (error: unknown) => void
}

export class Shards implements ShardStates {
  /** This process. */
  readonly member: Member
  readonly storage: SharedStorage
  readonly count: number
  /** True if another process can take a shard over while this one runs. */
  readonly mayLose: boolean
  /** Counts the changes of the roster and of the shards. */
  changes = 0
  readonly #options: ShardsOptions
  readonly #states: ShardState<OwnShard>[]
  /** The id of the process that was last seen to run each shard. */
  readonly #former = new Map<number, string>()
  readonly #handovers = new Handovers()
  /** Schedules the rounds. It is closed after the last shard. */
  readonly #task: Task
  /** While `joined`, the loop does not run yet, because the region may still be in another location. */
  #phase: 'joined' | 'running' | 'closing' = 'joined'
  /** The roles in the last roster. A shard that this process is still opening has no owner there. */
  #roles: Roles = { roster: { members: [], owners: [] }, runners: { members: [], owners: [] }, isNonOwner: false }
  /** The monotonic times of the last round, and of the expiry of this process's leases. */
  #readAt = Number.NEGATIVE_INFINITY
  #heldUntil = 0
  /** The failed attempts to read the roster since the last success. */
  #failure: Failure | undefined
  #isStepRequested = false
  /** Shards that a move has filled. They are opened when a roster has confirmed their leases. */
  readonly #reserved = new Map<number, Reserved>()
  /** Set while a caller waits for the next change. */
  #change: Deferred | undefined

  constructor(options: ShardsOptions) {
    this.#options = options
    this.member = options.member
    this.storage = options.storage
    this.count = options.storage.shards
    this.mayLose = options.storage.leaseMs !== undefined
    this.#states = Array.from({ length: this.count }, () => ELSEWHERE)
    this.#task = new Task(options.clock)
  }

  /** The number of shards for each process, if they are evenly divided. */
  get fairShare(): number {
    return Math.ceil(this.count / Math.max(1, this.#roles.runners.members.length))
  }

  get roster(): Roster {
    return this.#roles.roster
  }

  /** The first shard that has no owner, or is leaving this process. -1 if there is none. */
  get missing(): number {
    return this.#states.findIndex((_, shard) => this.own(shard)?.isLeaving ?? !this.otherOwner(shard))
  }

  /** Returns undefined if this process does not run the shard. */
  own(shard: number): OwnShard | undefined {
    return (this.#states[shard] as { own?: OwnShard } | undefined)?.own
  }

  get all(): readonly OwnShard[] {
    return this.#states.flatMap((state) => ('own' in state ? state.own : []))
  }

  /** Returns the other process that runs the shard. Undefined while the shard is free, or opens here. */
  otherOwner(shard: number): Member | undefined {
    const owner = this.roster.owners[shard]
    return owner?.id === this.member.id ? undefined : owner
  }

  latest(key: SessionKey): HeldState | undefined {
    return this.own(shardOf(key, this.count))?.latest(key)
  }

  /** Returns the error with which this process failed to open a shard that still has no owner. */
  errorOf(shard: number): unknown {
    const state = this.#states[shard]
    return state && 'failure' in state ? state.failure?.error : undefined
  }

  /** True while this process's leases are certainly valid. @param forMs requires them to last this much longer */
  isHeld(forMs = 0): boolean {
    return this.#options.clock.monotonic() + forMs < this.#heldUntil
  }

  isOwner(shard: number): boolean {
    const state = this.#states[shard]!
    return ('isLost' in state ? !state.isLost : 'own' in state) && this.isHeld()
  }

  state(own: OwnShard): string | undefined {
    return this.own(own.number) === own ? this.#states[own.number]!.name : undefined
  }

  send(own: OwnShard, name: 'pause' | 'resume' | 'lose'): void {
    if (this.state(own)) this.#apply(own.number, { name })
  }

  /** All changes of a shard's state go through this method. */
  #apply(shard: number, event: ShardEvent<OwnShard>): void {
    const before = this.#states[shard]!
    const state = nextState(before, event, this.#options.clock.monotonic())
    this.#states[shard] = state
    if (state.name === 'leaving' && before.name !== 'leaving') void this.#leave(state.own)
  }

  /** Resolves after the next change of the roster or of a shard. @param since an earlier value of {@link changes} */
  changed(since = this.changes): Promise<void> {
    if (since !== this.changes) return Promise.resolve()
    this.#change ??= deferred()
    this.#task.timer?.hold()
    return this.#change.promise
  }

  /** Wakes the callers that wait for a change. */
  notify(): void {
    this.changes++
    this.#change?.resolve()
    this.#change = undefined
    this.#callHook(() => this.#options.changed(this.roster))
  }

  /** Catches a hook's error, which must not stop the loop or leave a shard between two states. */
  #callHook(hook: () => void): void {
    try {
      hook()
    } catch (error) {
      this.#options.failed(error)
    }
  }

  /** Starts the loop. @param reserved the shards that a move has filled, which are opened first */
  start(reserved: ReadonlyMap<number, Reserved> = new Map()): void {
    for (const [shard, each] of reserved) this.#reserved.set(shard, each)
    if (this.#phase === 'joined') this.#phase = 'running'
    this.requestStep()
  }

  /** Requests a round soon. Rounds stay {@link RETRY_MS} apart, however many calls wait. */
  requestStep(): void {
    if (this.#isStepRequested || this.#phase === 'joined') return
    this.#isStepRequested = true
    if (!this.#task.isBusy) this.#schedule()
  }

  #schedule(): void {
    const { clock, isMoving } = this.#options
    const { leaseMs = RENEWALS * ROSTER_MS } = this.storage
    const isAwaited =
      this.#isStepRequested ||
      this.#states.some(({ name }) => name === 'free' || name === 'opening') ||
      (this.#roles.isNonOwner ? this.all.length > 0 : isShort(this.member.id, this.#roles.runners))
    const idleMs = Math.min(leaseMs / RENEWALS, isMoving() ? MOVE_STEP_MS : leaseMs)
    const pauseMs = isAwaited ? backoffMs((this.#failure?.count ?? 0) + 1, RETRY_MS, ROSTER_MS) : idleMs
    this.#task.after(Math.max(0, pauseMs - (clock.monotonic() - this.#readAt)), () => this.#round())
    if (this.#change) this.#task.timer?.hold()
  }

  async #round(): Promise<void> {
    const { clock, rolesIn, failed } = this.#options
    const askedAt = clock.monotonic()
    this.#isStepRequested = false
    this.#task.enter()
    try {
      this.#reconcile(rolesIn(await this.storage.renew()), askedAt)
      this.#failure = undefined
    } catch (error) {
      this.#failure = countFailure(this.#failure, error)
      if (this.#failure.count === 1) failed(error)
    }
    this.#readAt = clock.monotonic()
    this.notify()
    this.#task.leave()
    this.#schedule()
  }

  #reconcile({ roster, runners, isNonOwner: isGuest }: Roles, askedAt: number): void {
    const isMine = (shard: number) => roster.owners[shard]?.id === this.member.id
    const owners = roster.owners.map((owner, shard) => (isMine(shard) && !this.own(shard) ? undefined : owner))
    this.#roles = {
      roster: { ...roster, owners },
      runners: { ...runners, owners: runners.owners.map((owner, shard) => owner && owners[shard]) },
      isNonOwner: isGuest,
    }
    const hasLapsed = !this.isHeld()
    this.#heldUntil = askedAt + (this.storage.leaseMs ?? Number.POSITIVE_INFINITY) * (1 - MARGIN)
    for (let shard = 0; shard < this.count; shard++) {
      const listed = roster.owners[shard]
      const owner = isMine(shard) ? 'self' : listed || isGuest ? 'other' : 'none'
      if (listed) this.#former.set(shard, listed.id)
      this.#apply(shard, { name: 'listed', owner, askedAt, hasLapsed })
    }
    for (const [shard, reserved] of this.#reserved)
      if (isMine(shard)) void this.#take(shard, reserved)
      else reserved.opening.close().catch(() => {})
    this.#reserved.clear()
    this.#act()
  }

  #act(): void {
    const now = this.#options.clock.monotonic()
    const { runners, isNonOwner: isGuest } = this.#roles
    const mayGive = this.isHeld() && !this.#handovers.isPaused(now)
    const wants = isGuest || this.#phase === 'closing' ? 'none' : mayGive ? 'share' : 'keep'
    const { take, give } = step(this.#states, { id: this.member.id, runners, former: this.#former, wants, now })
    for (const shard of take) void this.#take(shard)
    for (const shard of give) {
      if (wants === 'share') this.#handovers.recordRelease(shard, now)
      this.#apply(shard, { name: 'give' })
    }
  }

  /** Opens a free shard, unless another process is faster. */
  async #take(shard: number, reserved?: Reserved): Promise<void> {
    // The shard was free in this roster, so a process that it does not list has no cached copies from the shard.
    const isAlone = this.roster.members.length <= 1
    this.#apply(shard, { name: 'take' })
    try {
      const opening = reserved?.opening ?? (await this.storage.open(shard))
      if (opening) await this.#open(shard, opening, isAlone, reserved)
      else this.#apply(shard, { name: 'missed' })
    } catch (error) {
      this.#apply(shard, { name: 'failed', error })
      this.#options.failed(error)
    }
    this.notify()
  }

  /** Opens the shard's replica. Releases the lease if that fails. */
  async #open(shard: number, opening: Reserved['opening'], isAlone: boolean, reserved?: Reserved): Promise<void> {
    const { openReplica, opened, clock, grants } = this.#options
    const isClear = reserved || opening.isReleased || grants.versionStamps.endFormer(opening.formerOwner, shard)
    // Closing must be idempotent: a replica that fails to open may or may not have closed its storage.
    const close = opening.close.bind(opening)
    let closing: Promise<void> | undefined
    opening.close = () => (closing ??= close())
    let replica: Replica | undefined
    try {
      replica = await openReplica(shard, opening, () => this.isOwner(shard), reserved?.index)
      const own = new OwnShard(shard, replica, this, grants)
      grants.opened(shard, replica, !this.mayLose && !isAlone && !isClear)
      replica.on('fenced', () => this.send(own, 'lose'))
      opened(own)
      this.#handovers.recordAcquisition(shard, clock.monotonic())
      this.#apply(shard, { name: 'opened', own })
      if (this.#phase === 'closing') this.#apply(shard, { name: 'give' })
    } catch (error) {
      await (replica ?? opening).close().catch(() => {})
      throw error
    }
  }

  /** Drains and closes a shard. New calls wait until another process has opened it. */
  async #leave(own: OwnShard): Promise<void> {
    const { leaving, failed } = this.#options
    const draining = own.drain()
    this.#callHook(leaving)
    try {
      await draining
      await own.replica.close()
    } catch (error) {
      if (!isSojournError(error, 'STORE_FENCED')) failed(error)
    }
    this.#apply(own.number, { name: 'closed' })
    this.notify()
  }

  /** Resolves when every shard has an owner. @throws UNAVAILABLE, or the error of the roster or of a shard */
  async ready(untilMs: number): Promise<void> {
    this.start()
    while (this.#phase !== 'closing') {
      const { missing } = this
      if (missing < 0 && this.roster.members.length > 0) return
      const error = this.errorOf(missing)
      // STORE_FENCED means that another process took the shard while it opened here, so it will have an owner soon.
      if (error !== undefined && !isSojournError(error, 'STORE_FENCED')) throw error
      const isLate = this.#options.clock.monotonic() > untilMs
      // A database that has answered before may be in a failover.
      const mayReturn = this.mayLose && this.roster.members.length > 0 && !isLate
      if (this.#failure && !mayReturn) throw this.#failure.error
      if (isLate) throw new SojournError('UNAVAILABLE', `no process opened shard ${Math.max(0, missing)} in time`)
      await this.changed()
    }
  }

  /** Hands all shards over, a few at a time, and serves the others meanwhile. */
  async close(): Promise<void> {
    const reserved = [...this.#reserved.values()]
    this.#phase = 'closing'
    this.#reserved.clear()
    for (const { opening } of reserved) await opening.close().catch(() => {})
    while (this.#states.some(({ name }) => name !== 'elsewhere' && name !== 'free')) {
      this.#act()
      await this.changed()
    }
    await this.#task.close()
    await this.storage.close()
    this.notify()
  }
}
