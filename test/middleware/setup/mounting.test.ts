/** The session among the other middleware of an app. */
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import express, { type ErrorRequestHandler, type RequestHandler } from 'express'
import expressSession from 'express-session'
import { Hono } from 'hono'
import Koa from 'koa'
import { session } from 'sojourn/express'
import { session as onHono } from 'sojourn/hono'
import { session as koaSession } from 'sojourn/koa'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { cookieOf } from '#support/adapters/browser.js'
import { CONTRACT_OPTIONS, describeFramework } from '#support/adapters/contract.js'
import { regionOfTest } from '#support/adapters/session-app.js'
import { answer } from '#support/apps/routes.mjs'
import { openRegions } from '#support/regions/region.js'

describeFramework('Express, with the session mounted twice', (sessions) => {
  const app = express().set('env', 'test')
  app.use(session({ sessions, ...CONTRACT_OPTIONS }), session({ sessions, ...CONTRACT_OPTIONS }))
  app.use(async (req, res) => void res.json(await answer(req.url, req.session)))
  return serving(createServer(app).listen(0, '127.0.0.1'))
})

describeFramework('Koa, with the session mounted twice', (sessions) => {
  const middleware = koaSession({ sessions, ...CONTRACT_OPTIONS })
  const app = new Koa().use(middleware).use(middleware)
  app.silent = true
  app.use(async (ctx) => {
    ctx.body = await answer(ctx.url, ctx.session)
  })
  return serving(app.listen(0, '127.0.0.1'))
})

let regions: Awaited<ReturnType<typeof openRegions<'eu'>>>
beforeAll(async () => {
  regions = await openRegions(['eu'])
})
afterAll(() => regions?.close())

it.each<[string, () => RequestHandler, RegExp]>([
  [
    'with another cookie',
    () => session({ sessions: regions.eu, cookie: { name: '__Host-shop' } }),
    /is named __Host-sid, but the request has a session by __Host-shop/,
  ],
  [
    'of express-session',
    () => expressSession({ secret: 'a secret', resave: false, saveUninitialized: false }),
    /express-session has already given this request a session/,
  ],
])(
  'a request fails with an explanation if the middleware is mounted after another session middleware %s',
  async (_, first, message) => {
    const show: ErrorRequestHandler = (error, _req, res, _next) => void res.send(error.message)
    const app = express().use(first(), session({ sessions: regions.eu }), show)
    const { url, stop } = await serving(createServer(app).listen(0, '127.0.0.1'))
    onTestFinished(async () => void (await stop()))
    expect(await (await fetch(url)).text()).toMatch(message)
  },
)

/** Runs the middleware as Socket.IO does, and returns the session of the handshake. */
const handshake = async (cookie: string, response: object) => {
  const request = { method: 'GET', headers: { upgrade: 'websocket', cookie } } as IncomingMessage
  const middleware = session({ sessions: regions.eu })
  await new Promise((next) => middleware(request, response as ServerResponse, next))
  return (request as unknown as { session: { [key: string]: unknown; save(): Promise<void> } }).session
}

it('a WebSocket handshake reads and saves its session without modifying the dummy response', async () => {
  const { id } = await regions.eu.create({ user: 'ada' })
  const response = Object.freeze({ writeHead() {} })
  const found = await handshake(`__Host-sid=${id}`, response)
  found.room = `${found.user}'s`
  await found.save()
  expect((await regions.eu.get(id))?.data).toEqual({ user: 'ada', room: "ada's" })
})

const optionsOfTest = async () => ({ sessions: (await regionOfTest()).sessions, ...CONTRACT_OPTIONS })

it('Hono with two cookies keeps two sessions apart', async () => {
  const options = await optionsOfTest()
  const other = onHono({ ...options, cookie: { ...options.cookie, name: '__Host-admin' } })
  const app = new Hono()
    .use(onHono(options), other)
    .get('/', (c) => c.json(Object.assign(c.var.session, { user: 'ada' })))
  expect((await app.request('/')).headers.getSetCookie()).toEqual([expect.stringMatching(/^admin=/)])
})

it('Hono has one session if the middleware is mounted twice', async () => {
  const options = await optionsOfTest()
  const inner = new Hono().use(onHono(options)).get('/', (c) => c.json(Object.assign(c.var.session, { user: 'ada' })))
  const app = new Hono().use(onHono(options)).use((c, next) => {
    c.var.session.language ??= 'en'
    return next()
  })
  app.route('/login', inner).get('/', (c) => c.json(c.var.session))
  const cookie = cookieOf(await app.request('/login'))
  expect(await (await app.request('/', { headers: { cookie } })).json()).toEqual({ user: 'ada', language: 'en' })
})
