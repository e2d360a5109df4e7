/** The table of what ran and what was skipped, from the files that a run leaves in TEST_REPORTS. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'

/** The part of vitest's JSON report that the table needs. */
export interface FileReport {
  readonly name: string
  readonly status: string
  readonly assertionResults: readonly { readonly status: string; readonly fullName: string }[]
}

/** A command of the run: one line of `steps.tsv`. */
export type Step = readonly [name: string, result: string, seconds: string]

/** A test file's run in one project of vitest: one line of `files.tsv`. */
export type FileTime = readonly [path: string, project: string, seconds: string]

type Row = readonly (string | number)[]

/** Longer lists of skipped tests are cut. */
const SHOWN_TITLES = 2
const SHOWN_SLOW_FILES = 20

const table = (rows: readonly Row[]): string => {
  const widths = rows[0]!.map((_, column) => Math.max(...rows.map((row) => `${row[column]}`.length)))
  const cell = (value: string | number, column: number) =>
    typeof value === 'number' ? `${value}`.padStart(widths[column]!) : value.padEnd(widths[column]!)
  return rows.map((row) => row.map(cell).join('  ').trimEnd()).join('\n')
}

const pathOf = ({ name }: FileReport): string => relative('.', name)

const titlesOf = ({ assertionResults }: FileReport, ...statuses: string[]): string[] =>
  assertionResults.filter(({ status }) => statuses.includes(status)).map(({ fullName }) => fullName)

const skippedIn = (file: FileReport): string[] => titlesOf(file, 'skipped', 'pending', 'todo')

/** A file that cannot be loaded has no failed test, but must not look clean. */
const failedIn = (file: FileReport): number => titlesOf(file, 'failed').length || Number(file.status === 'failed')

const countsOf = (files: readonly FileReport[]): [passed: number, failed: number, skipped: number] => {
  const sum = (count: (file: FileReport) => number) => files.reduce((total, file) => total + count(file), 0)
  return [sum((file) => titlesOf(file, 'passed').length), sum(failedIn), sum((file) => skippedIn(file).length)]
}

export const showSlowestFiles = (times: readonly FileTime[]): string => {
  const rows = times.map(([path, project, seconds]) => [path, project, Number(seconds)] as const)
  const slowest = rows.toSorted((a, b) => b[2] - a[2]).slice(0, SHOWN_SLOW_FILES)
  const total = rows.reduce((sum, row) => sum + row[2], 0)
  return table([['slowest files', 'project', 'seconds'], ...slowest, [`all ${rows.length} files`, '', total]])
}

/** @param expected the test files to name if they have no report */
export const showReports = (
  files: readonly FileReport[],
  steps: readonly Step[],
  expected: readonly string[] = [],
): string => {
  const paths = [...new Set(files.map(pathOf))].sort()
  const below = (start: string) => files.filter((file) => pathOf(file).startsWith(start))
  const folders = new Set(paths.map((path) => `${path.split('/', 2).join('/')}/`))
  const skipped = paths.flatMap((path) => {
    const titles = [...new Set(below(path).flatMap(skippedIn))]
    const more = titles.length > SHOWN_TITLES ? [`and ${titles.length - SHOWN_TITLES} more`] : []
    return titles.length === 0 ? [] : [[path, ...titles.slice(0, SHOWN_TITLES), ...more].join('\n    ')]
  })
  // After a failed step, hundreds of files have not run, and their list would bury its error.
  if (steps.every(([, result]) => result !== 'FAILED'))
    for (const path of expected) if (!paths.includes(path)) skipped.push(`${path}: the whole file`)
  const [passed, failed, notRun] = countsOf(files)
  return [
    `Skipped:\n  ${skipped.join('\n  ') || 'nothing'}`,
    table([['tests', 'passed', 'failed', 'skipped'], ...[...folders].map((each) => [each, ...countsOf(below(each))])]),
    table([['step', 'result', 'seconds'], ...steps.map(([name, result, seconds]) => [name, result, Number(seconds)])]),
    `${passed} passed, ${failed} failed, ${notRun} skipped`,
  ].join('\n\n')
}

export const showReportsIn = (folder: string, expected: readonly string[] = []): string => {
  const read = (name: string) => (existsSync(join(folder, name)) ? readFileSync(join(folder, name), 'utf8') : '')
  const files = readdirSync(folder)
    .filter((name) => name.endsWith('.json'))
    .flatMap((name) => (JSON.parse(read(name)) as { testResults: FileReport[] }).testResults)
  const linesOf = <Line>(name: string) =>
    read(name)
      .split('\n')
      .filter(Boolean)
      .map((line) => line.split('\t') as Line)
  const slowest = showSlowestFiles(linesOf<FileTime>('files.tsv'))
  return `${slowest}\n\n${showReports(files, linesOf<Step>('steps.tsv'), expected)}`
}
