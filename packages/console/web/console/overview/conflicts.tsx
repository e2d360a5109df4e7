/** The overview card that lists the session fields in which concurrent writes have lost the most edits. */
import { number } from '../format.js'
import type { Region } from '../health.js'
import { Card, Table } from '../parts/blocks.js'

const MAX_ROWS = 10

/** Renders nothing if no edit was lost. Several regions count the same conflict, so their counts are not summed. */
export const Conflicts = ({ regions }: { regions: readonly Region[] }) => {
  const most = regions
    .flatMap(({ status }) => Object.entries(status?.replica.conflicts ?? {}))
    .sort(([, a], [, b]) => b - a)
  const rows = [...new Set(most.map(([pointer]) => pointer))].slice(0, MAX_ROWS)
  if (rows.length === 0) return null
  const counts = regions.map(({ name, status }) => [
    `#In ${name}`,
    (pointer: string) => status && number(status.replica.conflicts?.[pointer] ?? 0),
  ])
  return (
    <Card title="Lost edits" aside="Since each store was opened. Several regions can count the same edit">
      <Table
        label="Fields with the most lost edits"
        rows={rows}
        keyOf={(pointer) => pointer}
        columns={{
          Field: (pointer) => (pointer === '' ? 'the whole session' : <code>{pointer}</code>),
          ...Object.fromEntries(counts),
        }}
      />
      <p class="muted">
        For fields that depend on each other, use <code>atomic</code> or <code>lock</code>. To keep both edits of
        independent data, declare an array in <code>merge</code> or a number in <code>counters</code>.
      </p>
    </Card>
  )
}
