/** Starts, pauses and ends a process of a region, and passes calls to it. */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import type { RegionOptions } from '@sojourn/region'
import type { Answered, Asked, Facts, Told } from './worker.js'

const WORKER = fileURLToPath(new URL('./worker.js', import.meta.url))

/** The answer of a process that ended before it answered. */
const NOT_ANSWERED = { number: 0, error: 'the process ended', isOpen: true } as const

/** Hears what a process reports by itself. The process stays at a step until the promise is resolved. */
export type Listener = (told: Told, member: Member) => Promise<void> | void

export class Member {
  readonly options: RegionOptions
  /** Resolves when the process takes part in the region, or with false if it has ended before. */
  readonly started: Promise<boolean>
  readonly ended: Promise<void>
  readonly #process: ChildProcess
  readonly #waiting = new Map<number, (answer: Answered) => void>()
  #number = 0
  #state: 'starting' | 'serving' | 'stopped' = 'starting'

  constructor(options: RegionOptions, listener?: Listener, worker = WORKER) {
    const child = fork(worker, [], {
      env: { ...process.env, NEMESIS_REGION: JSON.stringify(options), ...(listener && { NEMESIS_TELLS: '1' }) },
      // Contenders overwrite each other's values on purpose.
      execArgv: ['--expose-gc', listener ? '--no-warnings' : '--disable-warning=SojournConflictWarning'],
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    })
    const kill = () => child.kill('SIGKILL')
    this.options = options
    this.#process = child
    process.setMaxListeners(0).once('exit', kill)
    this.ended = once(child, 'close').then(() => {
      process.off('exit', kill)
      for (const resolve of this.#waiting.values()) resolve(NOT_ANSWERED)
      this.#waiting.clear()
    })
    this.started = new Promise((resolve) => {
      void this.ended.then(() => resolve(false))
      child.on('message', async (message: Answered | Told | 'ready') => {
        if (message === 'ready') {
          if (this.#state === 'starting') this.#state = 'serving'
          resolve(true)
        } else if ('number' in message) {
          this.#waiting.get(message.number)?.(message)
          this.#waiting.delete(message.number)
        } else {
          await listener?.(message, this)
          if ('step' in message) child.send('go on', () => {})
        }
      })
    })
  }

  /** Resolves when the process takes part in the region. */
  /** @param worker the file that the process runs, if it is that of another checkout */
  static async start(options: RegionOptions, worker?: string): Promise<Member> {
    const member = new Member(options, undefined, worker)
    if (!(await member.started)) throw new Error('a process of the region did not start')
    return member
  }

  /** True while it takes calls. */
  get isRunning(): boolean {
    return this.#state === 'serving' && this.#process.connected
  }

  /** True if it was killed or closed. */
  get isStopped(): boolean {
    return this.#state === 'stopped'
  }

  make(call: Asked['call'], ...args: readonly unknown[]): Promise<Answered> {
    if (!this.isRunning) return Promise.resolve({ ...NOT_ANSWERED, isOpen: false })
    const number = ++this.#number
    return new Promise((resolve) => {
      this.#waiting.set(number, resolve)
      this.#process.send({ number, call, args } satisfies Asked, (error) => {
        if (!error) return
        this.#waiting.delete(number)
        resolve({ ...NOT_ANSWERED, isOpen: false })
      })
    })
  }

  /** Undefined if the process does not answer. */
  async facts(): Promise<Facts | undefined> {
    return (await this.make('facts')).value as Facts | undefined
  }

  kill(): Promise<void> {
    this.#state = 'stopped'
    this.#process.kill('SIGKILL')
    return this.ended
  }

  /** Hands its shards over and ends. */
  async close(): Promise<void> {
    await this.started
    this.#state = 'stopped'
    this.#process.send('close', () => {})
    await this.ended
  }

  pause(): void {
    this.#process.kill('SIGSTOP')
  }

  resume(): void {
    this.#process.kill('SIGCONT')
  }
}
