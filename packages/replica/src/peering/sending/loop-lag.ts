/**
 * Measures for how long a frame may lie unread in this process, because its event loop is busy.
 *
 * That time lengthens a round trip just as a queue in the network does, but it calls for a larger window, not a smaller
 * one. A turn of the loop can be much shorter than a tick of the clock for blame, so this class has a faster timer. It
 * runs only while somebody asks.
 */
import { type Clock, Task } from '@sojourn/core/internal'

const TICK_MS = 50
/** The number of ticks that count. The timer stops after as many without a question. */
const TICKS = 8
/** The most lag that a side may claim. It bounds the queue that a busy region adds to a thin link. */
export const MAX_LAG_MS = 1_000

export class LoopLag {
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #task: Task
  /** How late the latest ticks were. */
  #delaysMs: number[] = []
  #remainingTicks = 0

  constructor(clock: Pick<Clock, 'monotonic' | 'after'>) {
    this.#clock = clock
    this.#task = new Task(clock)
  }

  /** Returns the lag in whole ticks. It is the second longest delay, because a single stall says nothing of the next turn. */
  measure(): number {
    this.#remainingTicks = TICKS
    if (!this.#task.timer) this.#planTick()
    const [, ms = 0] = this.#delaysMs.toSorted((a, b) => b - a)
    return Math.min(MAX_LAG_MS, TICK_MS * Math.round(ms / TICK_MS))
  }

  #planTick(): void {
    const dueAt = this.#clock.monotonic() + TICK_MS
    this.#task.after(TICK_MS, () => {
      this.#delaysMs = [Math.max(0, this.#clock.monotonic() - dueAt), ...this.#delaysMs].slice(0, TICKS)
      if (--this.#remainingTicks > 0) this.#planTick()
      else this.stop()
    })
  }

  stop(): void {
    this.#task.cancel()
    this.#delaysMs = []
  }
}
