/** The adapter contract for React Router, and its session storage. */
import type { SessionApi } from '@sojourn/core'
import { createContext, createStaticHandler, type MiddlewareFunction, RouterContextProvider } from 'react-router'
import { type AppSession, createSojournSessionStorage, session } from 'sojourn/react-router'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { CONTRACT_OPTIONS, describeFramework, type StartApp } from '#support/adapters/contract.js'
import { serveFetch } from '#support/adapters/fetch-server.js'
import { overHttp2 } from '#support/adapters/http2.js'
import { answer } from '#support/apps/routes.mjs'
import { openRegions } from '#support/regions/region.js'
import { type SteppedClock, steppedClock } from '#support/regions/regions.js'

const underReactRouter: StartApp = (sessions) => {
  const sessionContext = createContext<AppSession>()
  const middleware: MiddlewareFunction<Response>[] = [session(sessionContext, { sessions, ...CONTRACT_OPTIONS })]
  const loader = async ({ request, context }: { request: Request; context: Readonly<RouterContextProvider> }) =>
    Response.json(await answer(request.url, context.get(sessionContext)))
  const handler = createStaticHandler([
    { path: '*', middleware: middleware as MiddlewareFunction[], loader, action: loader },
  ])
  return serveFetch((request) =>
    handler.queryRoute(request, {
      requestContext: new RouterContextProvider(),
      generateMiddlewareResponse: (query) => query(request),
    }),
  )
}

describeFramework('React Router 7', underReactRouter)
describeFramework('React Router 7 over HTTP/2', overHttp2(underReactRouter))

describe('the session storage for React Router', () => {
  type Shop = { user: string; tea: number; honey: number }
  const DAY_SECONDS = 86_400
  const clock: SteppedClock = steppedClock()
  let sessions: SessionApi
  let close: () => Promise<unknown>
  let storage: ReturnType<typeof createSojournSessionStorage<Shop, { info: string }>>
  beforeAll(async () => {
    const regions = await openRegions(['eu'], { ports: { clock }, session: { idleTimeout: '30m' } })
    sessions = regions.eu
    close = () => regions.close()
    storage = createSojournSessionStorage({ sessions, clock, ...CONTRACT_OPTIONS })
  })
  afterAll(() => close())

  type ShopSession = Awaited<ReturnType<typeof storage.getSession>>
  /** The Cookie header of a browser after this request, which commits its session. */
  const requestWith = async (cookie: string, change: (session: ShopSession) => void, options = {}) => {
    const session = await storage.getSession(cookie)
    change(session)
    return (await storage.commitSession(session, options)).split(';')[0]!
  }

  it.each([{ maxAge: 0 }, { expires: new Date(0) }])('a commit with %j ends the session', async (expiry) => {
    const cookie = await requestWith('', (session) => session.set('user', 'ada'))
    await requestWith(cookie, () => {}, expiry)
    expect((await storage.getSession(cookie)).data).toEqual({})
  })

  it('a logout holds if the clock was ahead, so that its session looked expired', async () => {
    const cookie = await requestWith('', (session) => session.set('user', 'ada'))
    clock.advance(3_600_000)
    await storage.destroySession(await storage.getSession(cookie))
    clock.advance(-3_600_000)
    expect((await storage.getSession(cookie)).data).toEqual({})
  })

  it('a logout does not uncover the session in the spare cookie', async () => {
    const expired = await requestWith('', (session) => session.set('tea', 1))
    await storage.destroySession(await storage.getSession(expired))
    const spare = await requestWith(expired, (session) => session.set('tea', 2))
    const both = `${await requestWith('', (session) => session.set('user', 'bob'))}; ${spare}`
    expect(spare).toContain('-guest=')
    await storage.destroySession(await storage.getSession(both))
    expect((await storage.getSession(both)).data).toEqual({})
  })

  it("React Router's session storage keeps the writes of concurrent requests", async () => {
    const cookie = await requestWith('', (session) => session.set('user', 'ada'))
    const [one, other] = [await storage.getSession(cookie), await storage.getSession(cookie)]
    one.set('tea', 1)
    other.set('honey', 2)
    await storage.commitSession(one)
    const next = (await storage.commitSession(other)).split(';')[0]
    expect((await storage.getSession(next)).data).toEqual({ user: 'ada', tea: 1, honey: 2 })
  })

  it("React Router's session storage returns the cookie at each commit, and none for a visitor without data", async () => {
    const session = await storage.getSession(null)
    expect(await storage.commitSession(session)).toBe('')
    session.set('tea', 1)
    await storage.commitSession(session)
    const [cookie] = (await storage.commitSession(session)).split(';')
    expect((await storage.getSession(cookie)).get('tea')).toBe(1)
  })

  it("React Router's session storage shows a flash message once", async () => {
    const cookie = await requestWith('', (session) => session.flash('info', 'Saved'))
    await requestWith(cookie, (session) => expect(session.get('info')).toBe('Saved'))
    expect((await storage.getSession(cookie)).has('info')).toBe(false)
  })

  it("React Router's session storage keeps a destroyed session ended, even after a slow request's commit", async () => {
    const cookie = await requestWith('', (session) => session.set('user', 'ada'))
    const slow = await storage.getSession(cookie)
    expect(await storage.destroySession(await storage.getSession(cookie))).toMatch(/^sid=; .*Max-Age=0/)
    slow.set('tea', 1)
    await storage.commitSession(slow)
    expect((await storage.getSession(cookie)).data).toEqual({})
  })

  it("React Router's session storage does not log the user in again when a destroyed session is committed", async () => {
    const session = await storage.getSession(await requestWith('', (session) => session.set('user', 'ada')))
    await storage.destroySession(session)
    session.flash('info', 'Goodbye')
    const next = await storage.getSession((await storage.commitSession(session)).split(';')[0])
    expect([next.get('user'), next.get('info')]).toEqual([undefined, 'Goodbye'])
  })

  it("React Router's session storage keeps a session for the maxAge or until the expiry of its commit", async () => {
    const write = (session: ShopSession) => session.set('tea', 1)
    const short = await requestWith('', write)
    const maxAge = await requestWith('', write, { maxAge: 3 * DAY_SECONDS })
    const expires = await requestWith('', write, { expires: new Date(clock.now() + 3 * DAY_SECONDS * 1_000) })
    clock.advance(2 * DAY_SECONDS * 1_000)
    const teas = [short, maxAge, expires].map(async (cookie) => (await storage.getSession(cookie)).get('tea'))
    expect(await Promise.all(teas)).toEqual([undefined, 1, 1])
  })
})
