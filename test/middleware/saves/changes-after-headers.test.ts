/** Changes of a session after the headers of its response were sent. */
import type { AnyData } from '@sojourn/core'
import { createApp, eventHandler, toWebHandler } from 'h3'
import { sessionHandler } from 'sojourn/fetch'
import { session as onNuxt } from 'sojourn/nuxt'
import { session as onSvelteKit } from 'sojourn/sveltekit'
import { describe, expect, it, vi } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { type Change, outcomeOf, set } from '#support/adapters/outcome.js'
import { type Handler, regionOfTest, sessionApp } from '#support/adapters/session-app.js'

const TOO_LARGE = 'x'.repeat(530_000)

const streaming =
  (change: Change): Handler =>
  async (req, res) => {
    await new Promise((resolve) => res.write('pending', resolve))
    await change(req.session, req)
    return res.end()
  }

describe('session changes after the headers were sent', () => {
  it.each<[string, object, Change, object, string[], number]>([
    ['a write is saved', { a: 1 }, set({ b: 2 }), { a: 1, b: 2 }, [], 1],
    ['a logout holds', { user: 'ada' }, (session) => delete session.user, {}, [], 0],
    ['so does null', { user: 'ada' }, (_, req) => set({ session: null })(req), {}, [], 0],
    ['the data that a logout leaves', { user: 'ada', a: 1 }, (session) => delete session.user, {}, ['late'], 0],
    ["a guest's first write", {}, set({ a: 1 }), {}, ['late'], 0],
    ['a login', { a: 1 }, set({ user: 'ada' }), { a: 1 }, ['late'], 1],
    ['a login with save', { a: 1 }, (session) => set({ user: 'ada' })(session).save(), { a: 1 }, ['late'], 1],
    ["another user's login", { user: 'ada' }, set({ user: 'bob' }), {}, ['late'], 0],
    ["reading a guest's id", {}, (session) => session.id, {}, [], 0],
  ])(
    'a change after the headers were sent is applied only if it needs no new cookie: %s',
    async (_, start, change, ...outcome) => {
      expect(await outcomeOf(start, streaming(change))).toEqual(outcome)
    },
  )

  it.each<[string, object, Change]>([
    ["a guest's login", {}, set({ user: 'ada' })],
    ["another user's login", { user: 'ada' }, set({ user: 'bob' })],
    ['a logout', { user: 'ada', a: 1 }, (session) => delete session.user],
  ])('the callback of save() gets no error for a dropped change: %s', async (_, start, change) => {
    const callback = vi.fn()
    const changeAndSave: Change = (session, request) => {
      change(session, request)
      return session.save((error: AnyData) => callback(error?.code))
    }
    await outcomeOf(start, streaming(changeAndSave))
    expect(callback.mock.calls).toEqual([[undefined]])
  })

  it('a save that fails after the headers were sent aborts the body, and reaches the error handler', async () => {
    const onError = vi.fn((_error, _req, _res, _next) => {})
    const routes = { '/large': streaming(set({ large: TOO_LARGE })) }
    const { url } = await sessionApp(routes, { onError: (error, req, res, next) => onError(error, req, res, next) })
    const browser = new Browser()
    await browser.json('GET', `${url}/login`)
    await expect(browser.request('GET', `${url}/large`).then((response) => response.text())).rejects.toThrow()
    expect(onError.mock.calls.map(([error]) => error.code)).toEqual(['SESSION_TOO_LARGE'])
  })

  it("an error handler can save the session after the request's own save has failed", async () => {
    const onError = async (_error: unknown, { session }: AnyData, res: AnyData, _next: unknown) => {
      await set({ large: 'too large' })(session).save()
      res.status(413).end()
    }
    const { url } = await sessionApp({ '/large': ({ session }) => set({ large: TOO_LARGE })(session) }, { onError })
    const browser = new Browser()
    await browser.request('GET', `${url}/large`)
    expect(await browser.json('GET', url)).toEqual({ large: 'too large' })
  })

  type Answer = (session: AnyData) => Response
  type Serve = (options: AnyData, answer: Answer) => (request: Request) => Promise<Response>
  const fetching: Serve = (options, answer) => sessionHandler(options, (_, session) => answer(session))
  const svelteKit: Serve = (options, answer) => (request) =>
    onSvelteKit(options)({ event: { request, locals: {} as AnyData }, resolve: ({ locals }) => answer(locals.session) })
  const nitro: Serve = (options, answer) =>
    toWebHandler(
      createApp().use([eventHandler(onNuxt(options)), eventHandler(({ context }) => answer(context.session))]),
    )

  it.each<[string, Serve, Record<string, string>]>([
    ['without a type', fetching, {}],
    ['in chunks', fetching, { 'content-type': 'application/json', 'transfer-encoding': 'chunked' }],
    ['of SvelteKit', svelteKit, { 'content-type': 'text/html' }],
    ['of Nitro without a socket', nitro, {}],
  ])(
    'a change after the headers were sent is saved when the body ends, for a Response %s',
    async (_, serve, headers) => {
      const { sessions } = await regionOfTest()
      const { id } = await sessions.create({ a: 1 })
      const { readable, writable } = new TransformStream()
      let held: AnyData
      const handler = serve({ sessions }, (session) => {
        held = session
        return new Response(readable, { headers })
      })
      const response = await handler(new Request('http://localhost', { headers: { cookie: `__Host-sid=${id}` } }))
      held.b = 2
      await Promise.all([writable.close(), response.text()])
      expect((await sessions.get(id))?.data).toEqual({ a: 1, b: 2 })
    },
  )
})
