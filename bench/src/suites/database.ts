/** A region on PostgreSQL beside connect-pg-simple on the same server. */
import pg from 'pg'
import { type Caller, compareCalls, openApi, sojournIn } from '../api.js'
import type { ApiStore } from '../api-process.js'
import { CALLERS, type Run } from '../plan.js'
import type { Row, Table } from '../results.js'
import { startPostgres } from '../servers.js'

const COLUMNS = ['connect-pg-simple', 'Sojourn']

const CALLS = {
  reads: ['read', CALLERS],
  updates: ['update', CALLERS],
  'updates of one caller': ['update', 1],
} as const

const versionOf = async (url: string): Promise<string> => {
  const client = new pg.Client(url)
  await client.connect()
  const { rows } = await client.query('show server_version').finally(() => client.end())
  return rows[0].server_version.split(' ')[0]
}

const filled = async (run: Run, store: ApiStore): Promise<Caller> => {
  const api = await openApi(run, store)
  await api.call('seed', run.plan.sessions)
  await api.call('run', 'update', CALLERS, { ms: run.plan.warmUpMs })
  return [api]
}

export const database = async (run: Run): Promise<Table> => {
  const url = await startPostgres(run)
  if (url === undefined) {
    run.note('Skipped: PostgreSQL is not installed.')
    return { columns: COLUMNS, rows: [] }
  }
  run.note(`The server is PostgreSQL ${await versionOf(url)} with its default settings, on the same machine.`)
  run.say('creating sessions')
  const options = { location: url, secret: 'a secret of the benchmark', processes: { host: '127.0.0.1' } }
  const stores = {
    'connect-pg-simple': await filled(run, { kind: 'connect-pg-simple', url }),
    Sojourn: await filled(run, sojournIn(run, 'region', options)),
  }
  const rows: Row[] = []
  for (const [name, calls] of Object.entries(CALLS)) rows.push((await compareCalls(run, name, stores, calls)).row)
  return { columns: COLUMNS, rows }
}
