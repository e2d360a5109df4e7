/** Waiting for a session's save does not change the response that the app sends. */
import { setImmediate as turn } from 'node:timers/promises'
import type { AnyData } from '@sojourn/core'
import fastify, { type FastifyReply } from 'fastify'
import { createApp, eventHandler, type H3Event, sendRedirect, toWebHandler } from 'h3'
import { Hono } from 'hono'
import { session as onFastify } from 'sojourn/fastify'
import { session as onHono } from 'sojourn/hono'
import { session as onNuxt } from 'sojourn/nuxt'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { CONTRACT_OPTIONS } from '#support/adapters/contract.js'
import { type Handler, regionOfTest, sessionApp } from '#support/adapters/session-app.js'

const TOO_LARGE = 'x'.repeat(530_000)

const optionsOfTest = async () => ({ sessions: (await regionOfTest()).sessions, ...CONTRACT_OPTIONS })
const cookieOf = (response: Response) => response.headers.getSetCookie()[0]?.split(';')[0] ?? ''

describe('[WEB-5] failed saves during streaming', () => {
  const rows: Handler = async ({ session }, res) => {
    session.query = TOO_LARGE
    for (let row = 0; row < 20; row++) {
      res.write(`${row},`)
      await (row % 5 === 4 ? turn() : undefined)
    }
    return res.end()
  }
  const after =
    (turns: number) =>
    async ({ status }: AnyData, _req: unknown, res: AnyData, _next: unknown) => {
      for (let each = 0; each < turns; each++) await turn()
      res.status(status).send('failed')
    }

  it.each([0, 1, 10])(
    'a save that fails while the handler streams sends the response of an error handler that takes %i ticks',
    async (turns) => {
      const { url } = await sessionApp({ '/rows': rows }, { onError: after(turns) })
      const response = await fetch(`${url}/rows`)
      expect([response.status, await response.text()]).toEqual([413, 'failed'])
    },
  )

  it("a save that fails while the handler streams sends Express's default error page", async () => {
    const { url } = await sessionApp({ '/rows': rows })
    expect((await fetch(`${url}/rows`)).status).toBe(413)
  })
})

describe('Fastify', () => {
  const guards: [string, (reply: FastifyReply) => unknown][] = [
    ['redirect', (reply) => void reply.redirect('/login')],
    ['returned redirect', (reply) => reply.redirect('/login')],
    ['raw answer', ({ raw }) => void raw.writeHead(302).end()],
  ]

  it.each(guards)(
    "Fastify runs no handler after a preHandler hook's %s, whether or not the session is saved",
    async (_, refuse) => {
      const app = fastify()
      const options = await optionsOfTest()
      await app.register(onFastify, options).register(onFastify, options)
      const handler = vi.fn(async () => 'secret')
      app.addHook('preHandler', async ({ session, url }, reply) => {
        if (url === '/save') Object.assign(session, { returnTo: url })
        return refuse(reply)
      })
      app.get('/*', handler)
      const [plain, saved] = [await app.inject('/'), await app.inject('/save')]
      expect([plain.statusCode, saved.statusCode, saved.cookies.length]).toEqual([302, 302, 1])
      expect(handler).not.toHaveBeenCalled()
    },
  )
})

describe('[WEB-5] Nitro without a socket', () => {
  const called = async (answer: (event: H3Event) => unknown) => {
    const app = createApp().use(eventHandler(onNuxt(await optionsOfTest())))
    app.use(
      '/me',
      eventHandler(({ context }) => context.session),
    )
    app.use(
      eventHandler((event) => {
        event.context.session.user = 'ada'
        return answer(event)
      }),
    )
    const handler = toWebHandler(app)
    return { handler, response: await handler(new Request('http://localhost/login')) }
  }

  it.each<[string, (event: H3Event) => unknown, number, string]>([
    ['JSON', () => ({ ok: true }), 200, '{"ok":true}'],
    ['a Response', () => new Response('made', { status: 201 }), 201, 'made'],
    ['nothing', () => null, 204, ''],
    ['a redirect', (event) => sendRedirect(event, '/me'), 302, 'url=/me'],
  ])('Nitro without a socket returns the body and the cookie for %s', async (_, answer, status, body) => {
    const { handler, response } = await called(answer)
    const me = await handler(new Request('http://localhost/me', { headers: { cookie: cookieOf(response) } }))
    expect([response.status, await response.text()]).toEqual([status, expect.stringContaining(body)])
    expect(await me.json()).toEqual({ user: 'ada' })
  })

  it('Nitro without a socket fails the response body if the save fails', async () => {
    const logged = vi.spyOn(console, 'error').mockImplementation(() => {})
    onTestFinished(() => logged.mockRestore())
    const { response } = await called(({ context }) => Object.assign(context.session, { large: TOO_LARGE }))
    await expect(response.text()).rejects.toThrow('SESSION_TOO_LARGE')
  })
})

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
