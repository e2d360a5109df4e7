/** The process of one region in a cluster. The first region makes the calls, and the others watch for them. */
import { setImmediate as nextTick, setTimeout as pause } from 'node:timers/promises'
import { answerCalls } from './child.js'
import { type ClusterStore, type ClusterStoreOptions, openClusterStore } from './cluster-stores.js'
import { CALLERS } from './plan.js'
import { retrying } from './retrying.js'
import { lastPath, sessionData } from './session-data.js'
import type { Fields } from './session-table.js'

export interface ClusterLoad {
  /** A request reads a session, and then writes a field. */
  readonly kind: 'reads' | 'writes' | 'requests'
  /** The size of the quorum. */
  readonly regions: number
}

/** A session, and the value that its field `lastPath` must have. */
export interface KnownSession {
  readonly id: string
  lastPath: string
}

const MAX_LAG_MS = 120_000

let store: ClusterStore
/** The sessions of each caller. No two callers share one, so that each read has only one right answer. */
const sessionsOf = Array.from({ length: CALLERS }, (): KnownSession[] => [])
let writes = 0

/** A clock that all processes of the machine share. */
const machineMs = (): number => Number(process.hrtime.bigint()) / 1e6

/** Each call begins in its own callback of the event loop, as a request does. */
const callWhile = (isDue: () => boolean, call: (ownSessions: KnownSession[]) => Promise<unknown>) =>
  Promise.all(
    sessionsOf.map(async (ownSessions) => {
      for (; isDue(); await nextTick()) await call(ownSessions)
    }),
  )

const readChecked = async (known: KnownSession, regions: number): Promise<Fields> => {
  const session = await store.read(known.id, regions)
  if (session === undefined) throw new Error('a session is lost')
  if (session.lastPath !== known.lastPath) throw new Error('a read has missed the last write of its region')
  return session
}

const callOnce = async ({ kind, regions }: ClusterLoad, known: KnownSession): Promise<void> => {
  const session = kind === 'writes' ? undefined : await readChecked(known, regions)
  if (kind === 'reads') return
  known.lastPath = lastPath(writes++)
  await retrying(() => store.write(known.id, { lastPath: known.lastPath }, regions, session))
}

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
        const id = await retrying(() => store.create(number))
        sessionsOf[number % CALLERS]!.push({ id, lastPath: sessionData(number).lastPath })
      },
    )
    return retrying(() => store.create(count))
  },
  sample: (count: number): KnownSession[] => sessionsOf.flat().slice(0, count),
  /** Returns the latency of each call. */
  async run(load: ClusterLoad, ms: number): Promise<number[]> {
    const latencies: number[] = []
    const end = performance.now() + ms
    const call = async (sessions: KnownSession[]) => {
      const known = sessions[Math.floor(Math.random() * sessions.length)]!
      const start = performance.now()
      await callOnce(load, known)
      latencies.push(performance.now() - start)
    }
    await callWhile(() => performance.now() < end, call)
    return latencies
  },
  read: (id: string): Promise<Fields | undefined> => store.read(id, 1),
  /** Returns the time at which the write was confirmed. */
  write: (id: string, fields: Fields, regions: number): Promise<number> =>
    retrying(() => store.write(id, fields, regions)).then(machineMs),
  async end(id: string): Promise<void> {
    await retrying(() => store.end(id))
  },
  /** Returns the time at which a local read first showed the value. */
  async awaitValue(id: string, value: string): Promise<number> {
    for (const end = machineMs() + MAX_LAG_MS; machineMs() < end; await pause(1))
      if ((await store.read(id, 1))?.lastPath === value) return machineMs()
    throw new Error(`a write has not arrived in ${MAX_LAG_MS / 1_000} s`)
  },
}

export type ClusterMethods = typeof methods

answerCalls(methods)
