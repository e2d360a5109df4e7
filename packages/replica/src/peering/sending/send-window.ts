/**
 * Paces the data that a process sends to one region (ADR 82). Bytes in a socket or a router cannot be reordered, so a
 * logout can only overtake a backlog that is still in this process. The window therefore allows just enough bytes in
 * flight to fill the network. `WindowSize` works out how many that is.
 *
 * The links of all shards share one window, because they share the network. Whenever there is room, the *lane* (the
 * kind of data) that has sent the least goes next, and within a lane the links take turns.
 */
import type { Clock, Limits, Timer } from '@sojourn/core/internal'
import { LANES, type Lane } from '@sojourn/wire'
import { LoopLag } from './loop-lag.js'
import { Spacing } from './spacing.js'
import { type WindowFlight, WindowSize } from './window-size.js'

/** The number of frames that fill the window. Small frames free room often, so an urgent one never waits long. */
const FRAMES_PER_WINDOW = 8
/** After this time and two round trips, data counts as stuck, and leaves its room to the other links. */
const STUCK_MS = 1_000

/** A link, as the window sees it. */
export interface WindowUser {
  /**
   * Sends the next frame of a lane, and returns its bytes. It calls {@link SendWindow.request} again for any further.
   */
  sendNext(lane: Lane): number
}

/** The links that wait to send in one lane. */
interface LaneQueue {
  readonly lane: Lane
  /** The links, in the order of their turns. */
  readonly users: Set<WindowUser>
  /**
   * The bytes that the lane has sent, which decide whose turn it is. After an idle time, it is raised to the count of
   * the others. Otherwise, the lane could save up turns, and then have the link to itself.
   */
  sentBytes: number
}

type WindowClock = Pick<Clock, 'now' | 'monotonic' | 'after'>
type WindowLimits = Pick<Limits, 'maxUnackedBytes' | 'targetFrameBytes'>

export class SendWindow {
  readonly #clock: WindowClock
  readonly #limits: WindowLimits
  readonly #queues: readonly LaneQueue[] = LANES.map((lane) => ({ lane, users: new Set(), sentBytes: 0 }))
  /** The `sentBytes` that the last lane to go had at the start of its turn. An idle lane continues from here. */
  #turnBytes = 0
  #isGranting = false
  /** The data in flight, oldest first, except for stuck flights. */
  readonly #flights = new Set<WindowFlight>()
  #flyingBytes = 0
  readonly #size: WindowSize
  readonly spacing: Spacing
  readonly loopLag: LoopLag
  #spacingTimer: Timer | undefined

