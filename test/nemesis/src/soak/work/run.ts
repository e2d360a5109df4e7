/**
 * Ages a region by work. Some costs grow with each table that LevelDB writes, or with each connection, and a restart
 * resets them. The months do not show those, because they have few writes and a daily deploy.
 */
import { join } from 'node:path'
import { scratchDirectory } from '../../cleanup.js'
import { inSeconds, sum } from '../../numbers.js'
import { until } from '../../pause.js'
import { ServeProcess } from '../../serve-process.js'
import { filesIn, TableCounter, takeSnapshot } from './directory.js'
import { type Figures, fileFigures, growthIn, memoryFigures, peaksOf, startFigures } from './figures.js'
import { serverEnv, Workload } from './workload.js'

export const MIN_TABLES = 400

const PERIODS = 4
const TABLES_PER_RECONNECTION = 10
const RECONNECTIONS_PER_SAMPLE = 10
const RECONNECTIONS_PER_LINE = 250
/** A period's start is measured on a snapshot of its largest directory, to within this factor. */
const SNAPSHOT_STEP = 1.05

const measureStart = async (data: string): Promise<Figures> => {
  const lines: string[] = []
  const server = new ServeProcess([], serverEnv(data), (line) => lines.push(line))
  await until('a server to open the snapshot', () => server.state !== 'starting' || server.hasEnded)
  if (server.hasEnded) throw new Error(`a server could not open the snapshot:\n${lines.join('\n')}`)
  const figures = startFigures(server.pid)
  await server.stop('SIGKILL')
  return figures
}

const tableOf = (periods: readonly Figures[]): string =>
  [...peaksOf(...periods).keys()]
    .map((title) => title.padEnd(32) + periods.map((peaks) => (peaks.get(title) ?? 0).toFixed(1).padStart(10)).join(''))
    .join('\n')

/** Resolves with true if every figure has levelled off. @throws if a call fails, or a write is lost */
export const ageByWork = async (tables: number): Promise<boolean> => {
  const scratch = scratchDirectory('work')
  const data = join(scratch, 'eu')
  const snapshot = join(scratch, 'snapshot')
  const workload = new Workload(join(scratch, 'us'))
  await workload.open(data)
  const counter = new TableCounter(data)
  const periods: Figures[] = []
  let reconnections = 0
  const printProgress = () =>
    console.log(`${inSeconds(performance.now())}: ${counter.count} tables, ${reconnections} reconnections`)
  for (let period = 1; period <= PERIODS; period++) {
    let peaks: Figures = new Map()
    let snapshotBytes = 0
    while (reconnections * TABLES_PER_RECONNECTION < (tables * period) / PERIODS) {
      if (reconnections % RECONNECTIONS_PER_LINE === 0) printProgress()
      await workload.reconnect()
      reconnections++
      while (!(await counter.reaches(reconnections * TABLES_PER_RECONNECTION))) await workload.write()
      if (reconnections % RECONNECTIONS_PER_SAMPLE !== 0) continue
      const files = filesIn(data)
      peaks = peaksOf(peaks, fileFigures(files))
      if (sum(files.values()) < SNAPSHOT_STEP * snapshotBytes) continue
      snapshotBytes = sum(files.values())
      await takeSnapshot(data, snapshot)
    }
    await workload.check()
    periods.push(peaksOf(peaks, await measureStart(snapshot), memoryFigures()))
  }
  printProgress()
  await workload.close()
  const growth = growthIn(periods)
  console.log(`\nThe peaks of each quarter:\n${tableOf(periods)}\n`)
  console.log(growth.join('\n') || 'Every figure has levelled off.')
  return growth.length === 0
}
