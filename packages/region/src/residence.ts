/** Keeps a process a member of its region, wherever that is: joins the present place, and follows moves (ADR 52). */
import {
  backoffMs,
  type Call,
  deferred,
  isSojournError,
  OpenWork,
  pause,
  refuseOption,
  SojournError,
  Task,
} from '@sojourn/core/internal'
import type { MoveHost } from '@sojourn/replica'
import type { MoveStatus } from '@sojourn/wire'
import type { RegionHost } from './host.js'
import { LinkPort } from './links/link-port.js'
import { type MemberHooks, Membership } from './membership.js'
import type { MoveRequest } from './moving/coordinator.js'
import { locate, type Whereabouts } from './moving/locate.js'
import { Move } from './moving/move.js'
import { type Departure, readArrival, readDeparture } from './moving/move-notes.js'
import { OldPlace } from './moving/old-place.js'
import type { RegionSettings } from './options.js'
import { checkRestored } from './restored-region.js'
import { Successors } from './routing/successors.js'
import type { Reserved } from './shards/shard-state.js'

/** How long the first opening of the shards may take, and how long closing keeps the process alive. */
export const OPEN_TIMEOUT_MS = 60_000
/** A lone process moves a region of up to so many records before it is open, which takes about a second. */
const SMALL_RECORDS = 10_000
/** A region that moves again and again while a process starts is a fault. */
const MAX_JOINS = 4
/** For so long after a split, linked regions may still have the former number of shards. Milliseconds. */
const SPLIT_MS = 10_000
const MIN_ERASE_RETRY_MS = 250
const MAX_ERASE_RETRY_MS = 10_000

export interface ResidenceHooks extends Pick<MemberHooks, 'replicaOptions' | 'opened' | 'failed'> {
  /** The status of a move may have changed. */
  readonly moving: (status: MoveStatus | undefined) => void
}

export class Residence {
  readonly port: LinkPort
  /** Set by {@link open}. */
  current!: Membership
  /** Set when the region has gone where this process cannot follow. */
  gone: SojournError | undefined
  readonly #settings: RegionSettings
  readonly #host: RegionHost
  readonly #hooks: ResidenceHooks
  /** The membership before the last switch, while calls wait there that later ones must not overtake. */
  #former: Membership | undefined
  #move: Move | undefined
  /** The last move, once the region has arrived. */
  #oldPlace: OldPlace | undefined
  #switchedAt = Number.NEGATIVE_INFINITY
  readonly #retiring = new OpenWork()
  readonly #erasing: Task
  /** Resolved when the status of a move may have changed. */
  #change = deferred()

  constructor(settings: RegionSettings, host: RegionHost, hooks: ResidenceHooks) {
    this.#settings = settings
    this.#host = host
    this.#hooks = hooks
    this.#erasing = new Task(settings.clock)
    this.port = new LinkPort(settings, (connection) => this.current.links.take(connection), hooks.failed)
  }

