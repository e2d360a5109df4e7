/** The Events page, which lists session events as they happen, with a filter and a pause button. */
import type { CloudEvent } from '@sojourn/core'
import { useRef, useState } from 'preact/hooks'
import { pause, subscribe } from './api.js'
import { timeOfDay } from './format.js'
import { useWhileVisible } from './hooks.js'
import { Badge, Card, Choice, Device, Empty, Failure, HandleLink, Table } from './parts/blocks.js'

const MAX_EVENTS = 100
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

/** `origin` is the region where the event happened. `region` is always the one that serves the console. */
type StreamedEvent = CloudEvent & { readonly origin?: string }

const Kind = ({ type }: Pick<CloudEvent, 'type'>) => {
  const kind = type.split('.').at(-1)!
  return (
    <Badge tone={/reused|gap/.test(kind) ? 'warn' : /created|elevated/.test(kind) ? 'good' : 'muted'}>{kind}</Badge>
  )
}

const EventList = ({ filter, isPaused }: { filter: Filter; isPaused: boolean }) => {
  const [events, setEvents] = useState<readonly StreamedEvent[]>()
  const [error, setError] = useState<Error>()
  const position = useRef('')
  const leftAt = useRef(0)
  /** The latest events by id, because an event may be delivered twice. */
  const latest = useRef(new Map<string, StreamedEvent>()).current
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
      const received = (event: StreamedEvent) => {
        if (latest.set(event.id, event).size > MAX_EVENTS) latest.delete(latest.keys().next().value!)
      }
      void subscribe(`events?types=${FILTERS[filter]}`, signal, { position, opened, received, failed: setError })
      for (; !signal.aborted; await pause(DRAW_MS)) if (isOpen) setEvents([...latest.values()].reverse())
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
            Event: ({ type }) => <Kind type={type} />,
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
