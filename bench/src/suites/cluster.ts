/** The throughput of one, three and five linked regions by consistency level, beside Redis with replicas. */
import { Cluster } from '../cluster.js'
import { type Levels, measureLoad } from '../cluster-loads.js'
import { ROOT } from '../machine.js'
import type { Run } from '../plan.js'
import { BESIDE, type Row, type Table } from '../results.js'
import { eachColumn } from '../turns.js'

const LIBRARY = 'Automerge library'

/** The measured levels, by the number of regions. */
const LEVELS = { 1: { local: 1 }, 3: { local: 1, majority: 2, 'all-region': 3 }, 5: { majority: 3 } }
const HEADLINE_LEVELS = { 3: { local: 1, majority: 2 } }

const rowsOfSize = async (run: Run, size: number, levels: Levels): Promise<Row[]> => {
  const title = size === 1 ? '1 region' : `${size} regions`
  run.say(`${title}: creating sessions`)
  const clusters = {
    Redis: run.hasRedis ? await Cluster.ofRedis(run, size) : undefined,
    Sojourn: await Cluster.ofSojourn(run, size, ROOT),
    [BESIDE]: run.beside && size === 3 ? await Cluster.ofSojourn(run, size, run.beside) : undefined,
    [LIBRARY]: size === 1 ? await Cluster.ofAutomerge(run) : undefined,
  }
  const reads = run.isHeadlines ? [] : await measureLoad(run, title, clusters, 'reads', levels)
  const writes = await measureLoad(run, title, clusters, 'writes', levels)
  await eachColumn(clusters, (each) => each.close())
  return [...reads, ...writes]
}

export const cluster = async (run: Run): Promise<Table> => {
  const rows: Row[] = []
  for (const [size, levels] of Object.entries<Levels>(run.isHeadlines ? HEADLINE_LEVELS : LEVELS))
    rows.push(...(await rowsOfSize(run, Number(size), levels)))
  return { columns: ['Redis', 'Sojourn', LIBRARY], rows, isByLoad: true }
}
