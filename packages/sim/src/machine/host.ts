/**
 * A simulated operating-system process. It gives the product a clock whose timers run in virtual time, and delivers
 * every event to it, so that the simulator can pause or kill the process between any two events.
 */
import type { Clock } from '@sojourn/core/internal'
import type { Endpoint, Network } from './network.js'
import type { MachineClock, WorldTime } from './time.js'

/** A simulated machine. It outlives its processes. */
export interface HostMachine {
  readonly name: string
  readonly clock: MachineClock
  readonly time: WorldTime
  readonly network: Network
}

/** The minimum delay of a timer. With a much smaller one, floating-point time would not advance. */
const MIN_TIMER_MS = 0.001

/** Thrown on purpose by an app's event listener. The process survives it, as with an `uncaughtException` handler. */
export class ListenerError extends Error {}

export class SimulatedProcess implements Endpoint {
  /** The name of the machine on which the process runs. */
  readonly machine: string
  readonly clock: Clock
  /** Add the length of a pause to this if it has found the event loop idle. Otherwise, the pause looks like a block. */
  idleMs = 0
  /** The pauses that have ended, on the monotonic clock. */
  readonly pauses: { readonly from: number; readonly until: number }[] = []
  readonly #hostMachine: HostMachine
  #isAlive = true
  #hasPower = true
  #pausedAt: number | undefined
  /** Events that arrived during a pause. */
  #backlog: (() => void)[] = []

  constructor(machine: HostMachine) {
    this.machine = machine.name
    this.#hostMachine = machine
    const { clock, time } = machine
    this.clock = {
      now: () => clock.wall,
      monotonic: () => clock.monotonic,
      idleTime: () => this.idleMs,
      after: (delayMs, callback) => {
        let isCancelled = false
        // A timer that falls due in a pause waits among other events, and one of those may still cancel it.
        const fire = () => this.deliver(() => isCancelled || callback())
        const timer = time.schedule(Math.max(clock.toSimulatedMs(delayMs), MIN_TIMER_MS), fire)
        const cancel = () => {
          isCancelled = true
          timer.cancel()
        }
        return { ...timer, cancel }
      },
      soon: (callback) => void time.schedule(0, () => this.deliver(callback)),
      endOfTurn: (callback) => void time.schedule(0, () => this.deliver(callback)),
    }
  }

  isAlive(): boolean {
    return this.#isAlive
  }

  hasPower(): boolean {
    return this.#hasPower
  }

  get isPaused(): boolean {
    return this.#pausedAt !== undefined
  }

  deliver(event: () => void): void {
    if (!this.#isAlive) return
    if (this.isPaused) this.#backlog.push(event)
    else
      try {
        event()
      } catch (error) {
        if (!(error instanceof ListenerError)) throw error
      }
  }

  /** Suspends the process while time goes on, as SIGSTOP does. */
  pause(): void {
    this.#pausedAt ??= this.clock.monotonic()
  }

  resume(): void {
    if (this.#pausedAt !== undefined) this.pauses.push({ from: this.#pausedAt, until: this.clock.monotonic() })
    this.#pausedAt = undefined
    const backlog = this.#backlog
    this.#backlog = []
    // Each event runs in its own tick, as in a real event loop.
    for (const event of backlog) this.#hostMachine.time.schedule(0, () => this.deliver(event))
  }

  /** Ends the process, as SIGKILL does. If the machine has no power, its connections are not closed. */
  kill(hasPower: boolean): void {
    this.#isAlive = false
    this.#hasPower = hasPower
    this.#hostMachine.network.closeSocketsOf(this)
  }
}
