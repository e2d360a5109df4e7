/**
 * Fleets whose handlers take time, on PostgreSQL: embedded and with servers, beside connect-pg-simple and
 * connect-redis.
 */
import { setTimeout as pause } from 'node:timers/promises'
import type { AppStore } from '../app-process.js'
import { Fleet, type Visit } from '../fleet.js'
import { sendCount } from '../footprint.js'
import type { Run } from '../plan.js'
import { quantile, type Row, type Table } from '../results.js'
import { RedisServer, startOwner, startPostgres } from '../servers.js'
import { type ByColumn, cpuMsOf, eachColumn, mapColumns, present } from '../turns.js'
import { newDatabase, productionOn } from './production.js'

const COLUMNS = ['connect-pg-simple', 'connect-redis', 'embedded', 'with servers']

/** A handler takes 10 ms, every tenth 80 ms, and every hundredth 400 ms. That keeps six instances 60 % busy. */
const BUSY = { perSecond: 172, handlerMs: (roll: number) => (roll < 0.01 ? 400 : roll < 0.11 ? 80 : 10) }
const BUSY_TURNS = 5
/** The rate rises, because code that is not compiled yet cannot keep up with the last one. */
const WARM_UP_RATES = [75, 150, 250]
const CALM = { perSecond: 60 }
const SERVERS = 2
const JOB_MS = 2_000
const SLOW_MS = 250
/** Enough for two fleets of 24 instances. */
const POSTGRES_SETTINGS = ['-c', 'max_connections=300']

const UNITS = {
  'six busy instances: median request': 'ms',
  'six busy instances: median write': 'ms',
  'six busy instances: 99th percentile': 'ms',
  'beside an instance with long jobs: requests over 250 ms': '%',
  'a rolling deploy of eight: slowest request': 'ms',
  'an idle instance among 24: share of a core': '%',
  'an idle instance among 24: writes to sockets': '/s',
} as const
type Figures = { [name in keyof typeof UNITS]?: number | undefined }

/** Starts the servers that a column needs, and returns the store of its app. */
type SetUp = (run: Run) => Promise<AppStore>

const setUpsOn = (url: string, hasRedis: boolean): Record<string, SetUp | undefined> => {
  let count = 0
  const database = () => newDatabase(url, `fleet_${++count}`)
  const onRedis: SetUp = async (run) => {
    const redis = await RedisServer.start(run, `redis-${++count}`)
    return { kind: 'redis', port: redis.port }
  }
  return {
    'connect-pg-simple': async () => ({ kind: 'connect-pg-simple', url: await database() }),
    'connect-redis': hasRedis ? onRedis : undefined,
    embedded: async () => productionOn(await database()),
    'with servers': async (run) => {
      const store = productionOn(await database(), { runsShards: false })
      for (let started = 0; started < SERVERS; started++) await startOwner(run, store.options)
      return store
    },
  }
}

/** Runs a part of the suite, and then stops its processes, which would take CPU from the next part. */
const alone = async <T>(run: Run, part: (run: Run) => Promise<T>): Promise<T> => {
  const stops: (() => unknown)[] = []
  const stopAll = async () => {
    while (stops.length > 0) await stops.pop()!()
  }
  run.defer(stopAll)
  return part({ ...run, defer: (stop) => void stops.push(stop) }).finally(stopAll)
}

const msAt = (visits: readonly Visit[], share: number) =>
  quantile(
    visits.map(({ ms }) => ms),
    share,
  )

const busyFigures = (visits: readonly Visit[]): Figures => {
  const writes = visits.filter(({ isWrite }) => isWrite)
  return {
    'six busy instances: median request': msAt(visits, 0.5),
    'six busy instances: median write': msAt(writes, 0.5),
    'six busy instances: 99th percentile': msAt(visits, 0.99),
  }
}

const newFleet = async (run: Run, setUp: SetUp, warmUpMs: number): Promise<Fleet> => {
  const fleet = new Fleet(run, await setUp(run))
  await fleet.growTo(6)
  for (const perSecond of WARM_UP_RATES) await fleet.visitDuring(pause(warmUpMs / WARM_UP_RATES.length), { perSecond })
  return fleet
}

/** Queues magnify each change of the machine's speed, so the fleets take turns. */
const whileBusy = async (run: Run, setUps: ByColumn<SetUp>): Promise<ByColumn<Figures>> => {
  run.say('busy instances')
  const { sceneMs } = run.plan
  const fleets = await eachColumn(setUps, async (setUp) => ({
    fleet: await newFleet(run, setUp, 2.5 * sceneMs),
    visits: [] as Visit[],
  }))
  for (let turn = 0; turn < BUSY_TURNS; turn++)
    await eachColumn(fleets, async ({ fleet, visits }) =>
      visits.push(...(await fleet.visitDuring(pause(sceneMs / 2), BUSY, turn))),
    )
  return mapColumns(fleets, ({ visits }) => busyFigures(visits))
}

