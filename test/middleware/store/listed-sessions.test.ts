/** Apps that end or change the sessions which `store.all()` lists. */
import type { AnyData } from '@sojourn/core'
import { SojournStore } from '@sojourn/middleware/express'
import { secondaryStorage } from 'sojourn/better-auth'
import { sojournDriver } from 'sojourn/unstorage'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { closeOpened, regionsOf } from '#support/adapters/express-app.js'
import { refuses } from '#support/regions/replica.js'
import { until } from '#support/until.js'

afterEach(closeOpened)

const logged = vi.fn()
beforeEach(() => {
  const spy = vi.spyOn(console, 'error').mockImplementation(logged.mockClear())
  return () => spy.mockRestore()
})

const sessionOf = (fields: object): AnyData => ({ cookie: { originalMaxAge: 600_000 }, ...fields })

/** Lists these sessions with a store that has not seen their ids. */
const list = async (entries: Record<string, object> = { a: { user: 'ada' }, b: { user: 'bob' } }) => {
  const { eu } = await regionsOf(['eu'])
  const other = new SojournStore({ sessions: eu })
  for (const [id, fields] of Object.entries(entries)) await other.set(id, sessionOf(fields))
  const store = new SojournStore({ sessions: eu })
  return { store, other, listed: (await store.all()) as AnyData[] }
}

it('ids() returns the ids that all() shows', async () => {
  const { store, listed } = await list()
  const ids = await new Promise((resolve) => store.ids((_, result) => resolve(result)))
  expect([ids, listed.length]).toEqual([listed.map(({ id }) => id), 2])
})

it('all(), ids() and clear() leave out the values of unstorage and Better Auth, and the keys of the endpoints', async () => {
  const { eu } = await regionsOf(['eu'], { subjectKey: 'names the keys of these tests' })
  const [driver, storage] = [
    sojournDriver({ sessions: eu, ttl: 60, deletedFor: '1h' }),
    secondaryStorage({ sessions: eu }),
  ]
  for (const key of ['kept', 'deleted']) await driver.setItem(key, '{"page":1}')
  await driver.removeItem('deleted')
  await storage.increment('attempts', 60)
  const key = await eu.create({ $db: 0, value: 'cached' })
  const store = new SojournStore({ sessions: eu })
  const many = Array.from({ length: 600 }, (_, at) => store.set(`visitor-${at}`, sessionOf({})))
  await Promise.all([...many, store.set('of-koa', { isTimed: true, user: 'ada' } as AnyData)])
  expect([(await store.all()).length, (await store.ids()).length]).toEqual([601, 601])

  await store.clear()
  await driver.setItem('deleted', '{"page":2}')
  expect([await store.all(), await store.get('of-koa')]).toEqual([[], null])
  expect([await driver.getItem('kept'), await driver.getItem('deleted')]).toEqual(['{"page":1}', null])
  expect([await storage.increment('attempts', 60), await eu.isLive(key.handle)]).toEqual([2, true])
})

describe('the id of a listed session', () => {
  it('ends that session, also in another instance of the app', async () => {
    const { store, other, listed } = await list()
    await other.destroy(listed.find(({ user }) => user === 'bob').id)
    expect([(await store.get('a'))?.user, await store.get('b')]).toEqual(['ada', null])
  })

  it('opens and creates nothing, and ends nothing as a cookie of koa-session', async () => {
    const {
      store,
      listed: [session],
    } = await list()
    await refuses(store.get(session.id), 'INVALID_OPTION')
    expect(await store.get(session.id, 600_000, { ctx: {} })).toBeNull()
    for (const call of ['set', 'touch'] as const) await refuses(store[call](session.id, session), 'INVALID_OPTION')
    await store.destroy(session.id, { ctx: {} })
    expect(await store.length()).toBe(2)
  })

  it.each(['set', 'touch'])('is logged, and causes no crash, if the app ignores the result of %s', async (name) => {
    const { store, listed } = await list()
    Reflect.get(store, name).call(store, listed[0].id, { ...listed[0], role: 'editor' })
    await until(() => logged.mock.calls.length > 0, 'the error')
    expect(String(logged.mock.calls)).toContain('updateHandle')
  })

  it('is not enumerable until the app assigns it', async () => {
    const [session] = (await list()).listed
    expect(Object.keys(session)).toEqual(['cookie', 'user'])
    session.id = 7
    expect({ ...session }.id).toBe(7)
  })

  it("gives way to the app's own field, even in sessions without it", async () => {
    const { listed } = await list({ a: { id: 7 }, b: {} })
    expect(listed.map(({ id }) => id).sort()).toEqual([7, undefined])
  })
})

describe('a position in the list', () => {
  it('is refused as an id, but a larger number is not', async () => {
    const { store, listed } = await list()
    for (const [position, session] of Object.entries(listed)) {
      for (const saved of [session, { ...session, role: 'reader' }])
        await refuses(store.set(position, saved), 'INVALID_OPTION')
      await refuses(store.destroy(position), 'INVALID_OPTION')
    }
    await store.destroy('2')
    expect(await store.length()).toBe(2)
  })

  it.each(['destroy', 'set', 'touch'])(
    'is logged, and causes no crash, if the app ignores the result of %s',
    async (name) => {
      const { store, listed } = await list()
      Reflect.get(store, name).call(store, '0', name === 'destroy' ? undefined : listed[0])
      await until(() => logged.mock.calls.length > 0, 'the error')
      expect(String(logged.mock.calls)).toContain('updateHandle')
    },
  )

  it('is a valid id if another instance has since stored it', async () => {
    const { store, other } = await list()
    await other.set('1', sessionOf({}))
    await store.destroy('1')
    expect(await other.get('1')).toBeNull()
  })

  it('is refused for a deep copy, except from koa-session', async () => {
    const { store, listed } = await list()
    for (const copy of [structuredClone(listed[0]), { user: 'ada' }])
      await refuses(store.set('0', copy), 'INVALID_OPTION')
    expect(await store.length()).toBe(2)
    await store.set('1', { user: 'eve' } as AnyData, 600_000, { ctx: {} })
    expect(await store.length()).toBe(3)
  })

  it.each(['0', '500'])('is a valid id in an app that has the id %s', async (id) => {
    const { store, listed } = await list({ [id]: { user: 'ada' } })
    await store.set(id, listed[0])
    const second = await list({ [id]: {}, a: {}, b: {} })
    await second.store.destroy('1')
    await second.store.set('2', sessionOf({}))
    expect(await second.store.length()).toBe(4)
  })
})
