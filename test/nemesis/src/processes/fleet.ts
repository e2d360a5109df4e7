/** The processes of one region, each under a supervisor that replaces it when it ends. */

import type { RegionOptions } from '@sojourn/region'
import type { Exit } from '../child.js'
import { pause, until } from '../pause.js'
import { Supervisor } from '../supervisor.js'
import type { Member } from './member.js'
import type { RegionView } from './worker.js'

const RESTART_MS = 500
/** More starts in a row than fail during an outage. */
const MAX_FAILED_STARTS = 10

export class Fleet {
  /** Those of the processes that start from now on. */
  options: RegionOptions
  /** Processes that have ended by themselves. */
  crashes = 0
  /** What {@link isSettled} has last seen, which tells a move that hangs from shards that are divided unevenly. */
  lastViews: readonly (RegionView | undefined)[] = []
  readonly #spawn: (options: RegionOptions) => Member
  readonly #supervisors: Supervisor<Member>[] = []
  #held: Promise<unknown> | undefined
  #failedStarts = 0
  #lastFault = ''

  constructor(options: RegionOptions, spawn: (options: RegionOptions) => Member) {
    this.options = options
    this.#spawn = spawn
  }

  get members(): Member[] {
    return this.#supervisors.map(({ child }) => child!)
  }

  readonly running = (): readonly Member[] => this.members.filter(({ isRunning }) => isRunning)

  /** Adds processes or closes the first ones, one by one, until there are this many. */
  async scale(count: number): Promise<void> {
    while (this.#supervisors.length > count) await this.#supervisors.shift()!.release()?.close()
    for (let at = 0; at < count; at++) {
      this.#supervisors[at] ??= new Supervisor(this.#startMember, this.#beforeRestart).start()
      await until('a process to start', () => this.#isUp(at))
    }
  }

  readonly #startMember = (): Member => {
    const member = this.#spawn(this.options)
    void member.started.then((hasStarted) => {
      if (hasStarted) this.#failedStarts = 0
    })
    return member
  }

  readonly #beforeRestart = async ({ isStopped, lastFault }: Member, exit: Exit): Promise<void> => {
    if (!isStopped) {
      this.crashes++
      this.#failedStarts++
      this.#lastFault = lastFault ?? `a process has ended with ${exit}`
      await pause(RESTART_MS)
    }
    await this.#held
  }

  /** @throws if processes keep failing to start */
  #isUp(at: number): boolean {
    if (this.#failedStarts > MAX_FAILED_STARTS) throw new Error(this.#lastFault)
    return this.members[at]!.isRunning && this.members[at]!.options === this.options
  }

  /** Starts no process until the work is done. */
  holding<T>(work: Promise<T>): Promise<T> {
    this.#held = work.catch(() => {})
    return work
  }

  /** Restarts the processes one by one. */
  async restart(options: RegionOptions, betweenMs = 0): Promise<void> {
    this.options = options
    for (const at of this.members.keys()) {
      if (at > 0) await pause(betweenMs)
      if (this.members[at]!.options !== options) await this.members[at]!.close()
      await until('a process to restart', () => this.#isUp(at))
    }
  }

  /** True if the region is as its options say, and its shards are evenly divided. */
  async isSettled(): Promise<boolean> {
    const { shards = 1 } = this.options
    if (!this.members.every((_, at) => this.#isUp(at))) return false
    const all = await Promise.all(this.members.map((member) => member.view()))
    this.lastViews = all
    const isFine = (view: RegionView | undefined) =>
      view?.shards === shards && !view.isMoving && view.isLinked && view.own <= Math.ceil(shards / all.length)
    return all.every(isFine) && all.reduce((sum, view) => sum + view!.own, 0) === shards
  }

  async stop(): Promise<void> {
    await Promise.all(this.#supervisors.map((supervisor) => supervisor.release()?.stop('SIGKILL')))
  }
}