/** @param noticeMs how long the jobs run before requests count */
const besideLongJobs = async (fleet: Fleet, sceneMs: number, noticeMs: number): Promise<Figures> => {
  const worker = fleet.workers.shift()!
  const runJobs = async (ms: number) => {
    for (let left = ms; left > 0; left -= JOB_MS) await worker.child.call('block', JOB_MS).then(() => pause(20))
  }
  const noticed = runJobs(noticeMs)
  const jobs = noticed.then(() => runJobs(sceneMs))
  await fleet.visitDuring(noticed, CALM)
  const visits = await fleet.visitDuring(jobs, CALM)
  fleet.workers.unshift(worker)
  const slow = visits.filter(({ ms }) => ms > SLOW_MS)
  return { 'beside an instance with long jobs: requests over 250 ms': (100 * slow.length) / visits.length }
}

const duringDeploy = async (fleet: Fleet, sceneMs: number): Promise<Figures> => {
  await fleet.growTo(8)
  await fleet.visitDuring(pause(sceneMs), CALM)
  // The shards are still being spread after the last old instance has gone.
  const deploy = fleet.deploy(sceneMs / 2).then(() => pause(sceneMs / 2))
  return { 'a rolling deploy of eight: slowest request': msAt(await fleet.visitDuring(deploy, CALM), 1) }
}

const idleFigures = async (fleet: Fleet, sceneMs: number): Promise<Figures> => {
  const processes = fleet.workers.map(({ child }) => child)
  const sends = () => processes.reduce((sum, { process }) => sum + sendCount(process), 0)
  const before = { cpuMs: await cpuMsOf({ processes }), sends: sends() }
  await pause(sceneMs)
  const processMs = processes.length * sceneMs
  return {
    'an idle instance among 24: writes to sockets': (1_000 * (sends() - before.sends)) / processMs,
    'an idle instance among 24: share of a core': (100 * ((await cpuMsOf({ processes })) - before.cpuMs)) / processMs,
  }
}

/** Idle fleets leave the cores free, so they are measured at the same time. */
const whileIdle = async (run: Run, setUps: ByColumn<SetUp>): Promise<ByColumn<Figures>> => {
  run.say('idle instances')
  const { sceneMs, idleInstances } = run.plan
  const fleets = present(await eachColumn(setUps, async (setUp) => new Fleet(run, await setUp(run))))
  await Promise.all(fleets.map(([, fleet]) => fleet.growTo(idleInstances)))
  // Each instance connects to each owner. V8 then shrinks its heap, which must not count.
  for (const [, fleet] of fleets) await fleet.visitDuring(pause(1.5 * sceneMs), { perSecond: 100 })
  await pause(4 * sceneMs)
  return Object.fromEntries(
    await Promise.all(fleets.map(async ([column, fleet]) => [column, await idleFigures(fleet, sceneMs)])),
  )
}

const playScenes = async (run: Run, setUp: SetUp, column: string): Promise<Figures> => {
  run.say(column)
  const { sceneMs } = run.plan
  const fleet = await newFleet(run, setUp, 1.5 * sceneMs)
  return {
    ...(await besideLongJobs(fleet, sceneMs, column === 'embedded' ? 2 * sceneMs : 0)),
    ...(await duringDeploy(fleet, sceneMs)),
  }
}

export const fleet = async (run: Run): Promise<Table> => {
  const url = await startPostgres(run, POSTGRES_SETTINGS)
  if (url === undefined) {
    run.note('Skipped: PostgreSQL is not installed.')
    return { columns: COLUMNS, rows: [] }
  }
  const setUps = setUpsOn(url, run.hasRedis)
  const busy = await alone(run, (part) => whileBusy(part, setUps))
  const idle = await alone(run, (part) =>
    whileIdle(part, { embedded: setUps.embedded, 'with servers': setUps['with servers'] }),
  )
  const figures = await eachColumn(setUps, async (setUp, column) => ({
    ...busy[column],
    ...idle[column],
    ...(await alone(run, (part) => playScenes(part, setUp, column))),
  }))
  const rows: Row[] = Object.entries(UNITS).map(([name, unit]) => ({
    name,
    unit,
    values: mapColumns(figures, (each) => each[name as keyof Figures]),
  }))
  return { columns: COLUMNS, rows }
}
