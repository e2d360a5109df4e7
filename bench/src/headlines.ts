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

const GROUPS: readonly HeadlineGroup[] = [
  {
    title: 'Express in three regions, 80 ms apart',
    suite: 'regions',
    redis: 'Redis with replicas',
    rows: {
      "median write, far from Redis's primary": 'second region: median request',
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
    title: 'Express in one process',
    suite: 'process',
    redis: 'Redis',
    rows: {
      reads: 'Express: reads',
      'mixed requests, of which a fifth write': 'Express: mixed requests',
      'cart edits': 'Express: cart edits',
      "peak memory, including Redis's server": 'Express: peak memory of both',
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

export const HEADLINE_SUITES = GROUPS.map(({ suite }) => suite)

/** The README's part of the summary, which has rows that Sojourn wins and rows that it loses. */
const README_GROUPS = GROUPS.filter(({ suite }) => suite !== 'disk')

/** Shows a dash for a figure that the results lack. */
const showGroups = (groups: readonly HeadlineGroup[], results: readonly Result[]): string => {
  const lines = groups.flatMap(({ title, suite, redis, rows }) => [
    [`**${title}**`, '', ''],
    ...Object.entries(rows).map(([name, rowName]) => {
      const row = findRow(results, suite, rowName)
      return [name, ...['Sojourn', redis].map((column) => showValue(row, column))]
    }),
  ])
  const { plan, machine } = results[0]!
  const opening = `Sojourn beside Redis with a replica in each other region, on ${machine.cores} cores and Node.js ${Number.parseInt(machine.node, 10)} (\`npm run bench\`). Sessions have tokens and a cart, 4.5 kB, and the rates are for ${plan.sessions.toLocaleString('en-US')} users.`
  return `${opening}\n\n${markdown([['', 'Sojourn', 'Redis'], ...lines])}`
}

export const showHeadlines = (results: readonly Result[]): string => showGroups(GROUPS, results)

export const showReadmeHeadlines = (results: readonly Result[]): string => showGroups(README_GROUPS, results)
