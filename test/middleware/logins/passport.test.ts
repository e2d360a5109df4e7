/** Logins by Passport, with the sessions of Express, Fastify and Koa. */
import { promisify } from 'node:util'
import fastifyPassport from '@fastify/passport'
import express from 'express'
import { fastify } from 'fastify'
import Koa from 'koa'
import type { SessionApi } from 'sojourn'
import { session as expressSession } from 'sojourn/express'
import { session as fastifySession } from 'sojourn/fastify'
import { session as koaSession } from 'sojourn/koa'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { Browser } from '#support/adapters/browser.js'
import type { StartApp } from '#support/adapters/contract.js'
import { sessionApp } from '#support/adapters/session-app.js'
import { openRegions } from '#support/regions/region.js'

// biome-ignore lint/suspicious/noExplicitAny: these packages have no types.
const load = async (name: string): Promise<any> => (await import(name)).default
const [passport, koaPassport, { Strategy }] = await Promise.all(
  ['passport', 'koa-passport', 'passport-local'].map(load),
)

// biome-ignore lint/suspicious/noExplicitAny: Passport adds fields to it, and the app to its session.
type AnyRequest = any
type Done = (error: null, user: string) => void
const checking = () => new Strategy((username: string, _password: string, done: Done) => done(null, username))
for (const each of [passport, koaPassport]) {
  each.use(checking())
  each.serializeUser((user: string, done: Done) => done(null, user))
  each.deserializeUser((user: string, done: Done) => done(null, user))
}
fastifyPassport.use(checking())
fastifyPassport.registerUserSerializer(async (user: string) => user)
fastifyPassport.registerUserDeserializer(async (user: string) => user)

const KEEPING = { keepSessionInfo: true }
const optionsOf = (sessions: SessionApi) => ({
  sessions,
  cookie: { url: 'http://localhost' },
  // Express and Koa have an object there, and Fastify the user's id.
  subject: ({ passport }: { passport?: string | { user?: string } }) =>
    typeof passport === 'object' ? passport.user : passport,
})

/** `/cart` fills the guest's cart; `/login` and `/logout` do so by Passport; and all answer with the user and the cart. */
const APPS: Record<string, StartApp> = {
  Express: (sessions) => {
    const app = express()
    app.use(expressSession(optionsOf(sessions)), passport.session())
    app.use('/cart', (req, _res, next) => {
      Object.assign(req.session, { cart: 'tea' })
      next()
    })
    app.use('/login', passport.authenticate('local', KEEPING))
    app.use('/logout', (req: AnyRequest, _res, next) => req.logout(next))
    app.use(({ user, session }: AnyRequest, res) => res.json({ user, cart: session.cart }))
    return serving(app.listen(0, '127.0.0.1'))
  },
  Koa: (sessions) => {
    const app = new Koa()
    app
      .use(koaSession(optionsOf(sessions)))
      .use(koaPassport.initialize())
      .use(koaPassport.session())
    app.use(async (ctx, next) => {
      if (ctx.path === '/cart') ctx.session.cart = 'tea'
      if (ctx.path === '/logout') await ctx.logout()
      return ctx.path === '/login' ? koaPassport.authenticate('local', KEEPING)(ctx, next) : next()
    })
    app.use((ctx) => {
      ctx.body = { user: ctx.state.user, cart: ctx.session.cart }
    })
    return serving(app.listen(0, '127.0.0.1'))
  },
  Fastify: async (sessions) => {
    const app = fastify()
    await app.register(fastifySession, optionsOf(sessions))
    await app.register(fastifyPassport.initialize())
    await app.register(fastifyPassport.secureSession())
    const answer = async ({ user, session }: AnyRequest) => ({ user: user ?? undefined, cart: session.cart })
    app.get('/', answer)
    app.get('/cart', async (request) => {
      Object.assign(request.session, { cart: 'tea' })
      return answer(request)
    })
    app.get('/login', { preValidation: fastifyPassport.authenticate('local', KEEPING) }, answer)
    app.get('/logout', async (request) => {
      await request.logout()
      return answer(request)
    })
    await app.listen({ port: 0, host: '127.0.0.1' })
    return serving(app.server)
  },
}

