/** The sign-in of `sojourn console`, which is served over plain HTTP on the loopback address. */
import { serveConsole } from '@sojourn/server'
import { CookieJar } from 'tough-cookie'
import { expect, it, onTestFinished } from 'vitest'
import type { AttachedRegion } from '../../src/attached/attached-region.js'

it('the link signs in a browser that refuses `Secure` cookies over HTTP, as Safari does', async () => {
  // Signing in makes no call to the region.
  const attach = async () => ({ region: 'eu', handlers: {} }) as AttachedRegion
  const { link, close } = await serveConsole(attach, 0, (error) => expect.fail(String(error)))
  onTestFinished(close)
  const { origin, hash } = new URL(link)
  const jar = new CookieJar(undefined, { allowSecureOnLocal: false })
  const call = async (method: string, path: string, headers = {}) => {
    const cookie = await jar.getCookieString(origin)
    const url = `${origin}/console/api/${path}`
    const response = await fetch(url, { method, headers: { ...headers, cookie, 'sec-fetch-site': 'same-origin' } })
    for (const header of response.headers.getSetCookie()) await jar.setCookie(header, origin)
    return response.json()
  }

  await call('POST', 'sign-in', { authorization: `Bearer ${hash.slice('#sign-in='.length)}` })
  expect(await jar.getCookies(origin)).toMatchObject([{ httpOnly: true, sameSite: 'strict' }])
  expect(await call('GET', 'user')).toMatchObject({ user: { name: 'operator' } })
  await call('POST', 'sign-out')
  expect(await jar.getCookies(origin)).toEqual([])
})
