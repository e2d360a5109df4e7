/** A stored object is copied when the app first reads it. The session must still behave like a plain object. */
import { inspect } from 'node:util'
import type { AnyData } from '@sojourn/core'
import { type MiddlewareCarrier, SessionMiddleware } from '@sojourn/middleware'
import { afterEach, describe, expect, it } from 'vitest'
import { CONTRACT_OPTIONS } from '#support/adapters/contract.js'
import { Opened } from '#support/regions/serve.js'

const opened = new Opened()
afterEach(() => opened.close())

const stored = () => ({ cart: [{ sku: 'tea' }], profile: { name: 'Ada' }, seenAt: new Date(7), views: 1 })

const deepProxy = (object: object): AnyData =>
  new Proxy(object, {
    get(target, key, receiver) {
      const value = Reflect.get(target, key, receiver)
      return typeof value === 'object' && value !== null ? deepProxy(value) : value
    },
  })

/** Leaves symbols out, as merge-descriptors does. */
const withDescriptorsOf = (object: object): AnyData =>
  Object.create(null, Object.fromEntries(Object.entries(Object.getOwnPropertyDescriptors(object))))

describe.each(['the owner', 'a client'])('unread fields in %s', (place) => {
  /** Returns a function that makes a request with a stored session. */
  const browser = async (merge: string[] = []) => {
    const { replica, url } = await opened.serve()
    const sessions = place === 'a client' ? await opened.connect({ url }) : replica
    const middleware = new SessionMiddleware({ sessions, cookie: CONTRACT_OPTIONS.cookie, merge })
    let cookie = ''
    const request = async (use: (session: AnyData, visit: MiddlewareCarrier) => unknown) => {
      const visit = await middleware.open({ method: 'GET', headers: { cookie } })
      const result = await use(visit.session, visit)
      cookie =
        (await visit.close()).find((line) => line.startsWith(`${middleware.cookieName}=`))?.split(';')[0] ?? cookie
      return result
    }
    await request((session) => Object.assign(session, stored()))
    return request
  }

  it.each<[string, (session: AnyData) => unknown]>([
    ['is deleted', (session) => delete session.cart],
    ['is deleted and added again', (session) => delete session.cart && Object.assign(session, { cart: [] })],
    ['is assigned', (session) => Object.assign(session, { cart: null, profile: { name: 'Bo' } })],
    ['moves to another key', (session) => Object.assign(session, { cart: session.profile, profile: session.cart })],
    ['is changed through a proxy', (session) => new Proxy(session, {}).cart.pop()],
    ['is changed through a deep proxy', (session) => deepProxy(session).cart.pop()],
    ['is assigned through a proxy', (session) => Object.assign(deepProxy(session), { cart: [] })],
    ['is assigned in a copy of its descriptor', (session) => Object.assign(withDescriptorsOf(session), { cart: [] })],
    ['is assigned in a derived object', (session) => Object.assign(Object.create(session), { cart: [] })],
    ['is changed in a frozen session', (session) => Object.freeze(session).cart.pop()],
    ['is changed through a copy of the session', (session) => ({ ...session }).cart.pop()],
    ['is redefined', (session) => Object.defineProperty(session, 'cart', { value: [1] })],
    ['is a date that is changed in place', (session) => session.seenAt.setTime(9)],
  ])('a field that %s is saved as with a plain object', async (_, change) => {
    const [request, expected] = [await browser(), stored()]
    change(expected)
    await request(change)
    expect(await request((session) => ({ ...session }))).toStrictEqual({ ...expected })
  })

  it('[WEB-6] a session that the app has frozen can be destroyed', async () => {
    const request = await browser()
    await request((session) => Object.freeze(session).destroy())
    expect(await request((session) => ({ ...session }))).toEqual({})
  })

  it('reading a clone from before a reload changes nothing in the session', async () => {
    const request = await browser()
    await request(async (session, visit) => {
      const clone = withDescriptorsOf(session)
      await request(({ cart }) => cart.pop())
      await visit.reload()
      expect(clone.cart).toEqual(stored().cart)
    })
    expect(await request(({ cart }) => cart)).toEqual([])
  })

  it('a session that takes no new fields keeps its data in a reload', async () => {
    const request = await browser()
    await request((session, visit) => Object.preventExtensions(session) && visit.reload())
    expect(await request((session) => ({ ...session }))).toEqual(stored())
  })

  it('a date that a request changes without saving reaches no other request', async () => {
    const request = await browser()
    await request(async ({ seenAt }) => {
      seenAt.setTime(9)
      expect(await request((other) => other.seenAt)).toEqual(new Date(7))
    })
  })

  it.each([1, 2, 3])('an array that is first read after %i saves still merges', async (saves) => {
    const request = await browser(['/cart'])
    await request(async (session) => {
      for (let save = 0; save < saves; save++) await Object.assign(session, { views: save + 2 }).save()
      await request(({ cart }) => cart.push({ sku: 'pot' }))
      session.cart.push({ sku: 'cup' })
    })
    expect(await request(({ cart }) => cart.map(({ sku }: AnyData) => sku))).toEqual(['tea', 'pot', 'cup'])
  })

  it('console.log, a spread and the descriptors show the values', async () => {
    const request = await browser()
    expect(await request((session) => inspect(session))).toBe(inspect(stored()))
    expect(await request((session) => structuredClone({ ...session }))).toEqual(stored())
    expect(await request(withDescriptorsOf)).toEqual(stored())
  })
})