  constructor(clock: WindowClock, limits: WindowLimits) {
    this.#clock = clock
    this.#limits = limits
    this.#size = new WindowSize(clock, limits.maxUnackedBytes)
    this.loopLag = new LoopLag(clock)
    this.spacing = new Spacing(clock, this.#size)
  }

  /** The size at which a sender should begin the next frame. */
  get frameBytes(): number {
    return Math.min(this.#limits.targetFrameBytes, Math.ceil(this.#size.bytes / FRAMES_PER_WINDOW))
  }

  /** True if a frame can go at once, without passing another that waits. */
  get isFree(): boolean {
    return this.#hasRoom && this.#queues.every(({ users }) => users.size === 0)
  }

  get #hasRoom(): boolean {
    return this.#size.hasRoom(this.#flyingBytes) && this.spacing.waitMs === 0
  }

  /** Lets a link send the next frame of a lane when its turn has come, which may be at once. */
  request(user: WindowUser, lane: Lane): void {
    const queue = this.#queues[LANES.indexOf(lane)]!
    queue.sentBytes = Math.max(queue.sentBytes, this.#turnBytes)
    queue.users.add(user)
    this.grant()
  }

  /** Lets the waiting links send while there is room. Links also call it periodically, to notice stuck data. */
  grant(): void {
    if (this.#isGranting) return
    this.#isGranting = true
    try {
      this.#releaseStuck()
      for (let queue = this.#nextQueue; queue && this.#hasRoom; queue = this.#nextQueue) {
        const [user] = queue.users
        queue.users.delete(user!)
        this.#turnBytes = queue.sentBytes
        const bytes = user!.sendNext(queue.lane)
        queue.sentBytes += bytes
      }
    } finally {
      this.#isGranting = false
    }
    if (this.#nextQueue && this.#size.hasRoom(this.#flyingBytes)) this.#grantAfterSpacing()
  }

  #grantAfterSpacing(): void {
    this.#spacingTimer ??= this.#clock.after(this.spacing.waitMs, () => {
      this.#spacingTimer = undefined
      this.grant()
    })
  }

  /** The waiting lane that has sent the least. */
  get #nextQueue(): LaneQueue | undefined {
    let next: LaneQueue | undefined
    for (const queue of this.#queues)
      if (queue.users.size > 0 && (next === undefined || queue.sentBytes < next.sentBytes)) next = queue
    return next
  }

  /** Counts bytes that were just sent as a flight. Pass the result to {@link arrive} when the peer has confirmed it. */
  depart(bytes: number): WindowFlight {
    this.#flyingBytes += bytes
    this.spacing.depart(bytes)
    const sentAt = this.#clock.monotonic()
    const flight = { bytes, sentAt, flyingBytes: this.#flyingBytes, earlierTripMs: this.#size.latestMs }
    this.#flights.add(flight)
    return flight
  }

  /**
   * Counts the arrival of a flight. Call {@link grant} afterwards.
   * @param lagMs for how long its probe and the answer may have lain unread in the two processes
   */
  arrive(flight: WindowFlight, lagMs = 0): void {
    this.#release(flight)
    this.#size.measure(flight, lagMs)
    this.spacing.arrive(flight.bytes)
  }

  /**
   * Notes the round trip of a heartbeat. Without it, a side that has sent no data yet would take the peer's queue for
   * distance. Its larger window would then hold up the peer's confirmations, and leave the other direction half idle.
   */
  recordRoundTrip(ms: number): void {
    this.#size.recordRoundTrip(ms)
  }

  /** True if a flight has taken so long that the window has given its room to others. Its own link must still wait. */
  isStuck(flight: WindowFlight): boolean {
    return !this.#flights.has(flight)
  }

  /**
   * Frees the room of overdue flights. Otherwise, one hanging process of the peer would block the links to all others.
   */
  #releaseStuck(): void {
    const sentBefore = this.#clock.monotonic() - STUCK_MS - 2 * this.#size.latestMs
    for (const flight of this.#flights) {
      if (flight.sentAt >= sentBefore) return
      this.#release(flight)
    }
  }

  #release(flight: WindowFlight): void {
    if (this.#flights.delete(flight)) this.#flyingBytes -= flight.bytes
  }

  /** Removes a closed link with its flights. */
  leave(user: WindowUser, flights: readonly WindowFlight[]): void {
    for (const { users } of this.#queues) users.delete(user)
    for (const flight of flights) this.#release(flight)
    // The next connection may take a slower way than the one that has broken.
    this.#size.reset()
    this.loopLag.stop()
    this.grant()
  }
}

/**
 * @internal The windows of a process, one for each peer.
 * @example const role = { ...shard, windows: new SendWindows(clock, limits) }
 */
export class SendWindows {
  readonly #clock: WindowClock
  readonly #limits: WindowLimits
  readonly #byRegion = new Map<string, SendWindow>()

  constructor(clock: WindowClock, limits: WindowLimits) {
    this.#clock = clock
    this.#limits = limits
  }

  /** Returns the window that all links to a region share. */
  to(region: string): SendWindow {
    const window = this.#byRegion.get(region) ?? new SendWindow(this.#clock, this.#limits)
    this.#byRegion.set(region, window)
    return window
  }
}
