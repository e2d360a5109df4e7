/**
 * Keeps a process in its region, wherever the region is stored (ADR 52). It finds the current location at the start,
 * joins it, replaces its `Membership` when the region switches to a new location, and then has the old one erased.
 */
import {
  backoffMs,
  type Call,
  isSojournError,
  OpenWork,
  refuseOption,
  SojournError,
  Task,
} from '@sojourn/core/internal'
import type { MoveStatus } from '@sojourn/wire'
import type { RegionHost } from './host.js'
import { LinkPort } from './links/link-port.js'
import { type MemberHooks, Membership } from './membership.js'
import type { MoveRequest } from './moving/coordinator.js'
import { type FoundLocation, locate } from './moving/locate.js'
import { Move } from './moving/move.js'
import { type Departure, readArrival, readDeparture } from './moving/move-notes.js'
import { OldLocation } from './moving/old-location.js'
import type { RegionSettings } from './options.js'
import { checkRestored } from './restored-region.js'
import type { Reserved } from './shards/shard-state.js'

/** How long the shards may take to open at the start, and how long closing keeps the process alive. */
export const OPEN_TIMEOUT_MS = 60_000
/** A lone process moves a region up to this size before `openRegion` resolves. That takes about a second. */
const SMALL_RECORDS = 10_000
/** A start fails if the region moves this often meanwhile. */
const MAX_JOINS = 4
/** For this long after a split, linked regions may still have the previous number of shards. */
const SPLIT_MS = 10_000
const MIN_ERASE_RETRY_MS = 250
const MAX_ERASE_RETRY_MS = 10_000

export interface PlacementHooks extends Pick<MemberHooks, 'replicaOptions' | 'opened' | 'failed'> {
  /** Called when the status of a move may have changed. */
  readonly moving: (status: MoveStatus | undefined) => void
}

export class Placement {
  readonly port: LinkPort
  /** Set by {@link open}. */
  current!: Membership
  /** Set if the region has moved to a location that this process cannot follow it to. */
  gone: SojournError | undefined
  /** The move away from the current location, which is idle while no process wants one. */
  outgoing: Move | undefined
  readonly #settings: RegionSettings
  readonly #host: RegionHost
  readonly #hooks: PlacementHooks
  #former: Membership | undefined
  #oldLocation: OldLocation | undefined
  #switchedAt = Number.NEGATIVE_INFINITY
  readonly #retiring = new OpenWork()
  /** Erases the old location. A start that waits for a move also sleeps in this task. */
  readonly #task: Task
  /** The number of attempts to erase the old location, and the monotonic time of the next one. */
  #erasure = { count: 0, at: Number.POSITIVE_INFINITY }

  constructor(settings: RegionSettings, host: RegionHost, hooks: PlacementHooks) {
    this.#settings = settings
    this.#host = host
    this.#hooks = hooks
    this.#task = new Task(settings.clock)
    this.port = new LinkPort(settings, (connection) => this.current.links.take(connection), hooks.failed)
  }

  /** Call {@link close} even if this fails. @throws the errors of `openRegion` */
  async open(): Promise<void> {
    const settings = this.#settings
    let where: FoundLocation = settings.movedFrom ? await locate(settings) : { place: settings.place }
    for (let joins = 1; !(await this.#enter(where)); joins++) {
      await this.outgoing?.close()
      await this.current.close()
      if (joins === MAX_JOINS) throw new SojournError('UNAVAILABLE', 'the region moved while this process started')
      where = await locate(settings)
    }
    const { shards, processes } = this.current
    const others = () => shards.roster.members.filter(({ id }) => id !== shards.member.id)
    await this.port.check(others, processes)
    this.#arrive()
    this.outgoing!.start()
    if (others().length > 0 || shards.all.reduce((sum, { records }) => sum + records, 0) > SMALL_RECORDS) return
    const until = settings.clock.monotonic() + OPEN_TIMEOUT_MS
    while (this.#isUnderWay && settings.clock.monotonic() < until)
      await this.#task.sleep(until - settings.clock.monotonic(), true)
  }

  /** Joins a location, and waits for its shards. Returns false if the region turns out to be elsewhere. */
  async #enter(where: FoundLocation): Promise<boolean> {
    const { shards: wanted, clock } = this.#settings
    // The switch may have happened just before this start.
    if (where.arrival) this.#switchedAt = clock.monotonic()
    const membership = await this.#join(where)
    const { storage, count } = membership.shards
    this.current = membership
    this.#oldLocation = new OldLocation(this.#settings, membership, this.#host, where)
    const [departure, arrival] = await Promise.all([readDeparture(storage), readArrival(storage)])
    if (departure || (arrival && !where.arrival)) return false
    await checkRestored(storage, String(where.place.location), this.#host.awaitsRestored)
    if (wanted !== undefined && wanted < count && !this.#host.isCommand)
      refuseOption(
        'shards',
        `is ${wanted}, but the region has ${count}, and shards can only be split. Set ${count}, or take a backup and run \`sojourn restore --shards ${wanted}\` in every region, for an app with --location`,
      )
    this.outgoing = this.#moveFrom(membership)
    await this.outgoing.prepare()
    await this.port.listen()
    try {
      await membership.ready(clock.monotonic() + OPEN_TIMEOUT_MS)
      return true
    } catch (error) {
      if (isSojournError(error, 'STORE_MOVED')) return false
      throw error
    }
  }

  async #join(where: FoundLocation): Promise<Membership> {
    const { clock } = this.#settings
    const host = this.#host
    const move = () => (joined === this.current ? this.outgoing : undefined)
    const joined: Membership = new Membership(this.#settings, where, host, {
      ...this.#hooks,
      checkFilled: (marker) => this.#oldLocation!.checkFilled(marker),
      isMoving: () => move()?.isActive === true || this.#isUnderWay,
      port: this.port,
      changed: () => {
        if (move() === undefined) return
        void move()!.step()
        this.#erase()
        host.changed?.()
      },
      async *answer(request) {
        if (move() === undefined) throw new SojournError('SHARD_MOVED', 'the process is starting, or has moved on')
        const isMove = typeof (request as Partial<MoveRequest> | undefined)?.move === 'string'
        if (isMove) yield Buffer.from(JSON.stringify(await move()!.answer(request as MoveRequest)))
        else if (host.answer) yield* host.answer(request)
        else throw new SojournError('UNAVAILABLE', 'this process of the region answers no requests')
      },
      left: (departure) => move()?.left(departure),
      onOtherShardCount: (shards) => move()?.onOtherShardCount(shards),
      heard: () => move()?.requestStep(),
      isSplitting: () => this.outgoing?.isSplitting === true || clock.monotonic() < this.#switchedAt + SPLIT_MS,
    })
    await joined.connect()
    return joined
  }

  #moveFrom(from: Membership): Move {
    return new Move({
      settings: this.#settings,
      from,
      join: (where) => this.#join(where),
      host: this.#host,
      encryption: () => this.#hooks.replicaOptions().encryption,
      changed: () => this.#report(),
      switched: (...result) => this.#switch(...result),
      failed: this.#hooks.failed,
    })
  }

