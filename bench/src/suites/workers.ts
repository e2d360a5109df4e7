/** The app as the manual deploys it: two workers, which share a directory or a Redis. */
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { App, growApps, type LoadName, memoryRows, redisApps, totalMemoryRow, type Worker } from '../app.js'
import { browse, flawless } from '../browser.js'
import { besideRun, type Run } from '../plan.js'
import { besideOf, CONTROL, type Table } from '../results.js'
import { eachColumn, mapColumns, takeShortTurns } from '../turns.js'

const TITLE = 'two workers'
const COLUMNS = ['connect-redis', '`session()`', '`SojournStore`']
const LOADS: readonly LoadName[] = ['mixed requests', 'reads', 'reads of 64 users', 'writes', 'cart edits']

/** Noisy rows get further rounds until the suite has run for this long. */
const PATIENCE_MS = 7.5 * 60_000

/** The slowest write of a user at the other worker, while one that has just read the session is stopped. */
const slowestWrite = async (run: Run, app: App, stopped: Worker): Promise<number> => {
  const load = app.load('writes of one user')
  load.browsers[0]!.pickUser(1)
  // Twice, because a worker may cache only a session that it reads again.
  for (const port of [...load.ports, ...load.ports]) await load.browsers[0]!.read(port)
  stopped.child.process.kill('SIGSTOP')
  const resumed = pause(run.plan.stopMs).then(() => stopped.child.process.kill('SIGCONT'))
  const traffic = await browse({ ...load, ports: load.ports.filter((port) => port !== stopped.port) }, run.plan.stopMs)
  await resumed
  // The worker must not answer from its cache.
  if (!(await load.browsers[0]!.read(stopped.port))) throw new Error('a resumed worker showed a stale session')
  return Math.max(...flawless(traffic).latencies)
}

export const workers = async (run: Run): Promise<Table> => {
  const endAt = performance.now() + PATIENCE_MS
  const other = besideRun(run)
  const appOf = (its: Run, kind: 'session()' | 'SojournStore') =>
    new App(its, {
      kind,
      options: { region: 'eu', location: join(its.directory, kind === 'session()' ? 'own' : 'store') },
    })
  const apps = {
    ...(await redisApps(run, 'connect-redis')),
    '`session()`': appOf(run, 'session()'),
    [besideOf('`session()`')]: other && appOf(other, 'session()'),
    '`SojournStore`': appOf(run, 'SojournStore'),
    [besideOf('`SojournStore`')]: other && appOf(other, 'SojournStore'),
  }
  run.say(`${TITLE}: warming up`)
  await growApps(apps, 2)
  const loads = LOADS.map((load) => [`${TITLE}: ${load}`, mapColumns(apps, (app) => app.contender(load))] as const)
  const rows = await takeShortTurns(run, Object.fromEntries(loads), endAt)
  rows.push(...memoryRows(TITLE, apps), totalMemoryRow(`${TITLE}: peak memory of all processes`, apps))
  if (run.isHeadlines) return { columns: COLUMNS, rows }
  const stops = {
    'slowest write while a worker without the store is stopped': -1,
    'slowest write while the first worker is stopped': 0,
  }
  for (const [name, index] of Object.entries(stops)) {
    run.say(name)
    const stopped = { ...apps, [CONTROL]: undefined }
    const values = await eachColumn(stopped, (app) => slowestWrite(run, app, app.workers.at(index)!))
    rows.push({ name, unit: 'ms', values })
  }
  return { columns: COLUMNS, rows }
}
