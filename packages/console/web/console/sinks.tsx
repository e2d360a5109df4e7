/** The card on the Servers page that shows the progress of each region's event sinks and its archive. */
import { count, duration, number } from './format.js'
import { type Region, sinkState } from './health.js'
import { Badge, Card, Empty, Facts, Table } from './parts/blocks.js'

export const Sinks = ({ regions }: { regions: readonly Region[] }) => {
  const all = regions.map(({ name, status }) => ({ region: name, ...status?.replica.events }))
  const rows = all.flatMap(({ region, sinks = {} }) =>
    Object.entries(sinks).map(([name, sink]) => ({ ...sink, name: `${name} in ${region}`, state: sinkState(sink) })),
  )
  const purges = all.map(({ region, archive }) => [
    `Garbage collection in ${region}`,
    archive &&
      (archive.purgeDelayMs > 0
        ? `has waited ${duration(archive.purgeDelayMs)} of at most ${duration(archive.maxPurgeDelayMs)} for the archive`
        : 'does not wait for the archive'),
  ])
  return (
    <Card title="Sinks and archive" aside={rows.length > 0 && 'Counted since each store was opened'}>
      {rows.length === 0 ? (
        <Empty title="No sinks and no archive">
          Set <code>events.sinks</code> to send events to other systems, or <code>archive.to</code> to keep ended
          sessions.
        </Empty>
      ) : (
        <Table
          label="Sinks"
          rows={rows}
          keyOf={({ name }) => name}
          columns={{
            Sink: ({ name }) => name,
            State: ({ state: [label, tone] }) => <Badge tone={tone}>{label}</Badge>,
            '#Delivered': ({ delivered }) => number(delivered),
            '#Waiting': ({ behind }) => count(behind, 'commit'),
            '#Lag': ({ lagMs }) => duration(lagMs),
            '#Dead letters': ({ deadLetters }) => number(deadLetters),
            '#Gaps': ({ gaps }) => number(gaps),
            Error: ({ lastError }) => lastError && <span class="prose muted">{lastError}</span>,
          }}
        />
      )}
      {all.some(({ archive }) => archive) && <Facts facts={Object.fromEntries(purges)} />}
    </Card>
  )
}
