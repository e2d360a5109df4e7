/**
 * Works out how many bytes a `SendWindow` may have in flight: enough to fill the network, and so few that they wait
 * only about `QUEUE_MS` in it (ADR 82).
 *
 * Each confirmed flight gives a rate: the bytes that were in flight with it, divided by its round trip. The window is
 * what that rate carries in an empty network's round trip and `QUEUE_MS`. So it grows while the queue is shorter than
 * that, and shrinks while it is longer. FAST TCP has the same rule. The lag of the two event loops is no queue, so the
 * window covers that time as well (`loop-lag.ts`).
 *
 * Confirmations can wait in the queue of the other direction, and then arrive together. The last of them has a short
 * round trip, although the bytes that were in flight with it took much longer to cross. So the rate uses the longer of
 * two round trips: the flight's own, and the latest one at its departure.
 *
 * The round trip of the empty network is the shortest one lately. It must be measured again, because routes change, but
 * a sender cannot empty the network alone. It would mistake the queue of the other processes for a longer route, and
 * add its own queue to it. They would do the same, without end. So all senders pause at the same moments, which they
 * take from the wall clock.
 */
import type { Clock } from '@sojourn/core/internal'

/** The time that data may wait in the network, and so the delay of everything that overtakes. */
const QUEUE_MS = 100
/**
 * The window of an idle link: two or three sessions. It is also added to every larger window, so that a process with a
 * small window can grow beside one with a large window.
 */
export const MIN_WINDOW_BYTES = 12 * 1024
/** The most that the window grows in one round trip. */
const MAX_GROWTH = 3
/** The time within which an unused window shrinks, because the network may have lost bandwidth meanwhile. */
const UNUSED_MS = 2_000
/** The time between two common pauses. */
const PAUSE_PERIOD_MS = 15_000
/** A pause lasts this many round trips, so that the last data meets an empty network. */
const PAUSE_ROUND_TRIPS = 1.25
const MAX_PAUSE_MS = 2_000
/**
 * The most by which the empty network's round trip may be taken to exceed the connection's shortest one. If clocks
 * disagree, the senders never pause together, and this still bounds the queue.
 */
const MAX_DETOUR_MS = 1_000

/** A *flight*: bytes that were sent, and whose arrival the peer will confirm. */
export interface WindowFlight {
  readonly bytes: number
  /** On the monotonic clock. */
  readonly sentAt: number
  /** All bytes that were in flight then, including these. */
  readonly flyingBytes: number
  /** The latest round trip then, which is about the time over which those bytes were sent. */
  readonly earlierTripMs: number
}

export class WindowSize {
  readonly #clock: Pick<Clock, 'now' | 'monotonic'>
  readonly #maxBytes: number
  #bytes = MIN_WINDOW_BYTES
  #measuredAt = Number.NEGATIVE_INFINITY
  /** The shortest round trips: in the current period between two pauses, in the previous one, and ever. */
  readonly #shortest = { period: 0, currentMs: Infinity, previousMs: Infinity, everMs: Infinity }
  /** The latest round trip, with its queue. */
  latestMs = 0
  /** The latest common pause, on the wall clock. */
  #pause = { from: 0, until: 0 }

  constructor(clock: Pick<Clock, 'now' | 'monotonic'>, maxBytes: number) {
    this.#clock = clock
    this.#maxBytes = maxBytes
  }

  /** The size of the window. It falls back to the minimum if nothing has been measured for a while. */
  get bytes(): number {
    return this.#clock.monotonic() - this.#measuredAt > UNUSED_MS + this.latestMs ? MIN_WINDOW_BYTES : this.#bytes
  }

  /** The round trip of the empty network. 0 until it is known. */
  get roundTripMs(): number {
    const { currentMs, previousMs, everMs } = this.#shortest
    return everMs === Infinity ? 0 : Math.min(currentMs, previousMs, everMs + MAX_DETOUR_MS)
  }

  /** True if more may be sent while this much is in flight. The minimum is allowed even during a pause. */
  hasRoom(flyingBytes: number): boolean {
    return flyingBytes < MIN_WINDOW_BYTES || (flyingBytes < this.bytes && !this.#isPausing())
  }

  /** Returns true during the common pause. A sender that sees no queue need not take part. */
  #isPausing(): boolean {
    const now = this.#clock.now()
    const periodStart = now - (now % PAUSE_PERIOD_MS)
    if (periodStart !== this.#pause.from) {
      const hasQueue = this.latestMs > this.roundTripMs + QUEUE_MS / 2
      const ms = hasQueue ? Math.min(MAX_PAUSE_MS, PAUSE_ROUND_TRIPS * this.latestMs) : 0
      this.#pause = { from: periodStart, until: periodStart + ms }
    }
    return now < this.#pause.until
  }

  /** Adjusts the window to a flight whose arrival has just been confirmed. */
  measure({ bytes, sentAt, flyingBytes, earlierTripMs }: WindowFlight, lagMs: number): void {
    const now = this.#clock.monotonic()
    const size = this.bytes
    const tripMs = now - sentAt
    this.recordRoundTrip(tripMs)
    this.latestMs = tripMs
    // Above 1 if the flight has waited less than `QUEUE_MS` in a queue, and below 1 if it has waited longer.
    const growth = Math.min(MAX_GROWTH, (this.roundTripMs + lagMs + QUEUE_MS) / Math.max(tripMs, earlierTripMs))
    const target = Math.min(this.#maxBytes, flyingBytes * growth + MIN_WINDOW_BYTES)
    // The window grows at once. With a long queue, it shrinks within one round trip. Without one, a low target means
    // only that little was sent, so the window shrinks slowly.
    const shrinkWeight = growth < 1 ? bytes / size : (now - this.#measuredAt) / UNUSED_MS
    const weight = target >= size ? 1 : shrinkWeight
    this.#bytes = size + (target - size) * Math.min(1, weight)
    this.#measuredAt = now
  }

  /** Counts a round trip toward the shortest ones. */
  recordRoundTrip(ms: number): void {
    const shortest = this.#shortest
    const period = Math.floor(this.#clock.now() / PAUSE_PERIOD_MS)
    if (period !== shortest.period) Object.assign(shortest, { period, currentMs: ms, previousMs: shortest.currentMs })
    shortest.currentMs = Math.min(shortest.currentMs, ms)
    shortest.everMs = Math.min(shortest.everMs, ms)
  }

  /** Begins with a small window again, after a connection has broken. */
  reset(): void {
    this.#bytes = MIN_WINDOW_BYTES
    this.#shortest.everMs = Math.min(this.#shortest.currentMs, this.#shortest.previousMs)
  }
}
