/** The real storages of a run, each with a meter for its size and for the bytes that a region reads from it. */
import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Redis } from 'ioredis'
import pg from 'pg'
import { Service } from '../../processes/service.js'
import { openProxy } from '../../proxy.js'

export type StorageKind = 'directory' | 'postgres' | 'redis'

export interface MeteredStorage {
  readonly kind: StorageKind
  readonly location: string
  storedBytes(): Promise<number>
  /** The bytes that a database has sent so far. 0 for a directory. */
  sentBytes(): number
  close(): Promise<void>
}

const SIZE_OF = {
  async postgres(connectionString: string) {
    const client = new pg.Client({ connectionString })
    await client.connect()
    // In real months, autovacuum would have run.
    await client.query('vacuum')
    const sql = `select sum(pg_total_relation_size(oid)) as bytes from pg_class where relkind = 'r' and relname like 'sojourn%'`
    return Number((await client.query(sql).finally(() => client.end())).rows[0].bytes)
  },
  async redis(url: string) {
    const client = new Redis(url)
    return Number(/used_memory:(\d+)/.exec(await client.info('memory').finally(() => client.disconnect()))![1])
  },
}

const newDirectory = (): MeteredStorage => {
  const location = mkdtempSync(join(tmpdir(), 'sojourn-months-'))
  const sizeOf = (name: string) => statSync(join(location, name), { throwIfNoEntry: false })?.size ?? 0
  return {
    kind: 'directory',
    location,
    storedBytes: async () =>
      readdirSync(location, { recursive: true, encoding: 'utf8' }).reduce((sum, name) => sum + sizeOf(name), 0),
    sentBytes: () => 0,
    close: async () => rmSync(location, { recursive: true, force: true }),
  }
}

export const startStorage = async (kind: StorageKind): Promise<MeteredStorage> => {
  if (kind === 'directory') return newDirectory()
  const server = await Service.start(kind)
  const { host, port } = new URL(server.url)
  const proxy = await openProxy({ host: '127.0.0.1', port: Number(port) })
  return {
    kind,
    location: server.url.replace(host, new URL(proxy.url).host),
    storedBytes: () => SIZE_OF[kind](server.url),
    sentBytes: () => proxy.bytes.back,
    close: () => proxy.close().finally(() => server[Symbol.asyncDispose]()),
  }
}
