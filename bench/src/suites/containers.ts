/** The app of examples/production in three small containers. */
import { logIn, startWorker, type Worker } from '../app.js'
import { browse, checkRenewals, flawless } from '../browser.js'
import { inContainer } from '../container.js'
import { residentBytes } from '../footprint.js'
import { CALLERS, MIX, type Run } from '../plan.js'
import type { Table } from '../results.js'
import { startPostgres } from '../servers.js'
import { productionOn } from './production.js'

const INSTANCES = 3
const CONTAINER_BYTES = 256 * 2 ** 20
const SAMPLE_MS = 100
const COLUMNS = ['Sojourn']

export const containers = async (run: Run): Promise<Table> => {
  const skip = (why: string): Table => {
    run.note(`Skipped: ${why}.`)
    return { columns: COLUMNS, rows: [] }
  }
  try {
    inContainer(run, CONTAINER_BYTES, [])
  } catch {
    return skip('this process cannot create a control group with a limit of memory')
  }
  const url = await startPostgres(run)
  if (url === undefined) return skip('PostgreSQL is not installed')
  const workers: Worker[] = []
  while (workers.length < INSTANCES)
    workers.push(await startWorker(run, productionOn(url), { containerBytes: CONTAINER_BYTES, hasRenewals: true }))
  let peakBytes = 0
  const sampling = setInterval(() => {
    peakBytes = Math.max(peakBytes, ...workers.map(({ child }) => residentBytes(child.process)))
  }, SAMPLE_MS)
  run.defer(() => clearInterval(sampling))
  const [ports, users] = [workers.map(({ port }) => port), 5 * run.plan.sessions]
  run.say(`logging in ${users} users`)
  const browsers = await logIn(run, CALLERS, ports, undefined, { size: 'cart of 10', users })
  const afterLogins = peakBytes
  const { latencies, ms } = flawless(await browse({ browsers, ports, ...MIX }, 10 * run.plan.sampleMs))
  await checkRenewals({ browsers, ports })
  return {
    columns: COLUMNS,
    rows: [
      { name: 'mixed requests', unit: '/s', values: { Sojourn: (1_000 * latencies.length) / ms } },
      { name: 'peak memory of an instance during the logins', unit: 'B', values: { Sojourn: afterLogins } },
      { name: 'peak memory of an instance', unit: 'B', values: { Sojourn: peakBytes } },
    ],
  }
}
