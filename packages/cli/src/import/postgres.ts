/** Sessions of connect-pg-simple. */
import type { Client } from 'pg'
import { driver, type Foreign, hostOf, type ImportSource, unavailable } from './source.js'

const ROWS_AT_ONCE = 500
const CONNECT_TIMEOUT_MS = 10_000

/** @param table with its schema, if that is not on the search path: `app.session` */
export const openPostgres = async (address: string, table: string): Promise<ImportSource> => {
  const { default: pg } = await driver('pg', import('pg'))
  const name = table.split('.').map(pg.escapeIdentifier).join('.')
  const failed = unavailable(`PostgreSQL at ${hostOf(address)}`)
  const client = new pg.Client({ connectionString: address, connectionTimeoutMillis: CONNECT_TIMEOUT_MS })
  // Drivers before 8.23.1 omit an IP address, and Node.js 20 then checks the certificate against "localhost".
  if (typeof client.ssl === 'object') Object.assign(client.ssl, { host: client.host })
  // Each call gets the error as well.
  client.on('error', () => {})
  await client.connect().catch(failed)
  const close = () => client.end()
  try {
    const { rows } = await client.query(`SELECT count(*)::int AS total FROM ${name}`).catch(failed)
    return { total: rows[0].total, sessions: read(client, name, failed), close }
  } catch (error) {
    await close()
    throw error
  }
}

/** Reads in the order of ids instead of with a cursor, which would keep a transaction open and old rows alive. */
const read = async function* (
  client: Client,
  table: string,
  failed: (error: unknown) => never,
): AsyncGenerator<Foreign> {
  const text = `SELECT sid, sess::text AS data, extract(epoch FROM expire::timestamptz)::float8 * 1000 AS "expiresAt"
    FROM ${table} WHERE sid > $1 ORDER BY sid LIMIT ${ROWS_AT_ONCE}`
  let last = ''
  for (;;) {
    const { rows } = await client.query(text, [last]).catch(failed)
    for (const { sid, data, expiresAt } of rows) yield { id: sid, data, expiresAt }
    if (rows.length < ROWS_AT_ONCE) return
    last = rows.at(-1).sid
  }
}
