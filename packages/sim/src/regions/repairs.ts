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
  readonly #repairByTimer = new Map<Timer, () => void>()

  constructor(time: WorldTime) {
    this.#time = time
  }

  /** Schedules a repair, which {@link repairAll} runs early. */
  scheduleRepair(ms: number, repair: () => void): void {
    const timer = this.#time.schedule(ms, () => {
      this.#repairByTimer.delete(timer)
      repair()
    })
    this.#repairByTimer.set(timer, repair)
  }

  /** Starts a program (a supervised replica or region) again after `ms`, or later if it is still closing then. */
  scheduleRestart(program: Restartable, ms: number): void {
    this.scheduleRepair(ms, () => {
      if (program.state === 'closing') this.scheduleRestart(program, START_RETRY_MS)
      else program.start()
    })
  }

  /** Schedules a later part of a fault, which {@link repairAll} cancels. */
  scheduleUnlessHealed(ms: number, action: () => void): void {
    const timer = this.#time.schedule(ms, () => {
      this.#repairByTimer.delete(timer)
      action()
    })
    this.#repairByTimer.set(timer, () => {})
  }

  /** Runs all pending repairs now. */
  repairAll(): void {
    for (const [timer, repair] of [...this.#repairByTimer]) {
      timer.cancel()
      repair()
    }
    this.#repairByTimer.clear()
  }
}
