/** The cookie stays out of responses that a shared cache may store. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { Browser, pairsOf } from '#support/adapters/browser.js'
import { type Handler, sessionApp } from '#support/adapters/session-app.js'

const MINUTE_MS = 60_000

const cart: Handler = ({ session }) => Object.assign(session, { cart: { tea: 1 } })

describe('the session cookie', () => {
  const cached =
    (then: Handler): Handler =>
    (req, res, next) => {
      then(req, res, next)
      res.writeHead(200, JSON.parse(req.query.headers)).end()
    }

  it.each([
    [{}, 'private', true],
    [{ 'cache-control': 'no-store' }, 'no-store', true],
    [{ 'cache-control': 'no-cache' }, 'private, no-cache', true],
    [{ 'cache-control': 'private="a, b", max-age=5' }, 'private, max-age=5', true],
    [{ 'Cache-Control': 'Public, max-age=9, immutable' }, 'private, max-age=9, immutable', false],
    [{ 'cache-control': 's-maxage=60' }, 'private', false],
    [{ 'cdn-cache-control': 'max-age=60' }, 'private', false],
    [{ 'akamai-cache-control': 'max-age=60' }, 'private', false],
    [{ 'edge-control': 'cache-maxage=60s' }, 'private', false],
    [{ 'x-litespeed-cache-control': 'public,max-age=60' }, 'private', false],
    [{ 'cache-control': 'public, max-age=0' }, 'private, max-age=0', true],
    [{ 'cache-control': 'public, no-cache' }, 'private, no-cache', true],
    [{ 'cache-control': 'public, max-age=0, s-maxage=60' }, 'private, max-age=0', false],
  ])(
    'the cookie is never sent in a response that a shared cache may store: %j',
    async (headers, control, isRenewed) => {
      const { url, clock } = await sessionApp({ '/cart': cached(cart), '/file': cached(() => {}) })
      const browser = new Browser()
      const get = (path: string) => browser.request('GET', `${url + path}?headers=${JSON.stringify(headers)}`)
      const first = await get('/cart')
      const shown = [...first.headers].filter(([name]) => name.endsWith('-control'))
      expect([pairsOf(first).length, shown]).toEqual([1, [['cache-control', control]]])
      clock.advance(10 * MINUTE_MS)
      const file = await get('/file')
      expect(pairsOf(file)).toHaveLength(Number(isRenewed))
      if (!isRenewed) for (const [name, value] of Object.entries(headers)) expect(file.headers.get(name)).toBe(value)
      expect(pairsOf(await get('/'))).toHaveLength(Number(!isRenewed))
    },
  )
})

describe('cookie renewals', () => {
  const cached: Handler = (req, res) => res.writeHead(200, JSON.parse(req.query.headers)).end()

  it.each<[Record<string, string>, boolean]>([
    [{ 'surrogate-control': 'no-store' }, true],
    [{ 'surrogate-control': 'content="ESI/1.0"' }, true],
    [{ 'cloudflare-cdn-cache-control': 'max-age=0' }, true],
    [{ 'cdn-cache-control': 'private, max-age=60' }, true],
    [{ 'x-accel-expires': '0' }, true],
    [{ 'cache-control': 'public, s-maxage=0' }, true],
    [{ 'cache-control': 'public, no-store' }, true],
    [{ 'x-accel-expires': '60' }, false],
    [{ 'x-accel-expires': '@1900000000' }, false],
    [{ 'cache-control': 'no-store', 'surrogate-control': 'max-age=600' }, false],
    [{ 'cache-control': 'public', 'cdn-cache-control': 'no-store' }, false],
  ])(
    'the cookie is renewed only if no shared cache may store the response: the headers %j give %s',
    async (headers, isRenewed) => {
      const { url, clock } = await sessionApp({ '/page': cached })
      const browser = new Browser()
      await browser.json('GET', `${url}/login`)
      clock.advance(10 * MINUTE_MS)
      const response = await browser.request('GET', `${url}/page?headers=${JSON.stringify(headers)}`)
      expect(response.headers.has('set-cookie')).toBe(isRenewed)
    },
  )

  it('the middleware skips cookie renewals, with a warning, if all responses are publicly cacheable', async () => {
    const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warned.mockRestore())
    // The warning comes once, and another file in this process may have caused it.
    vi.resetModules()
    const fresh = await import('#support/adapters/session-app.js')
    const { url, clock } = await fresh.sessionApp({ '/page': cached })
    const browser = new Browser()
    await browser.json('GET', `${url}/login`)
    const counts = []
    for (const minutes of [20, 2, 2]) {
      clock.advance(minutes * MINUTE_MS)
      await browser.request('GET', `${url}/page?headers={"cache-control":"public"}`)
      counts.push(warned.mock.calls.filter(([message]) => /all responses were public/.test(String(message))).length)
    }
    expect(counts).toEqual([0, 1, 1])
  })
})
