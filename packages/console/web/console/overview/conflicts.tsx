/** The fields in which concurrent writes have lost the most edits. */
import { number } from '../format.js'
import type { Region } from '../health.js'
import { Card, Table } from '../parts/blocks.js'

const MAX_ROWS = 10

/** Shows nothing without lost edits. */
export const Conflicts = ({ regions }: { regions: readonly Region[] }) => {
  const rows = regions
    .flatMap(({ name: region, status }) =>
      Object.entries(status?.replica.conflicts ?? {}).map(([pointer, edits]) => ({ region, pointer, edits })),
    )
    .sort((a, b) => b.edits - a.edits)
    .slice(0, MAX_ROWS)
  if (rows.length === 0) return null
  return (
    <Card title="Lost edits" aside="Counted since each store was opened">
      <Table
        label="Fields with the most lost edits"
        rows={rows}
        keyOf={({ region, pointer }) => `${region} ${pointer}`}
        columns={{
          Field: ({ pointer }) => (pointer === '' ? 'the whole session' : <code>{pointer}</code>),
          Region: ({ region }) => region,
          '#Lost edits': ({ edits }) => number(edits),
        }}
      />
      <p class="muted">
        To keep both edits, declare an array in <code>merge</code> or a number in <code>counters</code>. For fields that
        depend on each other, use <code>atomic</code> or <code>lock</code>.
      </p>
    </Card>
  )
}
