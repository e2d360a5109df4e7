/** CSRF protection with tokens, and with the browser's Sec-Fetch-Site and Origin headers. */
import { randomBytes } from 'node:crypto'
import { sessionKey } from '@sojourn/core'
import { type CheckOriginOptions, checkCsrf, checkOrigin, csrfToken, type WrittenRequest } from '@sojourn/identity'
import { describe, expect, it } from 'vitest'

const session = { handle: sessionKey('ada') }
const another = { handle: sessionKey('eve') }
const [OLD, NEW] = ['a'.repeat(32), 'b'.repeat(32)] as const
const keys = [NEW, OLD]

const refusalOf = (call: () => unknown): unknown => {
  try {
    return call()
  } catch (error) {
    return error
  }
}
const refused = (reason: string) => ({ code: 'CSRF_REFUSED', reason, status: 403, statusCode: 403 })

describe('checkCsrf', () => {
  it("checkCsrf accepts a session's token that was signed with any key of the list", () => {
    checkCsrf(csrfToken(session, { keys }), session, { keys })
    checkCsrf(csrfToken(session, { keys: [OLD] }), session, { keys })
    checkCsrf(csrfToken(session, { keys }), { handle: session.handle }, { keys: [randomBytes(32), NEW] })
    expect(csrfToken(session, { keys })).toMatch(/^[\w-]{64}$/)
  })

  it('checkCsrf rejects a token of another session, or one signed with an unlisted key', () => {
    const token = csrfToken(session, { keys })
    expect(refusalOf(() => checkCsrf(token, another, { keys }))).toMatchObject(refused('mismatch'))
    expect(refusalOf(() => checkCsrf(token, session, { keys: [OLD] }))).toMatchObject(refused('mismatch'))
  })

  it('a session that is not stored gets no token, and checkCsrf refuses every token for it', () => {
    const unstored = { handle: undefined }
    expect(() => csrfToken(unstored, { keys })).toThrow(/INVALID_OPTION.*await session\.save\(\)/)
    const token = csrfToken(session, { keys })
    expect(refusalOf(() => checkCsrf(token, unstored, { keys }))).toMatchObject(refused('mismatch'))
    expect(refusalOf(() => checkCsrf(undefined, unstored, { keys }))).toMatchObject(refused('missing'))
  })

  it('checkCsrf rejects a token with any one bit flipped', () => {
    const token = Buffer.from(csrfToken(session, { keys }), 'base64url')
    for (let bit = 0; bit < token.length * 8; bit++) {
      const forged = Buffer.from(token)
      forged[bit >> 3]! ^= 1 << (bit & 7)
      const call = () => checkCsrf(forged.toString('base64url'), session, { keys })
      expect(refusalOf(call), String(bit)).toMatchObject(refused('mismatch'))
    }
  })

  it('checkCsrf rejects missing and malformed tokens with a reason, and invalid arguments as INVALID_OPTION', () => {
    const token = csrfToken(session, { keys })
    for (const missing of [undefined, null, ''])
      expect(refusalOf(() => checkCsrf(missing, session, { keys }))).toMatchObject(refused('missing'))
    const odd = [
      42,
      {},
      [token],
      token.slice(1),
      `${token}=`,
      `${token} `,
      `${token.slice(1)}+`,
      'é'.repeat(64),
      session.handle,
    ]
    for (const malformed of odd) {
      const error = refusalOf(() => checkCsrf(malformed, session, { keys }))
      expect(error, String(malformed)).toMatchObject(refused('malformed'))
      expect(String(error)).not.toContain(token.slice(1, 20))
    }
    const mine = { handle: 'no handle' }
    expect(refusalOf(() => csrfToken(mine, { keys }))).toMatchObject({ code: 'INVALID_OPTION', option: 'handle' })
    expect(refusalOf(() => checkCsrf(token, undefined as never, { keys }))).toMatchObject({ code: 'INVALID_OPTION' })
    for (const bad of [[], ['short'], undefined, NEW])
      expect(refusalOf(() => checkCsrf(token, session, { keys: bad as never }))).toMatchObject({
        code: 'INVALID_OPTION',
      })
  })
})

describe('csrfToken', () => {
  it('csrfToken returns a different token each time, so that a compressed page does not leak it', () => {
    const tokens = Array.from({ length: 200 }, () => csrfToken(session, { keys }))
    expect(new Set(tokens).size).toBe(200)
    for (let at = 0; at < 64; at++)
      expect(new Set(tokens.map((token) => token[at])).size, String(at)).toBeGreaterThan(16)
  })

  it('csrfToken takes its nonce from the option `random`', () => {
    const asked: number[] = []
    const random = {
      bytes: (count: number) => {
        asked.push(count)
        return new Uint8Array(count).fill(7)
      },
    }
    const token = csrfToken(session, { keys, random })
    expect(token).toBe(csrfToken(session, { keys, random }))
    expect(asked).toEqual([16, 16])
    expect(Buffer.from(token, 'base64url').subarray(0, 16)).toEqual(Buffer.alloc(16, 7))
    checkCsrf(token, session, { keys })
  })
})

