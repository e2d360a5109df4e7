/** Tests the `events` option, delivery after a shard moves, and purges that wait for the archive. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { archiveSink } from '@sojourn/events'
import { openRegion } from '@sojourn/region'
import { openReplica } from '@sojourn/replica'
import { RegionWorld } from '@sojourn/sim'
import { parsePosition } from '@sojourn/wire'
import { expect, it, onTestFinished, vi } from 'vitest'
import { SECRET } from '#support/regions/region.js'
import { memorySink } from '#support/services/memory-sink.js'
import { calmPlan } from '#support/simulation/calm-plan.js'
import { until } from '#support/until.js'

const openDirectory = async (): Promise<string> => {
  const directory = await mkdtemp(join(tmpdir(), 'sojourn-outbox-'))
  onTestFinished(() => rm(directory, { recursive: true, force: true, maxRetries: 5 }))
  return directory
}

it.each([
  [memorySink(), /give an array of sinks/],
  [['kafka://ada:hunter2@broker/sessions'], /events.0 is a string .* sinkFromUrl/],
  [[memorySink(), memorySink()], /two sinks are named "memory"/],
  [[memorySink({ name: undefined as never })], /events.0.name/],
  [[memorySink({ types: ['endet' as never] })], /did you mean "ended"/],
  [{ retainFor: '7d' }, /erasureInterval/],
])('an invalid `events` option is rejected with a message that names the cause (case %#)', async (events, message) => {
  for (const open of [openReplica, openRegion])
    await expect(open({ region: 'eu', location: ':memory:', events: events as never })).rejects.toThrow(message)
})

it('the start of an event replay can be given as a position, a time or a duration', () => {
  const now = Date.UTC(2026, 11, 24, 18)
  const forms = ['1h', '-1h', '1h ago', '2026-12-24T17:00:00.000Z', '2026-12-24 17:00', '2026-12-24T18:00+01:00']
  for (const text of [...forms, '2026-12-24T18:00 01:00', '1798131600', '1798131600000', 'us:1798131600000:0.7.1'])
    expect(parsePosition(text, 'eu', now), text).toEqual({ time: now - 3_600_000, places: {} })
  expect(parsePosition('e%3Au:5:3.7.1', 'e:u', now)).toEqual({ time: 5, places: { 3: { entry: 7, index: 1 } } })
  for (const text of ['', '42', 'yesterday', '2026-02-30', '2026-13-01', 'eu:5:0.0.0'])
    expect(() => parsePosition(text, 'eu', now), text).toThrow(/neither a position nor a time/)
})

it('an `ended` event without session details has a different id than one with them', async () => {
  const sink = memorySink({ types: ['ended'] })
  await using home = await openReplica({ region: 'eu', location: ':memory:' })
  await using away = await openReplica({
    region: 'us',
    location: ':memory:',
    secret: SECRET,
    listen: { port: 0 },
    peers: { eu: null },
    events: [sink],
  })
  for (const region of [home, away]) await away.end((await region.create({})).id)
  await until(() => sink.events.length === 2, 'the ends')
  expect(sink.events.map(({ id, data }) => [id.slice(32), 'createdAt' in data])).toEqual([
    ['-partial', false],
    ['', true],
  ])
})

it('[EVENT-1] the next owner of a shard delivers its pending events, using one sink connection for all shards', async () => {
  const options = { region: 'eu', location: await openDirectory(), shards: 4 }
  const [dead, next] = [memorySink(), memorySink()]
  dead.state = 'down'
  await using first = await openRegion({ ...options, events: [dead] })
  const made = await Promise.all(Array.from({ length: 16 }, () => first.create({})))
  await using second = await openRegion({ ...options, events: [next] })
  await first.close()
  await until(() => next.events.length >= made.length, 'the backlog')
  await second.close()
  expect(next.events.map(({ subject }) => subject).sort()).toEqual(made.map(({ handle }) => handle).sort())
  expect(next.calls.filter((call) => call !== 'send')).toEqual(['open', 'close'])
})

it.each([
  ['until the session is archived', '1000d', 0],
  ['no longer than maxPurgeDelay', '3m', 1],
  ['only while the storage has room', '1000d', 1],
] as const)(
  'the purge of an ended session waits for the archive %s',
  async (howLong, maxPurgeDelay, purgedUnarchived) => {
    const obstacle = join(await openDirectory(), 'archive')
    await writeFile(obstacle, 'a file in place of the directory')
    const options = {
      purgeGrace: 1_000,
      events: { timeout: '20d' as const },
      archive: { to: `file:${obstacle}`, maxPurgeDelay },
    }
    const world = new RegionWorld(calmPlan(['eu'], options))
    onTestFinished(() => world.kill())
    world.regions.get('eu')!.archive = archiveSink({ to: options.archive.to })
    world.start()
    await world.time.advance(1_000)
    const eu = world.openRegions[0]!.replica!
    const passing = (condition: () => unknown, what: string) =>
      until(() => world.time.advance(5_000).then(condition), what)
    await world.runUntilDone(eu.create({}, { idleTimeout: '9s' }))
    await world.time.advance(130_000)
    expect(eu.status()).toMatchObject({
      expired: 1,
      events: { archive: { purgeDelayMs: expect.closeTo(120_000, -3) } },
    })
    if (howLong.includes('room')) vi.spyOn(eu.runtime.store, 'isShortOfRoom', 'get').mockReturnValue(true)
    if (purgedUnarchived === 0) await rm(obstacle)
    await passing(() => eu.status().expired === 0, 'the purge')
    expect(eu.status().events).toMatchObject({
      archive: { purgedUnarchived },
      sinks: { archive: { delivered: 1 - purgedUnarchived } },
    })
    // The event is still in the journal.
    if (purgedUnarchived === 1) await rm(obstacle)
    await passing(() => eu.status().events!.archive!.purgeDelayMs === 0, 'the archive')
    expect(eu.status().events!.sinks.archive!.delivered).toBe(1)
    await world.close()
  },
)
