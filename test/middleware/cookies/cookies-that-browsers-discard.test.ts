/** The errors for a cookie that the browser will discard. */
import { sessionCookie } from '@sojourn/identity'
import { expect, it } from 'vitest'
import { refuseDiscardedCookie } from '../../../packages/middleware/src/cookies/discarded-cookies.js'

const SECURE = sessionCookie()
const WITH_DOMAIN = sessionCookie({ name: 'sid', domain: 'shop.test' })

it('a cookie is refused if, and only if, the request shows that its browser will discard it', () => {
  const intranet = { host: 'nas.test:8080', origin: 'http://nas.test:8080' }
  for (const [cookie, headers] of [
    [sessionCookie({ url: 'http://localhost' }), intranet],
    [SECURE, { ...intranet, 'x-forwarded-proto': 'https' }],
    [SECURE, { host: 'shop.test', origin: 'https://shop.test' }],
    [SECURE, { host: 'shop.test', referer: 'http://shop.test/' }],
    [SECURE, { host: 'shop.test', origin: 'http://shop.test', 'sec-fetch-site': 'cross-site' }],
    [SECURE, { host: 'localhost:3000', origin: 'http://localhost:3000' }],
    [SECURE, { host: '127.0.0.1:3000', origin: 'http://blog.test' }],
    [SECURE, { host: 'shop.test', origin: 'null' }],
    [WITH_DOMAIN, { origin: 'https://www.shop.test', 'sec-fetch-site': 'same-origin' }],
  ] as const)
    refuseDiscardedCookie(cookie, { headers })
  expect(() => refuseDiscardedCookie(SECURE, { headers: intranet })).toThrow(/nas\.test.*secure: false/)
  const elsewhere = { origin: 'https://myshop.test', 'sec-fetch-site': 'same-origin' }
  expect(() => refuseDiscardedCookie(WITH_DOMAIN, { headers: elsewhere })).toThrow(/myshop\.test.*domain shop\.test/)
})