  /** Call {@link close} also if it fails. @throws the errors of `openRegion` */
  async open(): Promise<void> {
    const settings = this.#settings
    let where: Whereabouts = settings.movedFrom ? await locate(settings) : { place: settings.place }
    for (let joins = 1; !(await this.#enter(where)); joins++) {
      await this.#move?.close()
      await this.current.close()
      if (joins === MAX_JOINS) throw new SojournError('UNAVAILABLE', 'the region moved while this process started')
      where = await locate(settings)
    }
    const { shards, processes } = this.current
    const others = () => shards.roster.members.filter(({ id }) => id !== shards.member.id)
    await this.port.check(others, processes)
    this.#arrive()
    this.#move!.start()
    if (others().length === 0 && shards.all.reduce((sum, { records }) => sum + records, 0) <= SMALL_RECORDS)
      await this.#moved()
  }

  /** Returns false if the region is elsewhere. */
  async #enter(where: Whereabouts): Promise<boolean> {
    const { shards: wanted, clock } = this.#settings
    // The switch may have been just before this start.
    if (where.arrival) this.#switchedAt = clock.monotonic()
    const membership = await this.#join(where)
    const { storage, count } = membership.shards
    this.current = membership
    this.#oldPlace = new OldPlace(this.#settings, membership, this.#host, where)
    const [departure, arrival] = await Promise.all([readDeparture(storage), readArrival(storage)])
    if (departure || (arrival && !where.arrival)) return false
    await checkRestored(storage, String(where.place.location), this.#host.awaitsRestored)
    if (wanted !== undefined && wanted < count && !this.#host.isCommand)
      refuseOption(
        'shards',
        `is ${wanted}, but the region has ${count}, and shards can only be split. Set ${count}, or take a backup and run \`sojourn restore --shards ${wanted}\` in every region, for an app with --location`,
      )
    this.#move = this.#moveFrom(membership)
    await this.#move.prepare()
    await this.port.listen()
    try {
      await membership.ready(clock.monotonic() + OPEN_TIMEOUT_MS)
      return true
    } catch (error) {
      if (isSojournError(error, 'STORE_MOVED')) return false
      throw error
    }
  }

  async #join(where: Whereabouts): Promise<Membership> {
    const { clock } = this.#settings
    const host = this.#host
    let joined: Membership | undefined
    const move = () => (joined !== undefined && joined === this.current ? this.#move : undefined)
    joined = await Membership.join(this.#settings, where, host, {
      ...this.#hooks,
      ...({ checkFilled: (mark) => this.#oldPlace!.checkFilled(mark) } satisfies Partial<MoveHost>),
      port: this.port,
      changed() {
        if (move() === undefined) return
        move()!.rosterChanged()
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
      met: (shards) => move()?.met(shards),
      heard: () => move()?.poke(),
      isSplitting: () => this.#move?.isSplitting === true || clock.monotonic() < this.#switchedAt + SPLIT_MS,
    })
    return joined
  }

  #moveFrom(from: Membership): Move {
    return new Move({
      settings: this.#settings,
      from,
      join: (where) => this.#join(where),
      isCommand: this.#host.isCommand === true,
      encryption: () => this.#hooks.replicaOptions().encryption,
      leaving: () => this.#host.leaving?.(),
      changed: () => this.#report(),
      switched: (...result) => this.#switch(...result),
      failed: this.#hooks.failed,
    })
  }

  /** Waits until a move is done, or is delayed. */
  async #moved(): Promise<void> {
    const isUnderWay = ({ move } = this) => move && move.state !== 'done' && !move.keptUntil && !move.reasons.length
    if (!isUnderWay()) return
    const late = pause(this.#settings.clock, OPEN_TIMEOUT_MS)
    const isLate = late.over.then(() => true)
    late.timer.hold()
    while (isUnderWay() && !(await Promise.race([this.#change.promise, isLate])));
    late.end()
  }

  /** It may answer with a value, or throw. */
  perform(call: Call): unknown {
    if (this.#former?.hasWaitingCalls === false) this.#former = undefined
    return (this.#former ?? this.current).perform(call)
  }

  /** False while the storage does not answer, and if the region has gone where this process cannot follow. */
  get isMember(): boolean {
    const { shards, router } = this.current
    // A membership reads its first roster right after the switch.
    return !router.isForwarding && (shards.isHeld() || shards.changes === 0)
  }

  /** Undefined if no process wants to move, and this one has seen no move. */
  get move(): MoveStatus | undefined {
    return this.#move?.status ?? this.#oldPlace?.status
  }

  #report(): void {
    this.#hooks.moving(this.move)
    this.#change.resolve()
    this.#change = deferred()
  }

  #switch(next: Membership | SojournError, reserved: Map<number, Reserved>, arrived: Departure): void {
    const [old, move, last] = [this.current, this.#move, this.move]
    old.forward(new Successors(old.shards.count, next))
    this.#host.leaving?.()
    this.#move = undefined
    const retiring = Promise.all([move?.close(), old.close()]).catch(this.#hooks.failed)
    void this.#retiring.track(retiring)
    if (next instanceof SojournError) {
      this.gone = next
      this.#hooks.failed(next)
      this.#report()
      return
    }
    this.#former = old
    this.current = next
    this.#switchedAt = this.#settings.clock.monotonic()
    this.#oldPlace = new OldPlace(this.#settings, next, this.#host, { arrived, mustErase: true, total: last?.total })
    next.shards.start(reserved)
    if (this.#erasing.isClosed) return
    this.#move = this.#moveFrom(next)
    this.#move.start()
    this.#arrive(retiring)
  }

  /** Erases the earlier places. @param retiring resolves when this process has closed its shards there */
  #arrive(retiring?: Promise<unknown>): void {
    const [task, oldPlace] = [this.#erasing, this.#oldPlace!]
    const step = async (round: number) => {
      await oldPlace.step(task.signal).catch(this.#hooks.failed)
      if (task.isClosed || oldPlace !== this.#oldPlace) return
      this.#report()
      if (oldPlace.isPending)
        task.after(backoffMs(round, MIN_ERASE_RETRY_MS, MAX_ERASE_RETRY_MS), () => task.track(step(round + 1)))
    }
    this.#report()
    if (!oldPlace.isPending) return
    const running = this.current.shards.ready(this.#settings.clock.monotonic() + OPEN_TIMEOUT_MS)
    void Promise.allSettled([retiring, running]).then(() => task.after(0, () => task.track(step(1))))
  }

  /** See `Move.restartCopies`. */
  async restartCopies(): Promise<void> {
    await this.#move?.restartCopies()
  }

  /** Answers the open calls, which may still follow a move, and leaves the region. */
  async close(): Promise<void> {
    const joined = this.current as Membership | undefined
    await joined?.answerOpenCalls()
    const erasing = this.#erasing.close()
    await this.#move?.close()
    await (this.current as Membership | undefined)?.close(() => this.port.close())
    await Promise.all([this.port.close(), erasing, this.#retiring.idle()])
  }
}
