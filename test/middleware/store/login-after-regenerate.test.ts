/** Logins to a session that the same request has stored, as `regenerate` does outside express-session. */
import { newSessionId, systemRandom } from '@sojourn/core/internal'
import { SojournStore } from '@sojourn/middleware/express'
import { openRegion } from '@sojourn/region'
import { afterEach, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { closeOpened, regionsOf } from '#support/adapters/express-app.js'
import { FRAMEWORKS, type Route } from '#support/adapters/frameworks.js'

afterEach(closeOpened)

const subject = (data: { user?: string }) => data.user

it.each(FRAMEWORKS)('under %s, a login may follow regenerate(), and ends with its user', async (_, serve) => {
  const { eu } = await regionsOf(['eu'])
  const routes: Record<string, Route> = {
    '/cart': ({ fields }) => void Object.assign(fields, { cart: ['tea'] }),
    async '/login'(held) {
      const { cart } = held.fields
      await held.regenerate()
      Object.assign(held.fields, { cart, user: 'ada' })
    },
    '/': ({ fields: { user, cart } }) => ({ user, cart }),
  }
  const url = await serve(eu, routes, { subject })
  const browser = new Browser()
  for (const path of ['/cart', '/login']) await browser.json('GET', url + path)
  expect(await browser.json('GET', url)).toEqual({ user: 'ada', cart: ['tea'] })
  await eu.endSubject('ada')
  expect(await browser.json('GET', url)).toEqual({})
})

it.each([
  ['the middleware', (n: number) => `the id number ${n}`],
  ['Sojourn', () => newSessionId(systemRandom)],
])('a login under an id that %s has made follows logouts, and counts toward the limit', async (_, idOf) => {
  const session = { maxPerSubject: 1, atLimit: 'refuse' } as const
  await using sessions = await openRegion({
    region: 'eu',
    location: ':memory:',
    secret: 's'.repeat(32),
    shards: 4,
    session,
  })
  const store = new SojournStore({ sessions, subject })
  const logIn = async (id: string, before?: () => Promise<unknown>) => {
    const data = { cookie: { originalMaxAge: null }, cart: ['tea'] }
    await store.set(id, data)
    await before?.()
    await store.set(id, Object.assign(data, { user: 'ada' }))
  }
  const first = idOf(0)
  await logIn(first, () => sessions.endSubject('ada'))
  expect(await sessions.get(first)).toMatchObject({ subject: 'ada', data: { user: 'ada', cart: ['tea'] } })
  for (const id of [1, 2, 3].map(idOf)) {
    await expect(logIn(id)).rejects.toMatchObject({ code: 'SUBJECT_LIMIT' })
    expect(await store.get(id)).not.toHaveProperty('user')
  }
})
