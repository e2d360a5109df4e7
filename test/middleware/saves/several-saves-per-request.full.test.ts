/** Requests that save, reload and lock several times, beside the same handlers on express-session's memory store. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { createServer } from 'node:http'
import type { AnyData, SessionApi } from '@sojourn/core'
import express from 'express'
import expressSession from 'express-session'
import * as fc from 'fast-check'
import { SojournStore, withLock } from 'sojourn'
import { session } from 'sojourn/express'
import { afterEach, describe, expect, it, onTestFinished } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { Browser } from '#support/adapters/browser.js'
import { CONTRACT_OPTIONS } from '#support/adapters/contract.js'
import { Opened } from '#support/regions/serve.js'
import { runs } from '#support/runs.js'

const opened = new Opened()
afterEach(() => opened.close())

const line = (n: number) => ({ sku: n % 2 ? 'tea' : 'cup', count: 1, tags: [] })
const at = (array: AnyData, n: number) => array[n % array.length] ?? line(n)

/** Items are often equal, so only their identity tells them apart. */
const EDITS: Record<string, (data: AnyData, n: number) => unknown> = {
  push: ({ cart }, n) => cart.push(line(n)),
  unshift: ({ cart }, n) => cart.unshift(line(n)),
  shift: ({ cart }) => cart.shift(),
  splice: ({ cart }, n) => cart.splice(n, 1),
  rotate: ({ cart }) => cart.length > 0 && cart.push(cart.shift()),
  count: ({ cart }, n) => at(cart, n).count++,
  note: ({ cart }, n) => Object.assign(at(cart, n), { note: n }),
  tag: ({ cart }, n) => at(cart, n).tags.push('gift'),
  copy: (data) => Object.assign(data, { cart: data.cart.map((item: object) => ({ ...item })) }),
  filter: (data, n) => Object.assign(data, { cart: data.cart.filter((_: object, index: number) => index !== n) }),
  grant: ({ roles }, n) => roles.push(`role ${n % 2}`),
  revoke: ({ roles }, n) => roles.splice(n, 1),
  rename: ({ roles }, n) => roles.splice(n, 1, 'renamed'),
  view: ({ stats }) => stats.views++,
  'assign stats': (data) => Object.assign(data, { stats: { ...data.stats } }),
}
const steps = fc.array(
  fc.tuple(
    fc.constantFrom(...Object.keys(EDITS)),
    fc.nat(3),
    fc.constantFrom('nothing', 'save', 'save', 'reload', 'lock'),
  ),
  { minLength: 2, maxLength: 5 },
)
const start = () => ({ cart: [1, 1, 1, 0].map(line), roles: ['role 0', 'role 1', 'role 0'], stats: { views: 0 } })

const called = (held: AnyData, name: string) =>
  new Promise<void>((resolve, reject) => held[name]((error: unknown) => (error ? reject(error) : resolve())))

/** Serves handlers that the test passes in. Returns a function that opens a new browser. */
const site = async (middleware: AnyData) => {
  const handlers: ((request: AnyData) => unknown)[] = []
  const app = express().use(middleware)
  app.get('/:index', async (request, response) =>
    response.json((await handlers[Number(request.params.index)]!(request)) ?? null),
  )
  const { url, stop } = await serving(createServer(app).listen(0, '127.0.0.1'))
  onTestFinished(async () => void (await stop()))
  return () => {
    const browser = new Browser()
    return (handler: (request: AnyData) => unknown) => browser.json('GET', `${url}/${handlers.push(handler) - 1}`)
  }
}
type Visit = ReturnType<Awaited<ReturnType<typeof site>>>
const dataOf = (visit: Visit) => visit(({ session: { cart, roles, stats } }) => ({ cart, roles, stats }))

const onStore = (store?: SojournStore) =>
  expressSession({ ...(store && { store }), secret: 'a secret', resave: false, saveUninitialized: false })
