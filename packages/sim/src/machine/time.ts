/**
 * Virtual time: the event queue that drives a simulated run, and the clocks of its machines. Time jumps from one event
 * to the next, so hours pass in seconds, and the order of events is deterministic.
 */
import type { Timer } from '@sojourn/core/internal'

interface ScheduledEvent {
  readonly at: number
  /** Breaks ties between events that are due at the same time. */
  readonly order: number
  /** Undefined once the event is cancelled. */
  run: (() => void) | undefined
}

/** Events are queued in batches, because a tick of the real event loop costs more than most events do. */
const EVENTS_PER_TICK = 64

/** The interval at which {@link WorldTime.until} polls its condition, milliseconds. */
const POLL_MS = 50

/** The wall time at which every run starts. */
const EPOCH_MS = Date.UTC(2030, 0, 1)

/** The event queue. Events that are due at the same time run in the order in which they were scheduled. */
export class WorldTime {
  /** Milliseconds since the start of the world. */
  #now = 0
  #nextOrder = 0
  #eventCount = 0
  /** A binary heap with the next event on top. */
  readonly #heap: ScheduledEvent[] = []

  get now(): number {
    return this.#now
  }

  /** The number of events that have run. Promise callbacks belong to the event that resolved them. */
  get eventCount(): number {
    return this.#eventCount
  }

  /** True time, without clock errors: milliseconds since 1970. */
  get wall(): number {
    return EPOCH_MS + this.#now
  }

  /** Schedules an event after `delayMs` of simulated time. */
  schedule(delayMs: number, run: () => void): Timer {
    const event: ScheduledEvent = { at: this.#now + Math.max(0, delayMs), order: this.#nextOrder++, run }
    this.#push(event)
    return {
      cancel: () => {
        event.run = undefined
      },
      // Virtual timers never keep the real process alive, so these have nothing to do.
      hold() {},
      release() {},
    }
  }

  /** Resolves after `ms` of simulated time. Time passes only while another caller runs {@link advance}. */
  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.schedule(ms, resolve))
  }

  /** Polls a condition until it holds or `maxMs` have passed. */
  async until(condition: () => boolean, maxMs = Number.POSITIVE_INFINITY): Promise<void> {
    for (let waitedMs = 0; waitedMs < maxMs && !condition(); waitedMs += POLL_MS) await this.sleep(POLL_MS)
  }

  /**
   * Runs all events of the next `ms`, or stops early once `shouldStop` returns true.
   *
   * Each event runs in its own `setImmediate` callback, after which Node.js runs all pending promise callbacks. The
   * product awaits only simulated ports, which resolve only in events, so it has done all it can before the next event.
   */
  advance(ms: number, shouldStop: () => boolean = () => false): Promise<void> {
    const endTime = this.#now + ms
    return new Promise((resolve, reject) => {
      let isOver = false
      const runOneEvent = () => {
        if (isOver) return
        const event = this.#heap[0]
        try {
          if (shouldStop()) isOver = true
          else if (event === undefined || event.at > endTime) {
            this.#now = endTime
            isOver = true
          } else this.#runNext()
        } catch (error) {
          isOver = true
          reject(error)
        }
        if (isOver) resolve()
      }
      const queueBatch = () => {
        if (isOver) return
        for (let i = 0; i < EVENTS_PER_TICK; i++) setImmediate(runOneEvent)
        setImmediate(queueBatch)
      }
      queueBatch()
    })
  }

  #runNext(): void {
    const event = this.#pop()
    if (event.run === undefined) return
    this.#now = event.at
    this.#eventCount++
    event.run()
  }

  #push(event: ScheduledEvent): void {
    const heap = this.#heap
    let index = heap.length
    heap.push(event)
    while (index > 0) {
      const parent = (index - 1) >> 1
      if (!isBefore(event, heap[parent]!)) break
      heap[index] = heap[parent]!
      index = parent
    }
    heap[index] = event
  }

  #pop(): ScheduledEvent {
    const heap = this.#heap
    const top = heap[0]!
    const last = heap.pop()!
    if (heap.length === 0) return top
    let index = 0
    for (;;) {
      let child = 2 * index + 1
      if (child >= heap.length) break
      if (child + 1 < heap.length && isBefore(heap[child + 1]!, heap[child]!)) child++
      if (!isBefore(heap[child]!, last)) break
      heap[index] = heap[child]!
      index = child
    }
    heap[index] = last
    return top
  }
}

const isBefore = (a: ScheduledEvent, b: ScheduledEvent): boolean => a.at < b.at || (a.at === b.at && a.order < b.order)

/** The two clocks of a machine. Both can run too fast or too slow, and the wall clock can also jump (`step`). */
export class MachineClock {
  readonly #time: WorldTime
  /** The monotonic clock and the simulated time at the last change of the rate. */
  #monotonicAtRateChange = 0
  #rateChangedAt: number
  #rate = 1
  /** The difference between wall clock and monotonic clock. */
  #wallOffsetMs: number

  constructor(time: WorldTime, offsetMs: number) {
    this.#time = time
    this.#rateChangedAt = time.now
    this.#wallOffsetMs = time.wall + offsetMs
  }

  get monotonic(): number {
    return this.#monotonicAtRateChange + (this.#time.now - this.#rateChangedAt) * this.#rate
  }

  get wall(): number {
    return Math.floor(this.#wallOffsetMs + this.monotonic)
  }

  /** The difference between wall clock and true time. */
  get errorMs(): number {
    return this.wall - this.#time.wall
  }

  step(byMs: number): void {
    this.#wallOffsetMs += byMs
  }

  /** Sets the speed of this clock relative to simulated time. */
  setRate(rate: number): void {
    this.#monotonicAtRateChange = this.monotonic
    this.#rateChangedAt = this.#time.now
    this.#rate = rate
  }

  /** Converts a duration on this clock to simulated time. */
  toSimulatedMs(delayMs: number): number {
    return delayMs / this.#rate
  }
}
