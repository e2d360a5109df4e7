/** The real storages of a run, each with a meter for its size and for the bytes that a region reads from it. */

import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { scratchDirectory } from '../../cleanup.js'
import { sql, startDatabase, withRedis } from '../../database.js'

export type StorageKind = 'directory' | 'postgres' | 'redis'

export interface MeteredStorage {
  readonly kind: StorageKind
  readonly location: string
  storedBytes(): Promise<number>
  /** The bytes that a database has sent so far. 0 for a directory. */
  sentBytes(): number
  close?(): Promise<void>
}

const SIZE_OF = {
  async postgres(url: string) {
    // In real months, autovacuum would have run.
    await sql(url, 'vacuum')
    const sizes = `select sum(pg_total_relation_size(oid)) as bytes from pg_class where relkind = 'r' and relname like 'sojourn%'`
    return Number((await sql(url, sizes)).bytes)
  },
  redis: (url: string) =>
    withRedis(url, async (client) => Number(/used_memory:(\d+)/.exec(await client.info('memory'))![1])),
}

const newDirectory = (): MeteredStorage => {
  const location = scratchDirectory('months')
  const sizeOf = (name: string) => statSync(join(location, name), { throwIfNoEntry: false })?.size ?? 0
  return {
    kind: 'directory',
    location,
    storedBytes: async () =>
      readdirSync(location, { recursive: true, encoding: 'utf8' }).reduce((sum, name) => sum + sizeOf(name), 0),
    sentBytes: () => 0,
  }
}

export const startStorage = async (kind: StorageKind): Promise<MeteredStorage> => {
  if (kind === 'directory') return newDirectory()
  const { service, proxy, url, close } = await startDatabase(kind)
  return {
    kind,
    location: url,
    storedBytes: () => SIZE_OF[kind](service.url),
    sentBytes: () => proxy.bytes.back,
    close,
  }
}
