/** Fills the marked parts of README.md and bench/README.md with results. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from './machine.js'
import { figureOf, type Result, type Row, type SuiteName, savedResults } from './results.js'
import { markdown, showFigure, showTable } from './table.js'

export const PAGES = ['README.md', 'bench/README.md']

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

interface Headline {
  readonly name: string
  readonly suite: SuiteName
  readonly rows: readonly string[]
  readonly unit: Row['unit']
  readonly columns: readonly [sojourn: string, redis: string]
}

const HEADLINES: readonly Headline[] = [
  {
    name: 'one process: requests that read, and that write',
    suite: 'process',
    rows: ['Express: reads', 'Express: writes'],
    unit: '/s',
    columns: ['Sojourn', 'Redis'],
  },
  {
    name: 'two workers: the same',
    suite: 'workers',
    rows: ['two workers: reads', 'two workers: writes'],
    unit: '/s',
    columns: ['`session()`', 'connect-redis'],
  },
  {
    name: 'a write in a region 80 ms from Redis: median, 99th percentile',
    suite: 'regions',
    rows: ['second region: median', 'second region: 99th percentile'],
    unit: 'ms',
    columns: ['Sojourn', 'one Redis'],
  },
  {
    name: 'failed requests while that region is cut off',
    suite: 'regions',
    rows: ['cut off, second region: failed requests'],
    unit: '%',
    columns: ['Sojourn', 'one Redis'],
  },
]

const showHeadlines = (results: readonly Result[]): string => {
  const resultOf = (name: SuiteName) => results.find(({ suite }) => suite === name)!
  const lines = HEADLINES.map(({ name, suite, rows, unit, columns }) => [
    name,
    ...columns.map((column) => rows.map((row) => showFigure(figureOf(resultOf(suite), row, column), unit)).join(', ')),
  ])
  const first = resultOf('process')
  const command = `npm run bench${quickFlag(first) && ' -- --quick'}`
  const opening = `The app above on ${first.machine.cores} cores, beside express-session with Redis (\`${command}\`):`
  return `${opening}\n\n${markdown([['', 'Sojourn', 'Redis'], ...lines])}`
}

/** Replaces the text between each `<!-- figures: NAME -->` and its end mark. */
export const fill = (page: string, results: readonly Result[]): string => {
  const partOf = (name: string): string => {
    if (name === 'origin') return showOrigin(results)
    if (name === 'headlines') return showHeadlines(results)
    const result = results.find(({ suite }) => suite === name)
    if (result === undefined) throw new Error(`a page asks for the figures of "${name}", which is not a suite`)
    return showResult(result)
  }
  return page.replace(MARKED, (_, begin: string, name: string, end: string) => `${begin}${partOf(name)}\n${end}`)
}

export const writePages = (): void => {
  const results = savedResults()
  for (const path of PAGES.map((page) => join(ROOT, page)))
    writeFileSync(path, fill(readFileSync(path, 'utf8'), results))
}
