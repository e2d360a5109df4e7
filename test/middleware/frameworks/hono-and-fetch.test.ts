/** The adapter contract for Hono and for Fetch API handlers. */
import { type SessionApi, SojournError } from '@sojourn/core'
import { sessionCookie } from '@sojourn/identity'
import { Hono } from 'hono'
import { type AppSession, sessionHandler } from 'sojourn/fetch'
import { session } from 'sojourn/hono'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { CONTRACT_OPTIONS, describeFramework, type StartApp } from '#support/adapters/contract.js'
import { serveFetch } from '#support/adapters/fetch-server.js'
import { overHttp2 } from '#support/adapters/http2.js'
import { specifierOf, withOldVersions } from '#support/adapters/old-versions.js'
import { answer } from '#support/apps/routes.mjs'
import { openRegions } from '#support/regions/region.js'

const underFetch: StartApp = (sessions) =>
  serveFetch(
    sessionHandler({ sessions, ...CONTRACT_OPTIONS }, async (request, session) =>
      Response.json(await answer(request.url, session)),
    ),
  )

const underHono =
  (module: string): StartApp =>
  async (sessions) => {
    const { Hono } = await import(specifierOf(module))
    const app = new Hono()
    app.use(session({ sessions, ...CONTRACT_OPTIONS }))
    // biome-ignore lint/suspicious/noExplicitAny: the versions have different types.
    app.all('*', async (c: any) => c.json(await answer(c.req.url, c.get('session'))))
    return serveFetch(app.fetch)
  }

describeFramework('Fetch', underFetch)
for (const module of withOldVersions('hono-4.5')) describeFramework('Hono 4.5', underHono(module))
describeFramework('Hono', underHono('hono'))
describeFramework('Fetch over HTTP/2', overHttp2(underFetch))
describeFramework('Hono over HTTP/2', overHttp2(underHono('hono')))

describe('sessionHandler for the Fetch API', () => {
  type Shop = { user?: string; cart?: string }
  let sessions: SessionApi
  let close: () => Promise<unknown>
  beforeAll(async () => {
    const regions = await openRegions(['eu'], {})
    sessions = regions.eu
    close = () => regions.close()
  })
  afterAll(() => close())

  /** Sends a request to a handler, and returns the session that the response's cookie opens. */
  const answered = async (handler: (request: Request, session: AppSession<Shop>) => Response | Promise<Response>) => {
    const cookie = { url: 'http://localhost' }
    const response = await sessionHandler({ sessions, cookie }, handler)(new Request('http://localhost'))
    const [set = ''] = response.headers.getSetCookie()
    const found = await sessionCookie(cookie).find(set.split(';')[0], sessions)
    return { response, data: found?.data }
  }

  it('the Fetch API handler adds the cookie to a redirect, whose headers are immutable', async () => {
    const { response, data } = await answered((_request, session) => {
      session.user = 'ada'
      return Response.redirect('http://localhost/home', 302)
    })
    expect([response.status, response.headers.get('location')]).toEqual([302, 'http://localhost/home'])
    expect(data).toEqual({ user: 'ada' })
  })

  it('the Fetch API handler saves the session before a streamed body ends', async () => {
    const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>()
    const { response, data } = await answered((_request, session) => {
      session.cart = 'tea'
      return new Response(readable)
    })
    expect(data).toEqual({ cart: 'tea' })
    const text = response.text()
    const writer = writable.getWriter()
    await writer.write(Buffer.from('late'))
    await writer.close()
    expect(await text).toBe('late')
  })

  it('the Fetch API handler keeps the same session object after regenerate', async () => {
    const { data } = await answered(async (_request, session) => {
      session.cart = 'tea'
      await session.save()
      await session.regenerate()
      expect(session.cart).toBe(undefined)
      session.user = 'ada'
      return new Response()
    })
    expect(data).toEqual({ user: 'ada' })
  })

  it("the Fetch API handler returns undefined if the app's handler does, as Bun requires for a WebSocket upgrade", async () => {
    const upgrade = sessionHandler({ sessions }, (_request, session) => {
      session.cart = 'tea'
      return undefined
    })
    expect(await upgrade(new Request('http://localhost'))).toBe(undefined)
  })

  it("the Fetch API handler and the Hono middleware give the session's data a type", async () => {
    const app = new Hono().use(session<Shop>({ sessions })).get('/', (c) => c.text(c.var.session.user ?? 'guest'))
    expect(await (await app.request('/')).text()).toBe('guest')
  })

  it.each<readonly [module: string, handler: string]>([
    ['hono', 'default'],
    ['hono', 'own'],
    ...withOldVersions(['hono-4.5', 'default'], ['hono-4.5', 'own']),
  ])(
    '[WEB-3] with %s and its %s error handler, a failed save still sends the cookie of a logout',
    async (module, handler) => {
      const app: Hono = new (await import(specifierOf(module))).Hono()
      if (handler === 'own') app.onError((_error, c) => c.text('Sorry', 500))
      app.use(session<Shop>({ sessions, cookie: { url: 'http://localhost' } })).get('/:step', async (c) => {
        c.header('set-cookie', 'theme=dark')
        if (c.req.param('step') === 'logout') await c.var.session.destroy()
        c.var.session.cart = 'tea'
        return c.text('ok')
      })
      const cookiesOf = ({ headers }: Response) => headers.getSetCookie().map((line) => line.split(';')[0]!)
      const [, cookie = ''] = cookiesOf(await app.request('/cart'))
      using _ = vi.spyOn(sessions, 'create').mockRejectedValue(new SojournError('UNAVAILABLE', 'no server'))
      const response = await app.request('/logout', { headers: { cookie } })
      expect([response.ok, cookiesOf(response)]).toEqual([false, ['theme=dark', `${cookie.split('=')[0]}=`]])
    },
  )

  it("the Fetch API handler passes the server's arguments to the app, and the app's errors to the server", async () => {
    const fail = sessionHandler({ sessions }, (_request, _session, { why }: { why: string }) => {
      throw new Error(why)
    })
    await expect(fail(new Request('http://localhost'), { why: 'a bug' })).rejects.toThrow('a bug')
  })
})
