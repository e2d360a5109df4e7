/** The option `checkOrigin`, which lets the post of a SAML login through. */
import type { AnyData } from '@sojourn/core'
import { type MiddlewareOptions, SessionMiddleware } from '@sojourn/middleware'
import { expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { regionOfTest, sessionApp } from '#support/adapters/session-app.js'

/** What a browser sends from a page with `Referrer-Policy: no-referrer`. */
const FROM_PROVIDER = { origin: 'null', 'sec-fetch-site': 'same-site' }

/** Returns a function that posts from another site with a session's cookie. */
const poster = async (options: Partial<MiddlewareOptions>) => {
  const onError = (error: AnyData, _req: unknown, res: AnyData, _next: unknown) =>
    res.status(error.status ?? 500).send(error.message)
  const { url } = await sessionApp({ '/saml': () => 'in', '/pay': () => 'paid' }, { ...options, onError })
  const browser = new Browser()
  await browser.json('GET', `${url}/login`)
  return (path: string) => browser.request('POST', url + path, {}, FROM_PROVIDER)
}

it('[WEB-4] a function exempts requests from the check of their origin, and the error names it', async () => {
  const post = await poster({ checkOrigin: (req) => req.path !== '/saml' })
  const [saml, pay] = [await post('/saml'), await post('/pay')]
  expect([saml.status, pay.status, await pay.text()]).toEqual([200, 403, expect.stringContaining('checkOrigin')])
})

it('[WEB-4] a function that returns nothing or throws exempts no request', async () => {
  expect((await (await poster({ checkOrigin: (() => {}) as never }))('/pay')).status).toBe(403)
  const checkOrigin = () => {
    throw new Error('a mistake')
  }
  expect((await (await poster({ checkOrigin, guestsWhenAway: true }))('/pay')).ok).toBe(false)
})

it('[WEB-4] a link from another site opens the session also if the method is unknown, as in Next.js', async () => {
  const { sessions } = await regionOfTest()
  const { id } = await sessions.create({ user: 'ada' })
  const middleware = new SessionMiddleware({ sessions })
  const headers = { cookie: `__Host-sid=${id}`, 'sec-fetch-site': 'cross-site' }
  expect((await middleware.open({ headers })).session.user).toBe('ada')
  const post = middleware.open({ headers: { ...headers, origin: 'https://other.invalid' } })
  await expect(post).rejects.toMatchObject({ code: 'CSRF_REFUSED' })
})
