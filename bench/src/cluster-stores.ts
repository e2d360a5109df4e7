/** The stores of the suite `cluster` behind one interface: a region, a Redis server, and the Automerge library. */
import { pathToFileURL } from 'node:url'
import type { RegionOptions } from '@sojourn/region'
import { regionModuleOf } from './arguments.js'
import { skipFirstErasure } from './first-erasure.js'
import { CALLERS } from './plan.js'
import { IDLE_TIMEOUT_MS, numberedId, type SessionData, shopperData } from './session-data.js'

export type ClusterStoreOptions =
  | { readonly kind: 'sojourn'; readonly checkout: string; readonly options: RegionOptions }
  | { readonly kind: 'redis'; readonly port: number }
  | { readonly kind: 'automerge'; readonly location: string }

/** `regions` is the size of the quorum, including this region. */
export interface ClusterStore {
  /** Returns the id. */
  create(number: number): Promise<string>
  /** Returns the field that writes change. */
  read(id: string, regions: number): Promise<string | undefined>
  write(id: string, lastPath: string, regions: number): Promise<unknown>
}

/** A slow quorum is to show in the 99th percentile, and not to end the run. */
export const QUORUM_TIMEOUT_MS = 20_000

const sojourn = async (checkout: string, options: RegionOptions): Promise<ClusterStore> => {
  const { openRegion }: typeof import('@sojourn/region') = await import(pathToFileURL(regionModuleOf(checkout)).href)
  await skipFirstErasure(checkout)
  const region = await openRegion(options)
  const levelOf = (regions: number) => (regions === 1 ? 'local' : regions)
  return {
    async create(number) {
      const data = shopperData(number)
      return (await region.create(data, { subject: data.user })).id
    },
    read: async (id, regions) => (await region.get<SessionData>(id, { read: levelOf(regions) }))?.data.lastPath,
    write: (id, lastPath, regions) => region.update(id, { lastPath }, { write: levelOf(regions) }),
  }
}

/** A session is a JSON string, as in connect-redis. */
const redis = async (port: number): Promise<ClusterStore> => {
  const { Redis } = await import('ioredis')
  const shared = new Redis({ host: '127.0.0.1', port })
  // WAIT blocks its connection, so each caller needs one, and so does the probe of the lag.
  const idle = Array.from({ length: CALLERS + 1 }, () => shared.duplicate({ lazyConnect: true }))
  const get = async (id: string): Promise<SessionData | null> => JSON.parse((await shared.get(id)) ?? 'null')
  const set = (id: string, data: object, on = shared) => on.set(id, JSON.stringify(data), 'PX', IDLE_TIMEOUT_MS)
  return {
    create: (number) => set(numberedId(number), shopperData(number)).then(() => numberedId(number)),
    read: async (id) => (await get(id))?.lastPath,
    async write(id, lastPath, regions) {
      const data = { ...(await get(id)), lastPath }
      if (regions === 1) return set(id, data)
      const connection = idle.pop()!
      const [, replicas] = await Promise.all([
        set(id, data, connection),
        connection.wait(regions - 1, QUORUM_TIMEOUT_MS),
      ])
      if (replicas < regions - 1) throw new Error(`only ${replicas} replicas have confirmed a write`)
      return idle.push(connection)
    },
  }
}

/**
 * Each session is a saved document in LevelDB. A write loads it, and appends the change, which is cheaper than saving it
 * again. All sessions begin as the same document, because creating each one would take minutes.
 */
const automerge = async (location: string): Promise<ClusterStore> => {
  const Automerge = await import('@automerge/automerge')
  const { Level } = await import('level')
  const level = new Level<string, Uint8Array>(location, { valueEncoding: 'view', compression: false })
  await level.open()
  // A plain string would become a text object, with an operation for each character.
  const scalar = (_: string, value: unknown) =>
    typeof value === 'string' ? new Automerge.ImmutableString(value) : value
  const initial = Automerge.save(Automerge.from(JSON.parse(JSON.stringify(shopperData(0)), scalar)))
  return {
    create: (number) => level.put(numberedId(number), initial).then(() => numberedId(number)),
    async read(id) {
      const document = Automerge.load<{ lastPath: unknown }>(level.getSync(id)!)
      const lastPath = String(document.lastPath)
      Automerge.free(document)
      return lastPath
    },
    write(id, lastPath) {
      const saved = level.getSync(id)!
      const document = Automerge.change(Automerge.load<{ lastPath: unknown }>(saved), (draft) => {
        draft.lastPath = new Automerge.ImmutableString(lastPath)
      })
      const change = Automerge.getLastLocalChange(document)!
      Automerge.free(document)
      return level.put(id, Buffer.concat([saved, change]))
    },
  }
}

export const openClusterStore = (store: ClusterStoreOptions): Promise<ClusterStore> => {
  if (store.kind === 'sojourn') return sojourn(store.checkout, store.options)
  return store.kind === 'redis' ? redis(store.port) : automerge(store.location)
}
