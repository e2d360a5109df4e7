/** The app of examples/production in two instances on PostgreSQL, beside connect-pg-simple and connect-redis. */
import pg from 'pg'
import { App, compareApps, memoryRows } from '../app.js'
import type { AppStore } from '../app-process.js'
import { besideRun, type Run } from '../plan.js'
import { besideOf, CONTROL, type Table } from '../results.js'
import { RENEWAL_FLAGS, RedisServer, startOwner, startPostgres } from '../servers.js'
import { SECRET } from '../session-data.js'

const COLUMNS = ['connect-pg-simple', 'connect-redis', 'Sojourn', 'Sojourn with a server']
const LOADS = ['mixed requests', 'reads', 'writes', 'cart edits', 'reads of 64 users'] as const

/** Returns the address of a new database on the same server. */
export const newDatabase = async (url: string, name: string): Promise<string> => {
  const client = new pg.Client(url)
  await client.connect()
  await client.query(`create database ${name}`).finally(() => client.end())
  return Object.assign(new URL(url), { pathname: name }).href
}

export const productionOn = (location: string, processes?: { readonly runsShards: boolean }) => {
  const options = { region: 'eu', location, secret: SECRET, processes: { host: '127.0.0.1', ...processes } }
  return { kind: 'production', options } satisfies AppStore
}

export const production = async (run: Run): Promise<Table> => {
  const url = await startPostgres(run)
  if (url === undefined) {
    run.note('Skipped: PostgreSQL is not installed.')
    return { columns: COLUMNS, rows: [] }
  }
  const redis = run.hasRedis ? await RedisServer.start(run) : undefined
  const other = besideRun(run)
  const withoutShards = productionOn(await newDatabase(url, 'served'), { runsShards: false })
  const apps = {
    'connect-pg-simple': new App(run, { kind: 'connect-pg-simple', url: await newDatabase(url, 'first') }),
    [CONTROL]: new App(run, { kind: 'connect-pg-simple', url: await newDatabase(url, 'second') }),
    'connect-redis': redis && new App(run, { kind: 'redis', port: redis.port }, redis),
    Sojourn: new App(run, productionOn(url)),
    'Sojourn with a server': new App(run, withoutShards, await startOwner(run, withoutShards.options, RENEWAL_FLAGS)),
    [besideOf('Sojourn')]: other && new App(other, productionOn(await newDatabase(url, 'beside'))),
  }
  const measured = await compareApps(run, apps, { title: 'two instances', workers: 2, loads: LOADS })
  return { columns: COLUMNS, rows: [...measured.map(({ row }) => row), ...memoryRows('two instances', apps)] }
}
