/** Private databases behind a proxy, and single commands for them. */

import { Redis } from 'ioredis'
import pg from 'pg'
import { openProxy, type TcpProxy } from './proxy.js'
import { Service } from './service.js'

export interface ProxiedDatabase {
  readonly service: Service
  readonly proxy: TcpProxy
  /** The address that leads through the proxy. */
  readonly url: string
  readonly close: () => Promise<void>
}

export const startDatabase = async (script: string, ...settings: readonly string[]): Promise<ProxiedDatabase> => {
  const service = await Service.start(script, ...settings)
  const url = new URL(service.url)
  const proxy = await openProxy({ host: url.hostname, port: Number(url.port) })
  url.port = new URL(proxy.url).port
  return { service, proxy, url: url.href, close: () => proxy.close().then(() => service[Symbol.asyncDispose]()) }
}

/** Runs a statement on a new connection to PostgreSQL, and returns its first row. */
export const sql = async (connectionString: string, statement: string) => {
  const client = new pg.Client({ connectionString }).on('error', () => {})
  try {
    await client.connect()
    return (await client.query(statement)).rows?.[0]
  } finally {
    await client.end()
  }
}

export const withRedis = <T>(url: string, command: (client: Redis) => Promise<T>): Promise<T> => {
  const client = new Redis(url)
  return command(client).finally(() => client.disconnect())
}
