/** @fastify/session, as if a new version had renamed the private symbol that Sojourn looks for. */
import { Readable } from 'node:stream'
import type { AnyData } from '@sojourn/core'
import { SojournStore, withLock } from 'sojourn'
import { expect, it, onTestFinished, vi } from 'vitest'
import { fastifyApp } from '#support/adapters/frameworks.js'
import { regionOfTest } from '#support/adapters/session-app.js'

/** Makes every search for the symbol with this description miss. Returns a spy that is called at each miss. */
const hideSymbol = (hidden: string) => {
  const onMiss = vi.fn(() => 'renamed')
  const original = Object.getOwnPropertyDescriptor(Symbol.prototype, 'description')!
  Object.defineProperty(Symbol.prototype, 'description', {
    get() {
      const description = original.get!.call(this)
      return description === hidden ? onMiss() : description
    },
  })
  onTestFinished(() => void Object.defineProperty(Symbol.prototype, 'description', original))
  return onMiss
}

it('[DOC-2] without the private request of @fastify/session, logins, declared merges and logouts work, and withLock refuses', async () => {
  const onMiss = hideSymbol('request')
  const { sessions } = await regionOfTest()
  const store = new SojournStore({ sessions, subject: (data: AnyData) => data.user, merge: ['/theme'] })
  const app = await fastifyApp(store, { saveUninitialized: false, cookie: { secure: false, maxAge: 600_000 } })
  let cookie = ''
  const visit = (url: string) => app.inject({ url, headers: { cookie } })
  const routes: Record<string, (request: AnyData) => unknown> = {
    '/login': (request) => request.session.regenerate().then(() => request.session.set('user', 'ada')),
    '/theme': (request) => request.session.set('theme', 'dark'),
    '/overlap': (request) => visit('/theme').then(() => request.session.set('cart', 'tea')),
    '/lock': (request) => withLock(request.session, () => 'ran without a lock'),
    '/logout': (request) => request.session.destroy(),
    '/': ({ session: { user, theme, cart } }) => ({ user, theme, cart }),
  }
  for (const [path, route] of Object.entries(routes)) app.get(path, async (request) => (await route(request)) ?? {})

  cookie = String((await visit('/login')).headers['set-cookie']).split(';')[0]!
  await visit('/overlap')
  expect((await visit('/')).json()).toEqual({ user: 'ada', theme: 'dark', cart: 'tea' })
  expect(await Readable.from(sessions.sessionsOf('ada')).toArray()).toHaveLength(1)
  expect((await visit('/lock')).json()).toMatchObject({ code: 'INVALID_OPTION' })
  await visit('/logout')
  expect((await visit('/')).json()).toEqual({})
  expect(onMiss).toHaveBeenCalled()
})
