/** Metrics of the sinks and of the archive. */

import type { SinkStatus } from '@sojourn/wire'
import type { OwnShards } from '../own-shards.js'
import type { Aggregator, Instruments } from './instruments.js'

const TOTALS = [
  ['delivered', 'sojourn_sink_delivered_total', 'Events that a sink has confirmed'],
  ['failures', 'sojourn_sink_failures_total', 'Attempts to open a sink or to send a batch that failed'],
  ['deadLetters', 'sojourn_sink_dead_letters_total', 'Events that a sink has rejected for good'],
  ['gaps', 'sojourn_sink_gaps_total', 'Times that a sink fell so far behind that events were dropped'],
] as const

export const readSinks = (instruments: Instruments, replica: OwnShards): void => {
  const sinks = () => Object.entries(replica.snapshot().events?.sinks ?? {})
  const archive = () => replica.snapshot().events?.archive
  const bySink = (name: string, help: string, read: (status: SinkStatus) => number, by: Aggregator) =>
    instruments.gauge(
      name,
      help,
      (set) => {
        for (const [sink, status] of sinks()) set({ sink }, read(status))
      },
      by,
    )
  for (const [field, name, help] of TOTALS)
    instruments.total(name, help, (set) => {
      for (const [sink, status] of sinks()) set({ sink }, status[field])
    })
  bySink('sojourn_sink_up', '0 while a sink fails, else 1', ({ lastError }) => Number(lastError === undefined), 'min')
  bySink(
    'sojourn_sink_lag_seconds',
    'Age of the oldest commit that a sink has not received',
    ({ lagMs = 0 }) => lagMs / 1_000,
    'max',
  )
  instruments.gauge(
    'sojourn_archive_purge_delay_seconds',
    'How long the purge has waited for the archive',
    () => (archive()?.purgeDelayMs ?? 0) / 1_000,
    'max',
  )
  instruments.gauge(
    'sojourn_archive_max_purge_delay_seconds',
    'The setting archive.maxPurgeDelay',
    () => (archive()?.maxPurgeDelayMs ?? 0) / 1_000,
    'max',
  )
  instruments.total(
    'sojourn_archive_missed_total',
    'Sessions purged before they were archived',
    () => archive()?.purgedUnarchived ?? 0,
  )
}
