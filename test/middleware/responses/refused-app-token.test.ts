/** If a server refuses the app's own token, users get status 503. With 401 or 403, they would seem to be logged out. */
import type { Server } from 'node:http'
import fastifyCookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import { parseTokens, Tokens } from '@sojourn/gateway'
import express from 'express'
import expressSession from 'express-session'
import fastify from 'fastify'
import Koa from 'koa'
import koaSession from 'koa-session'
import { connect, SojournStore } from 'sojourn'
import { session as forExpress } from 'sojourn/express'
import { session as forFastify, type MiddlewareOptions } from 'sojourn/fastify'
import { session as forKoa } from 'sojourn/koa'
import { describe, expect, it, onTestFinished } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { Opened } from '#support/regions/serve.js'

const TOKEN = 'the-token-of-the-shop'
const SECRET = 'a secret that signs the cookies of the tests'

type Sessions = MiddlewareOptions['sessions']

const countView = (session: object): string => {
  const counted = session as { views?: number }
  counted.views = (counted.views ?? 0) + 1
  return String(counted.views)
}

const underExpress = (middleware: express.RequestHandler): Server =>
  express()
    .use(middleware, (req, res) => void res.send(countView(req.session)))
    .listen(0, '127.0.0.1')

const underKoa = (middlewareFor: (app: Koa) => Koa.Middleware): Server => {
  const app = Object.assign(new Koa({ keys: [SECRET] }), { silent: true })
  app.use(middlewareFor(app))
  app.use((ctx) => {
    ctx.body = countView(ctx.session)
  })
  return app.listen(0, '127.0.0.1')
}

const underFastify = async (register: (app: ReturnType<typeof fastify>) => unknown): Promise<Server> => {
  const app = fastify()
  register(app)
  app.get('/', async (request) => countView(request.session))
  await app.listen({ host: '127.0.0.1', port: 0 })
  return app.server
}

const storeOf = (sessions: Sessions) => new SojournStore({ sessions })

const APPS: Record<string, (sessions: Sessions) => Server | Promise<Server>> = {
  Express: (sessions) => underExpress(forExpress({ sessions, signed: false })),
  Koa: (sessions) => underKoa(() => forKoa({ sessions, signed: false }) as never),
  Fastify: (sessions) => underFastify((app) => app.register(forFastify, { sessions, signed: false })),
  'express-session': (sessions) =>
    underExpress(expressSession({ store: storeOf(sessions), secret: SECRET, resave: false, saveUninitialized: false })),
  'koa-session': (sessions) => underKoa((app) => koaSession({ store: storeOf(sessions) as never }, app)),
  '@fastify/session': (sessions) =>
    underFastify((app) => {
      app.register(fastifyCookie)
      app.register(fastifySession, { store: storeOf(sessions) as never, secret: SECRET, cookie: { secure: false } })
    }),
}

describe.each(Object.entries(APPS))('under %s', (name, start) => {
  /** Starts a server, and an app with a user. */
  const prepare = async () => {
    const opened = new Opened()
    onTestFinished(() => opened.close())
    const tokens = new Tokens(parseTokens(`shop:write:${TOKEN}`))
    const server = await opened.serve({ tokens })
    const address = server.url
    const startApp = async (sessions: Sessions) => {
      const { url, stop } = await serving(await start(sessions))
      onTestFinished(async () => void (await stop()))
      return url
    }
    const url = await startApp(await opened.connect({ url: address, token: TOKEN }))
    const cookies = (await fetch(url)).headers.getSetCookie()
    const headers = { cookie: cookies.map((line) => line.split(';')[0]).join('; ') }
    expect(await (await fetch(url, { headers })).text()).toBe('2')
    const replaceTokens = (text: string) => {
      tokens.replace(parseTokens(text))
      server.listener.recheck()
    }
    return { address, url, headers, startApp, replaceTokens }
  }

  it('a user gets 503 once the token is removed', async () => {
    const { url, headers, replaceTokens } = await prepare()
    replaceTokens(`shop:write:${TOKEN}-2`)
    for (const _ of ['while the connection closes', 'afterwards'])
      expect((await fetch(url, { headers })).status).toBe(503)
  })

  it('a user gets 503 from an app that opens its client with a wrong token', async () => {
    const { address, headers, startApp } = await prepare()
    const url = await startApp(() => connect({ url: address, token: `${TOKEN}-2` }))
    expect((await fetch(url, { headers })).status).toBe(503)
  })

  // express-session has sent the headers before it saves.
  if (name !== 'express-session')
    it('a user gets 503 if the token may only read', async () => {
      const { url, headers, replaceTokens } = await prepare()
      replaceTokens(`shop:read:${TOKEN}`)
      expect((await fetch(url, { headers })).status).toBe(503)
    })
})
