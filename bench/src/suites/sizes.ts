/** The CPU time of a request by the size of its session, in one process beside connect-redis. */
import { join } from 'node:path'
import { App, growApps, type LoadName, redisApps } from '../app.js'
import { CALLERS, type Run } from '../plan.js'
import type { Row, Table } from '../results.js'
import { SIZES, type Size } from '../session-data.js'
import { cpuRow, eachColumn, mapColumns, takeTurns } from '../turns.js'

export const sizes = async (run: Run): Promise<Table> => {
  const apps = {
    ...(await redisApps(run, 'Redis')),
    Sojourn: new App(run, { kind: 'session()', options: { region: 'eu', location: join(run.directory, 'app') } }),
  }
  await growApps(apps, 1, CALLERS)
  const rows: Row[] = []
  for (const size of Object.keys(SIZES) as Size[]) {
    await eachColumn(apps, (app) => app.logIn(size, CALLERS))
    const loads: LoadName[] = 'lines' in SIZES[size] ? ['reads', 'writes', 'cart edits'] : ['reads', 'writes']
    for (const load of loads) {
      const [name, contenders] = [`CPU per request, ${size}: ${load}`, mapColumns(apps, (app) => app.contender(load))]
      rows.push(cpuRow(name, await takeTurns(run, name, contenders, run.plan.appRoundMs)))
    }
  }
  return { columns: ['Redis', 'Sojourn'], rows }
}
