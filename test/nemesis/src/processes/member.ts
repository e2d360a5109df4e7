/** A process of a region, which runs worker.ts and makes the calls that it is sent. */

import { fileURLToPath } from 'node:url'
import type { RegionOptions } from '@sojourn/region'
import { type Answered, Child, NOT_SENT } from '../child.js'
import type { RegionView, Told, WorkerCall } from './worker.js'

const WORKER = fileURLToPath(new URL('./worker.js', import.meta.url))

/** Hears what a process reports by itself. The process stays at a step until the promise is resolved. */
export type Listener = (told: Told, member: Member) => Promise<void> | void

export class Member extends Child {
  readonly options: RegionOptions
  /** Resolves when the process takes part in the region, or with false if it has ended before. */
  readonly started: Promise<boolean>
  lastFault: string | undefined
  #isReady = false

  /** @param worker the file that the process runs, if it is that of another checkout */
  constructor(options: RegionOptions, listener?: Listener, worker = WORKER) {
    // The faults and the seeded bugs must hit the owners of shards, so there is no keeper.
    const region = JSON.stringify({ ...options, processes: { standby: false, ...options.processes } })
    // Contenders overwrite each other's values on purpose.
    super(['--expose-gc', listener ? '--no-warnings' : '--disable-warning=SojournConflictWarning', worker], {
      env: { ...process.env, NEMESIS_REGION: region, ...(listener && { NEMESIS_TELLS: '1' }) },
      print: console.error,
      onMessage: async (message: Told | 'ready') => {
        if (message === 'ready') this.#isReady = true
        else {
          if ('fault' in message) this.lastFault = message.fault
          await listener?.(message, this)
          if ('step' in message) this.process.send('go on', () => {})
        }
      },
    })
    this.options = options
    this.started = new Promise((resolve) => {
      this.process.on('message', (message) => message === 'ready' && resolve(true)).on('close', () => resolve(false))
    })
  }

  /** Resolves when the process takes part in the region. */
  static async start(options: RegionOptions): Promise<Member> {
    const member = new Member(options)
    if (!(await member.started)) throw new Error('a process of the region did not start')
    return member
  }

  /** True while it takes calls. */
  get isRunning(): boolean {
    return this.#isReady && !this.isStopped && this.process.connected
  }

  async make(call: WorkerCall, ...args: readonly unknown[]): Promise<Answered> {
    return this.isRunning ? this.exchange(call, args) : NOT_SENT
  }

  /** Undefined if the process does not answer. */
  async view(): Promise<RegionView | undefined> {
    return (await this.make('view')).value as RegionView | undefined
  }

  /** Hands its shards over and ends. */
  async close(): Promise<void> {
    await this.started
    this.isStopped = true
    this.process.send('close', () => {})
    await this.ended
  }
}
