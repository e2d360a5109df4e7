/**
 * The contract tests that every event sink must pass.
 */
import assert from 'node:assert/strict'
import {
  type CloudEvent,
  EVENT_KINDS,
  EVENT_TYPE_PREFIX,
  type EventSink,
  sessionKey,
  systemClock,
} from '@sojourn/core/internal'

/** A test fixture: a sink that is not open yet, and its empty destination. */
export interface SinkPlace {
  readonly sink: EventSink
  /** Returns all events that the destination has stored, in its order. */
  received(): Promise<readonly CloudEvent[]>
  /** Makes the destination fail, and returns the function that repairs it. */
  interrupt(): Promise<() => Promise<unknown>>
  dispose?(): Promise<unknown>
}

const SESSION_COUNT = 50
const MANY_EVENTS = 500
const CONTEXT = { region: 'eu', clock: systemClock }

/**
 * Creates an event for tests. Each number gives a different id.
 * @example await sink.send([sampleEvent(1), sampleEvent(2, { data: { subject: 'ada' } })])
 */
export const sampleEvent = (number: number, fields: Partial<CloudEvent> = {}): CloudEvent => ({
  specversion: '1.0',
  id: sessionKey(`event ${number}`),
  source: 'sojourn',
  type: 'sojourn.session.ended',
  subject: sessionKey(`session ${number % SESSION_COUNT}`),
  time: new Date(Date.UTC(2026, 0, 1) + number).toISOString(),
  region: CONTEXT.region,
  data: { subject: `user-${number % SESSION_COUNT}`, reason: 'logout' },
  ...fields,
})

const sampleEvents = (count: number, firstNumber = 0, fields?: Partial<CloudEvent>): CloudEvent[] =>
  Array.from({ length: count }, (_, index) => sampleEvent(firstNumber + index, fields))

const deliver = async (sink: EventSink, events: readonly CloudEvent[]): Promise<void> => {
  const batchSize = sink.maxBatchEvents ?? events.length
  for (let start = 0; start < events.length; start += batchSize)
    assert.deepEqual((await sink.send(events.slice(start, start + batchSize))) ?? [], [])
}

/** Returns the events as a consumer that deduplicates would see them: each once, in order within its session. */
const uniqueBySession = (events: readonly CloudEvent[]): CloudEvent[] =>
  [...new Map(events.map((event) => [event.id, event])).values()].sort((a, b) =>
    `${a.subject}`.localeCompare(`${b.subject}`),
  )

/** Each case gets an open sink. It returns events that the test then sends, and expects to find at the destination. */
const CASES: { readonly [name: string]: (fixture: SinkPlace) => Promise<readonly CloudEvent[]> } = {
  'stores events before it resolves, in order for each session': async () => sampleEvents(MANY_EVENTS),
  'takes every type, and a gap without a subject': async () =>
    EVENT_KINDS.map((kind, index) => {
      const { subject, ...event } = sampleEvent(index, { type: `${EVENT_TYPE_PREFIX}${kind}` })
      return kind === 'gap' ? event : { ...event, subject: subject! }
    }),
  'keeps text unchanged': async () =>
    sampleEvents(1, 0, { data: { subject: 'a\r\nb: "c" \\ \0 \u2028 ü 🍵', session: { '$a.b': [null, 1.5] } } }),
  'takes a batch of several megabytes': async () =>
    sampleEvents(40, 0, { data: { session: { text: 'x'.repeat(60_000) } } }),
  async 'takes an empty batch, and a repeated one'({ sink }) {
    await sink.send([])
    await deliver(sink, sampleEvents(5))
    return sampleEvents(8)
  },
  async 'closes twice, and confirms nothing while it is closed'({ sink }) {
    await sink.close()
    await sink.close()
    await assert.rejects(sink.send(sampleEvents(1, 9)))
    await sink.open(CONTEXT)
    return sampleEvents(3)
  },
  async 'can be closed while it sends or opens'({ sink }) {
    await Promise.all([deliver(sink, sampleEvents(3)).catch(() => {}), sink.close()])
    await Promise.all([sink.open(CONTEXT).catch(() => {}), sink.close()])
    await sink.open(CONTEXT)
    return sampleEvents(3)
  },
  async 'fails while the destination does, and delivers afterwards'(fixture) {
    const { sink } = fixture
    await deliver(sink, sampleEvents(3))
    const repair = await fixture.interrupt()
    await assert.rejects(deliver(sink, sampleEvents(3, 3))).finally(() => sink.close().finally(repair))
    await sink.open(CONTEXT)
    await deliver(sink, sampleEvents(3, 3))
    assert.deepEqual(uniqueBySession(await fixture.received()), uniqueBySession(sampleEvents(6)))
    return sampleEvents(9)
  },
}

/**
 * Declares the tests of a sink.
 * @param newFixture called once for each test
 * @example
 * import { describe, test } from 'node:test'
 * describeSink('my sink', async () => ({ sink: mySink(), received, interrupt }), { describe, test })
 */
export const describeSink = (
  name: string,
  newFixture: () => Promise<SinkPlace>,
  runner: {
    readonly describe: (name: string, body: () => void) => void
    readonly test: (name: string, body: () => Promise<void>) => void
  },
): void =>
  runner.describe(name, () => {
    for (const [title, prepare] of Object.entries(CASES))
      runner.test(title, async () => {
        const fixture = await newFixture()
        try {
          await fixture.sink.open(CONTEXT)
          const events = await prepare(fixture)
          await deliver(fixture.sink, events)
          assert.deepEqual(uniqueBySession(await fixture.received()), uniqueBySession(events))
        } finally {
          await fixture.sink.close()
          await fixture.dispose?.()
        }
      })
  })
