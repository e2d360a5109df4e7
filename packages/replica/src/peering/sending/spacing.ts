/**
 * Spreads the frames of a window over its round trip, while both directions of a network have a backlog (ADR 82).
 *
 * Normally, confirmations do that: each makes room for one frame. But behind the peer's data, they arrive together, and
 * we would answer with a burst. That holds up the peer's confirmations in turn, so the two directions take turns at
 * being idle. TCP knows this as ACK compression.
 */
import type { Clock } from '@sojourn/core/internal'
import { MIN_WINDOW_BYTES, type WindowSize } from './window-size.js'

/** The share of a window that is sent in an average round trip. The rest is room for late confirmations. */
const WINDOW_SHARE = 0.8
/** The number of windows over which the averages run. */
const AVERAGED_WINDOWS = 8
/** With a shorter queue, the network is not full, and spacing would only slow the window's growth. */
const MIN_QUEUE_MS = 25
/** A longer queue counts as this one, so that a stall does not slow the frames after it. */
const MAX_QUEUE_MS = 400
/** The most time that a sender makes up for, if its timer was late. */
const MAX_LATE_MS = 25

export class Spacing {
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #size: WindowSize
  readonly #average = { windowBytes: 0, queueMs: 0 }
  /** The end of the spacing, and the turn of the next frame (monotonic). */
  #endsAt = Number.NEGATIVE_INFINITY
  #nextAt = Number.NEGATIVE_INFINITY

  constructor(clock: Pick<Clock, 'monotonic'>, size: WindowSize) {
    this.#clock = clock
    this.#size = size
  }

  keepFor(ms: number): void {
    this.#endsAt = this.#clock.monotonic() + ms
  }

  /** The time until the next frame may leave. */
  get waitMs(): number {
    return Math.max(0, Math.round(this.#nextAt - this.#clock.monotonic()))
  }

  depart(bytes: number): void {
    const now = this.#clock.monotonic()
    const { windowBytes, queueMs } = this.#average
    if (now >= this.#endsAt || queueMs <= MIN_QUEUE_MS) return
    const bytesPerMs = (WINDOW_SHARE * windowBytes) / (this.#size.roundTripMs + queueMs)
    this.#nextAt = Math.max(this.#nextAt, now - MAX_LATE_MS) + bytes / bytesPerMs
  }

  /** Call it after the window's size has measured a flight of these bytes. */
  arrive(bytes: number): void {
    const average = this.#average
    const { latestMs, roundTripMs } = this.#size
    // A low `limits.maxUnackedBytes` makes the size smaller than the minimum, which the window allows in any case. At the
    // rate of that size, one frame could delay the next for minutes.
    const windowBytes = Math.max(MIN_WINDOW_BYTES, this.#size.bytes)
    if (average.queueMs <= MIN_QUEUE_MS) average.windowBytes = windowBytes
    const weight = Math.min(1, bytes / Math.min(windowBytes, average.windowBytes) / AVERAGED_WINDOWS)
    average.windowBytes += weight * (windowBytes - average.windowBytes)
    average.queueMs += weight * (Math.min(MAX_QUEUE_MS, latestMs - roundTripMs) - average.queueMs)
  }
}
