/** The session middleware that all framework adapters share. */
import type { SessionApi } from '@sojourn/core'
import { SojournError } from '@sojourn/core/internal'
import { type AppSession, type MiddlewareOptions, SessionMiddleware } from '@sojourn/middleware'
import { afterEach, describe, expect, it } from 'vitest'
import { openRegions, type Regions } from '#support/regions/region.js'

const KEYS = ['signs the cookies of the tests, at length']

let regions: Regions<'eu' | 'us'> | undefined
afterEach(async () => {
  await regions?.close()
  regions = undefined
})

const open = async () => {
  regions = await openRegions(['eu', 'us'])
  return regions
}

/** One browser's requests, without a network. */
const browse = (options: Omit<MiddlewareOptions, 'cookie'>) => {
  let middleware = new SessionMiddleware({ cookie: { keys: KEYS }, ...options })
  const jar = new Map<string, string>()
  return {
    /** Sends the next requests to another region. */
    move(sessions: SessionApi) {
      middleware = new SessionMiddleware({ cookie: { keys: KEYS }, ...options, sessions })
    },
    async visit(use: (session: AppSession) => unknown, held?: (session: AppSession) => object | null) {
      let session: AppSession | undefined
      const headers = new Headers({ 'sec-fetch-site': 'none', cookie: [...jar.values()].join('; ') })
      const visit = await middleware.open({ method: 'GET', headers }, (given) => {
        session = given
      })
      const result = await use(session!)
      const set = await visit.close(held ? held(session!) : session)
      for (const header of set) jar.set(header.split('=')[0]!, header.split(';')[0]!)
      return result
    },
  }
}

const all = (session: AppSession) => ({ ...session })

