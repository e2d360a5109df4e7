/** The adapter contract for Koa. */
import type { ServerResponse } from 'node:http'
import { Readable } from 'node:stream'
import type { AnyData } from '@sojourn/core'
import Koa from 'koa'
import { openRegion } from 'sojourn'
import { session } from 'sojourn/koa'
import { expect, it, onTestFinished } from 'vitest'
import { change, describeAnswers, serving } from '#support/adapters/answers.js'
import { Browser } from '#support/adapters/browser.js'
import { CONTRACT_OPTIONS, describeFramework, type StartApp } from '#support/adapters/contract.js'
import { overHttp2 } from '#support/adapters/http2.js'
import { specifierOf, withOldVersions } from '#support/adapters/old-versions.js'
import { answer } from '#support/apps/routes.mjs'

const ANSWERS: Record<string, (ctx: Koa.Context) => void> = {
  '/redirect': (ctx) => ctx.redirect('/'),
  '/stream': (ctx) => {
    ctx.body = Readable.from(['one', 'two'])
  },
  '/throw': (ctx) => ctx.throw(409),
  '/without-koa': (ctx) => {
    ctx.respond = false
    ;(ctx.res as ServerResponse).writeHead(203).end('three')
  },
  '/large': () => {},
}

const underKoa =
  (module: string): StartApp =>
  async (sessions) => {
    const { default: Framework } = await import(specifierOf(module))
    const app: Koa = new Framework()
    app.silent = true
    app.use(async (ctx, next) => {
      try {
        await next()
      } catch (error) {
        // biome-ignore lint/suspicious/noExplicitAny: an error of any kind.
        const { status, code } = error as any
        if (!code) throw error
        ctx.status = status
        ctx.body = code
      }
    })
    app.use(session({ sessions, ...CONTRACT_OPTIONS }))
    app.use(async (ctx) => {
      const special = ANSWERS[ctx.path]
      if (special === undefined) {
        ctx.body = await answer(ctx.url, ctx.session)
        return
      }
      change(ctx.path, ctx.session)
      special(ctx)
    })
    return serving(app.listen(0, '127.0.0.1'))
  }

for (const [name, start] of [
  ...withOldVersions(['Koa 2', underKoa('koa-2')], ['Koa 3', underKoa('koa-3')]),
  ['Koa 4', underKoa('koa')],
  ['Koa 4 over HTTP/2', overHttp2(underKoa('koa'))],
] as const) {
  describeFramework(name, start)
  describeAnswers(name, start, {
    '/redirect': 302,
    '/stream': 200,
    '/throw': 409,
    '/without-koa': 203,
    '/large': 413,
  })
}

it('session.maxAge sets the lifetime as in koa-session, unless it is one of the fields', async () => {
  await using sessions = await openRegion({ region: 'eu', location: ':memory:' })
  const answerTo = async (maxAge: unknown, fields: string[] = []) => {
    const app = new Koa().use(session({ sessions, fields })).use((ctx) => {
      ctx.body = Object.assign(ctx.session, { maxAge })
    })
    app.silent = true
    const { url, stop } = await serving(app.listen(0, '127.0.0.1'))
    const { status, headers } = await fetch(url).finally(stop)
    return [status, Math.round(Number(/Max-Age=(\d+)/.exec(headers.getSetCookie().join())?.[1] ?? 0) / 86_400)]
  }
  expect(await answerTo(60 * 86_400_000)).toEqual([200, 60])
  expect(await answerTo('session')).toEqual([200, 0])
  expect(await answerTo(40)).toEqual([500, 0])
  expect(await answerTo(40, ['maxAge'])).toEqual([200, 0])
})

it('assigning an object to ctx.session replaces its data and keeps its methods, and null logs out', async () => {
  await using sessions = await openRegion({ region: 'eu', location: ':memory:' })
  const app = new Koa().use(session({ sessions })).use(async (ctx) => {
    if (ctx.path === '/fill') Object.assign(ctx.session, { cart: ['tea'], theme: 'dark' })
    if (ctx.path === '/assign') {
      const previous = ctx.session
      Object.assign(ctx, { session: {} })
      await Object.assign(ctx.session, { cart: previous.cart }).save()
    }
    if (ctx.path === '/unset') Object.assign(ctx, { session: null })
    ctx.body = { ...ctx.session }
  })
  const { url, stop } = await serving(app.listen(0, '127.0.0.1'))
  onTestFinished(async () => void (await stop()))
  const [browser, bodies] = [new Browser(), [] as unknown[]]
  for (const path of ['/fill', '/assign', '/', '/unset']) bodies.push(await browser.json('GET', url + path))
  expect([bodies.slice(1), await sessions.count()]).toEqual([[{ cart: ['tea'] }, { cart: ['tea'] }, {}], 0])
})

it('a socket whose context has no response gets its session', async () => {
  await using sessions = await openRegion({ region: 'eu', location: ':memory:' })
  const { id } = await sessions.create({ user: 'ada' })
  const ctx: AnyData = { req: { method: 'GET', headers: { upgrade: 'websocket', cookie: `__Host-sid=${id}` } } }
  expect(await session({ sessions })(ctx, async () => ctx.session.user)).toBe('ada')
})
