/** Several workers of one app, which share a directory or a Redis. */
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { App, compareApps, redisApps, type Worker } from '../app.js'
import { browse, flawless } from '../browser.js'
import type { Run } from '../plan.js'
import { CONTROL, type Row, type Table } from '../results.js'
import { eachColumn } from '../turns.js'

const LOADS = ['reads', 'a fifth writes', 'writes', 'edits of one line', 'writes of one user'] as const

/** The slowest write of a user at the other workers, while one that has just read the session is stopped. */
const slowestWrite = async (run: Run, app: App, stopped: Worker): Promise<number> => {
  const load = app.load('writes of one user')
  // Twice, because a worker may keep a copy only of a session that it reads again.
  for (const port of [...load.ports, ...load.ports]) await load.browsers[0]!.read(port)
  stopped.child.process.kill('SIGSTOP')
  const resumed = pause(run.plan.stopMs).then(() => stopped.child.process.kill('SIGCONT'))
  const traffic = await browse({ ...load, ports: load.ports.filter((port) => port !== stopped.port) }, run.plan.stopMs)
  await resumed
  // The worker must not answer from the copy that it had.
  if (!(await load.browsers[0]!.read(stopped.port))) throw new Error('a resumed worker showed a stale session')
  return Math.max(...flawless(traffic).latencies)
}

export const workers = async (run: Run): Promise<Table> => {
  const optionsOf = (name: string) => ({ region: 'eu', location: join(run.directory, name) })
  const apps = {
    ...(await redisApps(run, 'connect-redis')),
    '`session()`': new App(run, { kind: 'session()', options: optionsOf('own') }),
    '`SojournStore`': new App(run, { kind: 'SojournStore', options: optionsOf('store') }),
  }
  const rows: Row[] = []
  for (const [title, workers] of Object.entries({ 'two workers': 2, 'four workers': 4 }))
    rows.push(...(await compareApps(run, apps, { title, workers, loads: LOADS })).map(({ row }) => row))
  const stops = {
    'slowest write while another worker is stopped': -1,
    'the same if the first worker is stopped': 0,
  }
  for (const [name, index] of Object.entries(stops)) {
    run.say(name)
    rows.push({
      name,
      unit: 'ms',
      values: await eachColumn({ ...apps, [CONTROL]: undefined }, (app) =>
        slowestWrite(run, app, app.workers.at(index)!),
      ),
    })
  }
  return { columns: ['connect-redis', '`session()`', '`SojournStore`'], rows }
}
