/** `sojourn events`: `tail` and `replay` read a region's log of events, and `snapshot` seeds a topic. */
import {
  type CloudEvent,
  type EventSink,
  eventKind,
  isSojournError,
  parseError,
  refuseOption,
  SojournError,
  systemClock,
  systemPause,
} from '@sojourn/core/internal'
import { kafkaSink, sinkFromUrl } from '@sojourn/events'
import { parseJson, readLines } from '@sojourn/net'
import { decodeBackup, stateEventsOf } from '@sojourn/server/parts'
import type { AdminClient } from '../admin/admin-client.js'
import { rethrowBackupFailure } from '../backup/backup.js'
import type { CommandGroup } from '../command.js'
import { EXIT } from '../exit-codes.js'
import { QUIET_FLAG, textFlag, usageError } from '../flags/flags.js'
import { type Output, printable } from '../terminal/output.js'
import { adminCommand } from './admin-command.js'

const RECONNECT_MS = 1_000
const PERMANENT_ERRORS = ['TOKEN_REFUSED', 'SCOPE_REFUSED', 'INVALID_OPTION', 'FRAME_TOO_LARGE']
const BATCH_EVENTS = 1_000
/** The limit of one line. It fits an event with all data of a large session. */
const MAX_EVENT_BYTES = 16 * 1024 * 1024

interface EventFlags {
  readonly from: string | undefined
  readonly types: string | undefined
}

const formatEvent = (event: CloudEvent): string => {
  const { subject, state, reason, since, session } = event.data
  const details = [
    subject,
    state,
    reason,
    since && `events since ${since} are missing`,
    session && JSON.stringify(session),
  ]
  return printable([event.time, eventKind(event).padEnd(8), event.subject, ...details].filter(Boolean).join('  '))
}

/** Parses Server-Sent Events. It relies on the server writing `data` last, and on one line. */
const parseServerSentEvents = async function* (lines: AsyncIterable<string>) {
  let fields: { id?: string; event?: string } = {}
  for await (const line of lines) {
    const [, name, value = ''] = /^(id|event|data): ?(.*)$/s.exec(line) ?? []
    if (name === 'id' || name === 'event') fields[name] = value
    if (name !== 'data') continue
    const data = parseJson(value, 'an event')
    if (fields.event === 'failed') {
      const { message } = (data as { error: { message: string } }).error
      throw parseError(message, {}) ?? new SojournError('UNAVAILABLE', message)
    }
    yield { ...fields, data }
    fields = {}
  }
}

/** Prints events until it is interrupted. After a lost connection, it resumes after the last event. */
const tailEvents = async (client: AdminClient, { from, types }: EventFlags, out: Output): Promise<never> => {
  let position: string | undefined
  for (;;) {
    let wasConnected = false
    try {
      for await (const { id, event, data } of parseServerSentEvents(
        readLines(await client.askRaw('events', { from: position ?? from, types }), MAX_EVENT_BYTES),
      )) {
        wasConnected = true
        position = id
        if (event === undefined) out.text(out.isJson ? JSON.stringify(data) : formatEvent(data as CloudEvent))
      }
    } catch (error) {
      const isPermanent = isSojournError(error) && PERMANENT_ERRORS.includes(error.code)
      // Reconnect only if the stream has worked before, and the error may pass.
      if (position === undefined || isPermanent) throw error
    }
    if (wasConnected) out.notice(`lost the connection to ${client.name}; reconnecting`)
    await systemPause(RECONNECT_MS)
  }
}

/** Empties `events` into the sink, in batches. Returns the number of rejected events. @throws SINK_FAILED */
const sendAll = async (sink: EventSink, events: CloudEvent[]): Promise<number> => {
  let rejected = 0
  while (events.length > 0)
    rejected += (await sink.send(events.splice(0, sink.maxBatchEvents ?? BATCH_EVENTS)))?.length ?? 0
  return rejected
}

