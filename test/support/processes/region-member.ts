/** Processes that join a region, which a test can pause and kill. */
import { spawn } from 'node:child_process'
import { type EventEmitter, once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { Worker } from 'node:worker_threads'
import type { RegionOptions } from '@sojourn/region'

const CHILD = fileURLToPath(new URL('region-member.mjs', import.meta.url))

export interface Found {
  readonly id: string
  readonly data: { readonly n: number }
}

/** The error of a call, as far as it can be sent between processes. */
export interface Refused {
  readonly code: string
  readonly message: string
  readonly mayHaveApplied?: boolean
}

export interface MemberProcess {
  readonly pid: number
  /** Calls the region by name. Rejects with {@link Refused}. */
  call<T = Found>(name: string, ...args: readonly unknown[]): Promise<T>
  signal(signal: NodeJS.Signals): void
  /** Kills it, if it still runs. Resolves when it has ended. */
  close(): Promise<void>
}

interface Channel {
  readonly pid: number
  send(message: object): void
  kill(signal: NodeJS.Signals): unknown
}

/** Numbers the calls, and gives each its answer. */
const memberOn = async (
  channel: Channel,
  emitter: EventEmitter,
  options: Omit<RegionOptions, 'ports'>,
): Promise<MemberProcess> => {
  const ended = once(emitter, 'exit')
  const waiting = new Map<number, { resolve: (result: never) => void; reject: (error: unknown) => void }>()
  let requests = 0
  emitter.on('message', ({ request, result, error }: { request: number; result?: never; error?: Refused }) => {
    const { resolve, reject } = waiting.get(request)!
    waiting.delete(request)
    if (error) reject(error)
    else resolve(result as never)
  })
  void ended.then(() => {
    for (const { reject } of waiting.values()) reject({ code: 'ENDED', message: 'the process ended' })
  })
  const call = <T>(name: string, ...args: readonly unknown[]): Promise<T> =>
    new Promise((resolve, reject) => {
      const request = ++requests
      waiting.set(request, { resolve, reject })
      channel.send({ request, name, args })
    })
  const close = async () => {
    channel.kill('SIGKILL')
    await ended
  }
  try {
    await call('open', options)
  } catch (error) {
    await close()
    throw error
  }
  return { pid: channel.pid, call, signal: (signal) => void channel.kill(signal), close }
}

/**
 * Starts a process with exactly these options. If it lasts, it may start a keeper.
 * @param command a program that runs Node.js, such as `unshare` with its options
 * @param module the URL of another build of `@sojourn/region`
 */
export const startApp = (
  options: Omit<RegionOptions, 'ports'>,
  command: readonly string[] = [],
  module?: string,
): Promise<MemberProcess> => {
  const [program, ...args] = [...command, process.execPath, CHILD]
  const child = spawn(program!, args, {
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    serialization: 'advanced',
    env: { ...process.env, REGION_MODULE: module },
  })
  const channel = {
    pid: child.pid!,
    send: (message: object) => void child.send(message),
    kill: (signal: NodeJS.Signals) => child.kill(signal),
  }
  return memberOn(channel, child, options)
}

/** Like {@link startApp}, but without a keeper, so that a test knows which process runs a shard. */
export const startMember: typeof startApp = (options, command, module) =>
  startApp(module ? options : { ...options, processes: { standby: false, ...options.processes } }, command, module)

/** A thread of this process. Any signal terminates it. */
export const startThread = (options: Omit<RegionOptions, 'ports'>): Promise<MemberProcess> => {
  const worker = new Worker(CHILD)
  const channel = {
    pid: process.pid,
    send: (message: object) => worker.postMessage(message),
    kill: () => worker.terminate(),
  }
  return memberOn(channel, worker, options)
}
