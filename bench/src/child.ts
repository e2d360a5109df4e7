/** Child processes that end with their suite, and calls of functions in them. */
import { type ChildProcess, type ForkOptions, fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { getHeapStatistics } from 'node:v8'
import { CpuProfile } from './cpu-profile.js'
import type { Run } from './plan.js'

// biome-ignore lint/suspicious/noExplicitAny: any method of any parameters may be called
type Methods = { readonly [method: string]: (...args: any[]) => unknown }

interface Call {
  readonly id: number
  readonly method: string
  readonly args: readonly unknown[]
}

interface Reply {
  readonly id: number
  readonly value?: unknown
  readonly error?: string
}

const profile = new CpuProfile()

/** The methods of every child. */
const COMMON = {
  /** The CPU time of all threads. */
  cpuMs(): number {
    const { user, system } = process.cpuUsage()
    return (user + system) / 1_000
  },
  /** All bytes that the heap has allocated so far, including those that have been freed. */
  allocatedBytes: (): number => getHeapStatistics().total_allocated_bytes,
  startProfile: () => profile.start(),
  stopProfile: (path: string) => profile.stop(path),
}

/** Answers the calls of the parent process, and ends with it. */
export const answerCalls = (own: Methods): void => {
  const methods: Methods = { ...COMMON, ...own }
  process.on('disconnect', () => process.exit())
  process.on('message', async ({ id, method, args }: Call) => {
    try {
      process.send!({ id, value: await methods[method]!(...args) } satisfies Reply)
    } catch (error) {
      process.send!({ id, error: error instanceof Error ? (error.stack ?? error.message) : String(error) })
    }
  })
}

/** Sends a signal to a process, and waits until it has ended. */
export const end = async (child: ChildProcess, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> => {
  if (child.pid === undefined || child.exitCode !== null || child.signalCode !== null) return
  const ended = new Promise((resolve) => child.once('exit', resolve))
  child.kill(signal)
  await ended
}

/** Ends a process after the suite, and also if the benchmark itself crashes. */
export const own = (run: Run, child: ChildProcess): ChildProcess => {
  const kill = () => child.kill('SIGKILL')
  process.setMaxListeners(0).once('exit', kill)
  run.defer(() => end(child).then(() => process.off('exit', kill)))
  return child
}

/** A Node.js process that runs `answerCalls`. */
export class Child<M extends Methods = typeof COMMON> {
  readonly process: ChildProcess
  readonly #calls = new Map<number, { resolve(value: never): void; reject(error: Error): void }>()
  #lastId = 0
  #ended: Error | undefined

  /** @param module a URL, relative to this file */
  constructor(run: Run, module: string, { args = [], ...options }: ForkOptions & { args?: string[] } = {}) {
    const path = fileURLToPath(new URL(module, import.meta.url))
    this.process = own(run, fork(path, args, { serialization: 'advanced', ...options }))
    this.process.on('message', ({ id, value, error }: Reply) => {
      const call = this.#calls.get(id)!
      this.#calls.delete(id)
      if (error === undefined) call.resolve(value as never)
      else call.reject(new Error(error))
    })
    this.process.on('error', (error) => this.#fail(error))
    this.process.on('exit', (code, signal) => this.#fail(new Error(`${module} ended with ${code ?? signal}`)))
  }

  #fail(error: Error): void {
    this.#ended ??= error
    for (const { reject } of this.#calls.values()) reject(error)
  }

  #send<T>(method: string, ...args: unknown[]): Promise<T> {
    if (this.#ended) return Promise.reject(this.#ended)
    const id = ++this.#lastId
    return new Promise((resolve, reject) => {
      this.#calls.set(id, { resolve, reject })
      this.process.send({ id, method, args } satisfies Call)
    })
  }

  call<K extends keyof M & string>(method: K, ...args: Parameters<M[K]>): Promise<Awaited<ReturnType<M[K]>>> {
    return this.#send(method, ...args)
  }

  cpuMs(): Promise<number> {
    return this.#send('cpuMs')
  }

  allocatedBytes(): Promise<number> {
    return this.#send('allocatedBytes')
  }

  /** Starts a CPU profile. The returned function writes it to a file, and returns its summary. */
  async profile(): Promise<(path: string) => Promise<string>> {
    await this.#send('startProfile')
    return (path) => this.#send('stopProfile', path)
  }
}
