/** The tables of "Sizing" in bench/README.md. */
import { findRow, type Result, type SuiteName } from './results.js'
import { digits, markdown, showValue } from './table.js'

type Source = readonly [suite: SuiteName, row: string]

const cachedCpu = (load: string): Source => ['sizes', `CPU per request, ${load}`]
const expressCpu = (load: string): Source => ['process', `Express, CPU per request: ${load}`]

/** The figures of each line: for sessions of 165 bytes, and of 4.5 kB. */
const CPU_TIMES: Record<string, readonly [small: Source | undefined, large: Source]> = {
  'a request that reads a cached session': [cachedCpu('165 bytes: reads'), cachedCpu('cart of 10: reads')],
  'a request that writes a field of a cached session': [
    cachedCpu('165 bytes: writes'),
    cachedCpu('cart of 10: writes'),
  ],
  'a request that reads one of 20,000 sessions': [undefined, expressCpu('reads')],
  'a request that renews one of 20,000 sessions': [undefined, expressCpu('reads that renew the session')],
  'a request that writes a field in one of 20,000 sessions': [undefined, expressCpu('writes')],
  'a request that edits the cart in one of 20,000 sessions': [undefined, expressCpu('cart edits')],
  'a write in the store alone, among 20,000 sessions': [
    ['process', 'API: CPU of an update'],
    ['cluster', '1 region, local writes: CPU at the origin'],
  ],
}

const SPACE: Record<string, Source> = {
  'memory of the index, for a session of any size': ['million', 'memory of a session'],
  'disk space of a session of 165 bytes': ['million', 'disk space of a session'],
  'disk space of a session of 4.5 kB': ['disk', 'disk space of a session, among 200,000 sessions'],
}

const DISK_WRITES: Record<string, Source> = {
  'mixed requests, 20,000 sessions of 4.5 kB': ['disk', 'disk writes of a request, among 20,000 sessions'],
  'mixed requests, 200,000 sessions of 4.5 kB': ['disk', 'disk writes of a request, among 200,000 sessions'],
  'only writes, 20,000 sessions of 165 bytes': ['process', 'API: disk writes of an update'],
  'only writes, a million sessions of 165 bytes': ['million', 'disk writes of an update'],
}

const RATES = [100, 1_000]
/** Compactions come in bursts, so a disk needs more than the average throughput. */
const DISK_HEADROOM = 2

export const showSizing = (results: readonly Result[]): string => {
  const show = (source: Source | undefined) => showValue(source && findRow(results, ...source), 'Sojourn')
  const times = Object.entries(CPU_TIMES).map(([name, sources]) => [name, ...sources.map(show)])
  const space = Object.entries(SPACE).map(([name, source]) => [name, show(source)])
  return [
    markdown([['CPU time', 'sessions of 165 bytes', 'sessions of 4.5 kB'], ...times]),
    markdown([['space', 'size'], ...space]),
  ].join('\n\n')
}

export const showDiskSizing = (results: readonly Result[]): string => {
  const lines = Object.entries(DISK_WRITES).map(([name, source]) => {
    const row = findRow(results, ...source)
    const bytes = row?.values.Sojourn
    const disks = RATES.map((rate) => (bytes ? `${digits((DISK_HEADROOM * rate * bytes) / 1e6)} MB/s` : '–'))
    return [name, showValue(row, 'Sojourn'), ...disks]
  })
  return markdown([
    ['load', 'written per request', ...RATES.map((rate) => `disk for ${digits(rate)} requests/s`)],
    ...lines,
  ])
}
