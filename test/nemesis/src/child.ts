/** A Node.js process of a run: its output, its faults, its end, and calls to it. It is killed when the run exits. */

import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { atExit } from './cleanup.js'
import { pause } from './pause.js'

const MAX_STOP_MS = 120_000
/** A starved instance gets this much CPU time between its stalls, as under a small limit, unless it is idle. */
const SLICE_CPU_MS = 40
const MAX_SLICE_MS = 200
const STALLS_MS = [300, 1_000, 500, 2_000, 700, 3_000]

/** An exit code, or the name of a signal. */
export type Exit = number | string
export type StopSignal = 'SIGTERM' | 'SIGKILL'

export interface Asked<Call = string> {
  readonly number: number
  readonly call: Call
  readonly args: readonly unknown[]
}

export interface Answered {
  readonly number: number
  readonly value?: unknown
  readonly error?: string
  /** True if a failed write may have been executed. */
  readonly isOpen?: boolean
}

export const NOT_SENT: Answered = { number: 0, error: 'the process ended', isOpen: false }
const NOT_ANSWERED: Answered = { ...NOT_SENT, isOpen: true }

interface ChildOptions extends SpawnOptions {
  /** Gets each line of both output streams. */
  readonly print: (line: string) => void
  /** Gets the messages that answer no call. Without it, the process has no IPC channel. */
  readonly onMessage?: (message: never) => unknown
}

export class Child {
  readonly ended: Promise<Exit>
  hasEnded = false
  /** True once the nemesis has killed it, or asked it to end. */
  isStopped = false
  protected readonly process: ChildProcess
  readonly #waiting = new Map<number, (answer: Answered) => void>()
  #callCount = 0

  /** @param args those of `node` */
  constructor(args: readonly string[], { print, onMessage, ...options }: ChildOptions) {
    const child = spawn(process.execPath, args, { ...options, stdio: ['ignore', 'pipe', 'pipe', onMessage && 'ipc'] })
    this.process = child
    const withdrawCleanup = atExit(() => child.kill('SIGKILL'))
    for (const input of [child.stdout!, child.stderr!]) createInterface({ input }).on('line', print)
    child.on('message', (message: Answered) =>
      message.number ? this.#waiting.get(message.number)?.(message) : onMessage!(message as never),
    )
    this.ended = once(child, 'close').then(([code, signal]) => {
      this.hasEnded = true
      withdrawCleanup()
      for (const answer of this.#waiting.values()) answer(NOT_ANSWERED)
      return code ?? signal
    })
  }

  get pid(): number {
    return this.process.pid!
  }

  signal(signal: NodeJS.Signals): void {
    this.process.kill(signal)
  }

  /** Sends the signal, and kills the process if it has not ended in time. */
  stop(signal: StopSignal, withinMs = MAX_STOP_MS): Promise<Exit> {
    this.isStopped = true
    this.signal(signal)
    const timer = setTimeout(() => this.signal('SIGKILL'), withinMs)
    return this.ended.finally(() => clearTimeout(timer))
  }

  /** Suspends the process for this long, or until `healing` aborts. */
  async freeze(ms: number, healing?: AbortSignal): Promise<void> {
    this.signal('SIGSTOP')
    await pause(ms, healing)
    this.signal('SIGCONT')
  }

  /**
   * Gives it about 3 % of a core for this long, in slices between stalls of up to 3 s. Linux only.
   * @param firstStall lets several instances stall at different times
   */
  async starve(ms: number, firstStall = 0): Promise<void> {
    for (let step = firstStall, end = Date.now() + ms; Date.now() < end; step++) {
      await this.freeze(STALLS_MS[step % STALLS_MS.length]!)
      const [cpuMs, sliceEnd] = [this.#cpuMs + SLICE_CPU_MS, Date.now() + MAX_SLICE_MS]
      while (this.#cpuMs < cpuMs && Date.now() < sliceEnd) await pause(5)
    }
  }

  /** The CPU time of the main thread so far. Linux only. */
  get #cpuMs(): number {
    return Number.parseInt(readFileSync(`/proc/${this.pid}/schedstat`, 'utf8'), 10) / 1e6
  }

  /** Sends a call over the IPC channel. If the process ends or the time is over, the answer has an `error`. */
  protected exchange(call: string, args: readonly unknown[], timeoutMs?: number): Promise<Answered> {
    const number = ++this.#callCount
    return new Promise((resolve) => {
      const answer = (answered: Answered) => {
        clearTimeout(timer)
        this.#waiting.delete(number)
        resolve(answered)
      }
      const timer = timeoutMs && setTimeout(answer, timeoutMs, NOT_ANSWERED)
      this.#waiting.set(number, answer)
      this.process.send({ number, call, args } satisfies Asked, (error) => error && answer(NOT_SENT))
    })
  }
}
