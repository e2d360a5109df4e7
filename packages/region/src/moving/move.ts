/**
 * A process's part in moving the region away from its present place (ADR 52).
 *
 * While nobody wants to move, nothing runs here. Otherwise the loop of the shards makes a step twice a second: it looks
 * for the note of a departure, joins the target, lets the copies begin, and coordinates if this process runs shard 0.
 */
import { isSojournError, type Member, refuseOption, SojournError, Task } from '@sojourn/core/internal'
import type { MoveStatus } from '@sojourn/wire'
import type { Membership } from '../membership.js'
import type { OwnShard } from '../shards/own-shard.js'
import type { Reserved } from '../shards/shard-state.js'
import { MOVE_STEP_MS } from '../shards/shards.js'
import { SwitchAttempt } from './attempt.js'
import { Coordinator, type MoveRequest, type Report, type Summary } from './coordinator.js'
import { Copies, checkFor, closeAll, pauseAfter, textOf } from './copies.js'
import { desiredStatesIn } from './desired-states.js'
import { replaceSplitCopies } from './erase.js'
import { type Departure, movedAway, noteArrived, noteDeparture, readDeparture, readMoveNotes } from './move-notes.js'
import { type DesiredState, MoveTarget, type TargetOptions } from './target.js'

/** The pause while the new place does not answer, and calls wait for it. Milliseconds. */
const RETRY_MS = 100
/** How often shards are checked for copies that were given up. Milliseconds. */
const SWEEP_MS = 60_000

export interface MoveOptions extends TargetOptions {
  readonly isCommand: boolean
  /** See `RegionHost`. */
  readonly leaving: () => void
  /** The status may have changed. */
  readonly changed: () => void
  /** The region has moved. @param next an error if this process cannot follow */
  readonly switched: (next: Membership | SojournError, reserved: Map<number, Reserved>, departure: Departure) => void
  readonly failed: (error: unknown) => void
}

/** Undefined if the options describe the present place. @throws INVALID_OPTION */
const wishOf = ({ settings, from, isCommand }: MoveOptions): DesiredState | undefined => {
  const { place, target } = from.where
  const { count } = from.shards
  const shards = Math.max(count, settings.shards ?? count)
  // A region in memory, or in an engine of the application, has one shard.
  if (isCommand || place.sockets === undefined) return undefined
  if (target) return { place: target, shards, isSplit: false }
  if (shards === count) return undefined
  if (place.split) return { place: place.split(shards), shards, isSplit: true }
  return refuseOption('shards', `is ${shards}, but the region has ${count}, and its engine cannot split it in place`)
}

export class Move {
  readonly #options: MoveOptions
  readonly #wish: DesiredState | undefined
  readonly #task: Task
  readonly #sweep: Task
  readonly #swept = new WeakSet<OwnShard>()
  readonly #coordinator: Coordinator
  #target: MoveTarget | undefined
  #copies: Copies | undefined
  #attempt: SwitchAttempt | undefined
  /** The last attempts to join the target, which failed. */
  #failure: { readonly count: number; readonly text: string; readonly until: number } | undefined
  /** The error of the last step. */
  #stall: string | undefined
  /** As the coordinator has last reported it. */
  #summary: Summary | undefined
  #following: Promise<void> | undefined
  #isStarted = false
  /** When the next step is due, monotonic. 0 if it is due at once. */
  #dueAt = 0
  #isBehind = false

