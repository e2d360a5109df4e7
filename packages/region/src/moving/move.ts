/**
 * One process's part in moving the region to another location, or in splitting its shards (ADR 52).
 *
 * While any process wants to move, the loop of `Shards` calls `step` twice a second. A step checks whether the region
 * has already left, joins the new location (the *target*), and lets the copies begin. The owner of shard 0 also
 * coordinates.
 */
import { isSojournError, refuseOption, SojournError, Task } from '@sojourn/core/internal'
import type { MoveStatus } from '@sojourn/wire'
import type { Membership } from '../membership.js'
import type { OwnShard } from '../shards/own-shard.js'
import type { Reserved } from '../shards/shard-state.js'
import { MOVE_STEP_MS } from '../shards/shards.js'
import { SwitchAttempt } from './attempt.js'
import { Coordinator, desiredStatesIn, type MoveRequest, type Report, type Summary } from './coordinator.js'
import { Copies, closeAll, eraseAbandonedSplit } from './copies.js'
import { Failures } from './failures.js'
import { type Departure, movedAway, noteArrived, noteDeparture, readDeparture, readMoveNotes } from './move-notes.js'
import { type DesiredState, type MoveContext, MoveTarget } from './target.js'

/** The pause between attempts to reach the new location after the switch, while calls wait. */
const RETRY_MS = 100
/** How often the shards are checked for copies that a cancelled split has left. */
const SWEEP_MS = 60_000

export interface MoveOptions extends MoveContext {
  /** Called when the status may have changed. */
  readonly changed: () => void
  /** Called when the region has moved. @param next an error if this process cannot follow */
  readonly switched: (next: Membership | SojournError, reserved: Map<number, Reserved>, departure: Departure) => void
}

/** Returns the target that the options ask for. Undefined if they match the current location. @throws INVALID_OPTION */
const desiredStateOf = ({ settings, from, host }: MoveOptions): DesiredState | undefined => {
  const { place, target } = from.where
  const { count } = from.shards
  const shards = Math.max(count, settings.shards ?? count)
  // A command starts no move. A region in memory, or in an app's own engine, cannot move.
  if (host.isCommand || place.sockets === undefined) return undefined
  if (target) return { place: target, shards, isSplit: false }
  if (shards === count) return undefined
  if (place.split) return { place: place.split(shards), shards, isSplit: true }
  return refuseOption('shards', `is ${shards}, but the region has ${count}, and its engine cannot split it in place`)
}

export class Move {
  readonly #options: MoveOptions
  readonly #desired: DesiredState | undefined
  readonly #task: Task
  readonly #sweep: Task
  readonly #swept = new WeakSet<OwnShard>()
  readonly #coordinator: Coordinator
  #target: MoveTarget | undefined
  #copies: Copies | undefined
  #attempt: SwitchAttempt | undefined
  readonly #joinFailures: Failures
  readonly #stepFailures: Failures
  /** The region's progress, as the coordinator last reported it. */
  #summary: Summary | undefined
  #following: Promise<void> | undefined
  #isStarted = false
  /** The monotonic time at which the next step is due. 0 if it is due at once. */
  #dueAt = 0
  #isBehind = false

  /** @throws INVALID_OPTION */
  constructor(options: MoveOptions) {
    const { settings } = options
    this.#options = options
    this.#desired = desiredStateOf(options)
    this.#task = new Task(settings.clock)
    this.#sweep = new Task(settings.clock)
    this.#coordinator = new Coordinator(options, (request) => this.answer(request))
    this.#joinFailures = new Failures(options)
    this.#stepFailures = new Failures(options)
  }

  /** True if this process wants more shards. */
  get isSplitting(): boolean {
    return this.#desired !== undefined && this.#desired.shards > this.#options.from.shards.count
  }

