/** The result of a suite, and its file in bench/results. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import type { Machine } from './machine.js'
import type { Plan } from './plan.js'

/** The suites, in the order in which they run. */
export const SUITE_NAMES = [
  'cluster',
  'process',
  'sizes',
  'workers',
  'production',
  'fleet',
  'containers',
  'server',
  'database',
  'keys',
  'regions',
  'links',
  'million',
  'disk',
  'peers',
] as const
export type SuiteName = (typeof SUITE_NAMES)[number]

/** The suites of `--all`. `peers` runs only if it is named, because it needs programs that few machines have. */
export const USUAL_SUITES = SUITE_NAMES.filter((suite) => suite !== 'peers')

/** Figures by the title of their column. A contender that did not run has none. */
export type Values = { readonly [column: string]: number | undefined }

export interface Row {
  readonly name: string
  readonly unit: '/s' | 'ms' | 'B' | '%' | '×'
  readonly values: Values
  /** The columns whose wait was given up, so that their true figures are higher. */
  readonly lowerBounds?: readonly string[]
  /** The figures of the single rounds, from which the ratios follow. */
  readonly rounds?: { readonly [column: string]: readonly number[] }
  /** The bytes that the callers' processes allocate for one operation. They depend far less on the machine than a rate. */
  readonly allocatedBytes?: Values | undefined
}

export interface Table {
  /** The first one is what Sojourn is compared with. */
  readonly columns: readonly string[]
  readonly rows: readonly Row[]
  /** True if rows are named `load: measure`, and are shown with a line for each load and store, and measures across. */
  readonly isByLoad?: boolean
  /** The errors of steps whose rows are missing. The suite counts as failed, but its other rows are kept. */
  readonly failures?: readonly string[]
}

/** The figures of the checkout that `--beside` names. Only targets use them; no table has this column. */
export const BESIDE = 'beside'

/** The same for one column, in a suite that compares all its rows. */
export const besideOf = (column: string): string => `${BESIDE} ${column}`

/** The figures of a second copy of the first column. Their ratio shows the noise; no table has this column. */
export const CONTROL = 'control'

export interface Result extends Table {
  readonly suite: SuiteName
  readonly notes: readonly string[]
  readonly commit: string
  readonly besideCommit: string | undefined
  /** ISO 8601. */
  readonly date: string
  readonly seconds: number
  readonly machine: Machine
  /** The load of other programs at the start, as a share of all cores. */
  readonly otherLoad: number
  readonly plan: Plan
}

export const findRow = (results: readonly Result[], suite: SuiteName, name: string): Row | undefined =>
  results.find((result) => result.suite === suite)?.rows.find((row) => row.name === name)

/** @param share 0.5 for the median */
export const quantile = (values: readonly number[], share: number): number | undefined =>
  values.toSorted((a, b) => a - b)[Math.min(values.length - 1, Math.floor(values.length * share))]

export interface Ratio {
  readonly value: number
  /**
   * The same ratio in the lowest and the highest round. A narrower range would leave out the rounds with a compaction,
   * which the value includes. Undefined for a figure without rounds.
   */
  readonly range?: readonly [number, number]
}

const ratiosOfRounds = ({ rounds }: Row, column: string, to: string): number[] | undefined =>
  rounds?.[column]?.map((figure, round) => figure / rounds[to]![round]!)

/** Compares two columns. Undefined if one has no figure. */
export const ratioOf = (row: Row, column: string, to: string): Ratio | undefined => {
  const { values } = row
  if (!values[column] || !values[to]) return undefined
  const value = values[column] / values[to]
  const ratios = ratiosOfRounds(row, column, to)
  return ratios ? { value, range: [Math.min(...ratios), Math.max(...ratios)] } : { value }
}

const MAX_CONTROL_ERROR = 0.1

/** Names the rows in which the first column differs from its own copy by more than a tenth. Memory is no sign of noise. */
export const noisyRows = ({ columns, rows }: Table): string[] =>
  rows.flatMap((row) => {
    const { value = 1 } = ratioOf(row, CONTROL, columns[0]!) ?? {}
    // The means also differ if only one copy has had to rewrite its file, so the median round must differ, too.
    const median = quantile(ratiosOfRounds(row, CONTROL, columns[0]!) ?? [], 0.5) ?? value
    const isOff = [value, median].every((ratio) => Math.abs(ratio - 1) > MAX_CONTROL_ERROR)
    return row.unit !== 'B' && isOff ? `${row.name} (${value.toFixed(2)}×)` : []
  })

const LIST_OF_NUMBERS = /\[[\s\d.,e-]+\]/g

/** Writes results as JSON, without digits that no measurement has. */
export const writeResults = (path: string | URL, results: Result | readonly Result[]): void => {
  const short = (_: string, value: unknown) => {
    if (typeof value !== 'number') return value
    return Number.isFinite(value) ? Number(value.toPrecision(4)) : undefined
  }
  writeFileSync(
    path,
    `${JSON.stringify(results, short, 2).replace(LIST_OF_NUMBERS, (list) => list.replace(/\s/g, ''))}\n`,
  )
}

export const savedFile = (suite: SuiteName): URL => new URL(`../results/${suite}.json`, import.meta.url)

/** The results that the pages show. */
export const savedResults = (): Result[] =>
  SUITE_NAMES.map(savedFile)
    .filter(existsSync)
    .map((file) => JSON.parse(readFileSync(file, 'utf8')) as Result)
