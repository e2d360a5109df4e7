/** Data that the next request would not find as it was stored fails its request, with the remedy. */
import type { Server } from 'node:http'
import type { AnyData } from '@sojourn/core'
import type { MiddlewareOptions } from '@sojourn/middleware'
import { SojournStore } from '@sojourn/middleware/express'
import express from 'express'
import fastify from 'fastify'
import Koa from 'koa'
import { session as forExpress } from 'sojourn/express'
import { session as forFastify } from 'sojourn/fastify'
import { sessionHandler } from 'sojourn/fetch'
import { session as forKoa } from 'sojourn/koa'
import { createSojournSessionStorage } from 'sojourn/react-router'
import { describe, expect, it, onTestFinished } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { regionOfTest } from '#support/adapters/session-app.js'

type Handler = (session: AnyData) => unknown

const subject = (data: AnyData) => data.user

/** Each app answers an error with its message. */
const APPS: Record<string, (options: MiddlewareOptions, handle: Handler) => Server | Promise<Server>> = {
  Express: (options, handle) =>
    express()
      .use(forExpress(options), (req, res) => res.json(handle(req.session)))
      .use((error: AnyData, _req: unknown, res: AnyData, _next: unknown) => res.status(error.status).end(error.message))
      .listen(0, '127.0.0.1'),
  async Fastify(options, handle) {
    const app = fastify()
    await app.register(forFastify, options)
    await app.post('/', async (request) => ({ result: handle(request.session) })).listen({ port: 0, host: '127.0.0.1' })
    return app.server
  },
  Koa: (options, handle) =>
    new Koa()
      .use((context, next) => next().catch(({ status, message }) => Object.assign(context, { status, body: message })))
      .use(forKoa(options))
      .use((context: AnyData) => Object.assign(context, { body: { result: handle(context.session) } }))
      .listen(0, '127.0.0.1'),
}

const REFUSED: readonly (readonly [data: object, status: number, remedy: RegExp, headers?: object])[] = [
  [{ id: 42 }, 500, /if \(session.id\).*fields: \['id'\]/],
  [{ cart: { items: new Map([['tea', 1]]) } }, 500, /session.cart has a Map.*Object.fromEntries/],
  [{ seen: [new Set([1])] }, 500, /session.seen has a Set/],
  [{ account: 1n }, 500, /session.account has a bigint.*String/],
  [{ form: JSON.parse('{"__proto__":1}') }, 400, /session.form has the key __proto__/],
  [{ passport: { user: 'ada' } }, 500, /subject.*session.passport\?.user/],
  [{ user: 'ada' }, 500, /discards a Secure/, { origin: 'http://nas.test', 'x-forwarded-host': 'nas.test' }],
]

it.each(Object.keys(APPS))('%s fails a save that would lose data', async (name) => {
  const { sessions } = await regionOfTest()
  let next: object
  const server = await APPS[name]!({ sessions, subject }, (session) => !Object.assign(session, next))
  const { url, stop } = await serving(server)
  onTestFinished(async () => void (await stop()))
  for (const [data, status, remedy, headers] of REFUSED) {
    next = data
    const response = await fetch(url, { method: 'POST', headers: { ...headers } })
    expect([response.status, await response.text()]).toEqual([status, expect.stringMatching(remedy)])
  }
  expect(await sessions.count()).toBe(0)
})

describe('data that is not refused', () => {
  /** Stores a session, runs a request in it, and returns a function for the next ones. */
  const visit = async (stored: object, handle: Handler, options: Partial<MiddlewareOptions> = {}) => {
    const { sessions } = await regionOfTest()
    const headers = { cookie: `__Host-sid=${(await sessions.create(stored)).id}` }
    const send = async (handler: Handler) => {
      let result: AnyData
      await sessionHandler({ sessions, ...options }, (_request, session) => {
        result = handler(session)
        return new Response()
      })(new Request('https://shop.test', { headers }))
      return result
    }
    await send(handle)
    return send
  }

  it('a session that has the field `id` already can still change', async () => {
    const send = await visit({ id: 42 }, (session) => Object.assign(session, { theme: 'dark' }))
    expect(await send((session) => ({ ...session }))).toEqual({ id: 42, theme: 'dark' })
  })

  it("React Router's storage takes any name, because its members are no fields", async () => {
    const { getSession, commitSession } = createSojournSessionStorage({ sessions: (await regionOfTest()).sessions })
    const session = await getSession()
    session.set('id', 42)
    expect((await getSession((await commitSession(session)).split(';')[0])).get('id')).toBe(42)
  })

  it('bytes come back as a Buffer with its own memory, and an empty Map as an object', async () => {
    const send = await visit({}, (session) => Object.assign(session, { keys: [Buffer.from('ab')], map: new Map() }))
    const { keys, map } = await send((session) => ({ ...session }))
    expect([keys[0].toString('hex'), keys[0].buffer.byteLength, map]).toEqual(['6162', 2, {}])
  })

  it("`subject` may return null for Passport's login, and an earlier login stays usable", async () => {
    const passport = { user: 'ada' }
    await visit({}, (session) => Object.assign(session, { passport }), { subject: (data) => data.user ?? null })
    await visit({ passport }, (session) => Object.assign(session, { theme: 'dark' }), { subject })
  })
})

it('SojournStore refuses a login of @fastify/passport that `subject` overlooks', async () => {
  const { sessions } = await regionOfTest()
  const store = new SojournStore({ sessions, subject: (data: AnyData) => data.passport?.user })
  for (const passport of ['ada', { id: 7 }])
    await expect(store.set('a', { passport } as never)).rejects.toMatchObject({ option: 'subject' })
  await store.set('a', { passport: {} } as never)
})