  /** Undefined while no process wants to move. */
  get status(): MoveStatus | undefined {
    const others = desiredStatesIn(this.#options.from)
    const shards = this.#desired?.shards ?? others.shards
    if (shards === undefined) return undefined
    const to = this.#desired && !this.#desired.isSplit ? this.#desired.place.placeName : undefined
    const { state = 'copying', copied = 0, total = 0, reasons = [] } = this.#summary ?? {}
    const own = [...others.disagreements, ...[this.#joinFailures.text ?? this.#stepFailures.text ?? []].flat()]
    if (own.length > 0) return { state: 'waiting', shards, to, copied, total, reasons: own }
    return { state: this.#following ? 'switching' : state, shards, to, copied, total, reasons }
  }

  /** Joins the target at the start, so that a wrong location stops the first process. @throws INVALID_OPTION */
  async prepare(): Promise<void> {
    if (this.#desired === undefined) return
    const { isLeaving } = await readMoveNotes(this.#options.from.shards.storage)
    try {
      await this.#join(this.#desired)
    } catch (error) {
      // Once a move has begun, the region keeps serving while its target is down.
      if (!isLeaving || !isSojournError(error, 'STORE_FAILED')) throw error
      this.#joinFailures.add(error)
    }
  }

  async #join(desired: DesiredState): Promise<void> {
    this.#target = await MoveTarget.join(this.#options, desired)
    this.#joinFailures.text = undefined
    this.#copies = new Copies(this.#options, this.#target, () => this.requestStep())
  }

  start(): void {
    const { from, host } = this.#options
    this.#isStarted = true
    if (from.where.place.split && !host.isCommand && this.#desired === undefined)
      this.#sweep.every(SWEEP_MS, () => this.#sweep.isBusy || void this.#sweep.track(this.#sweepCopies()))
    if (this.isActive) this.requestStep()
  }

  /** True while the move needs calls of {@link step}. */
  get isActive(): boolean {
    return (
      this.#isStarted &&
      this.#following === undefined &&
      (this.#desired !== undefined || desiredStatesIn(this.#options.from).isAnyoneMoving)
    )
  }

  /** Requests the next step soon. */
  requestStep(): void {
    this.#dueAt = 0
    if (this.isActive) this.#options.from.shards.requestStep()
  }

  /** Called with a linked region's number of shards. If that region is already split, this one must follow. */
  onOtherShardCount(shards: number): void {
    if (this.#isBehind || shards !== this.#desired?.shards) return
    this.#isBehind = true
    this.requestStep()
  }

  /** Runs a step, if one is due. */
  async step(): Promise<void> {
    const now = this.#options.settings.clock.monotonic()
    if (!this.isActive || this.#task.isBusy || this.#task.isClosed || now < this.#dueAt) return
    // The loop runs more often while calls wait, and its timer is not exact, so steps are limited to half its period.
    this.#dueAt = now + MOVE_STEP_MS / 2
    try {
      await this.#task.track(this.#step())
      this.#stepFailures.text = undefined
    } catch (error) {
      if (!this.#task.isClosed) this.#stepFailures.add(error)
    }
    this.#options.changed()
    if (this.#dueAt === 0) this.requestStep()
  }

  async #step(): Promise<void> {
    const { from } = this.#options
    const departure = await readDeparture(from.shards.storage)
    if (departure) return this.left(departure)
    if (this.#desired === undefined || this.#task.isClosed || this.#following) return
    const isEmptied = (await this.#target?.isReserved()) === false
    if (this.#task.isClosed || this.#following) return
    if (isEmptied && this.#attempt?.isOver !== false) await this.#leaveTarget()
    if (this.#target === undefined && !this.#joinFailures.isBackingOff)
      await this.#join(this.#desired).catch((error: unknown) => this.#joinFailures.add(error))
    if (this.#target === undefined) return
    const mayBegin = desiredStatesIn(this.#options.from).disagreements.length === 0
    if (mayBegin && !this.#copies!.mayBegin) this.#copies!.wake()
    this.#copies!.mayBegin = mayBegin
    const first = from.shards.own(0)
    if (!first?.isOpen || this.#task.isClosed) return
    await this.#coordinator.step(first, this.#target)
    this.#summary = this.#coordinator.summary
  }

  /** Answers a request of the coordinator. */
  async answer(request: MoveRequest): Promise<unknown> {
    if (request.move === 'seal') return this.#freeze(request.attempt)
    if (request.move === 'decided') {
      if (request.departure) this.left(request.departure)
      else if (this.#attempt?.id === request.attempt) await this.#attempt.stay()
      return null
    }
    this.#summary = request.summary
    const failure = this.#joinFailures.text ?? this.#stepFailures.text ?? this.#copies?.failures.text
    const shards = this.#copies?.progress ?? []
    return { target: this.#target?.id, shards, failure, isBehind: this.#isBehind } satisfies Report
  }

  #freeze(id: string): Promise<number[]> {
    const isFree = this.#attempt?.isOver !== false && !this.#task.isClosed && this.#following === undefined
    if (!this.#target || !this.#copies || !isFree)
      throw new SojournError('UNAVAILABLE', 'a process is not ready for the switch')
    this.#attempt = new SwitchAttempt(id, this.#copies, (departure) => this.left(departure))
    return this.#attempt.frozen
  }

  /** Called when the region has moved. This process follows it, if it can. */
  left(departure: Departure): void {
    if (this.#isStarted) this.#following ??= this.#follow(departure, this.#attempt?.leave(departure) ?? new Map())
  }

  async #follow(departure: Departure, reserved: Map<number, Reserved>): Promise<void> {
    const { from, switched } = this.#options
    const note = () => noteDeparture(from.shards.storage, departure)
    // The old location may be gone, so this write is optional. Only a split cannot be found without the note.
    if (!departure.isSplit) note().catch(() => {})
    // A running step may be joining the target.
    if (this.#target === undefined) await this.#task.idle()
    for (;;)
      try {
        const target = await this.#targetOf(departure)
        await Promise.all([noteArrived(target.storage, departure), departure.isSplit && note()])
        this.#target = undefined
        void target.renewal.close()
        return switched(target.membership, reserved, departure)
      } catch (error) {
        if (!isSojournError(error, 'STORE_FAILED') || this.#task.isClosed) {
          await closeAll([...reserved.values()].map(({ opening }) => opening))
          return switched(movedAway(departure), new Map(), departure)
        }
        this.#joinFailures.add(error)
        await this.#task.sleep(RETRY_MS)
      }
  }

  /** Joins the location that the region has moved to. @throws STORE_MOVED if this process does not know it */
  async #targetOf(departure: Departure): Promise<MoveTarget> {
    const { to, shards, isSplit } = departure
    if (this.#target?.id === to) return this.#target
    await this.#leaveTarget()
    const { where } = this.#options.from
    const place = isSplit ? where.place.split?.(shards) : where.target
    const finalTarget = isSplit ? where.target : undefined
    if (place && (await place.exists()))
      this.#target = await MoveTarget.join(this.#options, { place, shards, isSplit }, finalTarget)
    if (this.#target?.id !== to) throw movedAway(departure)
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
    await copies?.holding(() => copies.dropAll())
  }

  async #sweepCopies(): Promise<void> {
    for (const own of this.#options.from.shards.all) {
      if (this.#swept.has(own) || desiredStatesIn(this.#options.from).isAnyoneMoving) continue
      try {
        await eraseAbandonedSplit(this.#options, this.#task, own)
        this.#swept.add(own)
      } catch (error) {
        // The next sweep tries again.
        if (!this.#task.isClosed && !own.isLeaving) this.#options.failed(error)
      }
    }
  }

  /** Ends a running attempt. If that has moved the region, this process still follows it. */
  async close(): Promise<void> {
    const closing = [this.#task.close(), this.#sweep.close()]
    await this.#attempt?.close()
    await Promise.all(closing)
    await this.#following
    this.#isStarted = false
    await this.#leaveTarget()
  }
}
