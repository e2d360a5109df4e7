/** The visitor's data at a login. simulated-browsers.ci.test.ts combines logins and logouts at random. */
import { describe, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { type Handler, sessionApp } from '#support/adapters/session-app.js'

const MINUTE_MS = 60_000

const cart: Handler = ({ session }) => Object.assign(session, { cart: { tea: 1 } })

describe('[WEB-3] logins', () => {
  it.each([
    ['the usual limit', {}, 530_000],
    ['a small limit', { limits: { maxSessionBytes: 1_024 } }, 2_000],
  ])('a login whose data exceeds %s fails, and leaves the anonymous session as it was', async (_, region, bytes) => {
    const large: Handler = ({ session }) => void Object.assign(session, { user: 'ada', groups: 'x'.repeat(bytes) })
    const { url, sessions } = await sessionApp({ '/cart': cart, '/large': large }, { region })
    const browser = new Browser()
    await browser.json('GET', `${url}/cart`)
    expect((await browser.request('GET', `${url}/large`)).status).toBe(413)
    expect(await browser.json('GET', url)).toEqual({ cart: { tea: 1 } })
    expect([await sessions.count(), (await sessions.endSubject('ada')).ended]).toEqual([1, 0])
  })

  it('a login as another user keeps the data, but resets "remember me"', async () => {
    const { url, clock } = await sessionApp({
      '/remember': ({ session }) => session.remember('20 days'),
      '/bob': ({ session }) => Object.assign(session, { user: 'bob' }),
      '/cart': cart,
    })
    const browser = new Browser()
    for (const path of ['/cart', '/login', '/remember', '/bob']) await browser.json('GET', url + path)
    expect(await browser.json('GET', url)).toEqual({ user: 'bob', cart: { tea: 1 } })
    clock.advance(60 * MINUTE_MS)
    expect(await browser.json('GET', url)).toEqual({})
  })
})
