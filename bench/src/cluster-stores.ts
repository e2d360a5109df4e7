/** The stores of a cluster behind one interface: a region, Redis or KeyDB, Cassandra, and the Automerge library. */
import type { RegionOptions } from '@sojourn/region'
import { type CassandraNode, cassandraTable } from './cassandra-client.js'
import { importPacked } from './packed.js'
import { CALLERS, QUORUM_TIMEOUT_MS } from './plan.js'
import { IDLE_TIMEOUT_MS, numberedId, type SessionData, shopperData } from './session-data.js'
import { decodeFields, encodeFields, type Fields, type SessionTable } from './session-table.js'

export type ClusterStoreOptions =
  | { readonly kind: 'sojourn'; readonly checkout: string; readonly options: RegionOptions }
  | { readonly kind: 'redis'; readonly port: number; readonly isByField: boolean }
  | { readonly kind: 'cassandra'; readonly node: CassandraNode; readonly isByField: boolean }
  | { readonly kind: 'automerge'; readonly location: string }

/** `regions` is the size of the quorum, including this region. */
export interface ClusterStore {
  /** Returns the id. */
  create(number: number): Promise<string>
  read(id: string, regions: number): Promise<Fields | undefined>
  /** @param session what the caller has just read, so that a store of whole sessions need not read it again */
  write(id: string, fields: Fields, regions: number, session?: Fields): Promise<unknown>
  end(id: string): Promise<unknown>
}

const sojourn = async (checkout: string, options: RegionOptions): Promise<ClusterStore> => {
  const { openRegion } = await importPacked<typeof import('@sojourn/region')>(checkout, 'index')
  const region = await openRegion(options)
  const levelOf = (regions: number) => (regions === 1 ? 'local' : regions)
  return {
    async create(number) {
      const data = shopperData(number)
      return (await region.create(data, { subject: data.user })).id
    },
    read: async (id, regions) => (await region.get<SessionData>(id, { read: levelOf(regions) }))?.data,
    write: (id, fields, regions) => region.update(id, fields, { write: levelOf(regions) }),
    end: (id) => region.end(id),
  }
}

const storeOn = (table: SessionTable): ClusterStore => ({
  async create(number) {
    const id = numberedId(number)
    await table.put(id, shopperData(number), 1)
    await table.expire?.(id)
    return id
  },
  read: table.get,
  async write(id, fields, regions, session) {
    if (table.isByField) return table.put(id, fields, regions)
    return table.put(id, { ...(session ?? (await table.get(id, 1))), ...fields }, regions)
  },
  end: table.delete,
})

/** A session is a JSON string, as in connect-redis, or a hash with the JSON of each field. */
const redisTable = async (port: number, isByField: boolean): Promise<SessionTable> => {
  const { Redis } = await import('ioredis')
  const shared = new Redis({ host: '127.0.0.1', port })
  // WAIT blocks its connection, so each caller needs one, and so does the probe of the lag.
  const idle = Array.from({ length: CALLERS + 1 }, () => shared.duplicate({ lazyConnect: true }))
  const set = (id: string, fields: Fields, on: typeof shared) =>
    isByField ? on.hset(id, encodeFields(fields)) : on.set(id, JSON.stringify(fields), 'PX', IDLE_TIMEOUT_MS)
  return {
    isByField,
    async get(id) {
      if (isByField) return decodeFields(await shared.hgetall(id))
      return JSON.parse((await shared.get(id)) ?? 'null') ?? undefined
    },
    async put(id, fields, regions) {
      if (regions === 1) return set(id, fields, shared)
      const connection = idle.pop()!
      const [, replicas] = await Promise.all([
        set(id, fields, connection),
        connection.wait(regions - 1, QUORUM_TIMEOUT_MS),
      ])
      if (replicas < regions - 1) throw new Error(`only ${replicas} replicas have confirmed a write`)
      return idle.push(connection)
    },
    ...(isByField && { expire: (id: string) => shared.pexpire(id, IDLE_TIMEOUT_MS) }),
    delete: (id) => shared.del(id),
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
      return { lastPath }
    },
    write(id, { lastPath }) {
      const saved = level.getSync(id)!
      const document = Automerge.change(Automerge.load<{ lastPath: unknown }>(saved), (draft) => {
        draft.lastPath = new Automerge.ImmutableString(lastPath!)
      })
      const change = Automerge.getLastLocalChange(document)!
      Automerge.free(document)
      return level.put(id, Buffer.concat([saved, change]))
    },
    end: (id) => level.del(id),
  }
}

export const openClusterStore = async (store: ClusterStoreOptions): Promise<ClusterStore> => {
  switch (store.kind) {
    case 'sojourn':
      return sojourn(store.checkout, store.options)
    case 'redis':
      return storeOn(await redisTable(store.port, store.isByField))
    case 'cassandra':
      return storeOn(cassandraTable(store.node, store.isByField))
    case 'automerge':
      return automerge(store.location)
  }
}
