/**
 * Schedules the repairs of injected faults. Each repair runs when its fault's duration is over, or earlier when the
 * simulated run heals everything at once.
 */
import type { Timer } from '@sojourn/core/internal'
import type { WorldTime } from '../machine/time.js'

/** The pause before the next attempt to start a program that is still closing. */
const CLOSING_MS = 200

interface Restartable {
  readonly state: string
  start(): void
}

export class Repairs {
  readonly #time: WorldTime
  /** Pending repairs. */
  readonly #active = new Map<Timer, () => void>()

  constructor(time: WorldTime) {
    this.#time = time
  }

  /** Schedules a repair, which {@link all} runs early. */
  later(ms: number, undo: () => void): void {
    const timer = this.#time.schedule(ms, () => {
      this.#active.delete(timer)
      undo()
    })
    this.#active.set(timer, undo)
  }

  /** Starts a program again, once it is no longer closing. */
  restart(program: Restartable, ms: number): void {
    this.later(ms, () => {
      if (program.state === 'closing') this.restart(program, CLOSING_MS)
      else program.start()
    })
  }

  /** Schedules an action that is cancelled if the world is repaired earlier. */
  at(ms: number, run: () => void): void {
    const timer = this.#time.schedule(ms, () => {
      this.#active.delete(timer)
      run()
    })
    this.#active.set(timer, () => {})
  }

  /** Runs all pending repairs now. */
  all(): void {
    for (const [timer, undo] of [...this.#active]) {
      timer.cancel()
      undo()
    }
    this.#active.clear()
  }
}
