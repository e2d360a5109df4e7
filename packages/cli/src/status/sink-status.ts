/** Formats the part of `sojourn status` that shows each event sink's progress, and warnings about the archive. */
import type { RegionReport } from '../admin/regions.js'
import type { Paint } from '../terminal/colour.js'
import { printable } from '../terminal/output.js'
import { type Cell, formatDuration, formatTable } from '../terminal/table.js'

const stateCell = (lastError: string | undefined): Cell =>
  lastError === undefined ? { text: 'ok', style: 'green' } : { text: printable(lastError), style: 'red' }

/** Returns the table and the warnings, or an empty text if no region has a sink. */
export const sinkText = (reports: readonly RegionReport[], paint: Paint): string => {
  const rows = reports.flatMap(({ region, status }) =>
    Object.entries(status?.replica.events?.sinks ?? {}).map(([name, sink]) => [
      `${region} → ${name}`,
      sink.delivered,
      sink.behind,
      formatDuration(sink.lagMs),
      sink.failures,
      sink.deadLetters,
      sink.gaps,
      stateCell(sink.lastError),
    ]),
  )
  if (rows.length === 0) return ''
  const lines = [
    formatTable(['SINK', 'DELIVERED', 'BEHIND', 'LAG', 'FAILURES', 'DEAD LETTERS', 'GAPS', 'STATE'], rows, paint),
  ]
  for (const { region, status } of reports) {
    const { purgeDelayMs, maxPurgeDelayMs, purgedUnarchived } = status?.replica.events?.archive ?? {}
    const waited = `${formatDuration(purgeDelayMs)} of at most ${formatDuration(maxPurgeDelayMs)}`
    if (purgeDelayMs) lines.push(paint('yellow', `${region}: the purge has waited ${waited} for the archive`))
    if (purgedUnarchived)
      lines.push(paint('red', `${region}: ${purgedUnarchived} sessions were purged before they were archived`))
  }
  return lines.join('\n')
}
