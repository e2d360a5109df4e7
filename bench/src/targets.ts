/** The project's targets for speed. `--targets` prints them, and no page does. */
import { columnsOf } from './active-store.js'
import { BESIDE, besideOf, type Result, type Row, ratioOf, type SuiteName } from './results.js'
import { SIZES } from './session-data.js'
import { boundSign, markdown, showFigure, showRange, showRatio } from './table.js'

export type Target = {
  readonly suite: SuiteName
  readonly row: string
  readonly column: string
} & (
  | { readonly minRatio: number; readonly to: string }
  | { readonly maxRatio: number; readonly to: string }
  | { readonly max: number; readonly unit: Row['unit'] }
)

const ratios = (suite: SuiteName, column: string, to: string, rows: Record<string, number>): Target[] =>
  Object.entries(rows).map(([row, minRatio]) => ({ suite, row, column, minRatio, to }))

const cpuRatio = (row: string, maxRatio: number): Target => ({
  suite: 'sizes',
  row: `CPU per request, ${row}`,
  column: 'Sojourn',
  maxRatio,
  to: 'Redis',
})

const MB = 2 ** 20

/** A write that does not wait for a stopped worker can still meet a garbage collection. Milliseconds. */
const NO_WAIT_MS = 50

const ofLinks = (row: string) => ({ suite: 'links', row, column: 'Sojourn' }) as const

const LINK_TARGETS: readonly Target[] = [
  { ...ofLinks('an initial sync on loopback'), maxRatio: 2, to: 'Redis' },
  // Set for a checkout of commit b181262.
  { ...ofLinks('CPU of a copied session: sender'), maxRatio: 1 / 2, to: BESIDE },
  { ...ofLinks('CPU of a copied session: receiver'), maxRatio: 2 / 3, to: BESIDE },
  { ...ofLinks('after a partition: traffic until in sync'), max: 2.5e6, unit: 'B' },
  { ...ofLinks('after a partition: time until in sync, on 2 Mbit/s'), max: 12_000, unit: 'ms' },
  ...['catching up after a partition', 'during an initial sync on 2 Mbit/s'].flatMap((during) =>
    ['logout', 'read with `follow`', 'majority write'].map(
      (call): Target => ({ ...ofLinks(`${during}: slowest ${call}`), max: 1_000, unit: 'ms' }),
    ),
  ),
  { ...ofLinks('an initial sync on 10 Mbit/s, relative to the transfer time of its bytes'), max: 1.1, unit: '×' },
]

const fleetTargets = (column: string, maxWriteRatio: number): Target[] => {
  const of = (row: string) => ({ suite: 'fleet', row, column }) as const
  return [
    { ...of('six busy instances: median write'), maxRatio: maxWriteRatio, to: 'connect-pg-simple' },
    { ...of('beside an instance with long jobs: requests over 250 ms'), max: 0, unit: '%' },
    { ...of('a rolling deploy of eight: slowest request'), max: 1_000, unit: 'ms' },
    { ...of('an idle instance among 24: share of a core'), max: 1, unit: '%' },
    { ...of('an idle instance among 24: writes to sockets'), max: 30, unit: '/s' },
  ]
}

