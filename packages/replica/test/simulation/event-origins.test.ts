/** The events that operators see for the sessions of a partitioned region. */
import { ByteWriter } from '@sojourn/core/internal'
import { expect, it } from 'vitest'
import { withRegions } from '#support/simulation/virtual-regions.js'
import { decodeEvents, writeEvent } from '../../src/outbox/event-codec.js'
import { newEvent } from '../../src/outbox/outbox-events.js'

it.each(['eu', 'us'] as const)(
  'the events of a partitioned region have their own time and region, if its link to %s heals',
  (healed) =>
    withRegions(['eu', 'us', 'ap'], { seed: 1, events: { retainFor: '1h' } }, async (regions, { time }) => {
      const { eu, ap } = regions
      await regions.cutOff('ap')
      const expected: string[] = []
      const step = async <T>(kind: string, call: () => Promise<T>) => {
        await time.sleep(2_000)
        expected.push(`${kind} ap ${new Date(ap.runtime.clock.now()).toISOString()}`)
        return call()
      }
      const guest = await step('created', () => ap.create({}))
      const user = await step('elevated', () => ap.elevate(guest.id, { subject: 'ada' }))
      const rotated = await step('rotated', () => ap.rotate(user.id))
      await step('ended', () => ap.end(rotated.id))
      await time.sleep(5_000)
      regions.heal('ap', healed)
      await time.sleep(20_000)
      const { events } = await eu.runtime.outbox.read({ time: 0 })
      const seen = events.map(({ event, origin }) => `${event.type.split('.').at(-1)} ${origin} ${event.time}`)
      expect([...new Set(seen)].sort()).toEqual(expected.sort())
    }),
)

it.each([undefined, '{"plan":"pro"}'])('a stored event keeps its origin beside the data %s', (data) => {
  for (const origin of [undefined, 'ap']) {
    const event = { ...newEvent('ended', 'a'.repeat(32), 'b'.repeat(32)), origin, data }
    const writer = new ByteWriter()
    writeEvent(writer, event)
    expect(decodeEvents(writer.finish())).toEqual([event])
  }
})

it('an expiry has the region that noticed it, because the region of the last use may have renewed the session', () =>
  withRegions(
    ['eu', 'us'],
    { seed: 1, session: { idleTimeout: '1m' }, events: { retainFor: '1h' } },
    async (regions, { time }) => {
      const { id } = await regions.us.create({}, { write: 'all' })
      await regions.cut('eu', 'us')
      for (let round = 0; round < 8; round++) {
        await time.sleep(10_000)
        await regions.us.touch(id)
      }
      regions.heal('eu', 'us')
      await time.sleep(20_000)
      const { events } = await regions.eu.runtime.outbox.read({ time: 0 })
      const seen = events.map(({ event, origin }) => `${event.type.split('.').at(-1)} ${origin}`)
      expect([...new Set(seen)]).toEqual(['created us', 'expired eu', 'revived eu'])
    },
  ))

it('a session that a partitioned region renews does not count as expired', () =>
  withRegions(['eu', 'us'], { seed: 1, session: { idleTimeout: '1m' } }, async (regions, { time }) => {
    const { eu, us } = regions
    await us.create({})
    await time.sleep(70_000)
    expect(eu.status().totals.expired).toBe(1)
    const before = await us.create({}, { write: 'all' })
    await eu.create({})
    await regions.cut('eu', 'us')
    const during = await us.create({})
    for (let round = 0; round < 8; round++) {
      await time.sleep(10_000)
      for (const { id } of [before, during]) await us.touch(id)
    }
    regions.heal('eu', 'us')
    await time.sleep(20_000)
    expect(eu.status()).toMatchObject({ sessions: 2, totals: { expired: 2 } })
  }))
