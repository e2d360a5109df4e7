/** The processes of one region, under a supervisor that replaces each when it ends. */
import type { RegionOptions } from '@sojourn/region'
import { pause } from '../pause.js'
import { type Listener, Member } from '../processes/member.js'
import type { Facts } from '../processes/worker.js'
import { until } from './run.js'

export const COMMON = {
  secret: 'the secret of the nemesis',
  session: { idleTimeout: '10h' },
  expectEmpty: true,
} as const

const RESTART_MS = 500
/** More starts in a row than fail during an outage. */
const MAX_FAILED_STARTS = 10

export class Fleet {
  /** Those of the processes that start from now on. */
  options: RegionOptions
  readonly members: Member[] = []
  /** Processes that have ended by themselves. */
  crashes = 0
  /** What {@link isSettled} has last seen, which tells a move that hangs from shards that are divided unevenly. */
  lastFacts: readonly (Facts | undefined)[] = []
  readonly #listener: Listener
  #held: Promise<unknown> | undefined
  #failedStarts = 0
  #lastFault = ''
  #isClosed = false

  constructor(options: RegionOptions, listener: Listener) {
    this.options = options
    this.#listener = (told, member) => {
      if ('fault' in told) this.#lastFault = told.fault
      return listener(told, member)
    }
  }

  readonly running = (): readonly Member[] => this.members.filter(({ isRunning }) => isRunning)

  /** Adds processes, one by one. */
  async start(count: number): Promise<void> {
    for (let left = count; left > 0; left--) {
      const at = this.members.length
      void this.#supervise(at)
      await until('a process to start', () => this.#isUp(at))
    }
  }

  async #supervise(at: number): Promise<void> {
    while (!this.#isClosed) {
      const member = new Member(this.options, this.#listener)
      this.members[at] = member
      if (await member.started) this.#failedStarts = 0
      await member.ended
      if (!member.isStopped) {
        this.crashes++
        this.#failedStarts++
        await pause(RESTART_MS)
      }
      await this.#held
    }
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
    const all = await Promise.all(this.members.map((member) => member.facts()))
    this.lastFacts = all
    const isFine = (facts: Facts | undefined) =>
      facts?.shards === shards && !facts.isMoving && facts.isLinked && facts.own <= Math.ceil(shards / all.length)
    return all.every(isFine) && all.reduce((sum, facts) => sum + facts!.own, 0) === shards
  }

  async stop(): Promise<void> {
    this.#isClosed = true
    await Promise.all(this.members.map((member) => member.kill()))
  }
}
