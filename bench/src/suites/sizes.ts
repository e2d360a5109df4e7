/** The CPU time of a request by the size of its session, in one process beside connect-redis. */
import { join } from 'node:path'
import { App, growApps, type LoadName, redisApps } from '../app.js'
import { CALLERS, type Run } from '../plan.js'
import type { Row, Table } from '../results.js'
import { SIZES, type Size } from '../session-data.js'
import { cpuRow, eachColumn, present, takeTurnsTogether } from '../turns.js'

const LOADS: readonly LoadName[] = ['reads', 'writes', 'cart edits']

export const sizes = async (run: Run): Promise<Table> => {
  const apps = {
    ...(await redisApps(run, 'Redis')),
    Sojourn: new App(run, { kind: 'session()', options: { region: 'eu', location: join(run.directory, 'app') } }),
  }
  await growApps(apps, 1, CALLERS)
  const allSizes = Object.keys(SIZES) as Size[]
  const users = await eachColumn(SIZES, (_, size) => eachColumn(apps, (app) => app.logIn(size as Size, CALLERS)))
  const rowsBySize = new Map(allSizes.map((size) => [size, [] as Row[]]))
  // All sizes take turns with each other, because the machine's speed drifts by more than they differ.
  for (const load of LOADS) {
    const measuredSizes = allSizes.filter((size) => load !== 'cart edits' || 'lines' in SIZES[size])
    const rowOf = (size: Size) => {
      const contenders = present(apps).map(([column, app]) => [column, app.contender(load, users[size]![column])])
      return [`CPU per request, ${size}: ${load}`, Object.fromEntries(contenders)]
    }
    const measured = await takeTurnsTogether(run, Object.fromEntries(measuredSizes.map(rowOf)), run.plan.appRoundMs)
    for (const [at, each] of measured.entries()) rowsBySize.get(measuredSizes[at]!)!.push(cpuRow(each.row.name, each))
  }
  return { columns: ['Redis', 'Sojourn'], rows: [...rowsBySize.values()].flat() }
}
