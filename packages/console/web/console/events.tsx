/** The Events page, which lists session events as they happen, with a filter and a pause button. */
import { useRef, useState } from 'preact/hooks'
import { pause, subscribe } from './api.js'
import { LatestEvents, labelOf, MAX_EVENTS, type StreamedEvent } from './event-list.js'
import { timeOfDay } from './format.js'
import { useWhileVisible } from './hooks.js'
import { Badge, Card, Choice, Device, Empty, Failure, HandleLink, Table } from './parts/blocks.js'

/** The interval of redraws. A busy region has thousands of events a second, so they are drawn in batches. */
const DRAW_MS = 500

/** After a longer pause, the list continues with new events instead of replaying all that it missed. */
const MAX_REPLAY_MS = 600_000

const FILTERS = {
  Lifecycle: 'created,elevated,rotated,reused,ended,expired,revived',
  Ends: 'ended,expired',
  'Reused ids': 'reused',
  Updates: 'updated',
}
type Filter = keyof typeof FILTERS

const Kind = ({ label }: { label: string }) => (
  <Badge tone={/reused|gap/.test(label) ? 'warn' : /created|login/.test(label) ? 'good' : 'muted'}>{label}</Badge>
)

const EventList = ({ filter, isPaused }: { filter: Filter; isPaused: boolean }) => {
  const [events, setEvents] = useState<readonly StreamedEvent[]>()
  const [error, setError] = useState<Error>()
  const position = useRef('')
  const leftAt = useRef(0)
  const [latest] = useState(() => new LatestEvents())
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
      void subscribe(`events?types=${FILTERS[filter]}`, signal, { position, opened, received, failed: setError })
      for (; !signal.aborted; await pause(DRAW_MS)) if (isOpen) setEvents(latest.newestFirst)
    },
    [isPaused],
  )
  return (
    <>
      <Failure error={error} lead="Events are interrupted." />
      {events?.length ? (
        <Table
          label={`The latest ${MAX_EVENTS} events`}
          rows={events}
          keyOf={({ id }) => id}
          columns={{
            Time: ({ time }) => timeOfDay(Date.parse(time)),
            Event: (event) => <Kind label={labelOf(event)} />,
            Region: ({ origin }) => origin,
            Reason: ({ data }) => data.reason,
            Subject: ({ data }) => data.subject && <bdi class="prose">{data.subject}</bdi>,
            Device: ({ data }) => data.device && <Device label={data.device} />,
            Handle: ({ subject }) => subject && <HandleLink handle={subject} />,
          }}
        />
      ) : (
        <Empty title={isPaused ? 'Paused' : events ? 'Waiting for events' : 'Connecting…'}>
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
      <EventList key={filter} filter={filter} isPaused={isPaused} />
    </Card>
  )
}
