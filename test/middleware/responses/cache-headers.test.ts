/** The option `cacheControl` in each adapter, and the headers that a user's response has for proxies. */
import { createServer } from 'node:http'
import type { MiddlewareOptions } from '@sojourn/middleware'
import express from 'express'
import fastify from 'fastify'
import { createApp, eventHandler, setHeaders, toNodeListener, toWebHandler } from 'h3'
import { Hono } from 'hono'
import Koa from 'koa'
import { session as onExpress } from 'sojourn/express'
import { session as onFastify } from 'sojourn/fastify'
import { sessionHandler } from 'sojourn/fetch'
import { session as onHono } from 'sojourn/hono'
import { session as onKoa } from 'sojourn/koa'
import { session as onH3 } from 'sojourn/nuxt'
import { describe, expect, it, onTestFinished } from 'vitest'
import { change, serving } from '#support/adapters/answers.js'
import { cookieOf } from '#support/adapters/browser.js'
import { CONTRACT_OPTIONS } from '#support/adapters/contract.js'
import { regionOfTest, sessionApp } from '#support/adapters/session-app.js'

type AppHeaders = Record<string, string>
type Send = (request: Request) => Promise<{ readonly headers: Headers }>
/** Starts an app that logs its visitor in, and answers with these headers. */
type Start = (options: MiddlewareOptions, headers: AppHeaders) => Send | Promise<Send>

const overHttp = async (server: ReturnType<typeof createServer>): Promise<Send> => {
  const { url, stop } = await serving(server.listen(0, '127.0.0.1'))
  onTestFinished(async () => void (await stop()))
  return ({ headers }) => fetch(url, { headers })
}

const h3App = (options: MiddlewareOptions, headers: AppHeaders) =>
  createApp()
    .use(eventHandler(onH3(options)))
    .use(
      eventHandler((event) => {
        change('/', event.context.session)
        setHeaders(event, headers)
        return 'page'
      }),
    )

const APPS = {
  Express: (options, headers) => {
    const app = express().use(onExpress(options), (req, res) => {
      change('/', req.session)
      res.set(headers).end()
    })
    return overHttp(createServer(app))
  },
  Fastify: async (options, headers) => {
    const app = fastify().register(onFastify, options)
    app.get('/', (request, reply) => {
      change('/', request.session)
      reply.headers(headers).send()
    })
    await app.ready()
    return overHttp(app.server)
  },
  Koa: (options, headers) => {
    const app = new Koa().use(onKoa(options)).use((ctx) => {
      change('/', ctx.session)
      ctx.set(headers)
    })
    return overHttp(createServer(app.callback()))
  },
  Fetch: (options, headers) =>
    sessionHandler(options, (_, session) => {
      change('/', session)
      return new Response(null, { headers })
    }),
  'h3 1': (options, headers) => overHttp(createServer(toNodeListener(h3App(options, headers)))),
  'h3 1 without a socket': (options, headers) => toWebHandler(h3App(options, headers)),
  'a model of h3 2': (options, headers) => async (req) => {
    const event = { req, res: { headers: new Headers(headers) }, context: { session: {} } }
    await onH3(options)(event, () => change('/', event.context.session))
    return event.res
  },
} satisfies Record<string, Start>

/** Returns a header of the response that sets the cookie, and of a later one without a cookie. */
const sentHeader = async (start: Start, name: string, value?: string, options?: Partial<MiddlewareOptions>) => {
  const region = await regionOfTest()
  const send = await start({ ...region, cookie: {}, ...options }, value ? { [name]: value } : {})
  let cookie = ''
  const visit = async () => {
    region.clock.advance(1)
    const { headers } = await send(new Request('https://shop.test', { headers: { cookie } }))
    cookie = headers.get('set-cookie')?.split(';')[0] ?? cookie
    return headers
  }
  // The second request renews the cookie, because time has passed since the login.
  const [login, , page] = [await visit(), await visit(), await visit()]
  expect([login.has('set-cookie'), page.has('set-cookie')]).toEqual([true, false])
  return [login.get(name), page.get(name)]
}

describe.each(Object.entries<Start>(APPS))('in %s', (_, start) => {
  it.each([
    ['private, no-store', undefined, ['private, no-store', 'private, no-store']],
    ['private, no-store', 'max-age=5', ['private, max-age=5', 'private, max-age=5']],
    ['public, max-age=5', undefined, ['private, max-age=5', 'private, max-age=5']],
    [false, undefined, ['private', null]],
    [false, 'max-age=5', ['private, max-age=5', 'max-age=5']],
  ] as const)("cacheControl: %j turns the app's %j into %j", async (cacheControl, own, expected) => {
    expect(await sentHeader(start, 'cache-control', own, { cacheControl })).toEqual(expected)
  })

  it('a CDN is told to revalidate a page, but not to store a cookie', async () => {
    expect(await sentHeader(start, 'cdn-cache-control', 'no-cache')).toEqual([null, 'no-cache'])
  })
})

