/** The short tables of the suite `peers`, for the README and for docs/guide/is-sojourn-for-me.md. */
import { columnsOf } from './active-store.js'
import type { Result, Row } from './results.js'
import { markdown, showValue } from './table.js'

const REQUESTS = '3 regions, local requests: rate'
const DIFFERING = 'partition: sessions that differ between regions'

/** The suite's rows, by their names in each table. */
const README_ROWS = {
  'requests that read, and write a field': REQUESTS,
  'writes of a field': '3 regions, local writes: rate',
  'sessions that differ after a partition': DIFFERING,
}
const GUIDE_ROWS = {
  requests: REQUESTS,
  'memory of a region': 'peak memory of the origin',
  'lose a field': 'partition: sessions that lose one of two changed fields',
  'lose a logout to a later write': 'partition: undone logouts that met a later write',
  'differ between regions': DIFFERING,
}

const rowOf = ({ rows }: Result, name: string): Row | undefined => rows.find((row) => row.name === name)

/** Shows a peer's better figure: the higher rate, or the lower damage. */
const showBetter = (row: Row | undefined, peer: string): string => {
  const [lower, higher] = columnsOf(peer).toSorted((a, b) => (row?.values[a] ?? 0) - (row?.values[b] ?? 0))
  return showValue(row, row?.unit === '/s' ? higher! : lower!)
}

export const showReadmePeers = (result: Result): string => {
  const peers = ['KeyDB', 'Cassandra']
  const lines = Object.entries(README_ROWS).map(([title, name]) => {
    const row = rowOf(result, name)
    return [title, showValue(row, 'Sojourn'), ...peers.map((peer) => showBetter(row, peer))]
  })
  return markdown([['', 'Sojourn', ...peers], ...lines])
}

export const showGuidePeers = (result: Result): string => {
  const rows = Object.values(GUIDE_ROWS).map((name) => rowOf(result, name))
  const lines = result.columns.map((store) => [store, ...rows.map((row) => showValue(row, store))])
  return markdown([['store', ...Object.keys(GUIDE_ROWS)], ...lines])
}
