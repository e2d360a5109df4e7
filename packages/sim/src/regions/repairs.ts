/**
 * Schedules the repairs of injected faults. Each repair runs when its fault's duration is over, or earlier when the
 * simulated run heals everything at once.
 */
import type { Timer } from '@sojourn/core/internal'
import type { WorldTime } from '../machine/time.js'

/** The pause before the next attempt to start a program that is still closing. */
const START_RETRY_MS = 200

interface Restartable {
  readonly state: string
  start(): void
}

export class Repairs {
  readonly #time: WorldTime
  /** The scheduled timers, each with the function that {@link repairAll} runs in its place. */
  readonly #pending = new Map<Timer, () => void>()

  constructor(time: WorldTime) {
    this.#time = time
  }

  /** Schedules a repair, which {@link repairAll} runs early. */
  scheduleRepair(ms: number, repair: () => void): void {
    const timer = this.#time.schedule(ms, () => {
      this.#pending.delete(timer)
      repair()
    })
    this.#pending.set(timer, repair)
  }

  /** Starts a program again, once it is no longer closing. */
  scheduleRestart(program: Restartable, ms: number): void {
    this.scheduleRepair(ms, () => {
      if (program.state === 'closing') this.scheduleRestart(program, START_RETRY_MS)
      else program.start()
    })
  }

  /** Schedules an action that is cancelled if the world is repaired earlier. */
  scheduleUnlessHealed(ms: number, run: () => void): void {
    const timer = this.#time.schedule(ms, () => {
      this.#pending.delete(timer)
      run()
    })
    this.#pending.set(timer, () => {})
  }

  /** Runs all pending repairs now. */
  repairAll(): void {
    for (const [timer, repair] of [...this.#pending]) {
      timer.cancel()
      repair()
    }
    this.#pending.clear()
  }
}
