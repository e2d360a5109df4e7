/** The session cookie: its attributes, invalid options, and reading it from requests. */
import { setTimeout as turns } from 'node:timers/promises'
import { type SessionCookie, type SessionCookieOptions, sessionCookie } from '@sojourn/identity'
import { CookieJar, PrefixSecurityEnum } from 'tough-cookie'
import { describe, expect, it, onTestFinished, vi } from 'vitest'

const NOW = Date.UTC(2026, 10, 27, 12, 0, 0, 250)
const MINUTE = 60_000
const ID = 'abcdefghijklmnopqrstuv.ABCDEFGHIJKLMNOPQRSTUV'
const KEYS = ['a', 'b', 'c'].map((letter) => letter.repeat(32))
const [OLD, NEW, OTHER] = KEYS as [string, string, string]

const session = (id = ID, expiresAt = NOW + 30 * MINUTE) => ({ id, expiresAt })
const setBy = (cookie: SessionCookie, id = ID, after?: string): string =>
  cookie.serialize(session(id), { now: NOW, ...(after !== undefined && { after }) })
/** The part of the cookie that a browser sends back. */
const sent = (setCookie: string): string => setCookie.split(';')[0]!

const browser = () => new CookieJar(undefined, { prefixSecurity: PrefixSecurityEnum.STRICT })

const refusalOf = (options: unknown): unknown => {
  try {
    return sessionCookie(options as SessionCookieOptions).name
  } catch (error) {
    return error
  }
}

describe('the session cookie', () => {
  it('the session cookie has the __Host- prefix, HttpOnly, Secure and SameSite=Lax by default', () => {
    expect(setBy(sessionCookie())).toBe(
      `__Host-sid=${ID}; Path=/; Max-Age=1800; Expires=Fri, 27 Nov 2026 12:30:01 GMT; HttpOnly; Secure; SameSite=Lax`,
    )
  })

  it('a browser sends the session cookie only to the host that set it, and only over HTTPS', async () => {
    const jar = browser()
    await jar.setCookie(sessionCookie().serialize(session(ID, Date.now() + MINUTE)), 'https://shop.example/login')
    const to = async (url: string) => (await jar.getCookieString(url)) !== ''
    expect(await to('https://shop.example/cart')).toBe(true)
    expect(await to('http://shop.example/cart')).toBe(false)
    expect(await to('https://www.shop.example/')).toBe(false)
    const [kept] = await jar.getCookies('https://shop.example/')
    expect(kept).toMatchObject({ httpOnly: true, secure: true, hostOnly: true, sameSite: 'lax', path: '/' })
  })

  it('the session cookie can have a domain and a path under the __Secure- prefix', async () => {
    const cookie = sessionCookie({ name: '__Secure-sid', domain: 'shop.example', path: '/app', sameSite: 'strict' })
    const jar = browser()
    await jar.setCookie(cookie.serialize(session(ID, Date.now() + MINUTE)), 'https://www.shop.example/app')
    expect(await jar.getCookieString('https://api.shop.example/app/x')).toBe(`__Secure-sid=${ID}`)
    expect(await jar.getCookieString('https://api.shop.example/')).toBe('')
  })
})

