/** A request without the browser's current session sets the spare cookie, so that it replaces no login. */
import { sessionCookie } from '@sojourn/identity'
import { describe, expect, it } from 'vitest'
import { Browser, pairsOf } from '#support/adapters/browser.js'
import { CONTRACT_OPTIONS } from '#support/adapters/contract.js'
import { type Handler, sessionApp } from '#support/adapters/session-app.js'

const OTHER_SITE = { 'sec-fetch-site': 'cross-site', origin: 'https://bank.example' }

const cart: Handler = ({ session }) => Object.assign(session, { cart: { tea: 1 } })
const note: Handler = ({ session }) => Object.assign(session, { note: 'Thank you' })

describe("requests without the browser's current session", () => {
  it.each<[string, Handler]>([
    ['assigns the user', ({ session }) => Object.assign(session, { user: 'ada' })],
    ['regenerates', (req) => req.session.regenerate().then(() => Object.assign(req.session, { user: 'ada' }))],
  ])('a request that still has the cookie from before a login does not replace a login that %s', async (_, login) => {
    const drops: string[] = []
    const { url } = await sessionApp(
      { '/cart': cart, '/note': note, '/login': login },
      { onDropped: (why) => drops.push(why) },
    )
    const browser = new Browser()
    const [cookie] = pairsOf(await browser.request('GET', `${url}/cart`))
    const [usual] = pairsOf(await browser.request('GET', `${url}/login`))
    const [spare] = pairsOf(await fetch(`${url}/note`, { headers: { cookie: cookie! } }))
    const page = await fetch(url, { headers: { cookie: `${spare}; ${usual}` } })
    expect(await page.json()).toMatchObject({ user: 'ada' })
    expect([pairsOf(page)[1], drops]).toEqual(['sid-guest=', ['displaced']])
  })

  it('a request with the cookie of a session that has just ended starts a new session, and can log in with it', async () => {
    const { url, sessions } = await sessionApp({ '/cart': cart })
    const browser = new Browser()
    await browser.json('GET', `${url}/login`)
    await sessions.endAll()
    const [spare] = pairsOf(await browser.request('GET', `${url}/cart`))
    const found = await sessionCookie(CONTRACT_OPTIONS.cookie).find({ cookie: spare }, sessions)
    expect(found?.data).toEqual({ cart: { tea: 1 } })
    const cookies = pairsOf(await browser.request('GET', `${url}/login`))
    expect(cookies).toEqual([expect.stringMatching(/^sid=./), 'sid-guest='])
    expect(await browser.json('GET', url)).toEqual({ cart: { tea: 1 }, user: 'ada' })
  })

  it.each([
    ['a post', 'lax', 'POST', '/note', OTHER_SITE, 'sid-guest'],
    ['a post over plain HTTP', 'lax', 'POST', '/note', { origin: 'http://bank.example' }, 'sid-guest'],
    ['a frame', 'lax', 'GET', '/note', { ...OTHER_SITE, 'sec-fetch-dest': 'iframe' }, 'sid-guest'],
    ['a link', 'lax', 'GET', '/note', { 'sec-fetch-site': 'cross-site' }, 'sid'],
    ['a link', 'strict', 'GET', '/note', { 'sec-fetch-site': 'cross-site' }, 'sid-guest'],
    ['the post of an exempt login', 'lax', 'POST', '/login', OTHER_SITE, 'sid'],
  ] as const)(
    'a new session gets a cookie that the browser can store, after %s from another site (SameSite=%s)',
    async (_, sameSite, method, path, headers, name) => {
      const { url } = await sessionApp(
        { '/note': note },
        { cookie: { ...CONTRACT_OPTIONS.cookie, sameSite }, checkOrigin: ({ path }) => path !== '/login' },
      )
      const response = await fetch(url + path, { method, headers })
      const [cookie] = pairsOf(response)
      expect(cookie!.split('=')[0]).toBe(name)
      expect(await (await fetch(url, { headers: { cookie: cookie! } })).json()).toEqual(await response.json())
    },
  )
})
