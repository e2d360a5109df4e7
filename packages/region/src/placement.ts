/**
 * Keeps a process in its region, wherever the region is stored (ADR 52). At the start, it finds the current location
 * and joins it as a `Membership`. When a move *switches* the region to a new location, it replaces that membership, and
 * erases the old location.
 */
import { isSojournError, messageOf, refuseOption, SojournError, Task, WorkCounter } from '@sojourn/core/internal'
import type { MoveStatus } from '@sojourn/wire'
import { LinkPort } from './links/link-port.js'
import { Membership, type RegionContext } from './membership.js'
import type { MoveRequest } from './moving/coordinator.js'
import { type FoundLocation, locate } from './moving/locate.js'
import { Move } from './moving/move.js'
import type { Departure } from './moving/move-metadata.js'
import { OldLocation } from './moving/old-location.js'
import { encodeJson } from './shards/process-requests.js'
import type { ReservedShards } from './shards/shard-state.js'

/** How long the shards may take to open at the start, and how long closing keeps the process alive. */
export const OPEN_TIMEOUT_MS = 60_000
/** No further attempt to connect begins after this time. Each takes the engine's `timeout`. */
const DATABASE_WAIT_MS = 55_000
/** A lone process finishes the move of a region up to this size before `openRegion` resolves, in about a second. */
const SMALL_REGION_RECORDS = 10_000
const MAX_START_ATTEMPTS = 4
/** For this long after a split, linked regions may still have the previous number of shards. */
const SPLIT_MS = 10_000

export class Placement {
  readonly linkPort: LinkPort
  /** The membership in the region's current location. Set by {@link open}. */
  current!: Membership
  /** Set if the region has moved to a location that this process cannot reach. */
  movedAwayError: SojournError | undefined
  /** The move away from the current location, which is idle while no process wants one. */
  outgoingMove: Move | undefined
  readonly #context: RegionContext
  readonly #onMoveStatus: (status: MoveStatus | undefined) => void
  #oldLocation: OldLocation | undefined
  #switchedAt = Number.NEGATIVE_INFINITY
  readonly #closingMemberships = new WorkCounter()
  /** A start that waits for a move also sleeps in this task, and is woken when the move's status changes. */
  readonly #erasureTask: Task
  #isOpen = false

  /** @param onMoveStatus called when the status of a move may have changed */
  constructor(context: RegionContext, onMoveStatus: (status: MoveStatus | undefined) => void) {
    const { settings, onError } = context
    this.#context = context
    this.#onMoveStatus = onMoveStatus
    this.#erasureTask = new Task(settings.clock)
    this.linkPort = new LinkPort(settings, (connection) => this.current.links.acceptLink(connection), onError)
  }

  /** Joins the region wherever it is now. Call {@link close} even if this fails. @throws the errors of `openRegion` */
  async open(): Promise<void> {
    const { settings } = this.#context
    let located: FoundLocation = settings.movedFrom ? await locate(settings) : { location: settings.location }
    for (let attempts = 1; !(await this.#tryStartIn(located)); attempts++) {
      await this.outgoingMove?.close()
      await this.current.close()
      if (attempts === MAX_START_ATTEMPTS)
        throw new SojournError('UNAVAILABLE', 'the region moved while this process started')
      located = await locate(settings)
    }
    const { shards, processes } = this.current
    const others = () => shards.roster.members.filter(({ id }) => id !== shards.member.id)
    await this.linkPort.checkPortOwner(others, processes)
    this.#startErasure()
    this.outgoingMove!.start()
    if (others().length > 0 || shards.all.reduce((sum, { recordCount }) => sum + recordCount, 0) > SMALL_REGION_RECORDS)
      return
    const deadline = settings.clock.monotonic() + OPEN_TIMEOUT_MS
    while (this.#isMoveProgressing && settings.clock.monotonic() < deadline)
      await this.#erasureTask.sleep(deadline - settings.clock.monotonic(), true)
  }

  /** Joins a location, and waits for its shards. Returns false if the region turns out to be elsewhere. */
  async #tryStartIn(located: FoundLocation): Promise<boolean> {
    const { settings, host } = this.#context
    const { shards: wantedShards, clock } = settings
    // The switch may have happened just before this start.
    if (located.reservation) this.#switchedAt = clock.monotonic()
    const membership = await this.#connectMembership(located, (attempt) => this.#awaitDatabase(attempt))
    const { storage, count } = membership.shards
    this.current = membership
    this.#oldLocation = new OldLocation(this.#context, membership, located)
    const [departure, reservation] = await Promise.all([
      membership.metadata.departure(),
      membership.metadata.reservation(),
    ])
    if (departure || (reservation && !located.reservation)) return false
    await settings.remembered.load({ storage, location: located.location })
    await this.#context.phase.readMetadata(storage, String(located.location.pathOrUrl))
    if (wantedShards !== undefined && wantedShards < count && !host.isCommand)
      refuseOption(
        'shards',
        `is ${wantedShards}, but the region has ${count}, and shards can only be split. Set ${count}, or take a backup and run \`sojourn restore --shards ${wantedShards}\` in every region, for an app with --location`,
      )
    this.outgoingMove = this.#createMove(membership)
    await this.outgoingMove.prepare()
    await this.linkPort.listen()
    try {
      await membership.waitUntilReady(clock.monotonic() + OPEN_TIMEOUT_MS)
      return true
    } catch (error) {
      if (isSojournError(error, 'STORE_MOVED')) return false
      throw error
    }
  }

  /** Repeats an attempt to connect, because an app may start before its database. A custom engine has its own timeout. */
  async #awaitDatabase<T>(attempt: () => Promise<T>): Promise<T> {
    const { settings, host, onError } = this.#context
    const deadline = settings.clock.monotonic() + DATABASE_WAIT_MS
    const mayWait = !host.isCommand && !settings.hasCustomEngine
    for (;;)
      try {
        return await attempt()
      } catch (error) {
        const isUnanswered = isSojournError(error) && error.reason === 'unanswered'
        if (!mayWait || !isUnanswered || settings.clock.monotonic() > deadline) throw error
        onError(new SojournError(error.code, `waiting for the database, about a minute in all: ${messageOf(error)}`))
      }
  }

