/** Ending all sessions of a subject under difficult conditions: many sessions, wrong clocks, regions that lag. */
import type { StorageEngine } from '@sojourn/core'
import { sleep } from '@sojourn/core/internal'
import { openReplica } from '@sojourn/replica'
import { levelEngine } from '@sojourn/store'
import { afterEach, describe, expect, it } from 'vitest'
import { THREE } from '#support/regions/quorum.js'
import { closeOpened, HOUR, open, temporary } from '#support/regions/replica.js'
import { openRegions, steppedClock } from '#support/simulation/virtual-regions.js'
import { until } from '#support/until.js'

afterEach(closeOpened)

const subjectKey = 'a key for subjects, of the tests'

describe('logging out all sessions of a subject', () => {
  it('[CUT-1] a subject can log in 200 times in a row and end all its other sessions each time', async () => {
    const eu = await open({ subjectKey })
    let last = await eu.create({}, { subject: 'ada' })
    for (let n = 0; n < 200; n++) {
      const next = await eu.create({ n }, { subject: 'ada' })
      expect(await eu.endOthers(next.id)).toMatchObject({ ended: 1 })
      expect(await eu.isLive(last.handle)).toBe(false)
      last = next
    }
    expect(await eu.endSubject('ada')).toMatchObject({ ended: 1 })
    expect(await eu.get(last.id)).toBeUndefined()
  })
})

describe('wrong clocks', () => {
  for (const hours of [20, 30])
    it(`[CUT-1] a region that started ${hours} hours ahead does not date logins in the future once its clock is right`, async () => {
      const clock = steppedClock()
      let ahead = 0
      const wrong = { ...clock, now: () => clock.now() + ahead }
      const session = { maxPerSubject: 1, atLimit: 'endOldest' } as const
      await using regions = await openRegions(['eu', 'us'], { ports: { clock }, session })
      const { us } = regions
      await regions.cutAll()
      ahead = hours * HOUR
      const eu = await regions.reopen('eu', { ports: { clock: wrong } })
      const early = await eu.create({}, { subject: 'zoe' })
      ahead = 0
      regions.healAll()
      await until(() => eu.status().links.us!.state === 'live' && us.status().links.eu!.state === 'live', 'the links')

      const older = await eu.create({}, { subject: 'ada' })
      await until(() => us.isLive(older.handle), 'the login')
      clock.advance(1)
      const newer = await us.create({}, { subject: 'ada' })
      await until(
        async () => !(await us.isLive(older.handle)) && !(await eu.isLive(older.handle)),
        'the older login to go',
      )
      expect([await us.isLive(newer.handle), await eu.isLive(newer.handle)]).toEqual([true, true])

      await regions.cutAll()
      const made = await eu.create({}, { subject: 'bob' })
      clock.advance(1)
      await us.endSubject('bob')
      regions.healAll()
      await until(async () => !(await eu.isLive(made.handle)), 'the earlier session to end')

      // Sessions timestamped by the wrong clock end too, and later ones live.
      await eu.endSubject('zoe')
      expect(await eu.get(early.id)).toBeUndefined()
      const again = await eu.create({}, { subject: 'zoe' })
      await until(() => us.isLive(again.handle), 'a login after it')
    })
})

describe('sessions that have not replicated yet', () => {
  it('[END-1] a session that a region ended before receiving it stays ended, even if a login elsewhere extends its lifetime', async () => {
    const clock = steppedClock()
    const session = { idleTimeout: '10h', maxLifetime: '10h' } as const
    await using regions = await openRegions(['eu', 'us'], { ports: { clock }, session, purgeGrace: '1s' })
    const { us } = regions
    await regions.cutAll()
    const { id } = await us.create({})
    await regions.eu.end(id)
    clock.advance(9 * HOUR)
    const prolonged = await us.elevate(id, { subject: 'ada' })
    clock.advance(1.5 * HOUR)
    // The cutoff is on disk, so its processing resumes after a restart.
    const eu = await regions.reopen('eu')
    regions.healAll()
    await regions.settled()
    expect([await us.get(prolonged.id), await eu.get(prolonged.id)]).toEqual([undefined, undefined])
  })
})

