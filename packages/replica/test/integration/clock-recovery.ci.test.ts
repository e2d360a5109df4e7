/**
 * A clock that is corrected while a region runs: after the machine slept, or when network time arrives only after the
 * start.
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Clock, systemClock } from '@sojourn/core/internal'
import { openReplica } from '@sojourn/replica'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { until } from '#support/until.js'

const DAY = 86_400_000

const wallClock = () => {
  const off = { byMs: 0 }
  return { off, clock: { ...systemClock, now: () => systemClock.now() + off.byMs } }
}

let location: string
beforeAll(async () => {
  location = await mkdtemp(join(tmpdir(), 'sojourn-clock-'))
})
afterAll(() => rm(location, { recursive: true, force: true }))

it('after an hour of system sleep without peers, a new session gets its full idle timeout', async () => {
  const { off, clock } = wallClock()
  const peers = { us: null }
  await using eu = await openReplica({
    region: 'eu',
    location: ':memory:',
    peers,
    secret: 'a secret of tests',
    ports: { clock },
  })
  const faults: unknown[] = []
  eu.on('fault', (fault) => faults.push(fault))
  off.byMs = 3_600_000
  const { createdAt, expiresAt } = await eu.create({}, { idleTimeout: '30m' })
  expect(Math.abs(createdAt - clock.now())).toBeLessThan(10_000)
  expect(expiresAt - createdAt).toBe(1_800_000)
  expect(eu.status().clock).toEqual({ isTrusted: true, offBy: 0 })
  expect(faults).toEqual([])
})

it('a session that is used while the clock is days behind keeps its normal lifetime', async () => {
  const { off, clock } = wallClock()
  const open = () => openReplica({ region: 'eu', location, ports: { clock } })
  const ids: { [use: string]: string } = {}
  {
    await using eu = await open()
    for (const use of ['none', 'touch', 'update', 'shorter']) ids[use] = (await eu.create({}, { idleTimeout: '1d' })).id
  }
  off.byMs = -3 * DAY
  await using eu = await open()
  const { touch, update, shorter } = ids
  await eu.touch(touch!)
  await eu.update(update!, { n: 1 })
  await eu.touch(shorter!, { idleTimeout: '1h' })
  off.byMs = 0
  for (const [use, id] of Object.entries(ids)) expect(await eu.get(id), use).toBeDefined()
  off.byMs = 2 * 3_600_000
  expect(await eu.get(shorter!)).toBeUndefined()
})

const SECRET = 'the same secret in all regions of this test'

it.each([2, 400])('a logout everywhere from a clock %i days ahead ends no later login', async (days) => {
  const { off, clock } = wallClock()
  await using eu = await openReplica({ region: 'eu', location: ':memory:', secret: SECRET, ports: { clock } })
  off.byMs = days * DAY
  await eu.endSubject('ada')
  off.byMs = 0
  const { id } = await eu.create({}, { subject: 'ada' })
  expect(await eu.get(id)).toBeDefined()
  expect(await eu.endSubject('ada')).toMatchObject({ ended: 1 })
  expect(await eu.get(id)).toBeUndefined()
})

it.each([10 * 60_000, 3 * DAY])('logins from a clock %i ms ahead displace no later one', async (byMs) => {
  const { off, clock } = wallClock()
  const options = { location: ':memory:', secret: SECRET, ports: { clock }, session: { maxPerSubject: 2 } }
  await using eu = await openReplica({ region: 'eu', ...options })
  off.byMs = byMs
  const first = await eu.create({}, { subject: 'ada' })
  await eu.create({}, { subject: 'ada' })
  off.byMs = 0
  const { id } = await eu.create({}, { subject: 'ada' })
  await until(async () => (await eu.count()) === 2, 'the excess to end')
  expect([(await eu.get(id))?.id, await eu.get(first.id)]).toEqual([id, undefined])
})

it('a login that cannot outrank the previous one moves to a new handle', async () => {
  const { off, clock } = wallClock()
  await using eu = await openReplica({ region: 'eu', location: ':memory:', secret: SECRET, ports: { clock } })
  off.byMs = 3 * DAY
  const before = await eu.create({ cart: ['tea'] }, { subject: 'ada' })
  off.byMs = 0
  const after = await eu.elevate(before.id, { subject: 'ada' })
  expect([after.handle === before.handle, after.data, await eu.get(before.id)]).toEqual([false, before.data, undefined])
})

/** Returns two regions that are not peers yet, and a function that makes them dial. */
const twoRegions = async (clock: Clock) => {
  const common = { location: ':memory:', secret: SECRET }
  const eu = await openReplica({ ...common, region: 'eu', ports: { clock } })
  const us = await openReplica({ ...common, region: 'us', listen: { port: 0 }, peers: { eu: null } })
  onTestFinished(async () => void (await Promise.all([eu.close(), us.close()])))
  return { eu, us, link: () => eu.addPeer('us', `ws://127.0.0.1:${us.address!.port}`) }
}

it("a peer's logout everywhere ends a login from a clock that was days ahead", async () => {
  const { off, clock } = wallClock()
  const { eu, us, link } = await twoRegions(clock)
  off.byMs = 2 * DAY
  const { id } = await eu.create({}, { subject: 'ada' })
  off.byMs = 0
  expect(await eu.get(id)).toBeDefined()
  link()
  await us.endSubject('ada')
  await until(async () => (await eu.get(id)) === undefined, 'the login to end')
})

it('[CUT-1] a logout everywhere covers the logins of a peer that is refused for its later clock', async () => {
  const { off, clock } = wallClock()
  off.byMs = -600_000
  const { eu, us, link } = await twoRegions(clock)
  const { id } = await us.create({}, { subject: 'ada' })
  link()
  await until(() => eu.runtime.settings.ports.clock.timesAhead.length > 0, "the peer's time")
  await eu.endSubject('ada')
  off.byMs = 0
  await until(async () => (await us.get(id)) === undefined, 'the login to end')
})

it('a logout everywhere from a clock that is days behind its peer ends what it can, and fails', async () => {
  const { off, clock } = wallClock()
  const common = { location: ':memory:', secret: SECRET }
  await using us = await openReplica({ ...common, region: 'us', listen: { port: 0 }, peers: { eu: null } })
  const peers = { us: `ws://127.0.0.1:${us.address!.port}` }
  {
    await using eu = await openReplica({ ...common, region: 'eu', peers })
    await until(() => us.status().links.eu?.state === 'live' && eu.status().links.us?.state === 'live', 'the link')
  }
  const there = await us.create({}, { subject: 'ada' })
  off.byMs = -3 * DAY
  await using eu = await openReplica({ ...common, region: 'eu', peers, ports: { clock } })
  await until(() => !eu.status().clock.isTrusted, "the peer's time")
  expect(eu.status().clock.offBy / DAY).toBeCloseTo(-3)
  const here = await eu.create({}, { subject: 'ada' })
  await expect(eu.endSubject('ada')).rejects.toMatchObject({ code: 'CLOCK_UNTRUSTED', mayHaveApplied: true })
  expect(await eu.get(here.id)).toBeUndefined()
  // The region whose clock is right is not affected.
  await us.endSubject('bob')
  off.byMs = 0
  await eu.endSubject('ada')
  await until(async () => (await us.get(there.id)) === undefined, 'the login to end')
})