  /** @throws INVALID_OPTION */
  constructor(options: MoveOptions) {
    const { settings, from, failed } = options
    this.#options = options
    this.#wish = wishOf(options)
    this.#task = new Task(settings.clock)
    this.#sweep = new Task(settings.clock)
    this.#coordinator = new Coordinator({
      ...{ settings, shards: from.shards, failed },
      ask: (process, request) => this.#ask(process, request),
      disagreements: () => this.#wishes.disagreements,
      processes: () => this.#wishes,
    })
  }

  get #wishes() {
    const { nonOwners, shards } = this.#options.from
    return desiredStatesIn(nonOwners.members, shards.count)
  }

  /** True if this process wants more shards. */
  get isSplitting(): boolean {
    return this.#wish !== undefined && this.#wish.shards > this.#options.from.shards.count
  }

  /** Undefined while no process wants to move. */
  get status(): MoveStatus | undefined {
    const wishes = this.#wishes
    const shards = this.#wish?.shards ?? wishes.shards
    if (shards === undefined) return undefined
    const to = this.#wish && !this.#wish.isSplit ? this.#wish.place.placeName : undefined
    const { state = 'copying', copied = 0, total = 0, reasons = [] } = this.#summary ?? {}
    const own = [...wishes.disagreements, ...[this.#failure?.text ?? this.#stall ?? []].flat()]
    if (own.length > 0) return { state: 'waiting', shards, to, copied, total, reasons: own }
    return { state: this.#following ? 'switching' : state, shards, to, copied, total, reasons }
  }

  /** Joins the target, so that a wrong one stops the first process that has it. @throws INVALID_OPTION, and the errors of the storage */
  async prepare(): Promise<void> {
    if (this.#wish === undefined) return
    const { isLeaving } = await readMoveNotes(this.#options.from.shards.storage)
    try {
      await this.#join(this.#wish)
    } catch (error) {
      // Once a move has begun, the region goes on without its target.
      if (!isLeaving || !isSojournError(error, 'STORE_FAILED')) throw error
      this.#fail(error)
    }
  }

  async #join(wish: DesiredState): Promise<void> {
    const { settings, from, encryption, failed } = this.#options
    const target = await MoveTarget.join(this.#options, wish)
    const beginning = (own: OwnShard) => this.#replaceCopies(own)
    this.#target = target
    this.#failure = undefined
    this.#copies = new Copies({
      ...{ settings, shards: from.shards, target, encryption, beginning, failed },
      changed: () => this.poke(),
    })
  }

  #fail(error: unknown): void {
    const count = (this.#failure?.count ?? 0) + 1
    const text = textOf(error)
    if (text !== this.#failure?.text) this.#options.failed(error)
    this.#failure = { count, text, until: this.#options.settings.clock.monotonic() + pauseAfter(count) }
  }

  start(): void {
    const { from, isCommand } = this.#options
    this.#isStarted = true
    if (from.where.place.split && !isCommand && this.#wish === undefined)
      this.#sweep.every(SWEEP_MS, () => this.#sweep.isBusy || void this.#sweep.track(this.#sweepCopies()))
    if (this.isActive) this.poke()
  }

  /** True while it needs steps. */
  get isActive(): boolean {
    return this.#isStarted && this.#following === undefined && (this.#wish !== undefined || this.#wishes.isAnyoneMoving)
  }

  /** Makes the next step soon. */
  poke(): void {
    this.#dueAt = 0
    if (this.isActive) this.#options.from.shards.poke()
  }

  /** A linked region has so many shards. If it has been split, this one must follow. */
  met(shards: number): void {
    if (this.#isBehind || shards !== this.#wish?.shards) return
    this.#isBehind = true
    this.poke()
  }

  /** Makes a step, if one is due. */
  async step(): Promise<void> {
    const now = this.#options.settings.clock.monotonic()
    if (!this.isActive || this.#task.isBusy || this.#task.isClosed || now < this.#dueAt) return
    // The loop runs more often while calls wait, and its timer is not exact.
    this.#dueAt = now + MOVE_STEP_MS / 2
    try {
      await this.#task.track(this.#step())
      this.#stall = undefined
    } catch (error) {
      if (textOf(error) !== this.#stall && !this.#task.isClosed) this.#options.failed(error)
      this.#stall = textOf(error)
    }
    this.#options.changed()
    if (this.#dueAt === 0) this.poke()
  }

  async #step(): Promise<void> {
    const { settings, from } = this.#options
    const departure = await readDeparture(from.shards.storage)
    if (departure) return this.left(departure)
    if (this.#wish === undefined || this.#task.isClosed || this.#following) return
    const isEmptied = (await this.#target?.isReserved()) === false
    if (this.#task.isClosed || this.#following) return
    if (isEmptied && this.#attempt?.isOver !== false) await this.#leaveTarget()
    if (this.#target === undefined && settings.clock.monotonic() >= (this.#failure?.until ?? 0))
      await this.#join(this.#wish).catch((error: unknown) => this.#fail(error))
    if (this.#target === undefined) return
    const mayBegin = this.#wishes.disagreements.length === 0
    if (mayBegin && !this.#copies!.mayBegin) this.#copies!.wake()
    this.#copies!.mayBegin = mayBegin
    const first = from.shards.own(0)
    if (!first?.isOpen || this.#task.isClosed) return
    await this.#coordinator.step(first, this.#target)
    this.#summary = this.#coordinator.summary
  }

  #ask(process: Member, request: MoveRequest): Promise<unknown> {
    const { shards, processes } = this.#options.from
    return process.id === shards.member.id ? this.answer(request) : processes.askOnce(process, request)
  }

  /** Answers the coordinator. */
  async answer(request: MoveRequest): Promise<unknown> {
    if (request.move === 'seal') return this.#seal(request.attempt)
    if (request.move === 'decided') {
      if (request.departure) this.left(request.departure)
      else if (this.#attempt?.id === request.attempt) await this.#attempt.stay()
      return null
    }
    this.#summary = request.summary
    const failure = this.#failure?.text ?? this.#stall ?? this.#copies?.failure
    const shards = this.#copies?.progress ?? []
    return { target: this.#target?.id, shards, failure, isBehind: this.#isBehind } satisfies Report
  }

  #seal(id: string): Promise<number[]> {
    const { settings, from, leaving } = this.#options
    const [target, copies] = [this.#target, this.#copies]
    const isFree = this.#attempt?.isOver !== false && !this.#task.isClosed && this.#following === undefined
    if (!target || !copies || !isFree) throw new SojournError('UNAVAILABLE', 'a process is not ready for the switch')
    const left = (departure: Departure) => this.left(departure)
    this.#attempt = new SwitchAttempt({ id, settings, shards: from.shards, target, copies, leaving, left })
    return this.#attempt.frozen
  }

  /** The region has moved. This process follows it, if it can. */
  left(departure: Departure): void {
    if (this.#isStarted) this.#following ??= this.#follow(departure, this.#attempt?.leave(departure) ?? new Map())
  }

  async #follow(departure: Departure, reserved: Map<number, Reserved>): Promise<void> {
    const { from, switched } = this.#options
    const note = () => noteDeparture(from.shards.storage, departure)
    // The old location may be gone. Only the place of a split cannot be found without the note.
    if (!departure.isSplit) note().catch(() => {})
    // A step may be joining the target.
    if (this.#target === undefined) await this.#task.idle()
    for (;;)
      try {
        const target = await this.#targetOf(departure)
        await Promise.all([noteArrived(target.storage, departure), departure.isSplit && note()])
        this.#target = undefined
        void target.stop()
        return switched(target.membership, reserved, departure)
      } catch (error) {
        if (!isSojournError(error, 'STORE_FAILED') || this.#task.isClosed) {
          await closeAll(new Map([...reserved].map(([shard, { opening }]) => [shard, opening])))
          return switched(movedAway(departure), new Map(), departure)
        }
        this.#fail(error)
        await this.#task.sleep(RETRY_MS)
      }
  }

  /** @throws STORE_MOVED if this process does not know the new place */
  async #targetOf(departure: Departure): Promise<MoveTarget> {
    const { to, shards, isSplit } = departure
    if (this.#target?.id === to) return this.#target
    await this.#leaveTarget()
    const { where } = this.#options.from
    const place = isSplit ? where.place.split?.(shards) : where.target
    if (place && (await place.exists()))
      this.#target = await MoveTarget.join(
        this.#options,
        { place, shards, isSplit },
        isSplit ? where.target : undefined,
      )
    if (this.#target?.id !== to) throw movedAway(departure)
    return this.#target
  }

  async #leaveTarget(): Promise<void> {
    const target = this.#target
    this.#target = undefined
    await this.#copies?.close()
    await target?.stop()
    await target?.membership.close()
  }

  /** Begins the copies again, so that they need none of the former keys. */
  async restartCopies(): Promise<void> {
    const copies = this.#copies
    await copies?.holding(() => copies.dropAll())
  }

  #replaceCopies(own: OwnShard): Promise<void> {
    const { settings, from } = this.#options
    const check = checkFor(this.#task, own)
    return replaceSplitCopies(settings, from, own, this.#wish?.isSplit ? this.#wish.shards : undefined, check)
  }

  async #sweepCopies(): Promise<void> {
    for (const own of this.#options.from.shards.all) {
      if (this.#swept.has(own) || this.#wishes.isAnyoneMoving) continue
      try {
        await this.#replaceCopies(own)
        this.#swept.add(own)
      } catch (error) {
        // Tried again in a minute.
        if (!this.#task.isClosed && !own.isLeaving) this.#options.failed(error)
      }
    }
  }

  /** Ends a running attempt. If the region has moved in it, this process still follows. */
  async close(): Promise<void> {
    const closing = [this.#task.close(), this.#sweep.close()]
    await this.#attempt?.close()
    await Promise.all(closing)
    await this.#following
    this.#isStarted = false
    await this.#leaveTarget()
  }
}
