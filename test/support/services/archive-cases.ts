/** The tests that the archive passes in every kind of database. */
import { systemClock } from '@sojourn/core'
import { archiveSink } from '@sojourn/events'
import { type CloudEvent, type EventData, openArchive } from 'sojourn/events'
import { expect, it, onTestFinished } from 'vitest'
import { sampleEvent } from '#support/contracts/sink-contract.js'
import { until } from '../until.js'
import { opened } from './sinks.js'

export const day = (number: number): Date => new Date(Date.UTC(2026, 0, number))

/** The end of a session that was created on the day before. */
export const endOn = (number: number, data: EventData, fields?: Partial<CloudEvent>): CloudEvent =>
  sampleEvent(number, {
    time: day(number).toISOString(),
    data: { createdAt: day(number - 1).toISOString(), ...data },
    ...fields,
  })

/** @param newUrl returns the URL of an empty archive */
export const archiveCases = (newUrl: () => Promise<string>): void => {
  const start = async () => {
    const to = await newUrl()
    const [sink, second] = await Promise.all([opened(archiveSink({ to })), opened(archiveSink({ to }))])
    const archive = await openArchive(to, { ...systemClock, now: () => day(10).getTime() })
    onTestFinished(() => archive.close())
    const days = async (query = {}) => (await archive.find(query)).map(({ time }) => new Date(time).getUTCDate())
    return { to, sink, second, archive, days }
  }

  it('the archive stores each event once, however often and in whatever order regions deliver it', async () => {
    const { sink, second, archive } = await start()
    const about = {
      subject: 'ada',
      reason: 'logout',
      device: 'Firefox',
      auth: { time: day(1).toISOString(), amr: ['pwd'] },
    } as const
    const events = Array.from({ length: 20 }, (_, at) => endOn(at + 1, { ...about, session: { user: { at } } }))
    await Promise.all([sink.send(events), second.send(events.toReversed())])
    await sink.send([...events, ...events])
    expect(await archive.find()).toEqual(
      events.toReversed().map(({ id, subject: handle, time, data }) => ({
        ...about,
        id,
        handle,
        time,
        type: 'ended',
        region: 'eu',
        createdAt: data.createdAt,
        data: data.session,
      })),
    )
  })

  it('the archive stores the states of ended sessions after a gap, and a full end event after one without details', async () => {
    const { sink, days } = await start()
    const type = 'sojourn.session.state'
    await sink.send([endOn(1, {}, { type: 'sojourn.session.gap' }), endOn(2, { state: 'live' }, { type })])
    await sink.send([
      endOn(3, { state: 'expired' }, { type }),
      endOn(4, {}, { data: {} }),
      endOn(4, { subject: 'ada' }),
    ])
    expect([await days(), await days({ subject: 'ada' })]).toEqual([[4, 4, 3], [4]])
  })

  it('the archive finds entries by subject, handle and time range', async () => {
    const { sink, days } = await start()
    await sink.send([1, 2, 3, 4, 5].map((number) => endOn(number, { subject: number % 2 ? 'ada' : 'adam' })))
    expect(await days({ subject: 'ada', limit: 2 })).toEqual([5, 3])
    expect(await days({ handle: sampleEvent(2).subject })).toEqual([2])
    expect(await days({ since: day(2), until: day(4) })).toEqual([3, 2])
    for (const subject of [undefined, { $ne: '' }]) await expect(days({ subject })).rejects.toThrow('INVALID_OPTION')
  })

  it('the archive stores and finds entries with quotes, null bytes and query operators in their text', async () => {
    const { sink, archive } = await start()
    const subject = 'o\'neil"; $1 %\n\0🍵'
    const plain = { 'a.b': '\\u0000', $set: [{ _bsontype: 'Long' }], '': null }
    await sink.send([endOn(1, { subject, session: { ...plain, 'k\0': '\ud800' } })])
    expect((await archive.find({ subject })).map(({ data }) => data)).toEqual([{ ...plain, 'k\ufffd': '\ufffd' }])
    expect([await archive.forget('%'), await archive.forget(subject)]).toEqual([0, 1])
  })

  it('the archive erases a subject and drops its repeated and late events, until the next login', async () => {
    const { sink, archive, days } = await start()
    const ada = { subject: 'ada' }
    const events = [endOn(1, ada), endOn(2, ada), endOn(3, { subject: 'bob', session: ada })]
    await sink.send(events)
    expect([await archive.forget('ada'), await archive.forget('ada'), await days()]).toEqual([2, 0, [3]])
    await sink.send([...events, endOn(11, ada), endOn(12, ada)])
    expect(await days()).toEqual([12, 3])
  })

  it('the archive reports a mistyped URL as an error, not as an empty archive', async () => {
    await expect(openArchive(await newUrl())).rejects.toThrow(/SINK_FAILED.*(does not exist|no such file)/)
  })

  it('the archive deletes entries older than `keep`, even while no session ends', async () => {
    const { to, sink, days } = await start()
    await sink.send([1, 2, 3, 4].map((number) => endOn(number, {})))
    let now = day(9)
    const minutes: (() => void)[] = []
    const after: typeof systemClock.after = (ms, call) =>
      systemClock.after(ms, ms === 60_000 && minutes.push(call) ? () => {} : call)
    const clock = { ...systemClock, after, now: () => now.getTime(), monotonic: () => 0 }
    await opened(archiveSink({ to, keep: '7d' }), clock)
    expect(await days()).toEqual([4, 3, 2])
    now = day(11)
    // The clock has jumped, which counts only after ten rounds.
    for (let round = 0; round <= 10; round++) {
      expect(await days()).toEqual([4, 3, 2])
      minutes[round]!()
      await until(() => minutes[round + 1], 'the next round')
    }
    expect(await days()).toEqual([4])
  })
}
