/** The process of one region in the suite `cluster`. The first region makes the calls, and the others watch for them. */
import { setImmediate as nextTick, setTimeout as pause } from 'node:timers/promises'
import { answerCalls } from './child.js'
import { type ClusterStore, type ClusterStoreOptions, openClusterStore } from './cluster-stores.js'
import { CALLERS } from './plan.js'
import { retrying } from './retrying.js'
import { lastPath } from './session-data.js'

export interface ClusterLoad {
  readonly kind: 'reads' | 'writes'
  /** The size of the quorum. */
  readonly regions: number
}

const MAX_LAG_MS = 120_000

let store: ClusterStore
const ids: string[] = []
let writes = 0

/** A clock that all processes of the machine share. */
const machineMs = (): number => Number(process.hrtime.bigint()) / 1e6

/** Each call begins in its own callback of the event loop, as a request does. */
const callWhile = (isDue: () => boolean, call: () => Promise<unknown>) =>
  Promise.all(
    Array.from({ length: CALLERS }, async () => {
      for (; isDue(); await nextTick()) await call()
    }),
  )

const methods = {
  async open(options: ClusterStoreOptions): Promise<void> {
    store = await openClusterStore(options)
  },
  /** Creates the sessions. Returns the id of one more, which no load touches. */
  async seed(count: number): Promise<string> {
    let begun = 0
    await callWhile(
      () => begun < count,
      async () => {
        const number = begun++
        ids.push(await retrying(() => store.create(number)))
      },
    )
    return retrying(() => store.create(count))
  },
  /** Returns the latency of each call. */
  async run({ kind, regions }: ClusterLoad, ms: number): Promise<number[]> {
    const latencies: number[] = []
    const end = performance.now() + ms
    const call = async () => {
      const id = ids[Math.floor(Math.random() * ids.length)]!
      const start = performance.now()
      if (kind === 'writes') await retrying(() => store.write(id, lastPath(writes++), regions))
      else if ((await store.read(id, regions)) === undefined) throw new Error('a session is lost')
      latencies.push(performance.now() - start)
    }
    await callWhile(() => performance.now() < end, call)
    return latencies
  },
  /** Returns the time at which the write was confirmed. */
  write: (id: string, value: string, regions: number): Promise<number> =>
    retrying(() => store.write(id, value, regions)).then(machineMs),
  /** Returns the time at which a local read first showed the value. */
  async awaitValue(id: string, value: string): Promise<number> {
    for (const end = machineMs() + MAX_LAG_MS; machineMs() < end; await pause(1))
      if ((await store.read(id, 1)) === value) return machineMs()
    throw new Error(`a write has not arrived in ${MAX_LAG_MS / 1_000} s`)
  },
}

export type ClusterMethods = typeof methods

answerCalls(methods)
