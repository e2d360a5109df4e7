/** The cookie of an app in development that has configured none. */
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import type { AnyData } from '@sojourn/core'
import type { MiddlewareOptions } from '@sojourn/middleware'
import { sessionHandler } from 'sojourn/fetch'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { regionOfTest, sessionApp } from '#support/adapters/session-app.js'

const PLAIN = /^sid=(?!.*Secure)/
const SECURE = /^__Host-sid.*; Secure/

const cookieFor = async (
  url: string,
  headers: Record<string, string> = {},
  options: Partial<MiddlewareOptions> = {},
) => {
  const { sessions } = await regionOfTest()
  const handle = sessionHandler({ sessions, ...options }, (_, session) =>
    Response.json(Object.assign(session, { n: 1 })),
  )
  return (await handle(new Request(url, { headers }))).headers.get('set-cookie')
}

describe('without cookie options', () => {
  it('an Express app on localhost keeps its session in a cookie without Secure', async () => {
    const { url } = await sessionApp({}, { cookie: undefined })
    const browser = new Browser()
    expect((await browser.request('GET', `${url}/login`)).headers.get('set-cookie')).toMatch(PLAIN)
    expect(await browser.json('GET', url)).toEqual({ user: 'ada' })
  })

  it('the headers that Next.js adds by itself are no sign of a proxy', async () => {
    const headers = { 'x-forwarded-host': 'localhost:3000', 'x-forwarded-proto': 'http', 'x-forwarded-for': '::1' }
    expect(await cookieFor('http://localhost:3000', headers)).toMatch(PLAIN)
  })

  it.each<[string, Record<string, string>]>([
    ['https://localhost', {}],
    ['http://shop.invalid', {}],
    ['http://localhost', { host: 'localhost.shop.invalid' }],
    ['http://localhost', { 'x-forwarded-proto': 'https' }],
    ['http://localhost', { 'x-forwarded-host': 'shop.invalid' }],
    ['http://localhost', { 'x-forwarded-for': '192.0.2.1' }],
    ['http://localhost', { forwarded: 'proto=https' }],
    ['http://localhost', { cookie: '__Host-sid=earlier' }],
  ])('a request to %s with %j gets the secure cookie', async (url, headers) => {
    expect(await cookieFor(url, headers)).toMatch(SECURE)
  })
})

it('an app that sets only how its cookie is signed gives localhost a plain one, with that signature', async () => {
  const { sessions } = await regionOfTest()
  const appWith = (key: string) =>
    sessionHandler({ sessions, cookie: { keys: [key.repeat(32)] } }, (_, session: AnyData) => {
      session.visits = (session.visits ?? 0) + 1
      return Response.json(session.visits)
    })
  const [shop, office] = [appWith('s'), appWith('o')]
  const sent = (await shop(new Request('http://localhost'))).headers.get('set-cookie')!
  expect(sent).toMatch(PLAIN)
  const again = () => new Request('http://localhost', { headers: { cookie: sent.split(';')[0]! } })
  expect([await (await office(again())).json(), await (await shop(again())).json()]).toEqual([1, 2])
  const cookie = { keys: ['s'.repeat(32)], acceptUnsigned: true }
  expect(await cookieFor('http://localhost', {}, { cookie })).toMatch(PLAIN)
  expect(await cookieFor('https://shop.invalid', {}, { cookie })).toMatch(SECURE)
})

it('no request relaxes a configured cookie, or any cookie in production', async () => {
  expect(await cookieFor('http://localhost', {}, { cookie: { sameSite: 'strict' } })).toMatch(SECURE)
  vi.stubEnv('NODE_ENV', 'production')
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => {
    vi.unstubAllEnvs()
    warn.mockRestore()
  })
  expect(await cookieFor('http://localhost', {}, { signed: false })).toMatch(SECURE)
})

describe('behind a proxy that hides itself on some routes', () => {
  const FORWARDED = { 'x-forwarded-proto': 'https' }

  it.each([
    ['1.0', 'Accept: */*', SECURE],
    ['1.1', 'X-Forwarded-Proto: https', SECURE],
    ['1.1', 'Sec-Fetch-Site: same-origin\r\nOrigin: https://shop.invalid', SECURE],
    ['1.1', 'Sec-Fetch-Site: same-origin\r\nReferer: https://shop.invalid/', SECURE],
    ['1.1', 'Sec-Fetch-Site: same-origin\r\nOrigin: null', PLAIN],
    ['1.1', 'Sec-Fetch-Site: cross-site\r\nReferer: https://provider.invalid/', PLAIN],
  ])('after one request of HTTP/%s with %j, cookies match %s', async (version, headers, expected) => {
    const { url } = await sessionApp({}, { cookie: undefined })
    const socket = connect(Number(new URL(url).port), '127.0.0.1')
    socket.write(`GET / HTTP/${version}\r\nHost: localhost\r\nConnection: close\r\n${headers}\r\n\r\n`)
    await text(socket)
    expect((await fetch(`${url}/login`)).headers.get('set-cookie')).toMatch(expected)
  })

  it.each(['/destroy', '/forget'])('a logout by %s ends the sessions of both cookies', async (path) => {
    const { url, sessions } = await sessionApp(
      { '/destroy': (req) => req.session.destroy(), '/forget': (req) => delete req.session.user },
      { cookie: undefined },
    )
    const browser = new Browser()
    for (const headers of [{}, FORWARDED]) await browser.request('GET', `${url}/login`, undefined, headers)
    expect(await sessions.count()).toBe(2)
    await browser.request('GET', url + path, undefined, FORWARDED)
    expect(await sessions.count()).toBe(0)
  })
})
