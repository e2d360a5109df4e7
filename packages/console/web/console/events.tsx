/** The Events page, which lists session events as they happen, with a filter and a pause button. */
import { useReducer, useRef, useState } from 'preact/hooks'
import { pause, subscribe } from './api.js'
import { FILTERS, type Filter, FilteredEvents, labelOf, MAX_EVENTS, type StreamedEvent } from './event-list.js'
import { timeOfDay } from './format.js'
import { useWhileVisible } from './hooks.js'
import { Badge, Card, Choice, Device, Empty, Failure, HandleLink, Name, Table } from './parts/blocks.js'
import { saveSubjects } from './sessions/saved-views.js'

/** The interval of redraws. A busy region has thousands of events a second, so they are drawn in batches. */
const DRAW_MS = 500

/** After a longer pause, the list continues with new events instead of replaying all that it missed. */
const MAX_REPLAY_MS = 600_000

const Kind = ({ label }: { label: string }) => (
  <Badge tone={/reused|gap/.test(label) ? 'warn' : /created|login/.test(label) ? 'good' : 'muted'}>{label}</Badge>
)

const EventList = ({ filter, isPaused }: { filter: Filter; isPaused: boolean }) => {
  const [draws, draw] = useReducer<number, void>((count) => count + 1, 0)
  const [error, setError] = useState<Error>()
  const position = useRef('')
  const leftAt = useRef(0)
  const [latest] = useState(() => new FilteredEvents())
  // Updates outnumber all other events by far, so they are streamed only while they are shown.
  const types = [...FILTERS.Lifecycle, ...(filter === 'Updates' ? FILTERS.Updates : [])].join()
  useWhileVisible(
    async (signal) => {
      if (isPaused) return
      if (Date.now() - leftAt.current > MAX_REPLAY_MS) position.current = ''
      signal.onabort = () => {
        leftAt.current = Date.now()
      }
      let isOpen = false
      const opened = () => {
        isOpen = true
        setError(undefined)
      }
      const received = (event: StreamedEvent) => latest.add(event)
      void subscribe(`events?types=${types}`, signal, { position, opened, received, failed: setError })
      for (; !signal.aborted; await pause(DRAW_MS)) if (isOpen) draw()
    },
    [isPaused, types],
  )
  const events = latest.newestFirst(filter)
  return (
    <>
      <Failure error={error} lead="Events are interrupted." />
      {events.length > 0 ? (
        <Table
          label={`The latest ${MAX_EVENTS} events`}
          rows={events}
          keyOf={({ id }) => id}
          columns={{
            Time: ({ time }) => timeOfDay(Date.parse(time)),
            Event: (event) => <Kind label={labelOf(event)} />,
            Region: ({ origin }) => origin,
            Reason: ({ data }) => data.reason,
            Subject: ({ data }) => data.subject && <Name class="prose" text={data.subject} />,
            Device: ({ data }) => data.device && <Device label={data.device} />,
            Handle: ({ subject: handle, data: { subject } }) =>
              handle && <HandleLink handle={handle} onClick={() => saveSubjects([{ handle, subject }])} />,
          }}
        />
      ) : (
        <Empty title={isPaused ? 'Paused' : draws > 0 ? 'Waiting for events' : 'Connecting…'}>
          New events appear here, newest first.
        </Empty>
      )}
    </>
  )
}

export const Events = () => {
  const [filter, choose] = useState<Filter>('Lifecycle')
  const [isPaused, setPaused] = useState(false)
  const controls = (
    <div class="row">
      <Choice label="Kind of event" options={Object.keys(FILTERS) as Filter[]} value={filter} choose={choose} />
      <button type="button" class="small" onClick={() => setPaused(!isPaused)}>
        {isPaused ? 'Resume' : 'Pause'}
      </button>
    </div>
  )
  return (
    <Card title="Live events" aside={controls}>
      <EventList filter={filter} isPaused={isPaused} />
    </Card>
  )
}
