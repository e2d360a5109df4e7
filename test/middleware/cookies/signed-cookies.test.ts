/** The middleware signs its cookie with the keys of its store, without an option. */
import type { AnyData } from '@sojourn/core'
import { printUnsafe } from '@sojourn/core/internal'
import { sessionCookie } from '@sojourn/identity'
import type { MiddlewareOptions } from '@sojourn/middleware'
import { connect, openRegion } from 'sojourn'
import { sessionHandler } from 'sojourn/fetch'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { regionOfTest } from '#support/adapters/session-app.js'

const [OLD, NEW] = ['o'.repeat(32), 'n'.repeat(32)]

/** Returns a function that starts an instance of an app. A replica with `cookieKeys` stands in for its region. */
const instances = async (url = 'https://shop.test') => {
  const { sessions } = await regionOfTest()
  return (cookieKeys: string[] | undefined, options: Partial<MiddlewareOptions> = {}, isLazy = false) => {
    const store = Object.assign(sessions, { cookieKeys })
    const handle = sessionHandler<AnyData>(
      { sessions: isLazy ? () => store : store, ...options },
      (request, session) => {
        if (!request.headers.get('cookie')) {
          session.user = 'ada'
          // No renewal is ever due for a cookie that ends with the browser.
          session.remember(false)
        }
        return Response.json(session.user ?? null)
      },
    )
    return async (cookie = '') => {
      const response = await handle(new Request(url, { headers: { cookie } }))
      const set = response.headers.getSetCookie()[0]
      return { user: await response.json(), cookie: set?.split(';')[0], isLasting: set?.includes('Max-Age') }
    }
  }
}

describe.each(['https://shop.test', 'http://localhost'])('the cookie at %s', (url) => {
  it.each([false, true])('is signed by default, so an id alone opens nothing (lazy: %s)', async (isLazy) => {
    const start = await instances(url)
    const { cookie } = await start([OLD], {}, isLazy)()
    expect((await start([OLD], {}, isLazy)(cookie)).user).toBe('ada')
    expect((await start([OLD], {}, isLazy)(cookie!.split('!')[0])).user).toBeNull()
  })

  it('is unsigned without keys, or with `signed: false`', async () => {
    const start = await instances(url)
    for (const app of [start([OLD], { signed: false }), start(undefined), start(undefined, {}, true)])
      expect((await app((await app()).cookie!.split('!')[0])).user).toBe('ada')
  })

  it('is signed at its next use with acceptUnsigned, and an instance without keys still reads it', async () => {
    const start = await instances(url)
    const [before, during, after] = [start(undefined), start([OLD], { cookie: { acceptUnsigned: true } }), start([OLD])]
    const unsigned = (await before()).cookie
    const signed = await during(unsigned)
    expect(signed).toMatchObject({ user: 'ada', isLasting: false })
    for (const app of [before, during, after]) expect(await app(signed.cookie)).toEqual({ user: 'ada' })
    expect((await after(unsigned)).user).toBeNull()
  })

  it('is signed again at its next use if an old key has signed it', async () => {
    const start = await instances(url)
    const renewed = await start([NEW, OLD])((await start([OLD])()).cookie)
    expect(await start([NEW])(renewed.cookie!)).toEqual({ user: 'ada' })
  })
})

describe('without a key', () => {
  const start = (options: MiddlewareOptions) => sessionHandler(options, () => new Response())
  const inProduction = () => {
    vi.stubEnv('NODE_ENV', 'production')
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => {
      printUnsafe()
      warn.mockRestore()
      vi.unstubAllEnvs()
    })
  }

  it.each([undefined, { url: 'https://shop.test' }, sessionCookie()])(
    "a client does not start, because another app's cookie would log its user in: %#",
    async (cookie) => {
      // A client over HTTP sends nothing before its first call.
      await using sessions = await connect({ url: 'http://127.0.0.1:1' })
      expect(() => start({ sessions, cookie })).toThrow(/a client has no key.*cookie: { keys.*signed: false/)
      await expect(start({ sessions: () => sessions, cookie }).sessions()).rejects.toMatchObject({ option: 'signed' })
      start({ sessions, cookie, signed: false })
      for (const signing of [{ keys: [NEW] }, sessionCookie({ keys: [NEW] })]) start({ sessions, cookie: signing })
    },
  )

  it('a region starts only outside production, or with `signed: false`', async () => {
    await using sessions = await openRegion({ region: 'eu', location: ':memory:' })
    await using withSecret = await openRegion({ region: 'eu', location: ':memory:', secret: NEW })
    start({ sessions })
    inProduction()
    expect(() => start({ sessions })).toThrow('`secret` is undefined')
    await expect(start({ sessions: () => sessions }).sessions()).rejects.toMatchObject({ status: 500 })
    expect(() => start({ sessions: withSecret, cookie: sessionCookie() })).toThrow('the cookie has no key')
    start({ sessions, signed: false })
    start({ sessions: withSecret })
  })
})