  /** False once a move is done, is blocked, or only waits for the release of its old location. */
  get #isUnderWay(): boolean {
    const { move } = this
    return move !== undefined && move.state !== 'done' && !move.keptUntil && move.reasons.length === 0
  }

  /** Performs a call. After a switch, it queues behind the calls that still wait in the previous membership. */
  perform(call: Call): unknown {
    if (this.#former?.hasWaitingCalls === false) this.#former = undefined
    return (this.#former ?? this.current).perform(call)
  }

  /** The status of a move. Undefined if no process wants to move, and this process has seen no move. */
  get move(): MoveStatus | undefined {
    return this.outgoing?.status ?? this.#oldLocation?.status
  }

  #report(): void {
    this.#hooks.moving(this.move)
    this.#task.wake()
  }

  #switch(next: Membership | SojournError, reserved: Map<number, Reserved>, arrived: Departure): void {
    const [old, move, last] = [this.current, this.outgoing, this.move]
    old.forwardTo(next)
    this.#host.leaving?.()
    this.outgoing = undefined
    const retiring = Promise.all([move?.close(), old.close()]).catch(this.#hooks.failed)
    void this.#retiring.track(retiring).then(() => this.#erase())
    if (next instanceof SojournError) {
      this.gone = next
      this.#hooks.failed(next)
      this.#report()
      return
    }
    this.#former = old
    this.current = next
    this.#switchedAt = this.#settings.clock.monotonic()
    this.#oldLocation = new OldLocation(this.#settings, next, this.#host, {
      arrived,
      mustErase: true,
      total: last?.total,
    })
    next.shards.start(reserved)
    if (this.#task.isClosed) return
    this.outgoing = this.#moveFrom(next)
    this.outgoing.start()
    this.#arrive()
  }

  #arrive(): void {
    this.#erasure = { count: 0, at: 0 }
    this.#report()
    this.#erase()
  }

  /** Tries to erase the old location, if an attempt is due and this process has closed its shards there. */
  #erase(): void {
    const [task, oldLocation, erasure] = [this.#task, this.#oldLocation!, this.#erasure]
    const now = this.#settings.clock.monotonic()
    const isBusy = task.isBusy || task.isClosed || this.#retiring.isBusy || this.gone
    if (!oldLocation.isPending || isBusy || now < erasure.at || this.current.shards.missing >= 0) return
    erasure.at = now + backoffMs(++erasure.count, MIN_ERASE_RETRY_MS, MAX_ERASE_RETRY_MS)
    void task.track(oldLocation.step(task.signal).catch(this.#hooks.failed)).then(() => task.isClosed || this.#report())
  }

  /** Answers the open calls, which may still follow a move, and leaves the region. */
  async close(): Promise<void> {
    const joined = this.current as Membership | undefined
    await joined?.answerOpenCalls()
    const erasing = this.#task.close()
    await this.outgoing?.close()
    await (this.current as Membership | undefined)?.close(() => this.port.close())
    await Promise.all([this.port.close(), erasing, this.#retiring.idle()])
  }
}
