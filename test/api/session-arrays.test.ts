/** Arrays in sessions, through every way to reach a session. */
import { connect as connectByFetch } from '@sojourn/client/edge'
import type { SessionApi } from '@sojourn/core'
import { SojournError } from '@sojourn/core/internal'
import { SessionMiddleware } from '@sojourn/middleware'
import { SojournStore } from '@sojourn/middleware/express'
import { afterEach, describe, expect, it } from 'vitest'
import { anyHandler, anySession } from '#support/documents/handlers.js'
import { type Declared, type Draft, listRegions } from '#support/documents/list-world.js'
import { closeOpened, open, refuses, temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'
import { runs } from '#support/runs.js'
import { seeded } from '#support/seeded.js'
import { VirtualProcesses } from '#support/simulation/virtual-processes.js'

const opened = new Opened()
afterEach(async () => {
  await opened.close()
  await closeOpened()
})

const otherProcess = async () => {
  const world = opened.add(new VirtualProcesses('arrays'))
  opened.add((await world.open('owner')).region)
  return opened.add((await world.open('other')).region)
}
const client = async (around?: () => SessionApi) =>
  opened.connect({ url: (await opened.serve(around && { around })).url })

const WAYS: Record<string, () => Promise<SessionApi>> = {
  'a replica': async () => (await opened.serve()).replica,
  'another process': otherProcess,
  'a client': () => client(),
  'a client without sockets': async () =>
    opened.add(await connectByFetch({ url: (await opened.serve()).url.replace('ws', 'http') })),
  'a client of a process that passes calls on': () => otherProcess().then((region) => client(() => region)),
}

/** A request that has read its session. */
interface Request {
  readonly session: Draft
  save(): Promise<unknown>
}
type Browser = () => Promise<Request>

let ids = 0

const APPS = {
  async middleware(sessions: SessionApi, data: object, declared: Declared): Promise<Browser> {
    const keys = ['signs the cookies of the tests, at length']
    const middleware = new SessionMiddleware({ sessions, cookie: { keys }, ...declared })
    const open = (headers: Record<string, string>) => middleware.open({ method: 'GET', headers: new Headers(headers) })
    const first = await open({})
    const [set] = await first.close(Object.assign(first.session, data))
    return async () => {
      const visit = await open({ cookie: set!.split(';')[0]! })
      return { session: visit.session, save: () => visit.save() }
    }
  },
  async SojournStore(sessions: SessionApi, data: object, declared: Declared): Promise<Browser> {
    const store = new SojournStore({ sessions, ...declared })
    const id = `the id number ${++ids} that express-session chose`
    await store.set(id, { cookie: { originalMaxAge: null }, ...data })
    return async () => {
      const session = (await store.get(id))!
      return { session, save: () => store.set(id, session) }
    }
  },
}

/** All requests read before the first one saves. Returns the session afterwards. */
const overlap = async (browser: Browser, ...handlers: ((session: Draft) => unknown)[]): Promise<Draft> => {
  const requests = await Promise.all(handlers.map(browser))
  for (const [at, { session, save }] of requests.entries()) {
    handlers[at]!(session)
    await save()
  }
  return (await browser()).session
}

const line = (name: string, quantity = 1, tags: string[] = []) => ({ name, quantity, tags })

describe.each(Object.keys(WAYS))('arrays through %s', (way) => {
  it.each(['middleware', 'SojournStore'] as const)(
    'arrays that are declared in `merge` keep concurrent edits under %s',
    async (app) => {
      const declared = { counters: ['/cart/*/quantity'], merge: ['/cart', '/seen'] }
      const browser = await APPS[app](await WAYS[way]!(), { cart: [line('tea'), line('cup')] }, declared)
      // The first round edits an array that is one value, the second one a list.
      const first = await overlap(
        browser,
        (session) => session.cart.unshift(line('pot')),
        (session) => session.cart[0].quantity++ && session.cart[0].tags.push('green'),
        (session) => session.cart[0].quantity++ && session.cart[0].tags.push('loose'),
        (session) => Object.assign(session, { cart: [...session.cart, line('tray')], seen: [1] }),
        (session) => Object.assign(session, { seen: [2] }),
      )
      expect(first.cart).toEqual([line('pot'), line('tea', 3, ['green', 'loose']), line('cup'), line('tray')])
      expect(first.seen).toEqual([1, 2])
      const second = await overlap(
        browser,
        (session) => session.cart.reverse()[2].quantity++,
        (session) => Object.assign(session, { cart: session.cart.filter(({ name }: Draft) => name !== 'cup') }),
        (session) => session.cart[1].tags.shift() && session.cart[2].quantity++,
      )
      expect(second.cart).toEqual([line('tray'), line('tea', 4, ['loose']), line('pot')])
      const paid = await overlap(
        browser,
        (session) => Object.assign(session, { cart: [] }),
        (session) => session.cart.push(line('late')),
      )
      expect(paid.cart).toEqual([line('late')])
      const home = (street: string, city: string) => ({ id: 1, street, city })
      await overlap(browser, (session) => Object.assign(session, { cart: [home('Oak', 'Bonn')] }))
      const assigned = await overlap(
        browser,
        (session) => Object.assign(session, { cart: [home('Pine', 'Ulm')] }),
        (session) => Object.assign(session, { cart: [home('Elm', 'Bonn')] }),
      )
      expect(assigned.cart).toEqual([home('Elm', 'Bonn')])
    },
  )

  it.each(['middleware', 'SojournStore'] as const)(
    'a request that has saved other fields twice still finds a line that another one has rewritten, under %s',
    async (app) => {
      const browser = await APPS[app](await WAYS[way]!(), { cart: [line('tea'), line('cup')] }, { merge: ['/cart'] })
      const { session, save } = await browser()
      for (const step of [1, 2]) {
        session.step = step + session.cart.length
        await save()
      }
      await overlap(browser, ({ cart }) => Object.assign(cart[0], line('pot', 5)) && cart.unshift(line('tray')))
      session.cart.shift()
      await save()
      expect((await browser()).session.cart).toEqual([line('tray'), line('cup')])
    },
  )

  it.each(['middleware', 'SojournStore'] as const)(
    'a line that two requests create with different times keeps its counter under %s',
    async (app) => {
      const browser = await APPS[app](await WAYS[way]!(), { cart: {} }, { counters: ['/cart/*/quantity'] })
      const addAt = (addedAt: number) => (session: Draft) => {
        session.cart.tea ??= { quantity: 0, addedAt }
        session.cart.tea.quantity++
      }
      const doubleClick = await overlap(browser, addAt(1), addAt(2))
      expect(doubleClick.cart).toEqual({ tea: { quantity: 1, addedAt: 2 } })
      const nextClick = await overlap(browser, addAt(3))
      expect(nextClick.cart).toEqual({ tea: { quantity: 2, addedAt: 2 } })
    },
  )

  it.each(['middleware', 'SojournStore'] as const)(
    'overlapping requests under %s merge their edits of declared arrays exactly as a region does',
    async (app) => {
      const sessions = await WAYS[way]!()
      const random = seeded(way.length + app.length)
      for (let round = 0; round < runs(50); round++) {
        const data = anySession(random)
        const handlers = Array.from({ length: 3 }, () => anyHandler(random))
        const [region] = listRegions(data)
        const base = region.data
        for (const { run } of handlers) region.write(run, { merge: [''] }, base)
        const browser = await APPS[app](sessions, structuredClone(data), { merge: [''] })
        const { cookie: _, ...result } = await overlap(browser, ...handlers.map(({ run }) => run))
        expect(result, handlers.map(({ name }) => name).join(' | ')).toEqual(region.data)
      }
    },
  )

  it.each([{ counters: ['/cart/*/quantity'] }, { merge: ['/cart'] }])(
    'a request can remove an array element after an earlier save (options: %j)',
    async (declared) => {
      const browser = await APPS.middleware(await WAYS[way]!(), { cart: [line('tea'), line('jam')] }, declared)
      const { session, save } = await browser()
      await overlap(
        browser,
        ({ cart }) => cart[0].quantity++,
        ({ cart }) => cart.push(line('cup')),
      )
      session.cart.push(line('pot'))
      await save()
      session.cart.shift()
      await save()
      expect((await browser()).session.cart).toEqual([line('jam'), line('cup'), line('pot')])
    },
  )

  it('[LIST-1] [LIST-4] [DOC-9] update and replace merge or overwrite arrays, as their options say', async () => {
    const sessions = await WAYS[way]!()
    const { id, data: base } = await sessions.create({ cart: [line('tea')], total: 4 })
    await Promise.all(['pot', 'cup'].map((name) => sessions.update(id, (draft) => void draft.cart.push(line(name)))))
    const { data } = await sessions.replace(id, { ...base, cart: [line('tray'), ...base.cart] }, { base })
    expect(data.cart.map(({ name }) => name)).toEqual(['tray', 'tea', 'pot', 'cup'])
    await sessions.update(id, { other: 1 })
    const whole = await sessions.replace(id, { ...base, total: 5 }, { base, atomic: [''] })
    expect(whole.data).toEqual({ ...base, total: 5 })
    expect((await sessions.increment(id, '/total')).data).toEqual({ ...base, total: 6 })
  })
})

describe('array edits within a request', () => {
  it('a request that saves an array twice keeps the edits that other requests made before and between its saves', async () => {
    const browser = await APPS.middleware(await WAYS['a replica']!(), { cart: [line('tea')] }, { merge: ['/cart'] })
    const { session, save } = await browser()
    await overlap(browser, ({ cart }) => cart.push(line('cup')))
    session.cart.push(line('pot'))
    await save()
    await overlap(browser, ({ cart }) => cart.unshift(line('tray')))
    session.cart[1].quantity = 2
    await save()
    expect((await browser()).session.cart).toEqual([line('tray'), line('tea'), line('cup'), line('pot', 2)])
  })

  it('a request inserts an array element only once, even if the reply to its save is lost', async () => {
    const { replica } = await opened.serve()
    let isLost = true
    const save: typeof replica.save = async (...args) => {
      const made = await replica.save(...args)
      if (!isLost) return made
      isLost = false
      throw new SojournError('CONNECTION_LOST', 'the server is gone', { mayHaveApplied: true })
    }
    const sessions = new Proxy(replica, {
      get: (target, name: keyof SessionApi | 'save') => {
        if (name === 'save') return save
        return typeof target[name] === 'function' ? (target[name] as () => unknown).bind(target) : target[name]
      },
    })
    const browser = await APPS.middleware(sessions, { cart: [1] }, { merge: ['/cart'] })
    expect((await overlap(browser, ({ cart }) => cart.push(2))).cart).toEqual([1, 2])
  })
})

it.each([
  ['a list takes more room than its array', 300, 'x'.repeat(80), 1_000_000],
  ['a list would not fit into a record', 2_000, '', 130_000],
])(
  '[DATA-3] an update can shrink the array of an oversized session, even if %s',
  async (_, length, title, maxRecordBytes) => {
    const location = await temporary()
    const region = (maxSessionBytes: number) => open({ location, limits: { maxSessionBytes, maxRecordBytes } })
    const before = await region(65_000)
    const { id } = await before.create({ history: Array.from({ length }, (_, id) => ({ id, title })) })
    await before.close()
    const after = await region(20_000)
    const { data } = await after.update(id, ({ history }) => void history.shift())
    expect(data.history).toHaveLength(length - 1)
    await refuses(after.update(id, { more: 1 }), 'SESSION_TOO_LARGE')
  },
)

it('the merge metadata of an edited large array does not push its session over the size limit', async () => {
  const { replica } = await opened.serve({ region: { limits: { maxSessionBytes: 65_536 } } })
  const { id } = await replica.create({ cart: Array.from({ length: 1_000 }, (_, at) => line(`line ${at}`)) })
  const { data } = await replica.update(id, (draft) => void draft.cart.push(line('tea')))
  expect(data.cart).toHaveLength(1_001)
  await expect(replica.update(id, { text: 'x'.repeat(30_000) })).rejects.toMatchObject({ code: 'SESSION_TOO_LARGE' })
  await replica.update(id, { text: 'x' })
  const lengthened = replica.update(id, (draft) => void draft.cart.push(line('x'.repeat(30_000))))
  await refuses(lengthened, 'SESSION_TOO_LARGE')
})
