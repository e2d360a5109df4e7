/** Saves, logins and logouts whose call of the store fails, or loses its answer. */
import { setImmediate } from 'node:timers/promises'
import { type SessionApi, SojournError } from '@sojourn/core'
import { sessionCookie } from '@sojourn/identity'
import { SessionMiddleware } from '@sojourn/middleware'
import { describe, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { CONTRACT_OPTIONS } from '#support/adapters/contract.js'
import { type Handler, regionOfTest, sessionApp } from '#support/adapters/session-app.js'

const cart: Handler = ({ session }) => Object.assign(session, { cart: { tea: 1 } })

/** The sessions, with other results of one call. */
const replacing = (sessions: SessionApi, name: string, call: (original: () => Promise<never>) => unknown) =>
  new Proxy(sessions, {
    get(target, key) {
      const member = /Now$/.test(String(key)) ? undefined : Reflect.get(target, key, target)?.bind?.(target)
      return key === name ? (...args: unknown[]) => call(() => member(...args)) : member
    },
  })

describe('store failures during a request', () => {
  const opened = async (name: string, call: Parameters<typeof replacing>[2], options = {}) => {
    const { sessions } = await regionOfTest()
    const { id } = await sessions.create({ user: 'ada', views: 1 }, { subject: 'ada' })
    const { counters, subject } = CONTRACT_OPTIONS
    const middleware = new SessionMiddleware({
      sessions: replacing(sessions, name, call),
      counters,
      subject,
      ...options,
    })
    return { sessions, id, visit: await middleware.open({ method: 'GET', headers: { cookie: `__Host-sid=${id}` } }) }
  }
  const failing = (times: number) => (call: () => unknown) =>
    times-- > 0 ? Promise.reject(new SojournError('UNAVAILABLE', 'away')) : call()
  const CLEARED = [expect.stringMatching(/^__Host-sid=;/)]

  it('a request retries a failed logout before it responds', async () => {
    const { sessions, visit } = await opened('end', failing(1))
    await expect(visit.session.destroy()).rejects.toThrow('UNAVAILABLE')
    expect([await visit.close(), await sessions.count()]).toEqual([CLEARED, 0])
  })

  it('a request fails if its logout fails twice, and still clears the cookie', async () => {
    const { visit } = await opened('end', failing(2))
    visit.session.destroy()
    await expect(visit.close()).rejects.toThrow('UNAVAILABLE')
    expect(visit.failureCookies()).toEqual(CLEARED)
  })

  it('a logout ends the session even if a failed read made the request treat the user as anonymous', async () => {
    const { sessions, visit } = await opened('open', failing(1), { guestsWhenAway: true })
    await visit.session.destroy()
    expect([await visit.close(), await sessions.count()]).toEqual([CLEARED, 0])
  })

  it("[WEB-3] another user's login ends the previous session, even if the request could not read that session", async () => {
    const { sessions, id, visit } = await opened('open', failing(1), { guestsWhenAway: true })
    visit.session.user = 'bob'
    await visit.close()
    expect([await sessions.get(id), await sessions.count()]).toEqual([undefined, 1])
  })

  it('[WEB-3] the response has the cookie of a login that follows a slow renewal', async () => {
    const late = async (call: () => Promise<never>) => {
      const renewed = await call()
      for (let turns = 0; turns < 20; turns++) await setImmediate()
      return renewed
    }
    const { sessions, visit } = await opened('touch', late)
    const renewal = visit.session.save()
    visit.session.user = 'bob'
    await Promise.all([renewal, visit.session.save()])
    const cookie = (await visit.close())[0]!.split(';')[0]
    expect((await sessionCookie().find({ cookie }, sessions))?.subject).toBe('bob')
  })

  it('a request whose save fails does not renew the cookie, because a login may have replaced it', async () => {
    const { visit } = await opened('save', failing(1))
    visit.session.views++
    await expect(visit.close()).rejects.toThrow('UNAVAILABLE')
    expect(visit.failureCookies()).toEqual([])
  })

  it.each(['before the next request', 'after it', 'never'])(
    'a visitor whose login times out keeps the cart, and logs in as one device, if it applies %s',
    async (when) => {
      const { sessions } = await regionOfTest()
      let lateLogin: (() => Promise<unknown>) | undefined
      const timingOut = replacing(sessions, 'elevate', (call) => {
        if (lateLogin) return call()
        lateLogin = call
        return Promise.reject(new SojournError('TIMEOUT', 'the owner is paused', { mayHaveApplied: true }))
      })
      const drops: string[] = []
      const { url } = await sessionApp({ '/cart': cart }, { sessions: timingOut, onDropped: (why) => drops.push(why) })
      const browser = new Browser()
      await browser.json('GET', `${url}/cart`)
      expect((await browser.request('GET', `${url}/login`)).status).toBe(504)
      if (when === 'after it') expect(await browser.json('GET', url)).toEqual({ cart: { tea: 1 } })
      if (when !== 'never') await lateLogin!()
      expect(await browser.json('GET', url)).toEqual({ cart: { tea: 1 } })
      await browser.json('GET', `${url}/login`)
      expect(await browser.json('GET', url)).toEqual({ cart: { tea: 1 }, user: 'ada' })
      expect([await sessions.count(), drops]).toEqual([1, []])
    },
  )

  it.each([
    ['login', 'reaches the store', 200],
    ['login', 'reaches no server', 503],
    ['step-up', 'reaches the store', 200],
    ['step-up', 'reaches no server', 503],
  ])('a %s whose answer is lost keeps the session, as one device, if its retry %s', async (call, retry, status) => {
    const { sessions } = await regionOfTest()
    let attempts = Number.POSITIVE_INFINITY
    const losing = replacing(sessions, 'elevate', async (elevate) => {
      if (++attempts === 2 && retry === 'reaches no server') throw new SojournError('UNAVAILABLE', 'no server')
      const elevated = await elevate()
      if (attempts === 1) throw new SojournError('CONNECTION_LOST', 'the server is gone', { mayHaveApplied: true })
      return elevated
    })
    const stepUp: Handler = ({ session }) => Object.assign(session, { auth: { acr: 'mfa' } })
    const { url } = await sessionApp(
      { '/cart': cart, '/step-up': stepUp },
      { sessions: losing, auth: ({ auth }) => auth },
    )
    const browser = new Browser()
    await browser.json('GET', `${url}/cart`)
    if (call === 'step-up') await browser.json('GET', `${url}/login`)
    attempts = 0
    expect((await browser.request('GET', `${url}/${call}`)).status).toBe(status)
    expect(attempts).toBe(2)
    if (status !== 200) await browser.json('GET', `${url}/${call}`)
    const auth = call === 'step-up' ? { acr: 'mfa' } : undefined
    expect(await browser.json('GET', url)).toEqual({ cart: { tea: 1 }, user: 'ada', auth })
    expect(await sessions.count()).toBe(1)
  })

  describe.each([true, false])('after a lost reply (written: %s)', (isWritten) => {
    const afterLostReply = async () => {
      let calls = 0
      const lost = async (call: () => Promise<never>) => {
        if (++calls > 1) return call()
        if (isWritten) await call()
        throw new SojournError('CONNECTION_LOST', 'the server died', { mayHaveApplied: true })
      }
      const { sessions, id, visit } = await opened('save', lost)
      Object.assign(visit.session, { views: 2, path: '/' })
      await expect(visit.session.save()).rejects.toThrow('CONNECTION_LOST')
      const stored = isWritten ? { user: 'ada', views: 2, path: '/' } : { user: 'ada', views: 1 }
      return { visit, stored, data: async () => (await sessions.get(id))?.data }
    }

    it('a request with an increment saves nothing more', async () => {
      const { visit, stored, data } = await afterLostReply()
      visit.session.theme = 'dark'
      await expect(visit.close()).rejects.toThrow('CONNECTION_LOST')
      expect(await data()).toEqual(stored)
    })

    it('a request saves again once it has reloaded its session', async () => {
      const { visit, stored, data } = await afterLostReply()
      await visit.session.reload()
      visit.session.views++
      await visit.close()
      expect(await data()).toEqual({ ...stored, views: stored.views + 1 })
    })
  })

  it.each([true, false])("a save whose reply is lost keeps another request's item (written: %s)", async (isWritten) => {
    let calls = 0
    const lost = async (call: () => Promise<never>) => {
      if (++calls > 1) return call()
      if (isWritten) await call()
      throw new SojournError('CONNECTION_LOST', 'the server died', { mayHaveApplied: true })
    }
    const { sessions, id, visit } = await opened('save', lost, { merge: ['/cart'] })
    await sessions.update<{ cart?: string[] }>(id, (data) => void Object.assign(data, { cart: ['theirs'] }))
    Object.assign(visit.session, { cart: ['ours'] })
    await expect(visit.close()).rejects.toThrow('CONNECTION_LOST')
    expect((await sessions.get(id))?.data.cart).toContain('theirs')
  })

  it('an increment counts once if too few regions confirm the save', async () => {
    const unmet = async (call: () => Promise<never>) => {
      throw new SojournError('QUORUM_UNMET', 'one region', { session: await call() })
    }
    const { sessions, id, visit } = await opened('save', unmet)
    visit.session.views++
    await expect(visit.session.save()).rejects.toThrow('QUORUM_UNMET')
    await visit.close()
    expect((await sessions.get(id))?.data.views).toBe(2)
  })
})
