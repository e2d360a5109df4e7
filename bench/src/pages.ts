/** Fills the marked parts of the pages with results. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { showFarWrite, showReadmeHeadlines } from './headlines.js'
import { ROOT } from './machine.js'
import { type Result, type Row, SUITE_NAMES, type SuiteName, savedResults } from './results.js'
import { showDiskSizing, showSizing } from './sizing.js'
import { showTable } from './table.js'

export const PAGES = ['README.md', 'bench/README.md']

/** The rows that a page shows of a large suite. The command prints all of them, and bench/results keeps them. */
const SHOWN_ROWS: { readonly [suite in SuiteName]?: (row: Row) => boolean } = {
  process: ({ name, unit }) => name.startsWith('Express') && unit === '/s',
  workers: ({ name, unit }) => name.startsWith('two workers') && (unit === '/s' || name.endsWith('all processes')),
  cluster: ({ name }) => /^[13] regions?, (?:local|majority) [a-z]+: (?:rate|CPU)/.test(name),
  regions: ({ name, unit }) => unit === '%' || (unit === 'ms' && !/cut off|percentile/.test(name)),
  million: ({ name, unit }) => unit === '/s' || name.includes('start'),
  peers: ({ unit }) => unit !== 'ms',
}

const MARKED = /<!-- figures: (\S+) -->(\n?)[\s\S]*?<!-- \/figures -->/g

const quickFlag = ({ plan }: Result): string => (plan.name === 'quick' ? ' --quick' : '')

/** A suite's command, table and notes. */
export const showResult = (result: Result): string =>
  [
    `\`npm run bench -- --only ${result.suite}${quickFlag(result)}\``,
    ...(result.rows.length > 0 ? [showTable(result)] : []),
    ...(result.notes.length > 0 ? [result.notes.join(' ')] : []),
  ].join('\n\n')

const machineOf = (result: Result): string => {
  const { cores, cpu, memoryGb, node, redis, libraries } = result.machine
  const versions = [
    `Node.js ${node}`,
    ...(redis === undefined ? [] : [`Redis ${redis}`]),
    ...['express', 'connect-redis', 'ioredis'].map((name) => `${name} ${libraries[name]}`),
  ]
  return `on ${cores} cores (${cpu}) and ${memoryGb} GB, with ${versions.join(', ')}`
}

const runOf = (result: Result): string =>
  `${quickFlag(result) ? 'a quick run, so they mean little. It measured commit' : 'commit'} ${result.commit}`

/** Names the commit and the machine of the first suite, and then the suites that differ in that. */
export const showOrigin = ([first, ...others]: readonly Result[]): string => {
  if (first === undefined) return ''
  const suitesByOrigin = new Map<string, string[]>()
  for (const result of others) {
    const origin = runOf(result) + (machineOf(result) === machineOf(first) ? '' : `, ${machineOf(result)}`)
    if (origin !== runOf(first))
      suitesByOrigin.set(origin, [...(suitesByOrigin.get(origin) ?? []), `\`${result.suite}\``])
  }
  const list = new Intl.ListFormat('en-GB')
  const exceptions = [...suitesByOrigin].map(
    ([origin, suites]) => `Those of ${list.format(suites)} are from ${origin}.`,
  )
  return [`The figures are from ${runOf(first)}, ${machineOf(first)}.`, ...exceptions].join(' ')
}

/** Replaces the text between each `<!-- figures: NAME -->` and its end mark. */
export const fill = (page: string, results: readonly Result[]): string => {
  const partOf = (name: string): string => {
    if (name === 'origin') return showOrigin(results)
    if (name === 'headlines/readme') return showReadmeHeadlines(results)
    if (name === 'headlines/far-write') return showFarWrite(results)
    if (name === 'sizing') return showSizing(results)
    if (name === 'disk-sizing') return showDiskSizing(results)
    const suite = SUITE_NAMES.find((each) => each === name)
    if (suite === undefined) throw new Error(`a page asks for the figures of "${name}", which is not a suite`)
    const result = results.find((each) => each.suite === suite)
    if (result === undefined) return `No figures are saved. \`npm run bench -- --only ${suite}\` measures them.`
    return showResult({ ...result, rows: result.rows.filter(SHOWN_ROWS[suite] ?? (() => true)) })
  }
  return page.replace(MARKED, (_, name: string, newline: string) =>
    [`<!-- figures: ${name} -->`, partOf(name), '<!-- /figures -->'].join(newline),
  )
}

export const writePages = (): void => {
  const results = savedResults()
  for (const path of PAGES.map((page) => join(ROOT, page)))
    writeFileSync(path, fill(readFileSync(path, 'utf8'), results))
}
