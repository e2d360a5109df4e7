/** The storage of frameworks that choose the keys of their sessions: `sojourn/unstorage` and `sojourn/better-auth`. */

import { secondaryStorage } from 'sojourn/better-auth'
import { sojournDriver } from 'sojourn/unstorage'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { regionOfTest } from '#support/adapters/session-app.js'
import { openRegions, steppedClock } from '#support/regions/region.js'
import { until } from '#support/until.js'

const MINUTE_MS = 60_000

describe('key-value storage in two regions', () => {
  const clock = steppedClock()
  let regions: Awaited<ReturnType<typeof openRegions<'eu' | 'us'>>>
  beforeAll(async () => {
    regions = await openRegions(['eu', 'us'], { ports: { clock }, session: { idleTimeout: '30m' } })
  })
  afterAll(() => regions?.close())

  const holdersOf = async (subject: string) => {
    let count = 0
    for await (const _ of regions.eu.sessionsOf(subject)) count++
    return count
  }

  /** The calls of Better Auth for one user, in its order. `before` is the list that the request has read. */
  const userOf = (userId: string, region: 'eu' | 'us' = 'eu') => {
    const storage = secondaryStorage({ sessions: regions[region] })
    const key = `active-sessions-${userId}`
    const tokenOf = (name: string) => (userId + name).padEnd(32, '0')
    const read = async (): Promise<{ token: string }[]> => JSON.parse((await storage.get(key)) ?? '[]')
    return {
      read,
      names: async () => (await read()).map(({ token }) => token[userId.length]).sort(),
      list: (name: string, before: object[], ttl = 600) =>
        storage.set(
          key,
          JSON.stringify([...before, { token: tokenOf(name), expiresAt: clock.now() + ttl * 1_000 }]),
          ttl,
        ),
      store: (name: string) => storage.set(tokenOf(name), JSON.stringify({ session: { userId } }), 600),
      async logOutLast(name: string) {
        await storage.delete(key)
        await storage.delete(tokenOf(name))
      },
    }
  }

  it("Better Auth's session list has all concurrent first logins, also from two regions", async () => {
    const [eu, us] = [userOf('bob'), userOf('bob', 'us')]
    await regions.cut('eu', 'us')
    await Promise.all([eu.list('a', []), eu.list('b', []), us.list('c', [])])
    regions.heal('eu', 'us')
    for (const { names } of [eu, us]) await until(async () => (await names()).join('') === 'abc', 'all logins')
  })

  it("Better Auth's session list keeps a login whose session is not stored yet, until its ttl ends", async () => {
    const user = userOf('cyd')
    await user.list('a', [], 600)
    await user.list('b', [], 60)
    expect(await user.names()).toEqual(['a', 'b'])
    clock.advance(2 * MINUTE_MS)
    expect(await user.names()).toEqual(['a'])
  })

  it("Better Auth's session list shows a renewed login once, and keeps a login that overlaps the last logout", async () => {
    const user = userOf('dan')
    await user.list('a', [], 60)
    await user.store('a')
    await user.list('a', [], 600)
    expect(await holdersOf('better-auth:active-sessions-dan')).toBe(1)
    const before = await user.read()
    await user.list('b', before)
    await user.logOutLast('a')
    await user.list('c', before)
    expect(await user.names()).toEqual(['b', 'c'])
  })

  it('a key can be set again after it was deleted or has expired', async () => {
    const driver = sojournDriver({ sessions: regions.eu, ttl: 600 })
    await driver.setItem('again', '1')
    await driver.removeItem('again')
    expect(await driver.getItem('again')).toBe(null)
    await driver.setItem('again', '2', { ttl: 60 })
    expect(await driver.getItem('again')).toBe('2')
    clock.advance(2 * MINUTE_MS)
    expect(await driver.hasItem('again')).toBe(false)
    await driver.setItem('again', '3')
    expect(await driver.getItem('again')).toBe('3')
  })

  it('a value lives for its ttl, and a session without a ttl lives for as long as it is used', async () => {
    const driver = sojournDriver({ sessions: regions.eu, deletedFor: '1m' })
    await Promise.all([driver.setItem('used', '1'), driver.setItem('timed', '1', { ttl: 45 * 60 })])
    for (const timed of ['1', '1', null]) {
      clock.advance(20 * MINUTE_MS)
      expect([await driver.getItem('used'), await driver.getItem('timed')]).toEqual(['1', timed])
    }
  })

  it('of two objects that regions set, the later one stays whole, and a delete wins over a change', async () => {
    const [eu, us] = [
      sojournDriver({ sessions: regions.eu, ttl: 600 }),
      sojournDriver({ sessions: regions.us, ttl: 600 }),
    ]
    for (const key of ['object', 'gone']) await eu.setItem(key, '{"a":0,"b":0}')
    await until(async () => (await us.hasItem('object')) && (await us.hasItem('gone')), 'the values in us')
    await regions.cut('eu', 'us')
    await eu.setItem('object', '{"a":1,"b":0}')
    clock.advance(1_000)
    await us.setItem('object', '{"a":0,"b":1}')
    await Promise.all([eu.removeItem('gone'), us.setItem('gone', '{"a":0,"b":1}')])
    regions.heal('eu', 'us')
    for (const each of [eu, us]) {
      await until(async () => (await each.getItem('object')) === '{"a":0,"b":1}', 'the later value')
      await until(async () => !(await each.hasItem('gone')), 'the delete')
    }
  })

  it('concurrent writes to a key leave one whole value, and the losing value never reappears', async () => {
    const driver = sojournDriver({ sessions: regions.eu, ttl: 600 })
    const write = (values: string[]) => Promise.all(values.map((value) => driver.setItem('whole', value)))
    await write(['{"a":0,"b":0}', '{"a":0,"b":0}'])
    expect(await holdersOf('unstorage:whole')).toBe(1)
    const values = ['{"a":1,"b":0}', '{"a":0,"b":1}']
    await write(values)
    expect(values).toContain(await driver.getItem('whole'))
  })

  it('a key that two regions create concurrently is returned by getAndDelete only once', async () => {
    const [eu, us] = [secondaryStorage({ sessions: regions.eu }), secondaryStorage({ sessions: regions.us })]
    await regions.cut('eu', 'us')
    await Promise.all([eu.set('code', 'eu', 60), us.set('code', 'us', 60)])
    regions.heal('eu', 'us')
    await regions.settled()
    expect(await eu.getAndDelete('code')).not.toBe(null)
    expect(await eu.getAndDelete('code')).toBe(null)
  })

  it('a delete wins over a concurrent write, however their steps interleave', async () => {
    const driver = sojournDriver({ sessions: regions.eu, deletedFor: '1m' })
    for (let turns = 0; turns < 12; turns++) {
      const key = `beside-${turns}`
      await driver.setItem(key, '{"user":"ada"}')
      const removed = driver.removeItem(key)
      for (let turn = 0; turn < turns; turn++) await new Promise(setImmediate)
      await Promise.all([removed, driver.setItem(key, '{"user":"ada","late":1}')])
      expect(await driver.getItem(key)).toBe(null)
    }
  })

  it('a key stays deleted for deletedFor, so that a slow request cannot undo a logout', async () => {
    const driver = sojournDriver({ sessions: regions.eu, deletedFor: '1m' })
    await driver.setItem('slow', '{"user":"ada"}')
    await driver.removeItem('slow')
    await driver.setItem('slow', '{"user":"ada","late":1}')
    expect(await driver.getItem('slow')).toBe(null)
    clock.advance(MINUTE_MS)
    await driver.setItem('slow', '{}')
    expect(await driver.getItem('slow')).toBe('{}')
  })

  it('keys can be listed only with the option `listed`', async () => {
    const driver = sojournDriver({ sessions: regions.eu, base: 'cache', listed: true, ttl: 600 })
    for (const key of ['a:1', 'a:2', 'b:1']) await driver.setItem(key, '1')
    expect((await driver.getKeys('a:')).sort()).toEqual(['a:1', 'a:2'])
    await expect(sojournDriver({ sessions: regions.eu }).getKeys('')).rejects.toMatchObject({ code: 'INVALID_OPTION' })
  })

  it('only one of several callers gets a value from getAndDelete, and concurrent increments add up', async () => {
    const storage = secondaryStorage({ sessions: regions.eu })
    await storage.set('once', 'code', 60)
    const taken = await Promise.all([1, 2, 3].map(() => storage.getAndDelete('once')))
    expect(taken.filter((value) => value !== null)).toEqual(['code'])
    const counts = await Promise.all([1, 2, 3].map(() => storage.increment('requests', 600)))
    expect(counts.sort()).toEqual([1, 2, 3])
  })

  it("Better Auth's storage keeps concurrent logins, and a deleted session stays deleted", async () => {
    const storage = secondaryStorage({ sessions: regions.eu })
    const expiresAt = clock.now() + 10 * MINUTE_MS
    const [first, phone, laptop] = ['a', 'b', 'c'].map((letter) => ({ token: letter.repeat(32), expiresAt }))
    const logIn = async (session: object, list: object[]) => {
      await storage.set('active-sessions-ada', JSON.stringify([...list, session]), 600)
      await storage.set((session as { token: string }).token, '{}', 600)
    }
    await logIn(first!, [])
    await Promise.all([phone!, laptop!].map((session) => logIn(session, [first!])))
    expect(JSON.parse((await storage.get('active-sessions-ada'))!)).toEqual([first, phone, laptop])
    await storage.delete(phone!.token)
    await storage.set(phone!.token, '{"late":1}', 600)
    expect(await storage.get(phone!.token)).toBe(null)
  })
})

