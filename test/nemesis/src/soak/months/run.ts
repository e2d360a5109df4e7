import { writeFileSync } from 'node:fs'
import { FIGURES, type Sample, violationsIn } from './figures.js'
import { lifetimeDaysOf, Pair } from './pair.js'
import { plotOf } from './plot.js'
import { type MeteredStorage, type StorageKind, startStorage } from './storages.js'

/** Linked regions need the same number of shards: by default, one in a directory, and 16 in a database. */
const PAIRS: readonly (readonly StorageKind[])[] = [
  ['directory', 'directory'],
  ['postgres', 'redis'],
]

export const MIN_DAYS = 12

const lineOf = (sample: Sample): string =>
  [
    `${sample.day}`.padStart(4),
    sample.kind.padEnd(9),
    ...FIGURES.map(({ name, title, unit }) => (sample[name] / unit).toFixed(unit === 1 ? 0 : 1).padStart(title.length)),
  ].join(' | ')

/** Returns the samples of each of two regions. */
const runPair = async (kinds: readonly StorageKind[], days: number): Promise<Sample[][]> => {
  const storages: MeteredStorage[] = []
  const series = kinds.map((): Sample[] => [])
  for (const kind of kinds) storages.push(await startStorage(kind))
  for await (const samples of new Pair(storages, days).live())
    for (const [at, sample] of samples.entries()) {
      series[at]!.push(sample)
      console.log(lineOf(sample))
    }
  for (const storage of storages) await storage.close?.()
  return series
}

/** Resolves with true if every figure has levelled off within its bound. */
export const liveThroughMonths = async (days: number, plotFile: string | undefined): Promise<boolean> => {
  console.log([' day', 'storage  ', ...FIGURES.map(({ title }) => title)].join(' | '))
  const series: Sample[][] = []
  for (const kinds of PAIRS) series.push(...(await runPair(kinds, days)))
  if (plotFile) writeFileSync(plotFile, plotOf(series))
  const violations = series.flatMap((samples) => violationsIn(samples, lifetimeDaysOf(days)))
  console.log(violations.join('\n') || 'Every figure has levelled off within its bound.')
  return violations.length === 0
}
