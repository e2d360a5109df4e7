/** `npm run soak -- --days 120`: lives through months on real storages, and checks that their costs level off. */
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

const print = (line: string) => process.stdout.write(`${line}\n`)

const lineOf = (sample: Sample): string =>
  [
    `${sample.day}`.padStart(4),
    sample.kind.padEnd(9),
    ...FIGURES.map(({ name, title, unit }) => (sample[name] / unit).toFixed(unit === 1 ? 0 : 1).padStart(title.length)),
  ].join(' | ')

/** Returns the samples of each of two regions. */
const runPair = async (kinds: readonly StorageKind[], days: number, signal: AbortSignal): Promise<Sample[][]> => {
  const storages: MeteredStorage[] = []
  const series = kinds.map((): Sample[] => [])
  try {
    for (const kind of kinds) storages.push(await startStorage(kind))
    for await (const samples of new Pair(storages, days).live(signal))
      for (const [at, sample] of samples.entries()) {
        series[at]!.push(sample)
        print(lineOf(sample))
      }
    return series
  } finally {
    for (const storage of storages) await storage.close()
  }
}

/** Returns the exit code. */
export const liveThroughMonths = async (
  days: number,
  plotFile: string | undefined,
  signal: AbortSignal,
): Promise<number> => {
  print([' day', 'storage  ', ...FIGURES.map(({ title }) => title)].join(' | '))
  const series: Sample[][] = []
  for (const kinds of PAIRS) series.push(...(await runPair(kinds, days, signal)))
  if (plotFile) writeFileSync(plotFile, plotOf(series))
  const violations = series.flatMap((samples) => violationsIn(samples, lifetimeDaysOf(days)))
  print(violations.join('\n') || 'Every figure has levelled off within its bound.')
  return violations.length > 0 ? 1 : 0
}
