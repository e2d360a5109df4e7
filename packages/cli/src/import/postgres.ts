/** The import source for PostgreSQL. It reads the table that connect-pg-simple writes. */
import type { Client } from 'pg'
import { driver, type Foreign, hostOf, type ImportSource, unavailable } from './source.js'

const BATCH_SIZE = 500
const CONNECT_TIMEOUT_MS = 10_000

/** Connects to a table. @param table includes its schema if that is not on the search path: `app.session` */
export const openPostgres = async (address: string, table: string): Promise<ImportSource> => {
  const { default: pg } = await driver('pg', import('pg'))
  const name = table.split('.').map(pg.escapeIdentifier).join('.')
  const failed = unavailable(`PostgreSQL at ${hostOf(address)}`)
  const client = new pg.Client({ connectionString: address, connectionTimeoutMillis: CONNECT_TIMEOUT_MS })
  // Drivers before 8.23.1 omit an IP address, and Node.js 20 then checks the certificate against "localhost".
  if (typeof client.ssl === 'object') Object.assign(client.ssl, { host: client.host })
  // This event can be ignored, because each pending query gets the error too.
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

/** Pages through the table by id. A cursor would keep a transaction open, and so keep old rows from being vacuumed. */
const read = async function* (
  client: Client,
  table: string,
  failed: (error: unknown) => never,
): AsyncGenerator<Foreign> {
  const text = `SELECT sid, sess::text AS data, extract(epoch FROM expire::timestamptz)::float8 * 1000 AS "expiresAt"
    FROM ${table} WHERE sid > $1 ORDER BY sid LIMIT ${BATCH_SIZE}`
  let last = ''
  for (;;) {
    const { rows } = await client.query(text, [last]).catch(failed)
    for (const { sid, data, expiresAt } of rows) yield { id: sid, data, expiresAt }
    if (rows.length < BATCH_SIZE) return
    last = rows.at(-1).sid
  }
}
