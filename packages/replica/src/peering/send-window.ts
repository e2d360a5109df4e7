/**
 * Paces the data that a process sends to one region (ADR 82). Bytes in a socket or a router cannot be reordered, so a
 * logout can only overtake a backlog that is still in this process. The window therefore keeps just enough bytes in
 * flight to fill the network: what has arrived within one round trip and `QUEUE_MS`, plus `MIN_BYTES`.
 *
 * On a free link, more arrives than was in flight, so the window grows with each round trip. On a full link, a longer
 * queue makes nothing arrive faster, so the window stops at a queue of about `QUEUE_MS`.
 *
 * The links of all shards share one window, because they share the network. Whenever there is room, the *lane* (the kind
 * of data) that has sent the least goes next, and within a lane the links take turns.
 */
import type { Clock, Limits } from '@sojourn/core/internal'
import { LANES, type Lane } from '@sojourn/wire'

/** The time that data may wait in the network, and so the delay of everything that overtakes. */
const QUEUE_MS = 100
/** The window of an idle link: two or three sessions. It also lets a small window grow beside larger ones. */
export const MIN_WINDOW_BYTES = 12 * 1024
/** A frame is this share of the window, so that the room for the next one comes often. */
const FRAMES_PER_WINDOW = 8
/** The window follows the best rate of one or two such periods, so that it survives a short pause of either process. */
const PEAK_PERIOD_MS = 1_000
/** The age at which the round trip is measured again, because a route may have become longer. */
const ROUND_TRIP_AGE_MS = 10_000
/** After this time and two round trips, data counts as stuck, and leaves its room to the other links. */
const STUCK_MS = 1_000
/** Arrivals within this time are counted as one, which bounds their list. */
const ARRIVAL_STEP_MS = 2

/** Bytes that were sent, and whose arrival the peer will confirm. */
export interface Flight {
  readonly bytes: number
  /** On the monotonic clock. */
  readonly sentAt: number
  /** True if it met no queue of ours, so that it measures the round trip. */
  readonly isAlone: boolean
}

/** A link with waiting data. */
export interface WindowUser {
  /** Sends the next frame of a lane, and returns its bytes. It calls {@link SendWindow.request} again for any further. */
  sendNext(lane: Lane): number
}

interface LaneQueue {
  readonly lane: Lane
  /** In the order of their turns. */
  readonly users: Set<WindowUser>
  /** The bytes that the lane has sent. A lane that was idle continues at the count of the others, and saves up nothing. */
  sentBytes: number
}

type WindowLimits = Pick<Limits, 'maxUnackedBytes' | 'targetFrameBytes'>

export class SendWindow {
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #limits: WindowLimits
  readonly #queues: readonly LaneQueue[] = LANES.map((lane) => ({ lane, users: new Set(), sentBytes: 0 }))
  /** The `sentBytes` of the lane that went last, before it did. */
  #turnBytes = 0
  #isGranting = false
  /** Oldest first, without the stuck ones. */
  readonly #flights = new Set<Flight>()
  #flyingBytes = 0
  /** The arrivals within the last round trip and `QUEUE_MS`, oldest first. */
  readonly #arrivals: { readonly at: number; bytes: number }[] = []
  #arrivedBytes = 0
  /** The highest `#arrivedBytes` in the current period, and in the one before. */
  #peak = { period: 0, current: 0, previous: 0 }
  /** The shortest round trip, which has no queue in it, and when it was measured. */
  #roundTrip: { readonly ms: number; readonly at: number } | undefined
  /** True while the network runs empty, so that the round trip can be measured. */
  #isDraining = false

  constructor(clock: Pick<Clock, 'monotonic'>, limits: WindowLimits) {
    this.#clock = clock
    this.#limits = limits
  }