describe('sessionCookie', () => {
  const cases: readonly (readonly [options: unknown, option: string, message: RegExp])[] = [
    [{ httpOnly: false }, 'httpOnly', /give true, or leave it out: scripts must never read/],
    [{ secure: false, sameSite: 'none' }, 'sameSite', /with Secure only/],
    [{ domain: 'shop.example' }, 'domain', /a __Host- cookie has no domain; .* __Secure-sid/],
    [{ name: '__Secure-a', domain: '.shop.example' }, 'domain', /without a dot before it/],
    [{ name: '__Secure-a', domain: 'example' }, 'domain', /a domain such as/],
    [{ name: '__Secure-a', domain: 'a.b;x=y' }, 'domain', /a domain such as/],
    [{ name: '__Secure-a', domain: '127.0.0.1' }, 'domain', /a domain such as/],
    [{ path: '/app' }, 'path', /a __Host- cookie has the path \/; .* __Secure-sid/],
    [{ name: '__Secure-a', path: '/a; Domain=x' }, 'path', /without spaces and semicolons/],
    [{ name: '__Secure-a', path: 'app' }, 'path', /a path such as \//],
    [{ name: '' }, 'name', /characters of a cookie name/],
    [{ name: '__host-sid', path: '/app' }, 'path', /a __Host- cookie has the path/],
    [{ name: '__Host-a=b' }, 'name', /characters of a cookie name/],
    [{ name: '__Host-a\r\nx' }, 'name', /characters of a cookie name/],
    [{ sameSite: 'None' }, 'sameSite', /did you mean "none"/],
    [{ sameSite: 'none', insecureLocalhost: true }, 'sameSite', /SameSite=None with Secure only; give 'lax'/],
    [{ name: '__Secure-a', domain: 'a.example', insecureLocalhost: true }, 'domain', /localhost has no domain/],
    [{ url: 'http://localhost.shop.example', secure: true }, 'url', /over HTTPS only/],
    [{ url: 'ftp://shop.example' }, 'url', /no address of a site/],
    [{ url: 'shop.example' }, 'url', /a whole URL/],
    [{ url: 'https://shop.example', insecureLocalhost: true }, 'insecureLocalhost', /contradicts url/],
    [{ url: 'http://localhost:3000', insecureLocalhost: false }, 'insecureLocalhost', /contradicts url/],
    [{ maxAge: 60 }, 'maxAge', /lives as long as the session/],
    [{ secret: NEW }, 'secret', /a list of secrets as `keys`/],
    [{ keys: [] }, 'keys', /a list of 1 to 16 secrets/],
    [{ keys: NEW }, 'keys', /a string of 32 characters; give a list/],
    [{ keys: Array(17).fill(NEW) }, 'keys', /a list of 1 to 16 secrets/],
    [{ keys: ['short'] }, 'keys.0', /keys\.0 is a string of 5 characters; give a secret of 32 or more/],
    [{ partitioned: true, insecureLocalhost: true }, 'partitioned', /with Secure only; leave it out/],
    [{ formerly: [{}] }, 'formerly.0', /has these values now/],
    [{ formerly: [{ domain: 'shop.example' }] }, 'formerly.0', /a __Host- cookie never had a domain/],
    [{ name: '__Secure-a', formerly: [{ domain: '.shop.example' }] }, 'formerly.0.domain', /without a dot before it/],
    [{ name: '__Secure-a', formerly: { path: '/app' } }, 'formerly', /a list such as/],
    [{ limits: { maxHeaderBytes: 0 } }, 'limits.maxHeaderBytes', /a whole number, 1 or more/],
  ]
  it.each(cases)('sessionCookie rejects invalid options, and says what is allowed: %j', (options, option, message) => {
    const error = refusalOf(options)
    expect(error).toMatchObject({ code: 'INVALID_OPTION', option })
    expect(String(error)).toMatch(message)
    expect(String(error)).not.toContain(NEW)
  })

  it('serialize() rejects an invalid id, expiry or `after` position', () => {
    const cookie = sessionCookie()
    const fault = (...args: unknown[]): unknown => {
      try {
        return Reflect.apply(cookie.serialize, cookie, args)
      } catch (error) {
        return error
      }
    }
    for (const [args, option] of [
      [[session('')], 'id'],
      [[session('\ud800')], 'id'],
      [[session('語'.repeat(513))], 'id'],
      [[session(ID, Number.NaN)], 'expiresAt'],
      [[session(ID, Number.MAX_VALUE)], 'expiresAt'],
      [[session(), { after: 'a b' }], 'after'],
      [[session(), { after: 'a'.repeat(129) }], 'after'],
      [[session(), { now: 'today' }], 'now'],
    ] as const) {
      const error = fault(...args)
      expect(error, option).toMatchObject({ code: 'INVALID_OPTION', option })
      expect(String(error)).not.toContain(ID)
    }
  })
})

describe('http://localhost', () => {
  it('on http://localhost, the cookie has no prefix or Secure attribute, and its use on another host warns', async () => {
    // Another test file in this process may already have triggered the warning.
    vi.resetModules()
    const { sessionCookie } = await import('@sojourn/identity')
    const warned = vi.fn()
    process.on('warning', warned)
    onTestFinished(() => void process.off('warning', warned))
    const local = [{ url: 'http://localhost:3000' }, { url: 'http://127.0.0.1/' }, { url: 'http://[::1]:80' }]
    for (const options of [...local, { url: 'http://app.localhost' }]) {
      const cookie = sessionCookie(options)
      expect(cookie.name).toBe('sid')
      expect(setBy(cookie)).toMatch(/^sid=.*; HttpOnly; SameSite=Lax$/)
      expect(cookie.clear()).toMatch(/^sid=; .*; HttpOnly; SameSite=Lax$/)
      cookie.read({ headers: { host: 'localhost:3000' } })
    }
    for (const options of [{}, { insecureLocalhost: false }, { url: 'https://localhost' }])
      expect(setBy(sessionCookie(options))).toMatch(/^__Host-sid=.*; Secure;/)
    // Node.js emits warnings at the end of the tick.
    await turns(0)
    expect(warned).not.toHaveBeenCalled()
    sessionCookie({ url: 'http://localhost:3000' }).read(new Headers({ host: 'shop.example' }))
    expect(setBy(sessionCookie({ insecureLocalhost: true }))).toMatch(/^sid=/)
    await turns(0)
    expect(warned).toHaveBeenCalledOnce()
    expect(warned.mock.calls[0]![0]).toMatchObject({ name: 'SojournWarning', code: 'SOJOURN_INSECURE_COOKIE' })
  })
})

describe('the lifetime of a cookie', () => {
  it("a cookie's lifetime is that of its session, rounded up to whole seconds", () => {
    const cookie = sessionCookie({ keys: [NEW] })
    const lifeOf = (setCookie: string) => {
      const [, maxAge, expires] = /Max-Age=(\d+); Expires=([^;]+);/.exec(setCookie)!
      return [Number(maxAge), Date.parse(expires!)] as const
    }
    for (const ms of [1, 999, 1_000, 1_001, 30 * MINUTE]) {
      const [maxAge, expires] = lifeOf(cookie.serialize(session(ID, NOW + ms), { now: NOW }))
      expect(maxAge).toBe(Math.ceil(ms / 1_000))
      expect(expires).toBeGreaterThanOrEqual(NOW + ms)
      expect(expires).toBeLessThan(NOW + ms + 2_000)
    }
  })

  it("a cookie's lifetime is measured by the option `clock`", () => {
    const clock = { now: () => NOW, monotonic: () => 0, after: vi.fn(), soon: vi.fn(), endOfTurn: vi.fn() }
    expect(sessionCookie({ clock }).serialize(session())).toMatch(/Max-Age=1800;/)
  })

  it('clear(), or serializing an expired session, deletes the cookie', async () => {
    const cookie = sessionCookie()
    expect(cookie.serialize(session(ID, NOW), { now: NOW })).toBe(cookie.clear())
    const jar = browser()
    await jar.setCookie(cookie.serialize(session(ID, Date.now() + MINUTE)), 'https://shop.example/')
    await jar.setCookie(cookie.clear(), 'https://shop.example/')
    expect(await jar.getCookieString('https://shop.example/')).toBe('')
  })
})

describe('cookie signatures', () => {
  const before = sessionCookie({ keys: [OLD] })
  const rotated = sessionCookie({ keys: [NEW, OLD] })

  it('a cookie is signed with the first key, and verified with any key of the list', () => {
    expect(rotated.read(sent(setBy(before)))).toEqual({ id: ID })
    expect(before.read(sent(setBy(rotated)))).toBeUndefined()
    expect(sessionCookie({ keys: [OTHER, NEW] }).read(sent(setBy(rotated)))).toEqual({ id: ID })
    expect(sessionCookie({ keys: [OTHER] }).read(sent(setBy(rotated)))).toBeUndefined()
  })

  it("a cookie's signature covers the id, the `after` position and the cookie's name", () => {
    const header = sent(setBy(rotated, ID, 'eu.12'))
    expect(rotated.read(header)).toEqual({ id: ID, after: 'eu.12' })
    const [id, after, time, signature] = header.slice('__Host-sid='.length).split('!') as [string, ...string[]]
    const forged = [
      [id, 'eu.13', time, signature],
      [id, '', time, signature],
      [id, after, 'zzzzzzzz', signature],
      [id, after, '', signature],
      [id, after, signature],
      [id, after, time, ''],
      [id, after, time],
      [id, after],
      [id],
      [`${id}x`, after, time, signature],
      [id, after, time, signature, ''],
      [id, after, time, `${signature}=`],
      [id, after, time, `${signature!.slice(0, -1)}-`],
      [id, after, time, signature!.slice(1)],
      [id, after, time, signature, signature],
    ]
    for (const parts of forged)
      for (const separator of ['!', ':', '%21', '%3A'])
        expect(rotated.read(`__Host-sid=${parts.join(separator)}`), parts.join(separator)).toBeUndefined()
    const elsewhere = sessionCookie({ name: '__Host-admin', keys: [NEW] })
    expect(elsewhere.read(header.replace('sid', 'admin'))).toBeUndefined()
  })

  it("a cookie's signing key may be given as bytes", () => {
    const bytes = sessionCookie({ keys: [new TextEncoder().encode(NEW)] })
    expect(bytes.read(sent(setBy(sessionCookie({ keys: [NEW] }))))).toEqual({ id: ID })
  })

  it("a cookie's signature is ignored if no keys are set, so that an app can stop signing", () => {
    expect(sessionCookie().read(sent(setBy(rotated, ID, 'eu.12')))).toEqual({ id: ID, after: 'eu.12' })
  })
})

describe('reading a Cookie header', () => {
  const cookie = sessionCookie()
  const value = `__Host-sid=${ID}`

  it('read() finds the session cookie among other and malformed cookies', () => {
    for (const header of [
      value,
      `a=b; ${value}; c=d`,
      `a=b;${value}`,
      `  ${value} ;`,
      `x__Host-sid=no; ${value}`,
      `__Host-sid; ${value}`,
      `;;=;==; ${value}`,
      `__host-sid=other; ${value}`,
      `__Host-sid=; ${value}`,
      `__Host-sid=%; ${value}`,
      `__Host-sid=a%2; ${value}`,
      `${value}; ${value}`,
    ])
      expect(cookie.read(header), header).toEqual({ id: ID })
  })

  it('read() returns undefined if the cookie is missing, malformed, oversized or repeated too often', () => {
    for (const header of [
      undefined,
      null,
      '',
      'a',
      '=',
      '__Host-sid',
      '__Host-sid=',
      '__Host-sid="a',
      '__Host-sid=a%41',
      '__Host-sid=%e8%aa%9e',
      '__Host-sid=a b',
      `__Host-sid=${'a'.repeat(513)}`,
      `__Host-sid=a:b c`,
      `__Host-sid=a:${'b'.repeat(129)}`,
      Array(5).fill(value).join('; '),
      `${value}; a=${'b'.repeat(16_384)}`,
      42,
      [value],
    ])
      expect(cookie.read(header as string), String(header).slice(0, 40)).toBeUndefined()
  })

  it('read() picks the signed one of two cookies with the same name', () => {
    const signed = sessionCookie({ keys: [NEW] })
    const good = sent(setBy(signed))
    expect(signed.read(`__Host-sid=fixed; ${good}`)).toEqual({ id: ID })
    expect(signed.read(`${good}; __Host-sid=fixed`)).toEqual({ id: ID })
  })

  it("read() finds the cookie among other apps' long cookies", () => {
    const others = `other=${'x'.repeat(20_000)}`
    expect(sessionCookie().read({ cookie: `${others}; ${value}; ${others}` })).toEqual({ id: ID })
  })

  it('read() obeys the limits maxHeaderBytes and maxSameName', () => {
    const narrow = sessionCookie({ limits: { maxHeaderBytes: value.length + 4, maxSameName: 1 } })
    expect(narrow.read(`${value}; a=`)).toEqual({ id: ID })
    expect(narrow.read(`${value}; a=b`)).toBeUndefined()
    const single = sessionCookie({ limits: { maxSameName: 1 } })
    expect(single.read(`${value}; ${value}`)).toBeUndefined()
  })
})
