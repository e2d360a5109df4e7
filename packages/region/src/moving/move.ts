/**
 * One process's part in moving the region to another location, or in splitting its shards (ADR 52). While any process
 * wants to move, the loop of `Shards` calls `step` twice a second:
 *
 * 1. Join the new location (`target.ts`), and copy this process's shards to it (`copies.ts`).
 * 2. The owner of shard 0 (`coordinator.ts`) starts the *switch*, which freezes all shards (`attempt.ts`).
 * 3. Once the decision to move, the *departure*, is stored, follow the region to the new location.
 */
import { isSojournError, refuseOption, SojournError, Task } from '@sojourn/core/internal'
import type { MoveStatus } from '@sojourn/wire'
import type { Membership } from '../membership.js'
import type { OwnShard } from '../shards/own-shard.js'
import type { ReservedShards } from '../shards/shard-state.js'
import { MOVE_STEP_MS } from '../shards/shards.js'
import { SwitchAttempt } from './attempt.js'
import { Coordinator, type MoveRequest, type MoveSummary, type ProgressReport, readMoveIntents } from './coordinator.js'
import { Copies, closeAll, eraseAbandonedSplit } from './copies.js'
import { type Departure, METADATA_KEY, movedAwayError } from './move-metadata.js'
import { RetryState } from './retry-state.js'
import { isReserved, joinTarget, type MoveContext, type MoveDestination, type MoveTarget } from './target.js'

/** The pause between attempts to reach the new location after the switch, while calls wait. */
const FOLLOW_RETRY_MS = 100
/** How often the shards are checked for copies that a cancelled split has left. */
const SWEEP_MS = 60_000
/** The pause after each shard of that check, so that an idle process sends no burst of requests to its database. */
const SWEEP_PAUSE_MS = 4_000

export interface MoveOptions extends MoveContext {
  readonly onStatusChange: () => void
  /**
   * Called when the region has moved.
   * @param next this process's membership in the new location, or an error if it cannot follow
   * @param reserved the shards that it has filled there, and whose leases it has
   */
  readonly onSwitched: (next: Membership | SojournError, reserved: ReservedShards, departure: Departure) => void
}

/**
 * Returns where the options ask the region to move. Undefined if it is already there.
 * @throws INVALID_OPTION
 */
const desiredDestinationOf = ({ settings, current, host }: MoveOptions): MoveDestination | undefined => {
  const { location, target } = current.located
  const { count } = current.shards
  const shards = Math.max(count, settings.shards ?? count)
  // A command starts no move. A region in memory, or in an app's own engine, cannot move.
  if (host.isCommand || location.sockets === undefined) return undefined
  if (target) return { location: target, shards, isSplit: false }
  if (shards === count) return undefined
  if (location.split) return { location: location.split(shards), shards, isSplit: true }
  return refuseOption('shards', `is ${shards}, but the region has ${count}, and its engine cannot split it in location`)
}

export class Move {
  readonly #options: MoveOptions
  /** Where this process wants the region to move. Undefined if it wants no move; it may still have to follow one. */
  readonly #destination: MoveDestination | undefined
  readonly #task: Task
  readonly #sweepTask: Task
  /** The shards that {@link #sweepCopies} has checked. */
  readonly #sweptShards = new WeakSet<OwnShard>()
  readonly #coordinator: Coordinator
  /** The new location, once this process has joined it. */
  #target: MoveTarget | undefined
  #copies: Copies | undefined
  /** The latest attempt at the switch, which may be over. */
  #attempt: SwitchAttempt | undefined
  readonly #joinFailures: RetryState
  readonly #stepFailures: RetryState
  /** The region's progress, as the coordinator last reported it. */
  #summary: MoveSummary | undefined
  /** Set from the departure on. Resolves when this process has followed the region, or has failed to. */
  #followingMove: Promise<void> | undefined
  #isStarted = false
  /** The monotonic time before which no step begins. 0 if the next step is due at once. */
  #nextStepAt = 0
  /** True once a linked region is known to have the number of shards that this one is splitting into. */
  #hasSplitPeer = false