  /** The bytes that may be in flight. */
  get size(): number {
    const { current, previous } = this.#peakAt(this.#clock.monotonic())
    return Math.min(this.#limits.maxUnackedBytes, MIN_WINDOW_BYTES + Math.max(current, previous))
  }

  /** The size at which a sender should begin the next frame. */
  get frameBytes(): number {
    return Math.min(this.#limits.targetFrameBytes, Math.ceil(this.size / FRAMES_PER_WINDOW))
  }

  /** True if a frame can go at once, without passing another that waits. */
  get isFree(): boolean {
    return this.#hasRoom && this.#queues.every(({ users }) => users.size === 0)
  }

  get #hasRoom(): boolean {
    if (this.#flyingBytes < MIN_WINDOW_BYTES) return true
    return !this.#isDraining && this.#flyingBytes < this.size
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
      for (let queue = this.#nextQueue; queue; queue = this.#nextQueue) {
        if (!this.#hasRoom) {
          this.#isDraining ||= this.#isRoundTripOld
          return
        }
        const [user] = queue.users
        queue.users.delete(user!)
        this.#turnBytes = queue.sentBytes
        const bytes = user!.sendNext(queue.lane)
        queue.sentBytes += bytes
      }
    } finally {
      this.#isGranting = false
    }
  }

  get #nextQueue(): LaneQueue | undefined {
    let next: LaneQueue | undefined
    for (const queue of this.#queues)
      if (queue.users.size > 0 && (next === undefined || queue.sentBytes < next.sentBytes)) next = queue
    return next
  }

  get #isRoundTripOld(): boolean {
    return this.#roundTrip !== undefined && this.#clock.monotonic() - this.#roundTrip.at > ROUND_TRIP_AGE_MS
  }

  /** Counts bytes that were just sent. */
  depart(bytes: number): Flight {
    const flight = { bytes, sentAt: this.#clock.monotonic(), isAlone: this.#flyingBytes < MIN_WINDOW_BYTES }
    this.#flights.add(flight)
    this.#flyingBytes += bytes
    return flight
  }

  /** Counts the arrival of a flight. Call {@link grant} afterwards. */
  arrive(flight: Flight): void {
    const now = this.#clock.monotonic()
    this.#release(flight)
    const ms = now - flight.sentAt
    if (this.#roundTrip === undefined || ms <= this.#roundTrip.ms || (flight.isAlone && this.#isRoundTripOld)) {
      this.#roundTrip = { ms, at: now }
      this.#isDraining = false
    }
    const latest = this.#arrivals.at(-1)
    if (latest && now - latest.at < ARRIVAL_STEP_MS) latest.bytes += flight.bytes
    else this.#arrivals.push({ at: now, bytes: flight.bytes })
    this.#arrivedBytes += flight.bytes
    while (this.#arrivals[0]!.at < now - this.#roundTrip.ms - QUEUE_MS)
      this.#arrivedBytes -= this.#arrivals.shift()!.bytes
    const peak = this.#peakAt(now)
    peak.current = Math.max(peak.current, this.#arrivedBytes)
  }

  #peakAt(now: number) {
    const period = Math.floor(now / PEAK_PERIOD_MS)
    if (period !== this.#peak.period)
      this.#peak = { period, current: 0, previous: period === this.#peak.period + 1 ? this.#peak.current : 0 }
    return this.#peak
  }

  /** True if a flight has taken so long that the window has given its room to others. Its own link must still wait. */
  isStuck(flight: Flight): boolean {
    return !this.#flights.has(flight)
  }

  /** Keeps a link whose peer process hangs from holding up the links to the other processes of that region. */
  #releaseStuck(): void {
    const sentBefore = this.#clock.monotonic() - STUCK_MS - 2 * (this.#roundTrip?.ms ?? 0)
    for (const flight of this.#flights) {
      if (flight.sentAt >= sentBefore) return
      this.#release(flight)
    }
  }

  #release(flight: Flight): void {
    if (this.#flights.delete(flight)) this.#flyingBytes -= flight.bytes
  }

  /** Removes a closed link with its flights. */
  leave(user: WindowUser, flights: readonly Flight[]): void {
    for (const { users } of this.#queues) users.delete(user)
    for (const flight of flights) this.#release(flight)
    // The next connection may take a slower way than the one that has broken.
    this.#peak = { period: this.#peak.period, current: 0, previous: 0 }
    this.grant()
  }
}

/**
 * @internal The windows of a process, one for each peer.
 * @example const role = { ...shard, windows: new SendWindows(clock, limits) }
 */
export class SendWindows {
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #limits: WindowLimits
  readonly #byRegion = new Map<string, SendWindow>()

  constructor(clock: Pick<Clock, 'monotonic'>, limits: WindowLimits) {
    this.#clock = clock
    this.#limits = limits
  }

  to(region: string): SendWindow {
    const window = this.#byRegion.get(region) ?? new SendWindow(this.#clock, this.#limits)
    this.#byRegion.set(region, window)
    return window
  }
}
