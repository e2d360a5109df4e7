/** Validates the `events` and `archive` options, and resolves them to the settings of the outbox. */
import { defaultsOf, type EventSink, quoted, refuseOption, type SettingsOf } from '@sojourn/core/internal'
import { IN_MEMORY } from '@sojourn/store'
import type { REPLICA_OPTIONS } from '../option-table.js'
import { EVENTS_TABLE } from './option-table.js'

const MIB = 1024 * 1024
/** The journal allows 16 named readers, and one of them retains it for replays. */
const MAX_SINKS = 15

type ParsedOptions = Pick<SettingsOf<typeof REPLICA_OPTIONS>, 'events' | 'archive' | 'erasureInterval'> & {
  readonly location: unknown
}

/**
 * @example eventSettings(read(options), archiveSink({ to }), 16)
 * @param archiveSink the sink of the option `archive`, which the shards of a process share
 * @param shards the number of shards, which share `retainBytes`
 * @throws INVALID_OPTION
 */
export const eventSettings = (options: ParsedOptions, archiveSink: EventSink | undefined, shards: number) => {
  const { events = defaultsOf(EVENTS_TABLE), erasureInterval, location } = options
  const { retainFor = erasureInterval, retainBytes = (location === IN_MEMORY ? 32 : 1024) * MIB } = events
  if (retainFor > erasureInterval)
    refuseOption(
      'events.retainFor',
      `is ${retainFor} ms, but the journal contains deleted data and is erased after erasureInterval, ${erasureInterval} ms. Raise that option, too`,
    )
  const archive = archiveSink && { sink: archiveSink, maxPurgeDelayMs: options.archive!.maxPurgeDelay }
  const sinks = archive ? [...events.sinks, archive.sink] : events.sinks
  if (sinks.length > MAX_SINKS)
    refuseOption('events', `has ${sinks.length} sinks. Give at most ${MAX_SINKS}, including the archive`)
  const duplicate = sinks.find(({ name }, index) => sinks.findIndex((other) => other.name === name) < index)
  if (duplicate) refuseOption('events', `two sinks are named ${quoted(duplicate.name)}. Give each its own \`name\``)
  return {
    /** True if events are always recorded and kept. */
    isOn: options.events !== undefined || archive !== undefined,
    sinks,
    archive,
    data: events.data,
    retainBytes: Math.ceil(retainBytes / shards),
    retainForMs: retainFor,
    takeoverAfterMs: events.takeoverAfter,
    timeoutMs: events.timeout,
    maxRetryDelayMs: events.maxRetryDelay,
    maxBatchEvents: events.maxBatchEvents,
  }
}
