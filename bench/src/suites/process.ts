/** One process: the README's app beside connect-redis, and the session API beside ioredis. */
import { join } from 'node:path'
import { type Caller, compareCalls, openApi, sojournIn } from '../api.js'
import type { ApiStore } from '../api-process.js'
import { App, compareApps, type LoadName, memoryRows, redisApps, totalMemoryRow } from '../app.js'
import { directoryBytes, updatesOfCheckpoints } from '../footprint.js'
import { CALLERS, type Run } from '../plan.js'
import { BESIDE, type Row, type Table } from '../results.js'
import { RedisServer } from '../servers.js'
import { cpuRow, mapColumns, takeLongTurns } from '../turns.js'

const ENCRYPTION = { keys: { bench: 'be'.repeat(32) }, active: 'bench' }

const READ_LOADS: readonly LoadName[] = ['reads', 'reads of 64 users']
const WRITE_LOADS: readonly LoadName[] = [
  'mixed requests',
  'mixed requests of 2,000 users',
  'reads that renew the session',
  'writes',
  'cart edits',
]

const appRows = async (run: Run): Promise<Row[]> => {
  const apps = {
    ...(await redisApps(run, 'Redis')),
    Sojourn: new App(run, { kind: 'session()', options: { region: 'eu', location: join(run.directory, 'app') } }),
  }
  // The reads come first, because their control would cool down during the long rounds.
  const measured = await compareApps(run, apps, { title: 'Express', workers: 1, loads: READ_LOADS })
  for (const load of WRITE_LOADS) {
    const contenders = mapColumns(apps, (app) => app.contender(load))
    measured.push(await takeLongTurns(run, `Express: ${load}`, contenders))
  }
  const loads = [...READ_LOADS, ...WRITE_LOADS]
  const total = totalMemoryRow('Express: peak memory of both', apps)
  const cpuRows = measured.map((each, index) => cpuRow(`Express, CPU per request: ${loads[index]}`, each))
  return [...measured.map(({ row }) => row), ...cpuRows, ...memoryRows('Express', apps), total]
}

/** Opens a store, fills it, and warms it up. */
const filled = async (run: Run, store: ApiStore, ...servers: RedisServer[]): Promise<Caller> => {
  const api = await openApi(run, store)
  await api.call('seed', run.plan.sessions)
  for (const operation of ['update', 'read'] as const)
    await api.call('run', operation, CALLERS, { count: run.plan.sessions })
  return [api, ...servers]
}

const logoutBytes = async (run: Run): Promise<number> => {
  const api = await openApi(run, sojournIn(run, 'logouts'))
  const { count } = await api.call('logOut', run.plan.sessions)
  await api.call('close')
  return directoryBytes(join(run.directory, 'logouts')) / count
}

const apiRows = async (run: Run, redis: RedisServer | undefined): Promise<Row[]> => {
  const { plan, beside } = run
  run.say('API: creating sessions')
  const [ofRedis, plain, other, encrypted, withSink] = await Promise.all([
    redis && filled(run, { kind: 'redis', port: redis.port }, redis),
    filled(run, sojournIn(run, 'plain')),
    beside === undefined ? undefined : filled(run, sojournIn(run, 'beside', { checkout: beside })),
    filled(run, sojournIn(run, 'encrypted', { encryption: ENCRYPTION })),
    filled(run, sojournIn(run, 'sink', { hasSink: true })),
  ])
  const both = { Redis: ofRedis, Sojourn: plain }

  const reads = await compareCalls(run, 'API: reads', { ...both, [BESIDE]: other }, ['read', CALLERS])
  const singleReads = await compareCalls(run, 'API: reads of one caller', both, ['read', 1])
  const variants = { ...both, [BESIDE]: other, encrypted, withSink }
  const updates = await compareCalls(run, 'API: updates', variants, ['update', CALLERS])
  if ((await withSink[0].call('totals')).events === 0) throw new Error('the sink has received no event')
  const singleUpdates = await compareCalls(run, 'API: updates of one caller', both, ['update', 1])
  const disk = await updatesOfCheckpoints(plain[0], plan.sampleMs / 2)
  // Last, because the stores grow.
  const creations = await compareCalls(run, 'API: new sessions', both, ['create', CALLERS])
  return [
    ...[reads, singleReads, updates, singleUpdates, creations].map(({ row }) => row),
    { name: 'API: CPU of a read', unit: 'ms', values: reads.cpuMs },
    { name: 'API: CPU of an update', unit: 'ms', values: updates.cpuMs },
    { name: 'API: CPU of an update with encryption', unit: 'ms', values: { Sojourn: updates.cpuMs.encrypted } },
    { name: 'API: CPU of an update with a sink for events', unit: 'ms', values: { Sojourn: updates.cpuMs.withSink } },
    { name: 'API: disk writes of an update', unit: 'B', values: { Sojourn: disk.bytes } },
    { name: 'API: disk space of a logout', unit: 'B', values: { Sojourn: await logoutBytes(run) } },
  ]
}

export const oneProcess = async (run: Run): Promise<Table> => {
  const redis = run.hasRedis ? await RedisServer.start(run) : undefined
  return { columns: ['Redis', 'Sojourn'], rows: [...(await appRows(run)), ...(await apiRows(run, redis))] }
}