  /** @throws INVALID_OPTION */
  constructor(options: MoveOptions) {
    const { settings } = options
    this.#options = options
    this.#destination = desiredDestinationOf(options)
    this.#task = new Task(settings.clock)
    this.#sweepTask = new Task(settings.clock)
    this.#coordinator = new Coordinator(options, (request) => this.answer(request))
    this.#joinFailures = new RetryState(options)
    this.#stepFailures = new RetryState(options)
  }

  /** True if this process wants more shards. */
  get isSplitting(): boolean {
    return this.#destination !== undefined && this.#destination.shards > this.#options.current.shards.count
  }

  /** The status of the move, as this process sees it. Undefined while no process wants to move. */
  get status(): MoveStatus | undefined {
    const intents = readMoveIntents(this.#options.current)
    const shards = this.#destination?.shards ?? intents.shards
    if (shards === undefined) return undefined
    const to = this.#destination && !this.#destination.isSplit ? this.#destination.location.placeName : undefined
    const { state = 'copying', copied = 0, total = 0, reasons = [] } = this.#summary ?? {}
    const localReasons = intents.disagreements.concat(this.#failure ?? [])
    if (localReasons.length > 0) return { state: 'waiting', shards, to, copied, total, reasons: localReasons }
    return { state: this.#followingMove ? 'switching' : state, shards, to, copied, total, reasons }
  }

  get #failure(): string | undefined {
    return this.#joinFailures.lastMessage ?? this.#stepFailures.lastMessage
  }

  /**
   * Joins the target at the start, so that a wrong location stops the first process.
   * @throws INVALID_OPTION
   */
  async prepare(): Promise<void> {
    if (this.#destination === undefined) return
    const { isLeaving } = await this.#options.current.metadata.readAll()
    try {
      await this.#joinTarget(this.#destination)
    } catch (error) {
      // Once a move has begun, the region keeps serving while its target is down.
      if (!isLeaving || !isSojournError(error, 'STORE_FAILED')) throw error
      this.#joinFailures.recordFailure(error)
    }
  }

  async #joinTarget(destination: MoveDestination): Promise<void> {
    this.#target = await joinTarget(this.#options, destination)
    this.#joinFailures.lastMessage = undefined
    this.#copies = new Copies(this.#options, this.#target, () => this.requestStep())
  }

  /** Begins to take steps. Without a destination, it sweeps up after cancelled splits instead. */
  start(): void {
    const { current, host } = this.#options
    this.#isStarted = true
    if (current.located.location.split && !host.isCommand && this.#destination === undefined)
      this.#sweepTask.every(SWEEP_MS, () => this.#sweepTask.isBusy || void this.#sweepTask.track(this.#sweepCopies()))
    if (this.isActive) this.requestStep()
  }

  /** True while the move needs calls of {@link step}. */
  get isActive(): boolean {
    return (
      this.#isStarted &&
      this.#followingMove === undefined &&
      (this.#destination !== undefined || readMoveIntents(this.#options.current).isAnyoneMoving)
    )
  }

  requestStep(): void {
    this.#nextStepAt = 0
    if (this.isActive) this.#options.current.shards.requestStep()
  }

  /** Called with a linked region's number of shards. If that region is already split, this one must not wait for it. */
  onOtherShardCount(shards: number): void {
    if (this.#hasSplitPeer || shards !== this.#destination?.shards) return
    this.#hasSplitPeer = true
    this.requestStep()
  }

  /** Takes one step, if one is due. A failure is recorded for the status, and the next step tries again. */
  async step(): Promise<void> {
    const now = this.#options.settings.clock.monotonic()
    if (!this.isActive || this.#task.isBusy || this.#task.isClosed || now < this.#nextStepAt) return
    // The loop of `Shards` runs more often while calls wait, so steps are throttled. The pause is only half of the
    // loop's period, because a timer that fires a little early would otherwise skip a step.
    this.#nextStepAt = now + MOVE_STEP_MS / 2
    try {
      await this.#task.track(this.#step())
      this.#stepFailures.lastMessage = undefined
    } catch (error) {
      if (!this.#task.isClosed) this.#stepFailures.recordFailure(error)
    }
    this.#options.onStatusChange()
    if (this.#nextStepAt === 0) this.requestStep()
  }

  /** Follows a departure if there is one. Otherwise, it keeps the target joined, and coordinates if shard 0 is here. */
  async #step(): Promise<void> {
    const { current } = this.#options
    const departure = await current.metadata.departure()
    if (departure) return this.onDeparture(departure)
    if (this.#destination === undefined || this.#task.isClosed || this.#followingMove) return
    const isEmptied = this.#target !== undefined && !(await isReserved(this.#target))
    if (this.#task.isClosed || this.#followingMove) return
    // Somebody has emptied the target. Unless a switch is under way, leave it, so that it is reserved again below.
    if (isEmptied && !this.#isAttempting) await this.#leaveTarget()
    if (this.#target === undefined && !this.#joinFailures.isBackingOff)
      await this.#joinTarget(this.#destination).catch((error: unknown) => this.#joinFailures.recordFailure(error))
    if (this.#target === undefined) return
    // Copying begins only when all processes want the same move.
    const mayBegin = readMoveIntents(current).disagreements.length === 0
    if (mayBegin && !this.#copies!.mayBegin) this.#copies!.wake()
    this.#copies!.mayBegin = mayBegin
    const firstShard = current.shards.own(0)
    if (!firstShard?.isOpen || this.#task.isClosed) return
    await this.#coordinator.step(firstShard, this.#target)
    this.#summary = this.#coordinator.summary
  }

  /** True while an attempt at the switch is under way. */
  get #isAttempting(): boolean {
    return this.#attempt !== undefined && !this.#attempt.isOver
  }

  /** Answers a request of the coordinator: to freeze, to act on the outcome, or to report this process's progress. */
  async answer(request: MoveRequest): Promise<unknown> {
    if (request.move === 'seal') return this.#freeze(request.attempt)
    if (request.move === 'decided') {
      const { departure, attempt } = request
      if (departure && (await this.#isOwnDeparture(departure))) this.onDeparture(departure)
      else if (this.#attempt?.id === attempt) await this.#attempt.rollBack()
      return null
    }
    this.#summary = request.summary
    const failure = this.#failure ?? this.#copies?.failures.lastMessage
    const shards = this.#copies?.progress ?? []
    return { target: this.#target?.id, shards, failure, isBehind: this.#hasSplitPeer } satisfies ProgressReport
  }

  /**
   * True if an announced departure is this region's. An operator may rehearse a move on a clone of the database. That
   * clone still lists this process, so its coordinator announces its move to us, too.
   */
  async #isOwnDeparture(departure: Departure): Promise<boolean> {
    return departure.to === this.#target?.id || this.#options.current.metadata.hasDecided(departure)
  }

  /** Begins this process's part in an attempt at the switch. Resolves to the numbers of its frozen shards. */
  #freeze(id: string): Promise<number[]> {
    const canFreeze = !this.#isAttempting && !this.#task.isClosed && this.#followingMove === undefined
    if (!this.#target || !this.#copies || !canFreeze)
      throw new SojournError('UNAVAILABLE', 'a process is not ready for the switch')
    this.#attempt = new SwitchAttempt(id, this.#copies, (departure) => this.onDeparture(departure))
    return this.#attempt.frozenShards
  }

  /** Called when the region has moved. This process follows it, if it can. */
  onDeparture(departure: Departure): void {
    if (this.#isStarted) this.#followingMove ??= this.#follow(departure, this.#attempt?.commit(departure) ?? new Map())
  }

  /**
   * Joins the new location, records the switch in both locations, and hands over to `onSwitched`. Calls wait meanwhile,
   * so a failure of the storage is retried quickly.
   */
  async #follow(departure: Departure, reservedShards: ReservedShards): Promise<void> {
    const { current, onSwitched } = this.#options
    const recordDeparture = () => current.metadata.putDeparture(departure)
    // After a move, the old location may be gone, so this write may fail. After a split, the metadata entry is the only
    // way to find the new shards, so it is awaited below.
    if (!departure.isSplit) recordDeparture().catch(() => {})
    // A running step may be joining the target.
    if (this.#target === undefined) await this.#task.idle()
    for (;;)
      try {
        const target = await this.#joinDestination(departure)
        await Promise.all([
          target.membership.metadata.put(METADATA_KEY.arrivedBy, departure),
          departure.isSplit && recordDeparture(),
        ])
        this.#target = undefined
        void target.renewal.close()
        return onSwitched(target.membership, reservedShards, departure)
      } catch (error) {
        if (!isSojournError(error, 'STORE_FAILED') || this.#task.isClosed) {
          await closeAll([...reservedShards.values()].map(({ storage }) => storage))
          return onSwitched(movedAwayError(departure), new Map(), departure)
        }
        this.#joinFailures.recordFailure(error)
        await this.#task.sleep(FOLLOW_RETRY_MS)
      }
  }

  /**
   * Joins the location that the region has moved to.
   * @throws STORE_MOVED if this process does not know it
   */
  async #joinDestination(departure: Departure): Promise<MoveTarget> {
    const { to, shards, isSplit } = departure
    if (this.#target?.id === to) return this.#target
    await this.#leaveTarget()
    const { located } = this.#options.current
    const location = isSplit ? located.location.split?.(shards) : located.target
    // A split inside `movedFrom` leaves the move to the option `location` still to be done.
    const finalTarget = isSplit ? located.target : undefined
    if (location && (await location.exists()))
      this.#target = await joinTarget(this.#options, { location, shards, isSplit }, finalTarget)
    if (this.#target?.id !== to) throw movedAwayError(departure)
    return this.#target
  }

  async #leaveTarget(): Promise<void> {
    const target = this.#target
    this.#target = undefined
    await this.#copies?.close()
    await target?.renewal.close()
    await target?.membership.close()
  }

  /** Starts the copies again, so that they need none of the previous encryption keys. */
  async restartCopies(): Promise<void> {
    const copies = this.#copies
    await copies?.betweenRounds(() => copies.dropAll())
  }

  /** Erases the copies that a cancelled split has left of this process's shards. They would keep ended sessions. */
  async #sweepCopies(): Promise<void> {
    for (const ownShard of this.#options.current.shards.all) {
      if (this.#sweepTask.isClosed) return
      if (ownShard.isLeaving || this.#sweptShards.has(ownShard)) continue
      // During a split, the copy is not abandoned, but still being filled.
      if (readMoveIntents(this.#options.current).isAnyoneMoving) continue
      try {
        await eraseAbandonedSplit(this.#options, this.#task, ownShard)
        this.#sweptShards.add(ownShard)
      } catch (error) {
        // The next sweep tries again.
        if (!this.#task.isClosed && !ownShard.isLeaving) this.#options.onError(error)
      }
      await this.#sweepTask.sleep(SWEEP_PAUSE_MS)
    }
  }

  /** Ends a running attempt. If that has moved the region, this process still follows it. */
  async close(): Promise<void> {
    const closing = [this.#task.close(), this.#sweepTask.close()]
    await this.#attempt?.close()
    await Promise.all(closing)
    await this.#followingMove
    this.#isStarted = false
    await this.#leaveTarget()
  }
}
