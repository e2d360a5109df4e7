/** Apps move from express-session and @fastify/session to Sojourn's own middleware. */
import { createHmac } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { formerSessions, SojournStore, session } from '@sojourn/middleware/express'
import express from 'express'
import { MemoryStore } from 'express-session'
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { CONTRACT_OPTIONS } from '#support/adapters/contract.js'
import { closeOpened, login, MINUTE_MS, regionsOf, serve } from '#support/adapters/express-app.js'
import { FRAMEWORKS } from '#support/adapters/frameworks.js'
import { answer } from '#support/apps/routes.mjs'

afterEach(closeOpened)

const SIGNED = { secret: 'signs the cookies of the tests', cookie: 'sid' }

/** An app with the routes of the framework contract. */
const moved = async (options: Parameters<typeof session>[0]) => {
  const app = express()
  app.use(session({ ...CONTRACT_OPTIONS, ...options }))
  app.get('/revoke/:id', (req, res) => req.sessionStore.destroy(req.params.id, () => res.end()))
  app.use((req, res, next) => void answer(req.url, req.session).then((result) => res.json(result), next))
  const server = createServer(app as RequestListener).listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => {
    server.closeAllConnections()
    server.close()
  })
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

describe("Sojourn's middleware with adoptFrom", () => {
  it.each([undefined, 10 * MINUTE_MS])(
    'the new cookie has a lifetime only if the former had one: %s',
    async (maxAge) => {
      const store = new MemoryStore()
      const { eu } = await regionsOf(['eu'])
      const legacy = await serve(eu, { '/login': login }, { session: { store, cookie: { ...(maxAge && { maxAge }) } } })
      const browser = new Browser()
      await browser.json('GET', `${legacy.url}/login`)
      const url = await moved({ sessions: eu, adoptFrom: formerSessions({ store, ...SIGNED }) })
      const cookies = (await browser.request('GET', url)).headers.getSetCookie()
      expect(cookies.map((cookie) => cookie.includes('Max-Age'))).toEqual([maxAge !== undefined])
    },
  )

  it('adoptFrom moves a login to a new cookie at its first request, and a logout is then final', async () => {
    const store = new MemoryStore()
    const { eu } = await regionsOf(['eu'])
    const legacy = await serve(eu, { '/login': login }, { session: { store } })
    const browser = new Browser()
    await browser.json('GET', `${legacy.url}/login`)
    const copy = browser.copy()

    const adoptFrom = formerSessions({ store, secret: ['newer', 'signs the cookies of the tests'], cookie: 'sid' })
    const url = await moved({ sessions: eu, adoptFrom })
    const first = await browser.request('GET', url)
    expect(await first.json()).toMatchObject({ before: { user: 'ada' } })
    expect(first.headers.getSetCookie()).toHaveLength(1)
    // It may already be renewed.
    for (const cookie of (await browser.request('GET', url)).headers.getSetCookie()) expect(cookie).toMatch(/^sid=/)
    expect(adoptFrom).toMatchObject({ adopted: 1, failed: 0 })
    expect((await copy.json('GET', url)).before).toEqual({ user: 'ada' })
    await browser.json('GET', `${url}/logout`)
    for (const each of [browser, copy]) expect((await each.json('GET', url)).before).toEqual({})
    expect(adoptFrom).toMatchObject({ adopted: 1, failed: 0 })
  })

  it('`req.sessionStore.destroy` ends a login that is still in the previous store', async () => {
    const store = new MemoryStore()
    const { eu } = await regionsOf(['eu'])
    const legacy = await serve(eu, { '/login': login }, { session: { store } })
    const browser = new Browser()
    const { id } = await browser.json('GET', `${legacy.url}/login`)
    const url = await moved({ sessions: eu, adoptFrom: formerSessions({ store, ...SIGNED }) })
    await fetch(`${url}/revoke/${id}`)
    expect((await browser.json('GET', url)).before).toEqual({})
  })

  it('the middleware keeps an adopted field that hides a session method', async () => {
    const { eu } = await regionsOf(['eu'])
    const legacy = await serve(eu, { '/login': login }, { session: { store: new MemoryStore() } })
    const browser = new Browser()
    await browser.json('GET', `${legacy.url}/login`)
    const store = { get: async () => ({ user: 'ada', resetMaxAge: true }) }
    const url = await moved({ sessions: eu, adoptFrom: formerSessions({ store, ...SIGNED }) })
    expect((await browser.json('GET', url)).before).toEqual({ user: 'ada', resetMaxAge: true })
  })

  it('a login is not lost while the previous store fails', async () => {
    const store = new MemoryStore()
    const { eu } = await regionsOf(['eu'])
    const legacy = await serve(eu, { '/login': login }, { session: { store } })
    const browser = new Browser()
    await browser.json('GET', `${legacy.url}/login`)
    const url = await moved({ sessions: eu, adoptFrom: formerSessions({ store, ...SIGNED }) })
    vi.spyOn(store, 'get').mockImplementationOnce((_, done) => done(new Error('away')))
    const failed = await browser.request('GET', `${url}/logout`)
    expect([failed.status, failed.headers.getSetCookie()]).toEqual([503, []])
    expect((await browser.json('GET', url)).before).toEqual({ user: 'ada' })
  })

  it.each([
    ['that of its cookie', 120 * MINUTE_MS, 120],
    ['the default for a cookie without one', null, 30],
  ])(
    'the middleware finds an imported login without the previous store, and sets its idle timeout to %s',
    async (_, maxAge, minutes) => {
      const { eu } = await regionsOf(['eu'], { session: { idleTimeout: '30m', touchGranularity: 0 } })
      const legacy = await serve(eu, { '/login': login }, { session: { store: new MemoryStore() } })
      const browser = new Browser()
      const { id } = await browser.json('GET', `${legacy.url}/login`)
      await eu.create({ user: 'ada', cookie: { originalMaxAge: maxAge } }, { id, idleTimeout: '2m', subject: 'ada' })
      const url = await moved({ sessions: eu, adoptFrom: formerSessions(SIGNED) })
      expect((await browser.json('GET', url)).before).toEqual({ user: 'ada' })
      const { expiresAt, lastUsedAt } = (await eu.get(id))!
      expect(Math.round((expiresAt - lastUsedAt) / MINUTE_MS)).toBe(minutes)
    },
  )

  it('formerSessions accepts a Buffer as the secret, as express-session does', async () => {
    const { eu } = await regionsOf(['eu'])
    const [store, secret] = [new MemoryStore(), Buffer.alloc(32, 0xff)]
    const legacy = await serve(eu, { '/login': login }, { session: { store, secret } })
    const browser = new Browser()
    await browser.json('GET', `${legacy.url}/login`)
    const url = await moved({ sessions: eu, adoptFrom: formerSessions({ store, secret, cookie: 'sid' }) })
    expect((await browser.json('GET', url)).before).toEqual({ user: 'ada' })
  })

  it('the previous store is asked only for ids with a valid signature', async () => {
    const { eu } = await regionsOf(['eu'])
    const asked: string[] = []
    const store = { get: async (id: string) => void asked.push(id) }
    const url = await moved({
      sessions: eu,
      adoptFrom: formerSessions({ store, secret: 'another secret', cookie: 'sid' }),
    })
    const legacy = await serve(eu, { '/login': login }, { session: { store: new MemoryStore() } })
    const browser = new Browser()
    await browser.json('GET', `${legacy.url}/login`)
    for (const each of [browser, new Browser()]) expect((await each.json('GET', url)).before).toEqual({})
    for (const cookie of ['sid=', 'sid=%', 'sid=s%3Aa.b', `sid=s%3Aa.${'A'.repeat(43)}`])
      expect((await fetch(url, { headers: { cookie } })).status).toBe(200)
    expect(asked).toEqual([])
  })

  it('formerSessions reads the cookies of @fastify/session', async () => {
    const [{ eu: before }, { eu }] = [await regionsOf(['eu']), await regionsOf(['eu'])]
    const [, fastify] = FRAMEWORKS[0]!
    const legacy = await fastify(before, { '/login': ({ fields }) => void Object.assign(fields, { user: 'ada' }) })
    const browser = new Browser()
    await browser.json('GET', `${legacy}/login`)
    const store = new SojournStore({ sessions: before })
    const secret = 'signs the cookies of the tests, at length'
    const url = await moved({ sessions: eu, adoptFrom: formerSessions({ store, secret, cookie: 'sessionId' }) })
    expect((await browser.json('GET', url)).before).toEqual({ user: 'ada' })
  })

  it('formerSessions reads the cookies of @fastify/session 11.2, but none from before a login', async () => {
    const { eu } = await regionsOf(['eu'])
    const secret = 'signs the cookies of the tests, at length'
    const stored = { user: 'ada', cookie: { originalMaxAge: null }, __fastifySessionMetadata: { generation: 'second' } }
    const store = { get: async (key: string) => (key === 'first' ? stored : undefined) }
    const url = await moved({ sessions: eu, adoptFrom: formerSessions({ store, secret, cookie: 'sessionId' }) })
    const seenWith = async (id: string) => {
      const signature = createHmac('sha256', secret).update(id).digest('base64').replace(/=+$/, '')
      const headers = { cookie: `sessionId=${encodeURIComponent(`${id}.${signature}`)}` }
      return ((await (await fetch(url, { headers })).json()) as { before: object }).before
    }
    const idOf = (generation: string) =>
      `@fastify/session:v1.${Buffer.from(JSON.stringify(['first', generation])).toString('base64url')}`
    expect([await seenWith('first'), await seenWith(idOf('first'))]).toEqual([{}, {}])
    expect(await seenWith(idOf('second'))).toEqual({ user: 'ada' })
  })
})