describe('checkOrigin', () => {
  const origins = ['https://shop.example', 'http://localhost:3000']
  const check = (
    headers: WrittenRequest['headers'],
    method = 'POST',
    more: Partial<CheckOriginOptions> = {},
  ): unknown => refusalOf(() => checkOrigin({ method, headers }, { origins, ...more }))
  const site = (value: string, origin?: string) => ({
    'sec-fetch-site': value,
    ...(origin !== undefined && { origin }),
  })

  it('checkOrigin decides by Sec-Fetch-Site when that header is present', () => {
    expect(check(site('same-origin'))).toBe('same-origin')
    // Sent by a page with the Referrer-Policy no-referrer.
    expect(check(site('same-origin', 'null'))).toBe('same-origin')
    expect(check(site('none'))).toBe('user')
    expect(check(site('cross-site', 'https://evil.example'))).toMatchObject(refused('cross-site'))
    expect(check(site('cross-site'))).toMatchObject(refused('cross-site'))
    expect(check(site('cross-site', 'null'))).toMatchObject(refused('cross-site'))
    expect(check(site('same-site', 'https://blog.shop.example'))).toMatchObject(refused('same-site'))
    expect(check(site('cross-site', 'https://shop.example'))).toBe('listed-origin')
    expect(check(site('cross-site'), 'POST', { withoutOrigin: 'allow' })).toMatchObject(refused('cross-site'))
  })

  it('checkOrigin decides by the Origin header when Sec-Fetch-Site is absent or invalid', () => {
    expect(check({ origin: 'https://shop.example' })).toBe('listed-origin')
    expect(check({ origin: 'http://localhost:3000' })).toBe('listed-origin')
    const others = ['null', '', 'https://shop.example.evil.example', 'https://shop.example:8443', 'http://shop.example']
    for (const origin of [...others, 'https://shop.example/', 'https://SHOP.example', 'https://shop.example, null'])
      expect(check({ origin }), origin).toMatchObject(refused('unlisted-origin'))
    expect(check({ origin: ['https://shop.example', 'https://shop.example'] })).toMatchObject(
      refused('unlisted-origin'),
    )
    // Values that no browser sends prove nothing.
    expect(check(site('same-origin, same-origin'))).toMatchObject(refused('no-origin'))
    expect(check(site('Same-Origin', 'https://evil.example'))).toMatchObject(refused('unlisted-origin'))
  })

  it("checkOrigin rejects a write without Origin and Sec-Fetch-Site, unless withoutOrigin is 'allow'", () => {
    expect(check({})).toMatchObject(refused('no-origin'))
    expect(String(check({}))).toMatch(/Set withoutOrigin to 'allow'/)
    expect(check({}, 'POST', { withoutOrigin: 'allow' })).toBe('no-origin')
    expect(check({ origin: 'null' }, 'POST', { withoutOrigin: 'allow' })).toMatchObject(refused('unlisted-origin'))
  })

  it('checkOrigin checks every method except GET, HEAD, OPTIONS and TRACE', () => {
    for (const method of ['GET', 'HEAD', 'OPTIONS', 'TRACE'])
      expect(check(site('cross-site'), method)).toBe('safe-method')
    for (const method of ['PUT', 'PATCH', 'DELETE', 'get', 'PROPFIND', ''])
      expect(check(site('cross-site'), method), method).toMatchObject(refused('cross-site'))
    expect(refusalOf(() => checkOrigin({ headers: {} }, { origins }))).toMatchObject(refused('no-origin'))
  })

  it('checkOrigin accepts the headers of both Node.js and Fetch requests', () => {
    const request = new Request('https://shop.example', { method: 'POST', headers: { origin: 'https://shop.example' } })
    expect(checkOrigin(request, { origins })).toBe('listed-origin')
    expect(check(new Headers())).toMatchObject(refused('no-origin'))
  })

  it("checkOrigin compares Origin with the request's URL when there is no Host header", () => {
    const post = (origin: string) => new Request('https://shop.example/cart', { method: 'POST', headers: { origin } })
    expect(checkOrigin(post('https://shop.example'))).toBe('same-origin')
    expect(refusalOf(() => checkOrigin(post('https://evil.example')))).toMatchObject(refused('unlisted-origin'))
  })

  it.each([
    [
      'capacitor://localhost',
      ['capacitor://localhost'],
      ['null', 'ionic://localhost', 'capacitor://localhost.example'],
    ],
    ['chrome-extension://abcdef', ['chrome-extension://abcdef'], ['null', 'chrome-extension://abcdeg']],
    ['safari-web-extension://0A1B-2C', ['safari-web-extension://0a1b-2c', 'safari-web-extension://0A1B-2C'], ['null']],
    ['http://*.localhost:3000', ['http://a.localhost:3000'], ['http://a.localhost', 'http://a.localhost:30001']],
    [
      'https://*.shop.example',
      ['https://tea.shop.example', 'https://eu.tea.shop.example'],
      ['https://shop.example', 'https://myshop.example', 'http://a.shop.example', 'https://a.shop.example.org'],
    ],
  ])('checkOrigin accepts only the origins that match the entry %s of `origins`', (listed, allowed, others) => {
    const from = (origin: string) => ({ method: 'POST', headers: { origin, 'sec-fetch-site': 'cross-site' } })
    const options = { origins: [listed] }
    for (const origin of allowed) expect(checkOrigin(from(origin), options)).toBe('listed-origin')
    for (const origin of others) expect(() => checkOrigin(from(origin), options), origin).toThrow('CSRF_REFUSED')
  })

  it('checkOrigin rejects an entry of `origins` that no browser would send', () => {
    for (const origin of [
      '*',
      'null',
      'shop.example',
      'https://shop.example/',
      'https://shop.example:443',
      'ftp://a.example',
      'https://*',
      'https://*shop.example',
      'https://a.*.example',
      'capacitor://localhost/',
      'file://',
    ])
      expect(check({}, 'POST', { origins: [origin] }), origin).toMatchObject({
        code: 'INVALID_OPTION',
        option: 'origins.0',
      })
    expect(check({}, 'POST', { origins: [] })).toMatchObject({ code: 'INVALID_OPTION', option: 'origins' })
  })
})