/** Replays the events since `from`. Exits with 1 if some are no longer in the journal or were rejected. */
const replayEvents = async (
  client: AdminClient,
  { from, types, sink: sinkOption }: EventFlags & { readonly sink: string | undefined },
  out: Output,
): Promise<number> => {
  if (from === undefined)
    throw usageError('from', '--from is not given. Give a position, a time, a duration such as 2h, or start')
  const isToStdout = sinkOption === undefined || /^(-|stdout:?)$/.test(sinkOption)
  // A URL is a sink that this command opens itself. A plain name is one of the server's sinks.
  const localSink = !isToStdout && sinkOption.includes(':') ? sinkFromUrl(sinkOption) : undefined
  if (localSink?.records)
    refuseOption('sink', 'takes records, and a replay has transitions. Use `sojourn events snapshot`')
  const batch: CloudEvent[] = []
  let totals = { events: 0, gaps: 0, rejected: 0, position: from }
  try {
    await localSink?.open({ region: (await client.ask('status', {})).region, clock: systemClock })
    const request = {
      from,
      types: types ?? localSink?.types?.join(),
      sink: localSink || isToStdout ? undefined : sinkOption,
    }
    // The server follows each batch of events with a line of totals, which has the position to resume from.
    for await (const line of client.askLines('replay', request, MAX_EVENT_BYTES))
      if ('position' in line)
        totals = { ...line, rejected: totals.rejected + (localSink ? await sendAll(localSink, batch) : 0) }
      else if (localSink) batch.push(line.event as CloudEvent)
      else out.json(line.event)
  } catch (error) {
    if (totals.events > 0) out.notice(`${totals.events} events were replayed. Continue with --from ${totals.position}`)
    throw error
  } finally {
    await localSink?.close()
  }
  if (!isToStdout) out.text(out.isJson ? JSON.stringify(totals) : `replayed ${totals.events} events`)
  if (totals.rejected > 0) out.notice(`the sink rejected ${totals.rejected} events`)
  if (totals.gaps > 0)
    out.notice(
      'the journal does not reach back that far, so earlier events are missing (events.retainBytes, events.retainFor)',
    )
  return totals.gaps + totals.rejected > 0 ? EXIT.negative : EXIT.ok
}

const FROM_HELP = 'Where to begin: an event position, a time such as 2026-12-24T18:00:00Z, an age such as 15m, or start'
const TYPES_FLAG = {
  types: textFlag({ about: 'Only these types, separated by commas, such as ended,expired' }, '<types>'),
}

const tail = adminCommand({
  name: 'tail',
  about: 'Show events as they happen',
  flags: { from: textFlag({ about: FROM_HELP, default: 'now' }, '<position|time>'), ...TYPES_FLAG },
  example: {
    line: 'sojourn events tail --types elevated,ended',
    does: 'Print a line for each login and each ended session',
  },
  run: ({ flags, out }, [client]) => tailEvents(client, flags, out),
})

const replay = adminCommand({
  name: 'replay',
  about: 'Send past events again',
  flags: {
    from: textFlag({ about: FROM_HELP }, '<position|time>'),
    sink: textFlag(
      { about: "The name of one of the server's sinks, or a sink URL (default: standard output)" },
      '<name|url>',
    ),
    ...TYPES_FLAG,
  },
  example: {
    line: 'sojourn events replay --from 2h --sink kafka',
    does: 'Resend the last two hours of events, with their original ids, to the sink named kafka',
  },
  run: ({ flags, out }, [client]) => replayEvents(client, flags, out),
})

/** Takes a backup stream, and sends each record as a `state` event. */
const snapshot = adminCommand({
  name: 'snapshot',
  about: 'Copy all sessions into a compacted Kafka topic',
  flags: {
    sink: textFlag(
      { about: 'The topic. It gets all session data unencrypted, also from an encrypted region' },
      '<url>',
    ),
    ...QUIET_FLAG,
  },
  example: {
    line: 'sojourn events snapshot --sink kafka://broker:9092/session-state',
    does: '`sojourn restore --from` can create a region from the topic',
  },
  async run({ flags, out }, [client]) {
    const url = flags.sink ?? refuseOption('sink', 'give --sink kafka://broker:9092/topic')
    const sink = kafkaSink({ url, records: true })
    const { region } = await client.ask('status', {})
    const progress = out.progress()
    const counts = { live: 0, expired: 0, ended: 0 }
    const summary = () => `${counts.live} live sessions, ${counts.expired} expired ones and ${counts.ended} ends`
    try {
      await sink.open({ region, clock: systemClock })
      const { header, rows } = await decodeBackup(await client.askRaw('backup', { seal: 'none' }))
      for await (const batch of rows) {
        const events = stateEventsOf(batch, header)
        const [rejected] = (await sink.send(events)) ?? []
        if (rejected) throw new SojournError('SINK_FAILED', `the snapshot is incomplete: ${rejected.reason}`)
        for (const { data } of events) counts[data.state!]++
        progress.report(summary)
      }
    } catch (error) {
      await rethrowBackupFailure(client, error)
    } finally {
      await sink.close()
    }
    out.result({ region, ...counts }, () => `copied ${summary()}`)
  },
})

export const events: CommandGroup = {
  name: 'events',
  about: 'Watch and replay session events',
  commands: [tail, replay, snapshot],
}