it.each([true, '', 'private\r\nx: y'])('cacheControl: %j is refused', async (cacheControl) => {
  const { sessions } = await regionOfTest()
  expect(() => onExpress({ sessions, cacheControl } as never)).toThrow(/cacheControl.*or false/)
})

const ESI = 'content="ESI/1.0"'

it.each([
  ['surrogate-control', ESI, [`${ESI}, no-store`, `${ESI}, no-store`]],
  ['surrogate-control', `max-age=60, ${ESI}`, [`${ESI}, no-store`, `max-age=60, ${ESI}`]],
  ['surrogate-control', 'max-age=0, stale-while-revalidate=60', ['max-age=0, no-store', 'max-age=0, no-store']],
  ['edge-control', 'bypass-cache', ['bypass-cache', 'bypass-cache']],
  ['edge-control', '!no-store, dca=esi', ['dca=esi', 'dca=esi']],
  ['x-litespeed-cache-control', 'no-cache,esi=on', ['no-cache,esi=on', 'no-cache,esi=on']],
  ['cdn-cache-control', 'must-revalidate', [null, null]],
])('%s: %s is sent as %j', async (name, value, expected) => {
  expect(await sentHeader(APPS.Fetch, name, value)).toEqual(expected)
})

it.each([
  [ESI, 'private, s-maxage=0'],
  [`no-store, ${ESI}`, 'private'],
])('beside Surrogate-Control: %s, a page is kept out of Varnish by %j', async (value, expected) => {
  const start: Start = (options) => APPS.Express(options, { 'surrogate-control': value })
  expect(await sentHeader(start, 'cache-control')).toEqual([expected, expected])
})

it.each([
  [undefined, 'Cookie'],
  ['Accept, Origin', 'Accept, Origin, Cookie'],
  ['cookie', 'cookie'],
  ['*', '*'],
])('beside Surrogate-Control, Vary: %s becomes %s', async (own, expected) => {
  const start: Start = (options, headers) => APPS.Express(options, { ...headers, 'surrogate-control': ESI })
  expect(await sentHeader(start, 'vary', own)).toEqual([expected, expected])
})

it.each([
  [{ 'x-varnish': '7' }, `${ESI}, no-store`],
  [{}, ESI],
])('a Node.js request with the headers %j gets Surrogate-Control: %s', async (headers, expected) => {
  const app = fastify().register(onFastify, { sessions: (await regionOfTest()).sessions })
  app.get('/', ({ session }, reply) => {
    Object.assign(session, { user: 'ada' })
    reply.header('surrogate-control', ESI).send()
  })
  expect((await app.inject({ url: '/', headers })).headers['surrogate-control']).toBe(expected)
})

/** Logs in, and returns a cookie that needs no renewal. The first use may renew it. */
const currentCookie = async (url: string) => {
  const cookie = cookieOf(await fetch(`${url}/login`))
  return cookieOf(await fetch(url, { headers: { cookie } })) || cookie
}

it.each([
  [{}, 'private'],
  [{ 'cache-control': 'max-age=60' }, 'private, max-age=60'],
  [{ 'cache-control': 'no-store' }, 'no-store'],
  [{ 'cache-control': 'public, max-age=60' }, 'public, max-age=60'],
  [{ 'cache-control': 's-maxage=60' }, 's-maxage=60'],
  [{ 'cdn-cache-control': 'max-age=60' }, null],
])("a user's response with the headers %j has Cache-Control: %s", async (headers, expected) => {
  const { url, sessions } = await sessionApp({ '/page': (_req, res) => res.writeHead(200, headers).end() })
  const request = { headers: { cookie: await currentCookie(url) } }
  const hono = new Hono().use(onHono({ sessions, ...CONTRACT_OPTIONS })).get('/', () => new Response('', { headers }))
  for (const response of [await fetch(`${url}/page`, request), await hono.request('/', request)])
    expect([response.headers.get('cache-control'), cookieOf(response)]).toEqual([expected, ''])
})

it("a user's response is private even if its headers are immutable", async () => {
  const { url, sessions } = await sessionApp({})
  const hono = new Hono().use(onHono({ sessions, ...CONTRACT_OPTIONS })).get('/', () => Response.redirect(url, 302))
  const response = await hono.request('/', { headers: { cookie: await currentCookie(url) } })
  expect([response.status, response.headers.get('cache-control')]).toEqual([302, 'private'])
})