describe.each(Object.entries(APPS))('Passport under %s', (_name, start) => {
  let regions: Awaited<ReturnType<typeof openRegions<'eu'>>>
  let app: Awaited<ReturnType<StartApp>>
  beforeAll(async () => {
    regions = await openRegions(['eu'])
    app = await start(regions.eu)
  })
  afterAll(async () => {
    await app?.stop()
    await regions?.close()
  })

  it('a Passport login gives the visitor a new id and keeps the cart, and a logout ends the session', async () => {
    const browser = new Browser()
    const get = (path: string, by = browser) => by.json('GET', app.url + path)
    await get('/cart')
    const guest = browser.copy()
    await get('/login?username=ada&password=any')
    expect(await get('/')).toEqual({ user: 'ada', cart: 'tea' })
    expect(await get('/', guest)).toEqual({})
    expect(await regions.eu.count()).toBe(1)
    const user = browser.copy()
    await get('/logout')
    expect(await get('/', user)).toEqual({})
    expect(await get('/')).toEqual({})
  })
})

describe('a request that goes on after keepSessionInfo', () => {
  const login = (req: AnyRequest, user: string, options = {}) => promisify(req.login).call(req, user, options)
  const logout = (req: AnyRequest, options = {}) => promisify(req.logout).call(req, options)

  /** Returns the data after a request on the session of Ada, who has a cart. */
  const dataAfter = async (handler: (req: AnyRequest) => Promise<void>) => {
    const withPassport = (route: typeof handler) => (req: AnyRequest, res: unknown) =>
      promisify(passport.initialize())(req, res).then(() => route(req))
    const start = async (req: AnyRequest) => {
      await login(req, 'ada')
      req.session.cart = ['tea']
    }
    const routes = { '/start': withPassport(start), '/route': withPassport(handler) }
    const { url } = await sessionApp(routes, { subject: (data: AnyRequest) => data.passport?.user })
    const browser = new Browser()
    for (const path of ['/start', '/route']) await browser.json('GET', url + path)
    return browser.json('GET', url)
  }

  it('regenerate ends a login that has kept the previous data', async () => {
    const data = await dataAfter(async (req) => {
      await login(req, 'bob', KEEPING)
      await req.session.regenerate()
    })
    expect(data).toEqual({})
  })

  it("the next user does not get an object that the previous user's logout has kept", async () => {
    const data = await dataAfter(async (req) => {
      await logout(req, KEEPING)
      req.session.cart.push('jam')
      await login(req, 'bob')
    })
    expect(data).toEqual({ passport: { user: 'bob' } })
  })
})

describe('a regenerated session keeps its lifetime only if it gets all fields of the previous one', () => {
  const WEEK_MS = 604_800_000
  const DEFAULT_MS = 1_800_000

  it.each([
    [WEEK_MS, true, WEEK_MS],
    [null, true, null],
    [WEEK_MS, false, DEFAULT_MS],
    [null, false, DEFAULT_MS],
  ])('a maxAge of %s with keepSessionInfo: %s becomes %s', async (maxAge, keepSessionInfo, expected) => {
    const { url } = await sessionApp(
      {
        '/enter': (req) => promisify(req.login).call(req, 'ada', { keepSessionInfo }),
        '/remember': (req) => void Object.assign(req.session.cookie, { maxAge }),
        '/age': (req) => [req.user, req.session.cookie.maxAge],
      },
      { use: [passport.session()], subject: (data) => data.passport?.user },
    )
    const browser = new Browser()
    for (const path of ['/enter', '/remember', '/enter']) await browser.json('GET', url + path)
    expect(await browser.json('GET', `${url}/age`)).toEqual(['ada', expected])
  })
})