const MOUNTS: Record<string, (sessions: SessionApi, options: object) => unknown> = {
  session: (sessions, options) => session({ sessions, cookie: CONTRACT_OPTIONS.cookie, ...options }),
  SojournStore: (sessions, options) => onStore(new SojournStore({ sessions, ...options })),
}
const COUNTERS = ['/cart/*/count', '/stats/views']

describe.each(Object.entries(MOUNTS))('%s', (_, mount) => {
  describe.each(['the owner', 'a client'])('in %s', (place) => {
    const open = async (options: object) => {
      const { replica, url } = await opened.serve()
      const conflicts: unknown[] = []
      replica.on('conflict', (conflict) => conflicts.push(conflict))
      const newBrowser = await site(mount(place === 'a client' ? await opened.connect({ url }) : replica, options))
      return { newBrowser, conflicts }
    }

    it.each([{}, { counters: COUNTERS }, { merge: ['/cart', '/roles'] }, { merge: [''], counters: COUNTERS }])(
      'without overlap, several saves give what express-session gives: %j',
      async (options) => {
        const [{ newBrowser, conflicts }, newReference] = [await open(options), await site(onStore())]
        const property = fc.property(fc.array(steps, { minLength: 1, maxLength: 2 }), async (requests) => {
          const play = async (visit: Visit, lock: (held: object, work: () => unknown) => unknown) => {
            await visit((request) => void Object.assign(request.session, start()))
            for (const plan of requests)
              await visit(async (request) => {
                for (const [name, n, then] of plan) {
                  const edit = () => EDITS[name]!(request.session, n)
                  if (then === 'lock') await lock(request.session, edit)
                  else edit()
                  if (then === 'save' || then === 'reload') await called(request.session, 'save')
                  if (then === 'reload') await called(request.session, 'reload')
                }
              })
            return dataOf(visit)
          }
          expect(await play(newBrowser(), withLock)).toEqual(await play(newReference(), (_, work) => work()))
          expect(conflicts).toEqual([])
        })
        await fc.assert(property, { numRuns: runs(50) })
      },
    )

    it('several saves follow their items while other requests add to the array', async () => {
      const { newBrowser } = await open({ merge: ['/cart'], counters: COUNTERS })
      const property = fc.property(steps, async (plan) => {
        const [visit, expected] = [newBrowser(), start()]
        await visit((request) => void Object.assign(request.session, start()))
        await visit(async (request) => {
          // A copy of an item is another item, which the request's next edit would have to guess.
          for (const [name, n] of plan.filter(([name]) => name !== 'copy')) {
            await visit(({ session: { cart } }) => cart.unshift({ sku: 'other' }))
            for (const data of [request.session, expected]) EDITS[name]!(data, n)
            await called(request.session, 'save')
          }
        })
        const { cart } = (await dataOf(visit)) as AnyData
        expect(cart.filter(({ sku }: AnyData) => sku !== 'other')).toEqual(expected.cart)
        expect(cart).toHaveLength(expected.cart.length + plan.filter(([name]) => name !== 'copy').length)
      })
      await fc.assert(property, { numRuns: runs(50) })
    })

    it('[WEB-3] a login merges with another request as any other save does, whichever way changes the id', async () => {
      const { replica, url } = await opened.serve({ region: { subjectKey: 'names the users of several saves' } })
      const options = { merge: [''], counters: COUNTERS, subject: (data: AnyData) => data.user }
      const newBrowser = await site(mount(place === 'a client' ? await opened.connect({ url }) : replica, options))
      // A new document knows no ids of the old one's items, so they must differ.
      const distinct = () => ({ ...start(), cart: [2, 3, 4].map((sku) => ({ ...line(0), sku })), roles: ['a', 'b'] })
      const edit = fc.tuple(fc.constantFrom('push', 'unshift', 'shift', 'splice', 'grant', 'revoke', 'view'), fc.nat(1))
      const property = fc.property(edit, edit, async (own, other) => {
        const play = async (logIn: (held: AnyData) => unknown) => {
          const visit = newBrowser()
          await visit((request) => void Object.assign(request.session, distinct()))
          await visit(async (request) => {
            await visit((second) => void EDITS[other[0]]!(second.session, other[1]))
            EDITS[own[0]]!(request.session, own[1])
            logIn(request.session)
          })
          const { cart, roles, stats } = (await dataOf(visit)) as AnyData
          return [cart.map(({ sku }: AnyData) => sku).sort(), roles.sort(), stats]
        }
        expect(await play((held) => Object.assign(held, { user: 'ada' }).id)).toEqual(await play(() => {}))
      })
      await fc.assert(property, { numRuns: runs(150) })
    })

    it.each([false, true])(
      'a string that takes the place of a removed one stays (saved first: %s)',
      async (isFirst) => {
        const visit = (await open({ merge: ['/roles'] })).newBrowser()
        await visit((request) => void Object.assign(request.session, { roles: ['reader', 'trial'] }))
        const [remove, upgrade] = [['reader'], ['reader', 'paid']]
        await visit(async (request) => {
          await visit((other) => void Object.assign(other.session, { roles: isFirst ? upgrade : remove }))
          request.session.roles = isFirst ? remove : upgrade
        })
        expect(await dataOf(visit)).toEqual({ roles: upgrade })
      },
    )
  })

  it.each(['the owner', 'a client'])(
    'a handler in %s keeps its async context across the read and a save',
    async (place) => {
      const { replica, url } = await opened.serve()
      const requestNumber = new AsyncLocalStorage<number>()
      let count = 0
      const numbered = (_request: object, _response: object, next: () => void) => requestNumber.run(++count, next)
      const visit = (
        await site([numbered, mount(place === 'a client' ? await opened.connect({ url }) : replica, {})])
      )()
      const handler = ({ session: held }: AnyData) => {
        const atStart = requestNumber.getStore()
        return new Promise((resolve) =>
          Object.assign(held, { count }).save(() => resolve([atStart, requestNumber.getStore()])),
        )
      }
      for (const number of [1, 2, 3]) expect(await visit(handler)).toEqual([number, number])
    },
  )

  describe.each([false, true])('a step-up that has read its new id: %s', (readsId) => {
    const stepUpAfter = async (overlap: (visit: Visit, sessions: SessionApi) => unknown) => {
      const { replica } = await opened.serve({ region: { subjectKey: 'names the users of several saves' } })
      const dropped: string[] = []
      const login = { subject: (data: AnyData) => data.user, auth: (data: AnyData) => data.claims }
      const visit = (await site(mount(replica, { ...login, onDropped: (reason: string) => dropped.push(reason) })))()
      await visit(
        ({ session: held }) => void Object.assign(held, { user: 'ada', claims: { acr: '1' }, roles: ['admin'] }),
      )
      await visit(async ({ session: held }) => {
        await overlap(visit, replica)
        held.claims = { acr: '2' }
        return readsId && held.id.length
      })
      const data = await visit(({ session: { user, claims, roles } }) => ({ user, claims, roles }))
      return { data, dropped: [...new Set(dropped)], count: await replica.count() }
    }

    it('does not undo a logout', async () => {
      const result = await stepUpAfter((_visit, sessions) => sessions.endSubject('ada'))
      expect(result).toEqual({ data: {}, dropped: ['ended'], count: 0 })
    })

    it('keeps the fields that another request has changed', async () => {
      const { data } = await stepUpAfter((visit) => visit(({ session: held }) => held.roles.pop()))
      expect(data).toEqual({ user: 'ada', claims: { acr: '2' }, roles: [] })
    })
  })

  it('an array that the app holds, and its unchanged items, stay in use after withLock', async () => {
    const visit = (await site(mount((await opened.serve()).replica, { merge: ['/cart'] })))()
    await visit((request) => void Object.assign(request.session, { cart: [{ sku: 'tea' }] }))
    await visit(async ({ session: held }) => {
      const [{ cart }, [tea]] = [held, held.cart]
      await visit((other) => other.session.cart.push({ sku: 'pot' }))
      await withLock(held, () => cart.push({ sku: 'cup' }) && Object.assign(tea, { isGift: true }))
    })
    expect(await dataOf(visit)).toEqual({ cart: [{ sku: 'tea', isGift: true }, { sku: 'pot' }, { sku: 'cup' }] })
  })

  it('an object that the app holds stays its session after a saved login', async () => {
    const { replica } = await opened.serve({ region: { subjectKey: 'names the users of several saves' } })
    const visit = (await site(mount(replica, { subject: (data: AnyData) => data.user })))()
    await visit((request) => void Object.assign(request.session, start()))
    const logIn = (user: string, then: (held: AnyData) => unknown) =>
      visit(async ({ session: held }) => {
        await called(Object.assign(held, { user }), 'save')
        await then(held)
      })
    await logIn('ada', (held) => Object.assign(held, { needsCode: true }))
    expect(await visit(({ session: held }) => [held.user, held.needsCode])).toEqual(['ada', true])
    await logIn('bob', (held) => called(held, 'destroy'))
    expect(await replica.count()).toBe(0)
  })
})

