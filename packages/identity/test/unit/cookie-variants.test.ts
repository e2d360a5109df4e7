/**
 * Several cookies of one name, which browsers send after a change of domain or path, and cookies written and read by
 * frameworks.
 */

import { SojournError } from '@sojourn/core'
import { followCookieName, formatFollowCookie, type SessionCookieOptions, sessionCookie } from '@sojourn/identity'
import { openReplica } from '@sojourn/replica'
import { CookieJar, PrefixSecurityEnum } from 'tough-cookie'
import { describe, expect, it } from 'vitest'

const NOW = Date.UTC(2026, 10, 27, 12)
const MINUTE = 60_000
const ID = 'abcdefghijklmnopqrstuv.ABCDEFGHIJKLMNOPQRSTUV'
const OTHER_ID = 'abcdefghijklmnopqrstuv.ABCDEFGHIJKLMNOPQRSTUA'
const name = '__Secure-sid'
const keys = ['b'.repeat(32)]
const URL = 'https://www.shop.example/app/cart'

const session = (id = ID, expiresAt = NOW + 30 * MINUTE) => ({ id, expiresAt })
/** The part of the cookie that a browser sends back. */
const sent = (setCookie: string): string => setCookie.split(';')[0]!
const valueIn = (setCookie: string): string => sent(setCookie).slice(setCookie.indexOf('=') + 1)

/** A browser that received these cookies in order, each with its options. */
const browserOf = async (...cookies: readonly (readonly [options: SessionCookieOptions, id: string])[]) => {
  const jar = new CookieJar(undefined, { prefixSecurity: PrefixSecurityEnum.STRICT })
  for (const [index, [options, id]] of cookies.entries()) {
    const now = Date.now() + index
    const setCookie = sessionCookie({ name, ...options }).serialize(session(id, now + MINUTE), { now })
    await jar.setCookie(setCookie, URL)
  }
  return { jar, header: () => jar.getCookieString(URL) }
}

