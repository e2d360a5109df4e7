/** Starts, pauses and ends a process of a region, and passes calls to it. */
import { type ChildProcess, fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { RegionOptions } from '@sojourn/region'
import type { Answered, Asked } from './worker.js'

const WORKER = fileURLToPath(new URL('./worker.js', import.meta.url))

/** The answer of a process that ended before it answered. */
const NOT_ANSWERED = { number: 0, error: 'the process ended', isOpen: true } as const

export class Member {
  readonly #process: ChildProcess
  readonly #waiting = new Map<number, (answer: Answered) => void>()
  #number = 0

  private constructor(options: RegionOptions) {
    this.#process = fork(WORKER, [], {
      env: { ...process.env, NEMESIS_REGION: JSON.stringify(options) },
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    })
    this.#process.on('message', (answer: Answered) => {
      this.#waiting.get(answer.number)?.(answer)
      this.#waiting.delete(answer.number)
    })
    const kill = () => this.#process.kill('SIGKILL')
    process.once('exit', kill)
    this.#process.once('exit', () => {
      process.off('exit', kill)
      for (const resolve of this.#waiting.values()) resolve(NOT_ANSWERED)
      this.#waiting.clear()
    })
  }

  /** Resolves when the process takes part in the region. */
  static async start(options: RegionOptions): Promise<Member> {
    const member = new Member(options)
    await new Promise<void>((resolve, reject) => {
      member.#process.once('message', () => resolve())
      member.#process.once('exit', () => reject(new Error('a process of the region did not start')))
    })
    return member
  }

  get isRunning(): boolean {
    return this.#process.exitCode === null && this.#process.signalCode === null && this.#process.connected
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

  #ended(): Promise<void> {
    return new Promise((resolve) => {
      if (this.#process.exitCode !== null || this.#process.signalCode !== null) resolve()
      else this.#process.once('exit', () => resolve())
    })
  }

  async kill(): Promise<void> {
    this.#process.kill('SIGKILL')
    await this.#ended()
  }

  /** Hands its shards over and ends. */
  async close(): Promise<void> {
    this.#process.send('close')
    await this.#ended()
  }

  pause(): void {
    this.#process.kill('SIGSTOP')
  }

  resume(): void {
    this.#process.kill('SIGCONT')
  }
}
