/** Several workers of one app, which share a directory or a Redis. */
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { App, compareApps, type LoadName, memoryRows, redisApps, type Worker } from '../app.js'
import { browse, flawless } from '../browser.js'
import { besideRun, type Run } from '../plan.js'
import { besideOf, CONTROL, type Row, type Table } from '../results.js'
import { eachColumn } from '../turns.js'

const HOT_LOADS = ['writes of 64 users', 'cart edits of 64 users'] as const
const STEPS: Record<string, { readonly workers: number; readonly loads: readonly LoadName[] }> = {
  'two workers': {
    workers: 2,
    loads: ['mixed requests', 'reads', 'reads that renew the session', 'writes', 'reads of 64 users', ...HOT_LOADS],
  },
  'four workers': { workers: 4, loads: ['mixed requests', ...HOT_LOADS] },
}

/** The slowest write of a user at the other workers, while one that has just read the session is stopped. */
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
  const rows: Row[] = []
  for (const [title, step] of Object.entries(STEPS)) {
    const measured = await compareApps(run, apps, { title, ...step })
    rows.push(...measured.map(({ row }) => row), ...memoryRows(title, apps))
  }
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
  return { columns: ['connect-redis', '`session()`', '`SojournStore`'], rows }
}