export const TARGETS: readonly Target[] = [
  // Set for a checkout of commit 7756aa81.
  ...ratios('cluster', 'Sojourn', BESIDE, {
    '3 regions, majority reads: rate': 1.5,
    '3 regions, majority writes: rate': 1.5,
  }),
  // Set for a checkout of commit 38f0220.
  { suite: 'process', row: 'API: CPU of an update', column: 'Sojourn', maxRatio: 0.65, to: BESIDE },
  { suite: 'process', row: 'API: CPU of a read', column: 'Sojourn', maxRatio: 0.65, to: BESIDE },
  ...Object.entries({ 10: 1.2, 50: 1, 200: 0.8 }).map(([lines, ratio]) =>
    cpuRatio(`cart of ${lines}: cart edits`, ratio),
  ),
  ...Object.keys(SIZES).map((size) => cpuRatio(`${size}: writes`, 1)),
  ...ratios('process', 'Sojourn', 'Redis', {
    'Express: mixed requests': 1.25,
    'Express: mixed requests of 2,000 users': 1.6,
    'Express: reads of 64 users': 2,
    'API: reads': 4,
  }),
  { suite: 'process', row: 'Express: peak memory of the app', column: 'Sojourn', max: 270 * MB, unit: 'B' },
  ...ratios('workers', '`session()`', 'connect-redis', {
    'two workers: reads': 2,
    'two workers: writes': 1,
    'two workers: cart edits': 1,
  }),
  {
    suite: 'workers',
    row: 'two workers: peak memory of all processes',
    column: '`session()`',
    maxRatio: 1,
    to: 'connect-redis',
  },
  ...ratios('workers', '`SojournStore`', 'connect-redis', {
    'two workers: reads': 0.8,
    'two workers: cart edits': 0.6,
  }),
  ...ratios('production', 'Sojourn', 'connect-pg-simple', { 'two instances: mixed requests': 1.5 }),
  ...['Sojourn', 'Sojourn with a server'].flatMap((column) =>
    ratios('production', column, 'connect-redis', { 'two instances: reads of 64 users': 1 }),
  ),
  ...fleetTargets('embedded', 7),
  ...fleetTargets('with servers', 1.3),
  { suite: 'containers', row: 'peak memory of an instance', column: 'Sojourn', max: 170 * MB, unit: 'B' },
  ...['`session()`', '`SojournStore`'].map(
    (column): Target => ({
      suite: 'workers',
      row: 'slowest write while a worker without the store is stopped',
      column,
      max: NO_WAIT_MS,
      unit: 'ms',
    }),
  ),
  ...ratios('server', 'Sojourn', 'Redis', {
    'Express: reads of 64 users': 0.9,
    'Express: writes of 64 users': 0.7,
    'Express: cart edits of 64 users': 0.55,
    'Redis endpoint: `SET`': 0.45,
    'Redis endpoint: `GET`': 0.8,
  }),
  ...ratios('database', 'Sojourn', 'connect-pg-simple', { updates: 4, 'updates of one caller': 1 }),
  ...columnsOf('Cassandra').flatMap((peer) =>
    ratios('peers', 'Sojourn', peer, { '3 regions, local requests: rate': 1 }),
  ),
  ...columnsOf('KeyDB').flatMap((peer) =>
    ratios('peers', 'Sojourn', peer, {
      '3 regions, local reads: rate': 0.8,
      '3 regions, local writes: rate': 0.8,
      '3 regions, majority writes: rate': 0.8,
    }),
  ),
  ...LINK_TARGETS,
  { suite: 'million', row: 'disk writes of an update', column: 'Sojourn', max: 8_000, unit: 'B' },
  { suite: 'million', row: 'start after a crash', column: 'Sojourn', max: 3_000, unit: 'ms' },
  { suite: 'million', row: 'stop under load, and start', column: 'Sojourn', max: 2_000, unit: 'ms' },
  { suite: 'million', row: 'memory of the process under load', column: 'Sojourn', max: 350 * MB, unit: 'B' },
  ...ratios('million', 'Sojourn', 'Redis', { 'reads of random sessions': 0.4, 'updates of random sessions': 0.35 }),
]

export interface Verdict {
  readonly wanted: string
  readonly measured: string
  readonly outcome: 'reached' | 'missed' | 'not measured'
}

export const judge = (target: Target, result: Result): Verdict => {
  const row = result.rows.find(({ name }) => name === target.row)
  const figure = row && ('to' in target ? ratioOf(row, target.column, target.to)?.value : row.values[target.column])
  const value = figure ?? Number.NaN
  const sign = row ? boundSign(row, target.column) : ''
  const verdict = (wanted: string, measured: string, isReached: boolean): Verdict =>
    Number.isFinite(value)
      ? { wanted, measured: sign + measured, outcome: isReached && sign === '' ? 'reached' : 'missed' }
      : { wanted, measured: '–', outcome: 'not measured' }
  if ('max' in target)
    return verdict(`≤ ${showFigure(target.max, target.unit)}`, showFigure(value, target.unit), value <= target.max)
  const other = result.besideCommit === undefined ? '--beside DIR' : `commit ${result.besideCommit}`
  const of = target.to === BESIDE ? ` of ${other}` : ''
  if ('minRatio' in target) return verdict(`≥ ${target.minRatio}×${of}`, showRatio(value), value >= target.minRatio)
  return verdict(`≤ ${showRatio(target.maxRatio)}${of}`, showRatio(value), value <= target.maxRatio)
}

/** Undefined if these suites have no targets. */
export const showTargets = (results: readonly Result[]): string | undefined => {
  const lines = results.flatMap((result) =>
    TARGETS.filter(({ suite }) => suite === result.suite).map((target) => {
      const { wanted, measured, outcome } = judge(target, result)
      return [`${target.suite}, ${target.column}, ${target.row}`.replaceAll('`', ''), wanted, measured, outcome]
    }),
  )
  return lines.length === 0 ? undefined : markdown([['target', 'to reach', 'measured', ''], ...lines])
}

/** Compares each row with the same row of the checkout of `--beside`. Undefined if no suite has measured both. */
export const showBeside = (results: readonly Result[]): string | undefined => {
  const lines = results.flatMap(({ suite, columns, rows }) =>
    columns.flatMap((column) =>
      rows.flatMap((row) => {
        const ratio = ratioOf(row, column, besideOf(column))
        return ratio ? [[`${suite}, ${column}, ${row.name}`.replaceAll('`', ''), showRange(ratio)]] : []
      }),
    ),
  )
  return lines.length === 0 ? undefined : markdown([['row', `ratio to commit ${results[0]!.besideCommit}`], ...lines])
}