describe('a sign-out of Better Auth', () => {
  const [token, value] = ['t'.repeat(32), JSON.stringify({ session: { userId: 'ada' } })]

  it.each(['is on its way', 'is being refreshed'])('holds for a session that %s in another region', async (state) => {
    const clock = steppedClock()
    const regions = await openRegions(['eu', 'us'], { ports: { clock }, session: { maxLifetime: '1h' } })
    onTestFinished(() => regions.close())
    const [eu, us] = [secondaryStorage({ sessions: regions.eu }), secondaryStorage({ sessions: regions.us })]
    if (state === 'is being refreshed') {
      await us.set(token, value, 3_600)
      await until(() => eu.get(token), 'the login')
      clock.advance(1_000)
    }
    await Promise.all([us.set(token, value, 3_600), eu.delete(token)])
    await Promise.all([regions.us.create({}, { write: 'all' }), regions.eu.create({}, { write: 'all' })])
    clock.advance(2 * MINUTE_MS)
    expect([await eu.get(token), await us.get(token)]).toEqual([null, null])
  })

  it('finds a session whose user has half of an emoji in the name', async () => {
    const storage = secondaryStorage({ sessions: (await regionOfTest()).sessions })
    const cut = JSON.stringify({ user: { name: '😀'.slice(0, 1) } })
    await storage.set(token, cut, 60)
    expect(await storage.getAndDelete(token)).toBe(cut)
  })
})

describe("the lifetime of Better Auth's values", () => {
  it('a rate limit starts over after each endAll', async () => {
    const { sessions, clock } = await regionOfTest()
    const count = () => secondaryStorage({ sessions }).increment('sign-in', 2_000_000)
    for (let round = 0; round < 3; round++) {
      expect([await count(), await count()]).toEqual([1, 2])
      await sessions.endAll()
      clock.advance(MINUTE_MS)
    }
  })
})
