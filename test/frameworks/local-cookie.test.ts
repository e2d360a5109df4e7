/** The cookie of an app in development that has configured none. */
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

describe('[COOKIE-3] without cookie options', () => {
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

it('[COOKIE-3] no request relaxes a configured cookie, or any cookie in production', async () => {
  expect(await cookieFor('http://localhost', {}, { cookie: { sameSite: 'strict' } })).toMatch(SECURE)
  vi.stubEnv('NODE_ENV', 'production')
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => {
    vi.unstubAllEnvs()
    warn.mockRestore()
  })
  expect(await cookieFor('http://localhost')).toMatch(SECURE)
})