describe('two cookies after a change of domain or path', () => {
  const changes: readonly (readonly [before: SessionCookieOptions, after: SessionCookieOptions])[] = [
    [{ domain: 'shop.example' }, {}],
    [{}, { domain: 'shop.example' }],
    [{ path: '/app' }, { path: '/' }],
    [{ path: '/' }, { path: '/app' }],
  ]
  it.each(changes)(
    'of two session cookies, the one signed last wins (options changed from %j to %j)',
    async (before, after) => {
      const { header } = await browserOf([{ ...before, keys }, OTHER_ID], [{ ...after, keys }, ID])
      const text = await header()
      expect(text.split('; ')).toHaveLength(2)
      const cookie = sessionCookie({ name, ...after, keys })
      expect(cookie.read(text)).toEqual({ id: ID })
      expect(cookie.readAll(text)).toEqual([{ id: ID }, { id: OTHER_ID }])
    },
  )

  it.each(changes)(
    'the option `formerly` deletes the old cookie and keeps the new one (changed from %j to %j)',
    async (before, after) => {
      const { jar, header } = await browserOf([before, OTHER_ID], [after, ID])
      const cookie = sessionCookie({ name, ...after, formerly: [before] })
      for (const setCookie of cookie.serializeAll(session(ID, Date.now() + MINUTE))) await jar.setCookie(setCookie, URL)
      expect(await header()).toBe(`${name}=${ID}`)
      const again = sessionCookie({ name, ...before }).serialize(session(OTHER_ID, Date.now() + MINUTE))
      await jar.setCookie(again, URL)
      for (const setCookie of cookie.clearAll()) await jar.setCookie(setCookie, URL)
      expect(await header()).toBe('')
    },
  )

  it('the option `formerly` keeps the new cookie even if the browser treats old and new as one', async () => {
    const jar = new CookieJar()
    const cookie = sessionCookie({ name, formerly: [{ domain: 'shop.example' }] })
    for (const setCookie of cookie.serializeAll(session(ID, Date.now() + MINUTE)))
      await jar.setCookie(setCookie, 'https://shop.example/')
    expect(await jar.getCookieString('https://shop.example/')).toBe(`${name}=${ID}`)
  })

  it('the option `formerly` of a production site with a cookie domain is also valid on http://localhost', () => {
    const formerly = [{}]
    sessionCookie({ name, domain: 'shop.example', formerly })
    sessionCookie({ name, url: 'http://localhost:3000', formerly })
    for (const url of ['https://shop.example', 'http://localhost:3000'])
      expect(() => sessionCookie({ url, formerly: [{ domain: 'shop.example' }] })).toThrow('a __Host- cookie never had')
  })

  it("find() waits for the write in the middleware's follow cookie, unless its region has no link", async () => {
    const cookie = sessionCookie({ name })
    const position = `${'a'.repeat(32)}.7`
    const follow = formatFollowCookie(followCookieName(name), { id: ID, position }, {}, NOW)
    const header = [cookie.serialize(session(ID, Date.now() + MINUTE)), follow].map(sent).join('; ')
    expect(await cookie.find(header, { get: async (_, options) => options })).toEqual({ after: position })
    const unlinked = new SojournError('QUORUM_UNMET', 'no link')
    const get = async (_: string, options?: { after?: string }) => (options?.after ? Promise.reject(unlinked) : 'local')
    expect(await cookie.find(header, { get })).toBe('local')
  })

  it('of two session cookies, find() uses the one whose session is still live', async () => {
    const replica = await openReplica({ region: 'eu', location: ':memory:' })
    const cookie = sessionCookie({ name })
    const [one, other] = [await replica.create({ n: 1 }), await replica.create({ n: 2 })]
    const header = [one, other].map((each) => sent(cookie.serialize(each))).join('; ')
    expect((await cookie.find(header, replica))?.data).toEqual({ n: 2 })
    await replica.end(other.id)
    expect((await cookie.find({ headers: { cookie: header } }, replica))?.data).toEqual({ n: 1 })
    expect((await cookie.find(`${name}=${one.id}!forged`, replica))?.data).toEqual({ n: 1 })
    await replica.end(one.id)
    expect(await cookie.find(header, replica)).toBeUndefined()
    expect(await cookie.find(undefined, replica)).toBeUndefined()
    await replica.close()
  })
})

