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

export class Fleet {
  /** Those of the processes that start from now on. */
  options: RegionOptions
  readonly members: Member[] = []
  /** Processes that have ended by themselves. */
  crashes = 0
  readonly #listener: Listener
  #held: Promise<unknown> | undefined
  #isClosed = false

  constructor(options: RegionOptions, listener: Listener) {
    this.options = options
    this.#listener = listener
  }

  readonly running = (): readonly Member[] => this.members.filter(({ isRunning }) => isRunning)

  /** Adds processes, one by one. */
  async start(count: number): Promise<void> {
    for (let left = count; left > 0; left--) {
      const at = this.members.length
      void this.#supervise(at)
      await until('a process to start', () => this.members[at]!.isRunning)
    }
  }

  async #supervise(at: number): Promise<void> {
    while (!this.#isClosed) {
      const member = new Member(this.options, this.#listener)
      this.members[at] = member
      await member.ended
      if (!member.isStopped) {
        this.crashes++
        await pause(RESTART_MS)
      }
      await this.#held
    }
  }

  /** Starts no process until the work is done. */
  holding<T>(work: Promise<T>): Promise<T> {
    this.#held = work.catch(() => {})
    return work
  }

  /** Restarts the processes one by one. */
  async restart(options: RegionOptions): Promise<void> {
    this.options = options
    for (const at of this.members.keys()) {
      if (this.members[at]!.options !== options) await this.members[at]!.close()
      await until('a process to restart', () => this.members[at]!.isRunning && this.members[at]!.options === options)
    }
  }

  /** True if the region is as its options say, and its shards are evenly divided. */
  async isSettled(): Promise<boolean> {
    const { shards = 1 } = this.options
    const all = await Promise.all(this.members.map((member) => member.facts()))
    const isFine = (facts: Facts | undefined) =>
      facts?.shards === shards && !facts.isMoving && facts.isLinked && facts.own <= Math.ceil(shards / all.length)
    return all.every(isFine) && all.reduce((sum, facts) => sum + facts!.own, 0) === shards
  }

  async stop(): Promise<void> {
    this.#isClosed = true
    await Promise.all(this.members.map((member) => member.kill()))
  }
}
