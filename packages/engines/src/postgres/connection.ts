/** A plain PostgreSQL connection for the session archive, so that the archive accepts the same URLs as a region. */
import type { Clock } from '@sojourn/core/internal'
import { loadDriver } from './client.js'
import { parseLocation } from './location.js'
import { resolvePostgresOptions } from './options.js'
import { PostgresSession } from './session.js'
import { revokeAccessSql, tableNameOf } from './tables.js'

export interface PostgresConnection {
  /** The schema and table prefix that the URL specifies. */
  readonly schema: string | undefined
  readonly prefix: string
  /** Returns the quoted name of a table, with that schema and prefix. */
  table(name: string): string
  query<R extends object>(text: string, values: readonly unknown[]): Promise<R[]>
  /** Executes several statements in one transaction. @param newTables tables that only their owner may access */
  execute(text: string, newTables?: readonly string[]): Promise<void>
  close(): void
}

/**
 * Connects to the first server of the URL that accepts writes. It does not reconnect.
 * @example const connection = await openPostgres('postgres://app@db1,db2/shop', systemClock)
 * @throws INVALID_OPTION, STORE_FAILED
 */
export const openPostgres = async (url: string, clock: Clock): Promise<PostgresConnection> => {
  const location = parseLocation(url)
  const limits = resolvePostgresOptions({})
  const session = await PostgresSession.open({ driver: await loadDriver(), location, limits, clock })
  return {
    schema: location.schema,
    prefix: location.prefix,
    table: (name) => tableNameOf(location, name),
    query: (text, values) => session.query({ text }, values),
    execute: (text, newTables) => session.execute(newTables ? `${text}; ${revokeAccessSql(newTables)}` : text),
    close: () => session.abort(),
  }
}
