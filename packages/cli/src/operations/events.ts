/** `sojourn events tail` and `sojourn events replay`. */
import type { CloudEvent, EventSink } from '@sojourn/core/internal'
import {
  eventKind,
  isSojournError,
  parseError,
  refuseOption,
  SojournError,
  systemClock,
  systemPause,
} from '@sojourn/core/internal'
import { sinkFromUrl } from '@sojourn/events'
import { parseJson, readLines } from '@sojourn/net'
import type { AdminClient } from '../admin/admin-client.js'
import { EXIT } from '../exit-codes.js'
import { type Output, printable } from '../terminal/output.js'

const RECONNECT_MS = 1_000
const BATCH_EVENTS = 1_000
/** An event with all data of a large session, as JSON. */
const MAX_EVENT_BYTES = 16 * 1024 * 1024

interface EventFlags {
  readonly from: string | undefined
  readonly types: string | undefined
  readonly json: boolean
}

const lineOf = (event: CloudEvent): string => {
  const { subject, state, reason, since, session } = event.data
  const more = [
    subject,
    state,
    reason,
    since && `events since ${since} are missing`,
    session && JSON.stringify(session),
  ]
  return printable([event.time, eventKind(event).padEnd(8), event.subject, ...more].filter(Boolean).join('  '))
}

/** The messages of the event stream. The server writes `data` last, on one line. */
const messagesOf = async function* (lines: AsyncIterable<string>) {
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

/** Runs until it is interrupted. After a lost connection, it continues behind the last event. */
export const tailEvents = async (
  client: AdminClient,
  { from, types, json }: EventFlags,
  out: Output,
): Promise<never> => {
  let position: string | undefined
  for (;;) {
    let wasConnected = false
    try {
      for await (const { id, event, data } of messagesOf(
        readLines(await client.open('events', { from: position ?? from, types }), MAX_EVENT_BYTES),
      )) {
        wasConnected = true
        position = id
        if (event === undefined) out.text(json ? JSON.stringify(data) : lineOf(data as CloudEvent))
      }
    } catch (error) {
      const isRefusal = (['TOKEN_REFUSED', 'SCOPE_REFUSED', 'INVALID_OPTION', 'FRAME_TOO_LARGE'] as const).some(
        (code) => isSojournError(error, code),
      )
      if (position === undefined || isRefusal) throw error
    }
    if (wasConnected) out.aside(`lost the connection to ${client.name}; reconnecting`)
    await systemPause(RECONNECT_MS)
  }
}

/** Returns the number of rejected events. @throws SINK_FAILED */
const sendAll = async (sink: EventSink, events: CloudEvent[]): Promise<number> => {
  let rejected = 0
  while (events.length > 0)
    rejected += (await sink.send(events.splice(0, sink.maxBatchEvents ?? BATCH_EVENTS)))?.length ?? 0
  return rejected
}

/** The exit code says whether all events since `from` were there and accepted. */
export const replayEvents = async (
  client: AdminClient,
  { from, types, sink: target, json }: EventFlags & { readonly sink: string | undefined },
  out: Output,
): Promise<number> => {
  if (from === undefined)
    throw new SojournError(
      'INVALID_OPTION',
      '--from is not given. Give a position, a time, a duration such as 2h, or start',
      { option: 'from' },
    )
  const isPrinted = target === undefined || /^(-|stdout:?)$/.test(target)
  const own = !isPrinted && target.includes(':') ? sinkFromUrl(target) : undefined
  if (own?.records) refuseOption('sink', 'takes records, and a replay has transitions. Use `sojourn events snapshot`')
  const batch: CloudEvent[] = []
  let done = { events: 0, gaps: 0, rejected: 0, position: from }
  try {
    await own?.open({ region: (await client.ask('status', {})).region, clock: systemClock })
    const request = { from, types: types ?? own?.types?.join(), sink: own || isPrinted ? undefined : target }
    for await (const line of client.lines('replay', request, MAX_EVENT_BYTES))
      if ('position' in line) done = { ...line, rejected: done.rejected + (own ? await sendAll(own, batch) : 0) }
      else if (own) batch.push(line.event as CloudEvent)
      else out.json(line.event)
  } catch (error) {
    if (done.events > 0) out.aside(`${done.events} events were replayed. Continue with --from ${done.position}`)
    throw error
  } finally {
    await own?.close()
  }
  if (!isPrinted) out.text(json ? JSON.stringify(done) : `replayed ${done.events} events`)
  if (done.rejected > 0) out.aside(`the sink rejected ${done.rejected} events`)
  if (done.gaps > 0)
    out.aside(
      'the journal does not reach back that far, so earlier events are missing (events.retainBytes, events.retainFor)',
    )
  return done.gaps + done.rejected > 0 ? EXIT.no : EXIT.ok
}
