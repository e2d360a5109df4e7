/** The summary that `npm run bench` measures by default: a few rows of a few suites. The README shows some of them. */
import { findRow, type Result, type SuiteName } from './results.js'
import { markdown, showValue } from './table.js'

interface HeadlineGroup {
  readonly title: string
  readonly suite: SuiteName
  /** The suite's column for Redis. */
  readonly redis: string
  /** The suite's rows, by their names in the summary. */
  readonly rows: { readonly [name: string]: string }
}

/** The rows of the suite `workers`, by their names in the summary. They have a table with a column for each way in. */
const WORKER_ROWS = {
  'mixed requests, of which a fifth write': 'two workers: mixed requests',
  reads: 'two workers: reads',
  'reads of only 64 users': 'two workers: reads of 64 users',
  'writes of a field': 'two workers: writes',
  'edits of an undeclared cart': 'two workers: cart edits',
  'peak memory of all processes': 'two workers: peak memory of all processes',
}

const FAR_WRITE = 'second region: median request'

const GROUPS: readonly HeadlineGroup[] = [
  {
    title: 'Express in three regions, 80 ms apart',
    suite: 'regions',
    redis: 'Redis with replicas',
    rows: {
      "median write, far from Redis's primary": FAR_WRITE,
      'failed writes in a partitioned region': 'second region, while it is cut off: failed requests',
      'stale reads of alternating users': 'users who alternate regions: stale reads',
    },
  },
  {
    title: 'The store alone, three regions without delay',
    suite: 'cluster',
    redis: 'Redis',
    rows: {
      'local writes': '3 regions, local writes: rate',
      'majority writes (Redis: `WAIT`)': '3 regions, majority writes: rate',
    },
  },
  {
    title: 'Disk writes of a mixed request, one region',
    suite: 'disk',
    redis: 'Redis',
    rows: {
      'among 20,000 sessions': 'disk writes of a request, among 20,000 sessions',
      'among 200,000 sessions': 'disk writes of a request, among 200,000 sessions',
    },
  },
]

export const HEADLINE_SUITES: readonly SuiteName[] = ['workers', ...GROUPS.map(({ suite }) => suite)]

/** The README's part of the summary, which has rows that Sojourn wins and rows that it loses. */
const README_GROUPS = GROUPS.filter(({ suite }) => suite !== 'disk')

/** Shows a dash for a figure that the results lack. */
const showGroups = (groups: readonly HeadlineGroup[], results: readonly Result[]): string => {
  const linesOf = (suite: SuiteName, rows: HeadlineGroup['rows'], columns: readonly string[]) =>
    Object.entries(rows).map(([name, rowName]) => {
      const row = findRow(results, suite, rowName)
      return [name, ...columns.map((column) => showValue(row, column))]
    })
  const workerLines = linesOf('workers', WORKER_ROWS, ['`session()`', '`SojournStore`', 'connect-redis'])
  const groupLines = groups.flatMap(({ title, suite, redis, rows }) => [
    [`**${title}**`, '', ''],
    ...linesOf(suite, rows, ['Sojourn', redis]),
  ])
  const { plan, machine } = results[0]!
  return [
    `Express in two workers with signed cookies, on ${machine.cores} cores and Node.js ${Number.parseInt(machine.node, 10)} (\`npm run bench\`). Its ${plan.sessions.toLocaleString('en-US')} users have tokens and a cart, 4.5 kB. \`SojournStore\` and Redis run behind express-session.`,
    markdown([['', "Sojourn's middleware", '`SojournStore`', 'Redis'], ...workerLines]),
    "With several regions, Redis has its primary in one, and a replica in each other. Sojourn's users are browsers behind its middleware, as with `store.follow`. With `SojournStore` alone, each change waits one round trip.",
    markdown([['', 'Sojourn', 'Redis'], ...groupLines]),
  ].join('\n\n')
}

export const showHeadlines = (results: readonly Result[]): string => showGroups(GROUPS, results)

export const showReadmeHeadlines = (results: readonly Result[]): string => showGroups(README_GROUPS, results)

/** The figures in the README's first lines. */
export const showFarWrite = (results: readonly Result[]): string => {
  const row = findRow(results, 'regions', FAR_WRITE)
  return `${showValue(row, 'Sojourn')}, in place of ${showValue(row, 'Redis with replicas')} with Redis`
}
