/** The warnings about a cookie that the browser will discard. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { warnIfDiscarded } from '../../src/cookies/discarded-cookies.js'

const SECURE = '__Host-sid=a; Path=/; Secure'
const WITH_DOMAIN = 'sid=a; Domain=shop.test; Secure'

it('[COOKIE-9] a cookie causes a warning if, and only if, the request shows that its browser will discard it', () => {
  const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warned.mockRestore())
  const warningsAfter = (cookie: string, headers: Record<string, string>) => {
    warnIfDiscarded(cookie, { headers })
    return warned.mock.calls.join()
  }
  const intranet = { host: 'nas.test:8080', origin: 'http://nas.test:8080' }
  for (const [cookie, headers] of [
    ['sid=a; Path=/', intranet],
    [SECURE, { host: 'shop.test', origin: 'https://shop.test' }],
    [SECURE, { host: 'shop.test', referer: 'http://blog.test/' }],
    [SECURE, { host: 'shop.test', referer: 'http://shop.test/', 'sec-fetch-site': 'cross-site' }],
    [SECURE, { host: 'localhost:3000', origin: 'http://localhost:3000' }],
    [SECURE, { host: 'shop.test', origin: 'null' }],
    [WITH_DOMAIN, { origin: 'https://www.shop.test', 'sec-fetch-site': 'same-origin' }],
  ] as const)
    expect(warningsAfter(cookie, headers)).toBe('')
  expect(warningsAfter(SECURE, intranet)).toMatch(/nas\.test.*secure: false/)
  expect(warningsAfter(WITH_DOMAIN, { origin: 'https://myshop.test', 'sec-fetch-site': 'same-origin' })).toMatch(
    /myshop\.test.*domain shop\.test/,
  )
})
