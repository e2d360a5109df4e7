/** Nitro behind a Fetch API handler, where a response has no socket. */
import { createApp, eventHandler, type H3Event, sendRedirect, toWebHandler } from 'h3'
import { session as onNuxt } from 'sojourn/nuxt'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { cookieOf } from '#support/adapters/browser.js'
import { CONTRACT_OPTIONS } from '#support/adapters/contract.js'
import { regionOfTest } from '#support/adapters/session-app.js'

const TOO_LARGE = 'x'.repeat(530_000)

const optionsOfTest = async () => ({ sessions: (await regionOfTest()).sessions, ...CONTRACT_OPTIONS })

describe('[WEB-5] Nitro without a socket', () => {
  const called = async (answer: (event: H3Event) => unknown, init?: RequestInit) => {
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
    return { handler, response: await handler(new Request('http://localhost/login', init)) }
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

  it("Nitro without a socket sets no cookie for another site's login, even if the app has read the id", async () => {
    const logged = vi.spyOn(console, 'error').mockImplementation(() => {})
    onTestFinished(() => logged.mockRestore())
    const headers = { origin: 'https://evil.example', 'sec-fetch-site': 'cross-site' }
    const { response } = await called(({ context }) => context.session.id, { method: 'POST', headers })
    expect(cookieOf(response)).toBe('')
    await expect(response.text()).rejects.toThrow('CSRF_REFUSED')
  })

  it('Nitro without a socket fails the response body if the save fails', async () => {
    const logged = vi.spyOn(console, 'error').mockImplementation(() => {})
    onTestFinished(() => logged.mockRestore())
    const { response } = await called(({ context }) => Object.assign(context.session, { large: TOO_LARGE }))
    await expect(response.text()).rejects.toThrow('SESSION_TOO_LARGE')
  })
})