it.each(['[', '{"a":'])('a value that is nested 3,000 deep by %s is refused as invalid', async (opening) => {
  const visit = (await site(MOUNTS.session!((await opened.serve()).replica, {})))()
  const draft = JSON.parse(`${opening.repeat(3_000)}1${(opening === '[' ? ']' : '}').repeat(3_000)}`)
  const code = await visit(async ({ session: held }) => {
    const error = await called(Object.assign(held, { draft }), 'save').catch((refusal) => refusal)
    delete held.draft
    return error.code
  })
  expect(code).toBe('INVALID_DATA')
})

describe('[WEB-3] logins and logouts that overlap', () => {
  const browserOn = async (mount: string) => {
    const { replica } = await opened.serve({ region: { subjectKey: 'names the users of overlapping logins' } })
    const options = { subject: (data: AnyData) => data.user, auth: (data: AnyData) => data.claims }
    return { replica, visit: (await site(MOUNTS[mount]!(replica, options)))() }
  }
  const logIn = (acr: string) => (request: AnyData) =>
    void Object.assign(request.session, { user: 'ada', claims: { acr } })

  it.each([
    ['a user', 0],
    ['a visitor', 1],
  ])(
    'a logout also ends the successor of a step-up that finished first: that of %s leaves %i sessions',
    async (who, left) => {
      const { replica, visit } = await browserOn('session')
      await visit(who === 'a user' ? logIn('1') : (request) => void Object.assign(request.session, start()))
      await visit(async (request) => {
        await visit(logIn('2'))
        await request.session.destroy()
      })
      expect(await replica.count()).toBe(left)
    },
  )

  it('SojournStore ends the previous session even if a login cannot merge its data', async () => {
    const { replica, visit } = await browserOn('SojournStore')
    await visit((request) => void Object.assign(request.session, { notes: {} }))
    await visit(async (request) => {
      await visit(({ session }) => void Object.assign(session.notes, { theirs: 'x'.repeat(300_000) }))
      request.session.notes.own = 'y'.repeat(300_000)
      logIn('1')(request)
      await called(request.session, 'save').catch(() => {})
    }).catch(() => {})
    expect(await replica.count()).toBe(1)
  })

  it.each(Object.keys(MOUNTS))('%s logs in and out through a proxy of the session', async (mount) => {
    const { replica, visit } = await browserOn(mount)
    const wrap = (request: AnyData) => Object.assign(request, { session: new Proxy(request.session, {}) })
    await visit((request) => void Object.assign(request.session, { user: 'bo' }))
    await visit((request) => logIn('1')(wrap(request)))
    expect(await visit(({ session }) => session.user)).toBe('ada')
    await visit((request) => called(wrap(request).session, 'destroy'))
    expect(await replica.count()).toBe(0)
  })
})
