/** The import source for PostgreSQL. It reads the table that connect-pg-simple writes. */
import type { Socket } from 'node:net'
import { useSharedLookup } from '@sojourn/net'
import type { Client } from 'pg'
import { type ForeignSession, hostOf, type ImportSource, loadDriver, rethrowAsUnavailable } from './source.js'

const BATCH_SIZE = 500
const CONNECT_TIMEOUT_MS = 10_000

/** Connects to a table. @param table includes its schema if that is not on the search path: `app.session` */
export const openPostgres = async (address: string, table: string): Promise<ImportSource> => {
  const { default: pg } = await loadDriver('pg', import('pg'))
  const quotedTable = table.split('.').map(pg.escapeIdentifier).join('.')
  const onError = rethrowAsUnavailable(`PostgreSQL at ${hostOf(address)}`)
  const client = new pg.Client({ connectionString: address, connectionTimeoutMillis: CONNECT_TIMEOUT_MS })
  // Before 8.23.1, pg does not pass an IP address to TLS, so Deno checks the certificate against "localhost".
  if (typeof client.ssl === 'object') Object.assign(client.ssl, { host: client.host })
  if (!client.host.startsWith('/')) useSharedLookup(client.connection.stream as Socket)
  // This event can be ignored, because each pending query gets the error too.
  client.on('error', () => {})
  await client.connect().catch(onError)
  const close = () => client.end()
  try {
    const { rows } = await client.query(`SELECT count(*)::int AS total FROM ${quotedTable}`).catch(onError)
    return { name: quotedTable, total: rows[0].total, sessions: readSessions(client, quotedTable, onError), close }
  } catch (error) {
    await close()
    throw error
  }
}

/** Pages through the table by id. A cursor would keep a transaction open, and so keep old rows from being vacuumed. */
const readSessions = async function* (
  client: Client,
  table: string,
  onError: (error: unknown) => never,
): AsyncGenerator<ForeignSession> {
  const query = `SELECT sid, sess::text AS data, extract(epoch FROM expire::timestamptz)::float8 * 1000 AS "expiresAt"
    FROM ${table} WHERE sid > $1 ORDER BY sid LIMIT ${BATCH_SIZE}`
  let lastId = ''
  for (;;) {
    const { rows } = await client.query(query, [lastId]).catch(onError)
    for (const { sid, data, expiresAt } of rows) yield { id: sid, data, expiresAt }
    if (rows.length < BATCH_SIZE) return
    lastId = rows.at(-1).sid
  }
}
