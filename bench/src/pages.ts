/** Fills the marked parts of README.md and bench/README.md with results. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from './machine.js'
import { type Result, type SuiteName, savedResults } from './results.js'
import { boundSign, markdown, showFigure, showTable } from './table.js'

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

type Columns = readonly [sojourn: string, redis: string]

/** A line of the README's table. `columns` replaces its suite's usual ones. */
type Headline = readonly [name: string, suite: SuiteName, row: string, columns?: Columns]

/** The lines of the README's table, under their titles. */
const HEADLINES: { readonly [title: string]: readonly Headline[] } = {
  'Three regions, 80 ms apart': [
    ['median request that writes, far from Redis', 'regions', 'second region: median'],
    [
      'the same, with a replica of Redis nearby',
      'regions',
      'second region: median',
      ['Sojourn', 'Redis with replicas'],
    ],
    ['failed requests in a region that is cut off', 'regions', 'cut off, second region: failed requests'],
    ['stale reads of users who alternate regions', 'regions', 'users who alternate between both: stale reads'],
  ],
  'After a cut of 10,000 writes, on 2 Mbit/s': [
    ['time to catch up', 'links', 'after a cut: time until level, on 2 Mbit/s'],
    ['bytes to catch up', 'links', 'after a cut: bytes'],
    ['slowest logout meanwhile', 'links', 'during that backlog: slowest logout'],
  ],
  'One region, a fifth of the requests writing': [
    ['one process', 'process', 'Express: a mix'],
    ['one process, 2,000 users', 'process', 'Express: a mix of 2,000 users'],
    ['two workers', 'workers', 'two workers: a mix'],
    ['two instances, Sojourn on PostgreSQL', 'fleet', 'two instances: a mix'],
  ],
  'Six busy instances, Sojourn on PostgreSQL': [
    ['median request that writes, embedded', 'fleet', 'six busy instances: median write'],
    ['the same, with two servers', 'fleet', 'six busy instances: median write', ['with servers', 'connect-redis']],
  ],
  'One process': [
    ['only reads, of 64 users', 'process', 'Express: reads of 64 users'],
    ['only edits of the cart', 'process', 'Express: edits of one line'],
    ["peak memory, without Redis's server", 'process', 'Express: peak memory of the app'],
  ],
}

/** The columns that the headlines compare. */
const RIVALS: { readonly [suite in SuiteName]?: Columns } = {
  process: ['Sojourn', 'Redis'],
  workers: ['`session()`', 'connect-redis'],
  fleet: ['embedded', 'connect-redis'],
  regions: ['Sojourn', 'one Redis'],
  links: ['Sojourn', 'Redis'],
}

const showHeadlines = (results: readonly Result[]): string => {
  const resultOf = (name: SuiteName) => results.find(({ suite }) => suite === name)!
  const cellsOf = ([name, suite, rowName, columns]: Headline): string[] => {
    const result = resultOf(suite)
    const row = result.rows.find((each) => each.name === rowName)
    if (row === undefined) throw new Error(`the README shows the row "${rowName}", which the suite "${suite}" lacks`)
    const [sojourn, redis] = columns ?? RIVALS[suite]!
    const cellOf = (column: string) => boundSign(row, column) + showFigure(row.values[column], row.unit)
    return [name, cellOf(sojourn), cellOf(redis)]
  }
  const lines = Object.entries(HEADLINES).flatMap(([title, group]) => [[`**${title}**`, '', ''], ...group.map(cellsOf)])
  const first = resultOf('process')
  const command = `npm run bench${quickFlag(first) && ' -- --quick'}`
  const opening = `Sojourn beside express-session with Redis, for up to ${first.plan.sessions.toLocaleString('en-US')} users with tokens and a cart, on ${first.machine.cores} cores and Node.js ${Number.parseInt(first.machine.node, 10)} (\`${command}\`). Redis replicates the whole session for each write, and after the cut it needs a full copy, because its default backlog is 1 MB.`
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
