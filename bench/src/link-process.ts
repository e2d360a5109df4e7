/** A process at one end of a link: it runs a region of Sojourn, or calls one server of Redis. */
import { setTimeout as pause } from 'node:timers/promises'
import type { Region, RegionOptions } from '@sojourn/region'
import type { Redis } from 'ioredis'
import { answerCalls } from './child.js'
import { importPacked } from './packed.js'
import { IDLE_TIMEOUT_MS, lastPath, shopperData, token } from './session-data.js'

export interface SessionName {
  readonly id: string
  readonly handle: string
}

interface LinkedStore {
  create(data: ReturnType<typeof shopperData>): Promise<SessionName>
  /** Changes one field. Sojourn returns a token with which another region can ask for the write. */
  write(id: string, value: string): Promise<string | undefined>
  /** Resolves with true if the other end has the write in time. */
  writeToBoth(id: string, value: string, timeoutMs: number): Promise<boolean>
  end(id: string): Promise<unknown>
  /** Does not ask the other end. */
  isLive(handle: string): Promise<boolean>
  count(): Promise<number>
}

const sojournStore = (region: Region): LinkedStore => ({
  async create(data) {
    const { id, handle } = await region.create(data, { subject: data.user })
    return { id, handle }
  },
  write: async (id, value) => (await region.update(id, { lastPath: value })).written,
  writeToBoth: (id, value, timeout) =>
    region.update(id, { lastPath: value }, { write: 'majority', timeout }).then(() => true, unlessQuorumUnmet),
  end: (id) => region.end(id),
  isLive: (handle) => region.isLive(handle as Parameters<Region['isLive']>[0]),
  count: () => region.count(),
})

const unlessQuorumUnmet = (error: unknown): false => {
  if ((error as { code?: string }).code !== 'QUORUM_UNMET') throw error
  return false
}

/** A session is a JSON string, as in connect-redis, so a write replaces all of it. */
const redisStore = (redis: Redis): LinkedStore => {
  const write = async (id: string, value: string, connection = redis) => {
    const data = { ...JSON.parse((await connection.get(id))!), lastPath: value }
    await connection.set(id, JSON.stringify(data), 'PX', IDLE_TIMEOUT_MS)
    return undefined
  }
  // A replica refuses calls while it loads its copy.
  const whileLoading = (fallback: number) => (error: Error) => {
    if (!error.message.startsWith('LOADING')) throw error
    return fallback
  }
  return {
    async create(data) {
      const id = `sess:${token(32)}`
      await redis.set(id, JSON.stringify(data), 'PX', IDLE_TIMEOUT_MS)
      return { id, handle: id }
    },
    write,
    async writeToBoth(id, value, timeoutMs) {
      // WAIT blocks its connection.
      const connection = redis.duplicate()
      try {
        await write(id, value, connection)
        return (await connection.wait(1, Math.ceil(timeoutMs))) > 0
      } finally {
        connection.disconnect()
      }
    },
    end: (id) => redis.del(id),
    isLive: async (handle) => (await redis.exists(handle).catch(whileLoading(1))) > 0,
    count: () => redis.dbsize().catch(whileLoading(0)),
  }
}

const AT_ONCE = 200

let openRegion: typeof import('@sojourn/region').openRegion
let region: Region
let redis: Redis
let store: LinkedStore
/** The sessions that get the bursts and the steady writes. */
let busyIds: readonly string[] = []
let writes = 0
let stopWriting = async (): Promise<void> => {}

const inBatches = async <T>(count: number, work: (index: number) => Promise<T>): Promise<T[]> => {
  const results: T[] = []
  while (results.length < count) {
    const length = Math.min(AT_ONCE, count - results.length)
    results.push(...(await Promise.all(Array.from({ length }, (_, index) => work(results.length + index)))))
  }
  return results
}

const newValue = (): string => lastPath(writes++)
const writeAny = () => store.write(busyIds[Math.floor(Math.random() * busyIds.length)]!, newValue())

const methods = {
  /**
   * Loads Sojourn, so that a join can be timed without that. Some modules load only when a region opens.
   * @param module the file that exports `openRegion`
   * @param scratch a region to open and close
   */
  async load(checkout: string, scratch: RegionOptions): Promise<void> {
    openRegion = (await importPacked<{ openRegion: typeof openRegion }>(checkout, 'index')).openRegion
    await (await openRegion(scratch)).close()
  },
  /** Returns the port of its links, if it listens. */
  async openSojourn(options: RegionOptions): Promise<number | undefined> {
    region = await openRegion(options)
    store = sojournStore(region)
    return region.address?.port
  },
  addPeer: (name: string) => region.addPeer(name, null),
  removePeer: (name: string) => region.removePeer(name),
  /** The commits that a peer has not acknowledged; infinite without a link. */
  unackedBy(peer: string): number {
    const link = region.status().shards[0]?.replica?.links[peer]
    return link === undefined || link.state === 'down' ? Number.POSITIVE_INFINITY : link.unacked
  },
  /** Reads as the middleware does with `follow`. Resolves with true if the write shows in time. */
  readAfter: (id: string, after: string, value: string, timeout: number): Promise<boolean> =>
    region.get(id, { after, timeout }).then((session) => session?.data.lastPath === value, unlessQuorumUnmet),

  async openRedis(port: number): Promise<void> {
    const { Redis } = await import('ioredis')
    redis = new Redis({ host: '127.0.0.1', port })
    store = redisStore(redis)
    await redis.ping()
  },
  replicate: (port: number) => redis.replicaof('127.0.0.1', port),
  replicationInfo: () => redis.info('replication'),

  /** Creates sessions, and returns every `spareEvery`th one. Only the caller uses those. */
  async seed(count: number, spareEvery: number): Promise<SessionName[]> {
    const all = await inBatches(count, (number) => store.create(shopperData(number)))
    busyIds = all.filter((_, index) => index % spareEvery !== 0).map(({ id }) => id)
    return all.filter((_, index) => index % spareEvery === 0)
  },
  /** Changes one field in each of this many sessions. */
  async burst(count: number): Promise<void> {
    await inBatches(count, (index) => store.write(busyIds[index % busyIds.length]!, newValue()))
  },
  startWriting(perSecond: number): void {
    let isWriting = true
    const writing = (async () => {
      for (let made = 1, start = performance.now(); isWriting; made++) {
        await writeAny()
        await pause(Math.max(0, start + (1_000 * made) / perSecond - performance.now()))
      }
    })()
    stopWriting = () => {
      isWriting = false
      return writing
    }
  },
  stopWriting: () => stopWriting(),
  async write(id: string) {
    const value = newValue()
    return { value, written: await store.write(id, value) }
  },
  writeToBoth: (id: string, timeoutMs: number) => store.writeToBoth(id, newValue(), timeoutMs),
  end: (id: string) => store.end(id),
  isLive: (handle: string) => store.isLive(handle),
  async firstLive(handles: readonly string[]): Promise<string | undefined> {
    for (const handle of handles) if (await store.isLive(handle)) return handle
    return undefined
  },
  count: () => store.count(),
}

export type LinkMethods = typeof methods

answerCalls(methods)