  async #connectMembership(
    located: FoundLocation,
    connectStorage?: Parameters<Membership['connect']>[0],
  ): Promise<Membership> {
    const { settings, host } = this.#context
    // A process also joins the target of a move. Only the membership in the current location drives the move.
    const currentMove = () => (membership === this.current ? this.outgoingMove : undefined)
    const membership: Membership = new Membership(located, {
      ...this.#context,
      checkFilled: (marker) => this.#oldLocation!.checkFilled(marker),
      isMoving: () => currentMove()?.isActive === true || this.#isMoveProgressing,
      port: this.linkPort,
      onChange: () => {
        if (currentMove() === undefined) return
        void currentMove()!.step()
        this.#eraseIfDue()
        host.changed?.()
        this.#context.onRoster()
      },
      async *answer(request) {
        if (currentMove() === undefined)
          throw new SojournError('SHARD_MOVED', 'the process is starting, or has moved on')
        const isMoveRequest = typeof (request as Partial<MoveRequest> | undefined)?.move === 'string'
        if (isMoveRequest) yield encodeJson(await currentMove()!.answer(request as MoveRequest))
        else if (host.answer) yield* host.answer(request)
        else throw new SojournError('UNAVAILABLE', 'this process of the region answers no requests')
      },
      onDeparture: (departure) => currentMove()?.onDeparture(departure),
      onOtherShardCount: (shards) => currentMove()?.onOtherShardCount(shards),
      heard: () => currentMove()?.requestStep(),
      isSplitting: () => this.outgoingMove?.isSplitting || settings.clock.monotonic() < this.#switchedAt + SPLIT_MS,
    })
    await membership.connect(connectStorage)
    return membership
  }

  #createMove(membership: Membership): Move {
    return new Move({
      ...this.#context,
      current: membership,
      join: (located) => this.#connectMembership(located),
      onStatusChange: () => this.#reportMove(),
      onSwitched: (...result) => this.#switchTo(...result),
    })
  }

  /** False once a move is done, is blocked, or only waits for the release of its old location. */
  get #isMoveProgressing(): boolean {
    const { move } = this
    return move !== undefined && move.state !== 'done' && !move.keptUntil && move.reasons.length === 0
  }

  /** The status of a move. Undefined if no process wants to move, and this process has seen no move. */
  get move(): MoveStatus | undefined {
    return this.outgoingMove?.status ?? this.#oldLocation?.status
  }

  #reportMove(): void {
    this.#onMoveStatus(this.move)
    this.#erasureTask.wake()
  }

  #switchTo(next: Membership | SojournError, reservedShards: ReservedShards, arrivedBy: Departure): void {
    const previous = this.current
    const move = this.outgoingMove
    const lastStatus = this.move
    const { settings, host, onError } = this.#context
    previous.forwardTo(next)
    host.leaving?.()
    this.outgoingMove = undefined
    const closing = Promise.all([move?.close(), previous.close()]).catch(onError)
    void this.#closingMemberships.track(closing).then(() => this.#eraseIfDue())
    if (next instanceof SojournError) {
      this.movedAwayError = next
      onError(next)
      this.#reportMove()
      return
    }
    next.previous = previous
    previous.previous = undefined
    this.current = next
    this.#switchedAt = settings.clock.monotonic()
    this.#oldLocation = new OldLocation(this.#context, next, { arrivedBy, mustErase: true }, lastStatus?.total)
    next.shards.start(reservedShards)
    if (this.#erasureTask.isClosed) return
    this.outgoingMove = this.#createMove(next)
    this.outgoingMove.start()
    this.#startErasure()
  }

  #startErasure(): void {
    this.#isOpen = true
    this.#reportMove()
    this.#eraseIfDue()
  }

  /** Tries to erase the old location, if an attempt is due and this process has closed its shards there. */
  #eraseIfDue(): void {
    const task = this.#erasureTask
    const isBusy = task.isBusy || task.isClosed || this.#closingMemberships.isBusy || this.movedAwayError
    if (!this.#isOpen || isBusy || !this.#oldLocation!.isDue || this.current.shards.firstUnserved >= 0) return
    void task.track(this.#oldLocation!.step(task.signal)).then(() => task.isClosed || this.#reportMove())
  }

  /** Answers the open calls, which may still follow a move, and leaves the region. */
  async close(): Promise<void> {
    const membership = this.current as Membership | undefined
    await membership?.answerOpenCalls()
    const erasing = this.#erasureTask.close()
    await this.outgoingMove?.close()
    await (this.current as Membership | undefined)?.close(() => this.linkPort.close())
    await Promise.all([this.linkPort.close(), erasing, this.#closingMemberships.idle()])
  }
}
