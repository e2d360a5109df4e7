/** A process that runs, pauses or dies, and uses the clock of its machine. */
import type { Clock } from '@sojourn/core/internal'
import type { Endpoint, Network } from './network.js'
import type { MachineClock, WorldTime } from './time.js'

/** The machine, which survives its processes. */
export interface HostMachine {
  readonly name: string
  readonly clock: MachineClock
  readonly time: WorldTime
  readonly network: Network
}

/** The minimum delay of a timer. With a much smaller one, floating-point time would not advance. */
const MIN_TIMER_MS = 0.001

/** Thrown by a listener of the app, whose handler for uncaught errors lets the process go on. */
export class ListenerError extends Error {}

export class RunningHost implements Endpoint {
  readonly machine: string
  readonly clock: Clock
  readonly #place: HostMachine
  #alive = true
  #hasPower = true
  #paused = false
  /** Events that arrived during a pause. */
  #backlog: (() => void)[] = []

  constructor(place: HostMachine) {
    this.machine = place.name
    this.#place = place
    const { clock, time } = place
    this.clock = {
      now: () => clock.wall,
      monotonic: () => clock.monotonic,
      after: (delayMs, callback) =>
        time.schedule(Math.max(clock.toWorld(delayMs), MIN_TIMER_MS), () => this.deliver(callback)),
      soon: (callback) => void time.schedule(0, () => this.deliver(callback)),
      endOfTurn: (callback) => void time.schedule(0, () => this.deliver(callback)),
    }
  }

  isAlive(): boolean {
    return this.#alive
  }

  isOn(): boolean {
    return this.#hasPower
  }

  get isPaused(): boolean {
    return this.#paused
  }

  deliver(run: () => void): void {
    if (!this.#alive) return
    if (this.#paused) this.#backlog.push(run)
    else
      try {
        run()
      } catch (error) {
        if (!(error instanceof ListenerError)) throw error
      }
  }

  /** As with SIGSTOP: the process does nothing while time continues. */
  pause(): void {
    this.#paused = true
  }

  resume(): void {
    this.#paused = false
    const backlog = this.#backlog
    this.#backlog = []
    // In separate turns, as in a real event loop.
    for (const run of backlog) this.#place.time.schedule(0, () => this.deliver(run))
  }

  /** As with SIGKILL. Without power, connections are not closed either. */
  kill(hasPower: boolean): void {
    this.#alive = false
    this.#hasPower = hasPower
    this.#place.network.died(this)
  }
}
