/** The result of a suite, and its file in bench/results. */
import { readFileSync, writeFileSync } from 'node:fs'
import type { Machine } from './machine.js'
import type { Plan } from './plan.js'

/** The suites, in the order of their tables. */
export const SUITE_NAMES = ['process', 'workers', 'server', 'database', 'regions', 'million'] as const
export type SuiteName = (typeof SUITE_NAMES)[number]

/** Figures by the title of their column. A contender that did not run has none. */
export type Values = { readonly [column: string]: number | undefined }

export interface Row {
  readonly name: string
  readonly unit: '/s' | 'ms' | 'B' | '%'
  readonly values: Values
  /** The rates of the single rounds, which show the noise. */
  readonly rounds?: { readonly [column: string]: readonly number[] }
}

export interface Table {
  /** The first one is what Sojourn is compared with. */
  readonly columns: readonly string[]
  readonly rows: readonly Row[]
}

/** The figures of the checkout that `--beside` names. Only targets use them; no table has this column. */
export const BESIDE = 'beside'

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

export const figureOf = ({ rows }: Table, row: string, column: string): number | undefined =>
  rows.find(({ name }) => name === row)?.values[column]

/** Writes results as JSON, without digits that no measurement has. */
export const writeResults = (path: string | URL, results: Result | readonly Result[]): void => {
  const short = (_: string, value: unknown) => {
    if (typeof value !== 'number') return value
    return Number.isFinite(value) ? Number(value.toPrecision(5)) : undefined
  }
  writeFileSync(path, `${JSON.stringify(results, short, 2)}\n`)
}

export const savedFile = (suite: SuiteName): URL => new URL(`../results/${suite}.json`, import.meta.url)

/** The results that the pages show. */
export const savedResults = (): Result[] =>
  SUITE_NAMES.map((suite) => JSON.parse(readFileSync(savedFile(suite), 'utf8')) as Result)
