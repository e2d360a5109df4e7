/** Cookies that end with the browser, as apps ask for without "remember me". */
import type { AnyData } from '@sojourn/core'
import { sessionHandler } from 'sojourn/fetch'
import { describe, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { CONTRACT_OPTIONS } from '#support/adapters/contract.js'
import { type Handler, sessionApp } from '#support/adapters/session-app.js'
import { openRegions } from '#support/regions/region.js'
import { parseSetCookie } from '../../../packages/sojourn/src/parsed-cookie.js'

const LIFETIME = /Max-Age|Expires/
const WITH_BROWSER = [expect.not.stringMatching(LIFETIME)]
const LASTING = [expect.stringMatching(LIFETIME)]

const ROUTES: Record<string, Handler> = {
  '/forget': ({ session }) => session.remember(false),
  '/remember': ({ session }) => session.remember('20 days'),
  '/max-age': ({ session }) => [session.cookie.maxAge, session.cookie.expires],
  '/passport': async (req) => {
    if (req.query.forget) req.session.remember(false)
    await req.session.regenerate()
    req.session.user = 'bob'
  },
}

const visitor = async (routes: Record<string, Handler> = {}) => {
  const { url, clock } = await sessionApp({ ...ROUTES, ...routes })
  const browser = new Browser()
  const cookiesOf = async (path: string) => (await browser.request('GET', url + path)).headers.getSetCookie()
  return { cookiesOf, clock, json: (path: string) => browser.json('GET', url + path) }
}

describe('a cookie that ends with the browser', () => {
  it.each([
    ['expires', false],
    ['expires', null],
    ['maxAge', null],
  ])('cookie.%s = %s gives it, and the session is renewed without another cookie', async (member, value) => {
    const { cookiesOf, clock, json } = await visitor({
      '/login': ({ session }) => {
        session.user = 'ada'
        session.cookie[member] = value
      },
    })
    expect(await cookiesOf('/login')).toEqual(WITH_BROWSER)
    for (let count = 0; count < 3; count++) {
      clock.advance(20 * 60_000)
      expect(await cookiesOf('/')).toEqual([])
    }
    expect([await json('/'), await json('/max-age')]).toEqual([{ user: 'ada' }, [null, null]])
  })

  it('replaces a lasting cookie, until the app asks to remember the user', async () => {
    const { cookiesOf } = await visitor()
    expect(await cookiesOf('/login')).toEqual(LASTING)
    expect(await cookiesOf('/forget')).toEqual(WITH_BROWSER)
    expect(await cookiesOf('/remember')).toEqual([expect.stringMatching(/Max-Age=1[78]\d{5};/)])
  })

  it('regenerate keeps only the choice of its own request', async () => {
    const { cookiesOf } = await visitor()
    expect(await cookiesOf('/passport?forget=1')).toEqual(WITH_BROWSER)
    expect(await cookiesOf('/passport')).toEqual(LASTING)
  })

  it('another region keeps the choice at a login, which gives the session a new id', async () => {
    await using regions = await openRegions(['eu', 'us'])
    const cookiesIn = async (region: 'eu' | 'us', cookie: string, change: (session: AnyData) => void) => {
      const handle = sessionHandler({ sessions: regions[region], ...CONTRACT_OPTIONS }, (_, session) => {
        change(session)
        return new Response()
      })
      const headers = { cookie, 'sec-fetch-site': 'none' }
      return (await handle(new Request('http://localhost', { headers }))).headers.getSetCookie()
    }
    const [first] = await cookiesIn('eu', '', (session) => Object.assign(session, { cart: 1 }).remember(false))
    await regions.settled()
    const second = await cookiesIn('us', first!.split(';')[0]!, (session) => Object.assign(session, { user: 'ada' }))
    // The second cookie has the position of the write.
    expect(second).toEqual([...WITH_BROWSER, ...WITH_BROWSER])
    // Next.js and SvelteKit write the header themselves.
    expect(parseSetCookie(second[0]!)).not.toHaveProperty('maxAge')
  })
})
