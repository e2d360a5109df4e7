/** Fills the marked parts of the pages with results. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { showHeadlines, showReadmeHeadlines } from './headlines.js'
import { ROOT } from './machine.js'
import { showGuidePeers, showReadmePeers } from './peer-summaries.js'
import { type Result, type Row, SUITE_NAMES, type SuiteName, savedResults } from './results.js'
import { showDiskSizing, showSizing } from './sizing.js'
import { showTable } from './table.js'

export const PAGES = [
  'README.md',
  'bench/README.md',
  'bench/details.md',
  'docs/reference/scaling.md',
  'docs/guide/is-sojourn-for-me.md',
]

/** The suites that are divided between two pages. `figures: SUITE` shows these rows, and `SUITE/details` the others. */
const MAIN_ROWS: { readonly [suite in SuiteName]?: (row: Row) => boolean } = {
  process: ({ name, unit }) => name.startsWith('Express') && unit === '/s',
  regions: ({ name, unit }) => unit === '%' || (unit === 'ms' && !name.includes('cut off')),
  million: ({ unit }) => unit === '/s',
  peers: ({ unit }) => unit !== 'ms',
}

const MARKED = /(<!-- figures: (\S+) -->\n)[\s\S]*?(<!-- \/figures -->)/g

const quickFlag = ({ plan }: Result): string => (plan.name === 'quick' ? ' --quick' : '')

/** A suite's command, table and notes. */
export const showResult = (result: Result): string =>
  [
    `\`npm run bench -- --only ${result.suite}${quickFlag(result)}\``,
    ...(result.rows.length > 0 ? [showTable(result)] : []),
    ...(result.notes.length > 0 ? [result.notes.join(' ')] : []),
  ].join('\n\n')

const originOf = (result: Result): string => {
  const { cores, cpu, memoryGb, node, redis, libraries } = result.machine
  const versions = [
    `Node.js ${node}`,
    ...(redis === undefined ? [] : [`Redis ${redis}`]),
    ...['express', 'connect-redis', 'ioredis'].map((name) => `${name} ${libraries[name]}`),
  ]
  const run = quickFlag(result) ? 'a quick run, so they mean little. It measured commit' : 'commit'
  return `${run} ${result.commit}, on ${cores} cores (${cpu}) and ${memoryGb} GB, with ${versions.join(', ')}`
}

/** Names the commit and the machine, and the suites if they differ in that. */
export const showOrigin = (results: readonly Result[]): string => {
  const origins = [...new Set(results.map(originOf))]
  const suitesOf = (origin: string) => results.flatMap((each) => (originOf(each) === origin ? each.suite : []))
  if (origins.length === 1) return `The figures are from ${origins[0]}.`
  return origins.map((origin) => `The figures of ${suitesOf(origin).join(', ')} are from ${origin}.`).join(' ')
}

/** Replaces the text between each `<!-- figures: NAME -->` and its end mark. */
export const fill = (page: string, results: readonly Result[]): string => {
  const partOf = (name: string): string => {
    if (name === 'origin') return showOrigin(results)
    if (name === 'headlines') return showHeadlines(results)
    if (name === 'headlines/readme') return showReadmeHeadlines(results)
    if (name === 'sizing') return showSizing(results)
    if (name === 'disk-sizing') return showDiskSizing(results)
    const suite = SUITE_NAMES.find((each) => each === name.split('/')[0])
    if (suite === undefined) throw new Error(`a page asks for the figures of "${name}", which is not a suite`)
    const result = results.find((each) => each.suite === suite)
    if (result === undefined) return `No figures are saved. \`npm run bench -- --only ${suite}\` measures them.`
    if (name === 'peers/readme') return showReadmePeers(result)
    if (name === 'peers/guide') return showGuidePeers(result)
    const isMain = MAIN_ROWS[result.suite] ?? (() => true)
    const wantsMain = name === result.suite
    return showResult({ ...result, rows: result.rows.filter((row) => isMain(row) === wantsMain) })
  }
  return page.replace(MARKED, (_, begin: string, name: string, end: string) => `${begin}${partOf(name)}\n${end}`)
}

export const writePages = (): void => {
  const results = savedResults()
  for (const path of PAGES.map((page) => join(ROOT, page)))
    writeFileSync(path, fill(readFileSync(path, 'utf8'), results))
}