describe('cookies that pass through a web framework', () => {
  const ids = [ID, 'sess:é/1', 'a!b*c~d', '%41', '*abc']

  it("a cookie's value is unchanged by a framework's percent-encoding and decoding", () => {
    for (const id of ids)
      for (const cookie of [sessionCookie(), sessionCookie({ keys })]) {
        const value = valueIn(cookie.serialize(session(id), { now: NOW, after: 'eu.12' }))
        expect(encodeURIComponent(value)).toBe(value)
        expect(decodeURIComponent(value)).toBe(value)
        for (const text of [value, `"${value}"`])
          expect(cookie.read(`${cookie.name}=${text}`)).toEqual({ id, after: 'eu.12' })
      }
  })

  it('a cookie in the older format is still read, even if it is percent-encoded', () => {
    const older = [
      [`${ID}::xn7E5-7q77EEyS82XMn16l83RjoYymZRcew8WOVV0NE`, { id: ID }],
      [`${ID}:eu.12:PpLSv7iC7nJy_jFYowILfNyXN1l86xWIszECdeq4br8`, { id: ID, after: 'eu.12' }],
      ['sess%3A%C3%A9%2F1::UgKQGEXNe0rx7j8q0uI6WgKyqnP55N-b1pRRbnXu69I', { id: 'sess:é/1' }],
      ['*YWJj::BqXphnd4puF0ilBGtTzz9DwLRt3OHWp-o9cC_rmw1zA', { id: '*YWJj' }],
    ] as const
    const cookie = sessionCookie({ keys })
    for (const [value, found] of older)
      for (const text of [value, encodeURIComponent(value)]) expect(cookie.read(`__Host-sid=${text}`)).toEqual(found)
    const unsigned = [
      [ID, { id: ID }],
      [`${ID}:eu.12`, { id: ID, after: 'eu.12' }],
      [`${ID}%3Aeu.12`, { id: ID, after: 'eu.12' }],
      ['sess%3A%C3%A9%2F1', { id: 'sess:é/1' }],
      ['*YWJj', { id: '*YWJj' }],
    ] as const
    for (const [value, found] of unsigned) expect(sessionCookie().read(`__Host-sid=${value}`)).toEqual(found)
  })

  it("read() accepts a request, its headers, or the cookie's bare value", () => {
    for (const cookie of [sessionCookie(), sessionCookie({ keys })]) {
      const header = `a=b; ${sent(cookie.serialize(session(), { now: NOW }))}`
      const headers = new Headers({ cookie: header })
      const request = new Request('https://shop.example', { headers })
      const value = header.slice(header.lastIndexOf('=') + 1)
      const held = [{ cookie: header }, { headers: { cookie: header } }, { headers: { Cookie: header } }]
      for (const source of [header, headers, request, ...held, value]) expect(cookie.read(source)).toEqual({ id: ID })
      for (const source of [new Headers(), {}, { headers: {} }, '', 'a', `${cookie.name}`, `x${value}`])
        expect(cookie.read(source)).toBeUndefined()
    }
  })

  it('attributes() returns the name, value and options with which a framework sets the cookie', () => {
    const cookie = sessionCookie({ keys })
    const { value, ...others } = cookie.attributes(session(), { now: NOW, after: 'eu.12' })
    expect(others).toEqual({
      name: '__Host-sid',
      options: { path: '/', maxAge: 1_800, httpOnly: true, secure: true, sameSite: 'lax' },
    })
    expect(cookie.read(value)).toEqual({ id: ID, after: 'eu.12' })
    expect(cookie.attributes(null)).toMatchObject({ value: '', options: { path: '/', maxAge: 0, secure: true } })
    expect(cookie.attributes(session(), { now: NOW + 30 * MINUTE })).toEqual(cookie.attributes(null))
    // Frameworks accept less than browsers.
    const forLong = cookie.attributes(session(ID, NOW + 1e12), { now: NOW })
    expect(forLong.options.maxAge).toBe(400 * 24 * 3_600)
    expect(sessionCookie({ name, domain: 'shop.example' }).attributes(null).options.domain).toBe('shop.example')
  })

  it('the option `partitioned` gives the cookie the Partitioned attribute', () => {
    const cookie = sessionCookie({ partitioned: true, sameSite: 'none', formerly: [{}] })
    const [former, current] = cookie.serializeAll(session(), { now: NOW })
    expect(former).toMatch(/^__Host-sid=; .*; Secure; SameSite=None$/)
    expect(current).toMatch(/^__Host-sid=a.*; Secure; SameSite=None; Partitioned$/)
    expect(cookie.clear()).toMatch(/; Partitioned$/)
    expect(cookie.attributes(session(), { now: NOW }).options.partitioned).toBe(true)
  })
})

describe("a cookie's Max-Age", () => {
  it("a cookie's Max-Age follows the store's clock if the session has livesForMs", () => {
    const cookie = sessionCookie()
    const asleep = { ...session(ID, 1_000_000), livesForMs: 5_000 }
    expect(cookie.serialize(asleep)).toMatch(/Max-Age=5; Expires=Thu, 01 Jan 1970 00:16:40 GMT;/)
    expect(cookie.attributes(asleep).options.maxAge).toBe(5)
    expect(cookie.serialize({ ...asleep, livesForMs: 0 })).toBe(cookie.clear())
    expect(cookie.serialize(asleep, { now: 999_000 })).toMatch(/Max-Age=1;/)
  })
})