describe('the session middleware of every framework', () => {
  it('the middleware refuses unknown options, and names the replacement for options of other libraries', async () => {
    const { eu } = await open()
    const made = (options: object) => () => new SessionMiddleware({ sessions: eu, ...options } as MiddlewareOptions)
    expect(made({ colour: 'red' })).toThrow(/INVALID_OPTION.*colour/)
    expect(made({ secret: 'x' })).toThrow(/cookie: \{ keys: \[secret\] \}/)
    expect(() => new SessionMiddleware({} as MiddlewareOptions)).toThrow(/sessions/)
  })

  it('the middleware opens the region once, at the first request, and retries after a failure', async () => {
    const { eu } = await open()
    let opened = 0
    const sessions = async () => {
      if (++opened === 1) throw new SojournError('STORE_FAILED', 'the disk is full')
      return eu
    }
    const browser = browse({ sessions })
    const add = (session: AppSession) => Object.assign(session, { cart: { tea: 1 } })
    await expect(browser.visit(add)).rejects.toThrow('STORE_FAILED')
    await browser.visit(add)
    expect(await browser.visit(all)).toEqual({ cart: { tea: 1 } })
    expect(opened).toBe(2)
  })

  it('with guestsWhenAway, the middleware treats users as anonymous during an outage, and saves nothing for them', async () => {
    const { eu } = await open()
    const browser = browse({ sessions: eu, guestsWhenAway: true })
    await browser.visit((session) => Object.assign(session, { name: 'Ada' }))
    const away = { create: eu.create, open: () => Promise.reject(new SojournError('UNAVAILABLE', 'no server')) }
    browser.move(Object.assign(Object.create(eu), away))
    const before = await eu.count()
    expect(await browser.visit((session) => ({ ...session, ...Object.assign(session, { name: 'guest' }) }))).toEqual({
      name: 'guest',
    })
    expect(await eu.count()).toBe(before)
    browser.move(eu)
    expect(await browser.visit(all)).toEqual({ name: 'Ada' })
  })

  it('with `follow`, a request sees the write that the previous request made in another region', async () => {
    const { eu, us } = await open()
    const browser = browse({ sessions: eu, follow: true })
    for (const tea of [1, 2, 3]) {
      browser.move(tea % 2 === 1 ? eu : us)
      await browser.visit((session) => {
        expect(session.cart?.tea ?? 0).toBe(tea - 1)
        session.cart = { tea }
      })
    }
  })

  it('[QUO-8] with `follow`, a request fails while a linked region does not answer, and is served without a link', async () => {
    regions = await openRegions(['eu', 'us'], { each: { us: { consistency: { timeout: 100 } } } })
    const browser = browse({ sessions: regions.eu, follow: true })
    await browser.visit((session) => Object.assign(session, { cart: { tea: 1 } }))
    await regions.settled()
    regions.stall('eu', 'us')
    await browser.visit((session) => Object.assign(session, { cart: { tea: 2 } }))
    browser.move(regions.us)
    await expect(browser.visit(all)).rejects.toMatchObject({ code: 'QUORUM_UNMET', status: 503 })
    await regions.cut('eu', 'us')
    expect(await browser.visit(all)).toEqual({ cart: { tea: 1 } })
  })

  it('[CATCH-11] a login survives a write in a region that cannot get it, and that write is reported as `away`', async () => {
    regions = await openRegions(['eu', 'us'], { consistency: { timeout: 100 } })
    const dropped: string[] = []
    const browser = browse({ sessions: regions.eu, onDropped: (reason) => dropped.push(reason) })
    await regions.cut('eu', 'us')
    await browser.visit((session) => Object.assign(session, { user: 'ada' }))
    browser.move(regions.us)
    await browser.visit((session) => Object.assign(session, { theme: 'dark' }))
    expect(await browser.visit(all)).toEqual({ theme: 'dark' })
    regions.heal('eu', 'us')
    await regions.settled()
    expect([await browser.visit(all), dropped]).toEqual([{ user: 'ada' }, ['away']])
  })

  it('`regenerate`, with which Passport logs out, ends a session that has not arrived', async () => {
    const { eu, us, cut, heal, settled } = await open()
    const browser = browse({ sessions: eu })
    await cut('eu', 'us')
    await browser.visit((session) => Object.assign(session, { user: 'ada' }))
    browser.move(us)
    await browser.visit((session) => session.regenerate())
    heal('eu', 'us')
    await settled()
    expect(await eu.count()).toBe(0)
  })

  it('[QUO-8] with `follow`, a logout is stored although the region of the login has fallen silent', async () => {
    regions = await openRegions(['eu', 'us'], { each: { us: { consistency: { timeout: 100 } } } })
    const { eu, us } = regions
    const guest = await eu.create({})
    await regions.settled()
    regions.stall('eu', 'us')
    const { id, written } = await eu.elevate(guest.id, { subject: 'ada' })
    const middleware = new SessionMiddleware({ sessions: us, follow: true })
    const cookie = `${middleware.cookieName}=${id}!${written}`
    await expect(async () => middleware.open({ method: 'GET', headers: { cookie } })).rejects.toThrow('QUORUM_UNMET')
    await (await middleware.open({ method: 'POST', headers: { cookie } })).destroy()
    expect(us.status().cutoffs).toBe(1)
  })

  it('[WEB-3] removing the user from a session ends it, and the other data moves to a new session', async () => {
    const { eu } = await open()
    const browser = browse({ sessions: eu, subject: (session) => session.user })
    await browser.visit((session) => Object.assign(session, { user: 'ada', theme: 'dark' }))
    const handle = (await browser.visit((session) => session.handle)) as Parameters<SessionApi['isLive']>[0]
    await browser.visit((session) => {
      delete session.user
    })
    expect(await eu.isLive(handle)).toBe(false)
    expect(await browser.visit(all)).toEqual({ theme: 'dark' })
  })

  it('the middleware logs a user in even if the anonymous session has just ended', async () => {
    const { eu } = await open()
    const browser = browse({ sessions: eu, subject: (session) => session.user })
    await browser.visit((session) => Object.assign(session, { cart: { tea: 1 } }))
    await browser.visit(async (session) => {
      await eu.end(session.id!)
      session.user = 'ada'
    })
    expect(await browser.visit(all)).toEqual({ user: 'ada', cart: { tea: 1 } })
  })

  it('the middleware begins a new session after `destroy` in the same request', async () => {
    const { eu } = await open()
    const browser = browse({ sessions: eu })
    await browser.visit((session) => Object.assign(session, { user: 'ada' }))
    await browser.visit(async (session) => {
      await session.destroy()
      session.flash('info', 'Goodbye')
    })
    expect(await browser.visit((session) => [session.user, session.flash('info')])).toEqual([undefined, ['Goodbye']])
  })

  it('a library cannot store data on the session methods, which all sessions share', async () => {
    const browser = browse({ sessions: (await open()).eu })
    await browser.visit((session) => {
      expect(() => Object.assign(session.save, { info: ['of this user'] })).toThrow('INVALID_DATA')
      Object.assign(session.flash, { info: ['of this user'] })
    })
    expect(await browse({ sessions: regions!.eu }).visit((session) => ({ ...session.flash }))).toEqual({})
  })

  it("assigning an object replaces the session's data, and assigning null ends the session", async () => {
    const { eu } = await open()
    const browser = browse({ sessions: eu })
    await browser.visit((session) => Object.assign(session, { a: 1, b: 2 }))
    await browser.visit(all, () => ({ b: 3 }))
    expect(await browser.visit(all)).toEqual({ b: 3 })
    await browser.visit(all, () => null)
    expect(await browser.visit(all)).toEqual({})
    expect(await eu.count()).toBe(0)
  })

  it('the middleware saves several times in one request, each time on top of the previous save', async () => {
    const { eu } = await open()
    const browser = browse({ sessions: eu, counters: ['/views'] })
    await browser.visit(async (session) => {
      session.views = 1
      const first = session.save()
      session.views = 2
      await Promise.all([first, session.save()])
      session.views = 3
    })
    expect(await browser.visit((session) => session.views)).toBe(3)
    expect(await eu.count()).toBe(1)
  })

  it.each([
    ['before it was written', false],
    ['after it was written', true],
  ])('the middleware applies a write exactly once if the server dies %s', async (_when, isWritten) => {
    const { eu } = await open()
    const browser = browse({ sessions: eu, subject: (session) => session.user, counters: ['/count'] })
    const lossy = new Proxy(eu, {
      get(target, name) {
        if (/Now$/.test(String(name))) return undefined
        const value = Reflect.get(target, name, target)
        if (!/^(create|save|elevate|end)$/.test(String(name)))
          return typeof value === 'function' ? value.bind(target) : value
        return async (...args: unknown[]) => {
          if (!lost.has(name) && isWritten) await value.apply(target, args)
          if (lost.has(name)) return value.apply(target, args)
          lost.add(name)
          throw new SojournError('CONNECTION_LOST', 'the owner died', { mayHaveApplied: true })
        }
      },
    })
    const lost = new Set<string | symbol>()
    browser.move(lossy)
    await browser.visit((session) => Object.assign(session, { views: 1 }))
    await browser.visit((session) => Object.assign(session, { views: 2 }))
    await browser.visit((session) => Object.assign(session, { user: 'ada' }))
    expect(await browser.visit(all)).toEqual({ views: 2, user: 'ada' })
    lost.delete('save')
    await expect(browser.visit((session) => Object.assign(session, { count: 1 }))).rejects.toThrow('CONNECTION_LOST')
    expect(await browser.visit(all)).toEqual({ views: 2, user: 'ada', ...(isWritten && { count: 1 }) })
    await browser.visit((session) => session.destroy())
    expect(await browser.visit(all)).toEqual({})
    expect([...lost]).toEqual(['create', 'elevate', 'save', 'end'])
  })
})
