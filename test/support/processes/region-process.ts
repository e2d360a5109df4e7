/** A region in its own process, which a test can kill. */
import { type ChildProcess, fork } from 'node:child_process'
import { existsSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import type { Level, StoredSession } from '@sojourn/core'
import type { Encryption, ReplicaOptions, ReplicaStatus } from '@sojourn/replica'

const CHILD = fileURLToPath(new URL('./region-child.mjs', import.meta.url))
const BUILT = fileURLToPath(new URL('../../../packages/replica/dist/index.js', import.meta.url))

/** Writes that a client of the region was told to be done, and that must not be lost. */
export interface Acknowledged {
  /** The counters of the sessions. A write in progress at the kill may have been applied, too. */
  readonly counts: Map<string, number>
  readonly ended: Set<string>
}

export const nothingAcknowledged = (): Acknowledged => ({ counts: new Map(), ended: new Set() })

export interface RegionProcess {
  readonly address: { readonly host: string; readonly port: number } | undefined
  status(): Promise<ReplicaStatus>
  /** Starts workers that each write to their own session: the given ones, and new ones. */
  load(options: { readonly workers: number; readonly ids?: readonly string[]; readonly write?: Level }): Promise<void>
  /** Ends the load. Rejects if a write failed. */
  stop(): Promise<void>
  increment(id: string): Promise<unknown>
  rekey(encryption?: Encryption): Promise<unknown>
  compareDigests(): Promise<unknown>
  contents(): Promise<{ readonly sessions: readonly StoredSession[]; readonly tombstones: number }>
  /** Collects garbage. `peakHeap`: the maximum since the last call. */
  heap(): Promise<{ readonly heapUsed: number; readonly peakHeap: number }>
  close(): Promise<void>
  /** Sends SIGKILL. Resolves when the process is gone and all its output was read. */
  kill(): Promise<void>
}

export const openRegionProcess = async (
  options: Omit<ReplicaOptions, 'ports'>,
  acknowledged: Acknowledged = nothingAcknowledged(),
  { maxHeapMb }: { readonly maxHeapMb?: number } = {},
): Promise<RegionProcess> => {
  if (!existsSync(BUILT)) throw new Error(`${BUILT} is not there; run npm run build first`)
  const child = fork(CHILD, [], {
    stdio: ['ignore', 'pipe', 'inherit', 'ipc'],
    serialization: 'advanced',
    execArgv: ['--expose-gc', ...(maxHeapMb ? [`--max-old-space-size=${maxHeapMb}`] : [])],
  })
  const heard = hear(child, acknowledged)
  const gone = new Promise<void>((resolve) => child.once('exit', () => resolve()))
  const ask = asker(child)
  const end = async () => {
    await Promise.all([gone, heard])
  }
  const kill = () => {
    child.kill('SIGKILL')
    return end()
  }
  try {
    const address = (await ask('open', options)) as RegionProcess['address']
    return {
      address,
      status: () => ask('status') as Promise<ReplicaStatus>,
      load: (load) => ask('load', load) as Promise<void>,
      stop: () => ask('stop') as Promise<void>,
      increment: (id) => ask('increment', id),
      rekey: (encryption) => ask('rekey', encryption),
      compareDigests: () => ask('compareDigests'),
      contents: () => ask('contents') as ReturnType<RegionProcess['contents']>,
      heap: () => ask('heap') as ReturnType<RegionProcess['heap']>,
      async close() {
        await ask('close')
        child.disconnect()
        await end()
      },
      kill,
    }
  } catch (error) {
    await kill()
    throw error
  }
}

/** Handles each line of output. Resolves after the last one. */
const hear = (child: ChildProcess, { counts, ended }: Acknowledged): Promise<void> => {
  const lines = createInterface({ input: child.stdout! })
  lines.on('line', (line) => {
    const [what, id = '', count] = line.split(' ')
    if (what === 'count') counts.set(id, Number(count))
    else if (what === 'end') ended.add(id)
  })
  return new Promise((resolve) => lines.once('close', () => resolve()))
}

const asker = (child: ChildProcess) => {
  const waiting = new Map<number, { resolve: (result: unknown) => void; reject: (error: Error) => void }>()
  let last = 0
  child.on('message', (message) => {
    const { request, result, error } = message as { request: number; result?: unknown; error?: string }
    const { resolve, reject } = waiting.get(request)!
    waiting.delete(request)
    if (error === undefined) resolve(result)
    else reject(new Error(error))
  })
  child.once('exit', (code, signal) => {
    for (const { reject } of waiting.values()) reject(new Error(`the region's process is gone (${signal ?? code})`))
    waiting.clear()
  })
  return (command: string, argument?: unknown): Promise<unknown> =>
    new Promise((resolve, reject) => {
      const request = ++last
      waiting.set(request, { resolve, reject })
      child.send({ request, command, argument })
    })
}