describe('majority reads', () => {
  it('[QUO-3] a majority read never returns a session whose subject a majority has ended, even if only the reader has it', async () => {
    const clock = steppedClock()
    await using regions = await openRegions(THREE, { subjectKey, consistency: { timeout: '5s' }, ports: { clock } })
    const { eu, us, ap } = regions
    for (let round = 0; round < 3; round++) {
      await regions.cutOff('ap')
      const { id } = await ap.create({}, { subject: 'ada' })
      // All of this arrives before the cutoff.
      for (let n = 0; n < 100; n++) await us.create({ text: 'x'.repeat(50_000) })
      clock.advance(1)
      await eu.endSubject('ada', { write: 'majority' })
      regions.heal('us', 'ap')
      await until(() => ap.status().links.us!.state !== 'down', 'the link')
      const shown = await ap.get(id, { read: 'majority' }).catch((error: { code: string }) => error.code)
      expect([undefined, 'QUORUM_UNMET']).toContain(shown)
      regions.healAll()
      await regions.settled()
    }
  })
})

describe('the session limit', () => {
  it('only one of several concurrent logins succeeds if the subject has room for one more session', async () => {
    await using eu = await openReplica({
      region: 'eu',
      location: ':memory:',
      subjectKey,
      session: { maxPerSubject: 2, atLimit: 'refuse' },
    })
    await eu.create({}, { subject: 'ada' })
    const outcomes = await Promise.allSettled([1, 2, 3].map((n) => eu.create({ n }, { subject: 'ada' })))
    expect(outcomes.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'rejected'])
    const { value } = outcomes[0] as PromiseFulfilledResult<{ id: string }>
    expect(await eu.get(value.id)).toBeDefined()
  })
})

it('[CUT-1] an earlier endSubject causes no extra storage reads when a later session of that subject is used', async () => {
  const location = await temporary()
  const before = await open({ location, subjectKey })
  await before.endSubject('ada')
  const made = await Promise.all(Array.from({ length: 200 }, () => before.create({}, { subject: 'ada' })))
  await before.close()
  let reads = 0
  const engine: StorageEngine = {
    async open(...place) {
      const { journal, rows, close } = await levelEngine.open(...place)
      const get = (key: Uint8Array) => {
        reads++
        return rows.get(key)
      }
      return { journal, rows: { get, write: (...args) => rows.write(...args), scan: () => rows.scan() }, close }
    },
  }
  const eu = await open({ location, subjectKey, ports: { storage: engine }, limits: { maxCacheEntries: 10 } })
  await until(
    () => [...eu.runtime.store.index.unappliedCutoffKeys()].length === 0,
    'what the last process may have left',
  )
  reads = 0
  await eu.touch(made[0]!.id, { idleTimeout: '1h' })
  for (let turn = 0; turn < 20; turn++) await new Promise((resolve) => setImmediate(resolve))
  expect(reads).toBeLessThan(10)
})

describe.each(['refuse', 'endOldest'] as const)('a login of a peer exceeds the limit, with atLimit: %s', (atLimit) => {
  /** Returns regions that have just learned of each other's login. */
  const withTwoLogins = async () => {
    const regions = await openRegions(['eu', 'us'], { subjectKey, session: { maxPerSubject: 1, atLimit } })
    await regions.cutOff('us')
    const first = await regions.eu.create({}, { subject: 'ada' })
    const wait = (ms: number) => sleep(regions.eu.runtime.settings.ports.clock, ms)
    await wait(10)
    const second = await regions.us.create({}, { subject: 'ada' })
    regions.healAll()
    while (!(await regions.eu.isLive(second.handle)) || !(await regions.us.isLive(first.handle))) await wait(1)
    const [allowed, excess] = atLimit === 'refuse' ? [first, second] : [second, first]
    return Object.assign(regions, { allowed, excess, wait })
  }

  it('no session is displaced if a logout follows within a second', async () => {
    await using regions = await withTwoLogins()
    await regions.wait(500)
    await regions.eu.end(regions.allowed.id)
    await regions.wait(3_000)
    for (const replica of regions.all) expect(await replica.isLive(regions.excess.handle)).toBe(true)
  })

  it('the excess session is ended even if the region restarts within that second', async () => {
    await using regions = await withTwoLogins()
    await regions.cutOff('us')
    await regions.reopen('eu')
    await regions.wait(5_000)
    for (const replica of regions.all) {
      expect(await replica.isLive(regions.excess.handle)).toBe(false)
      expect(await replica.isLive(regions.allowed.handle)).toBe(true)
    }
  })
})
