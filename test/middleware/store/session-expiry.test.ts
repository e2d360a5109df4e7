/** What `SojournStore` saves, when its sessions expire, and how it reports failures. */

import type { SessionApi } from '@sojourn/core'
import { SojournStore } from '@sojourn/middleware/express'
import type { RequestHandler } from 'express'
import session, { type SessionData } from 'express-session'
import { afterEach, describe, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import {
  closeOpened,
  expectIdleTimeout,
  login,
  MINUTE_MS,
  regionsOf,
  serve,
  show,
} from '#support/adapters/express-app.js'
import { steppedClock } from '#support/regions/region.js'

afterEach(closeOpened)

describe('the data that SojournStore saves', () => {
  class Money {
    readonly amount: number
    readonly unit: string
    constructor(amount: number, unit: string) {
      this.amount = amount
      this.unit = unit
    }
  }

  it('SojournStore saves data as JSON would convert it', async () => {
    const { eu } = await regionsOf(['eu'])
    const store = new SojournStore({ sessions: eu })
    const since = new Date(1_700_000_000_000)
    const fields = {
      nothing: undefined,
      price: new Money(5, 'EUR'),
      list: [new Money(1, 'USD'), undefined],
      link: new URL('http://localhost/'),
      since,
      bytes: Uint8Array.of(1, 2),
    }
    await store.set('sid', { cookie: new session.Cookie(), user: undefined, fields } as unknown as SessionData)
    const found = await store.get('sid')
    expect(found).not.toHaveProperty('user')
    expect(found?.fields).toEqual({
      price: { amount: 5, unit: 'EUR' },
      list: [{ amount: 1, unit: 'USD' }, null],
      link: 'http://localhost/',
      since: since.toJSON(),
      bytes: { 0: 1, 1: 2 },
    })
  })

  it('SojournStore refuses data with a cycle, and the error names the path', async () => {
    const { eu } = await regionsOf(['eu'])
    const save: RequestHandler = (req, res, next) => {
      const fields: Record<string, unknown> = { good: 1 }
      fields.bad = fields
      req.session.fields = fields
      // express-session serializes a session to detect changes, so this would fail there already.
      new SojournStore({ sessions: eu }).set(req.sessionID, req.session, (error) => {
        req.session.fields = {}
        if (error) next(error)
        else res.json({})
      })
    }
    const { url, errors } = await serve(eu, { '/login': login, '/save': save, '/': show })
    const browser = new Browser()
    await browser.json('GET', `${url}/login`)
    expect((await browser.request('GET', `${url}/save`)).status).toBe(500)
    expect(errors).toEqual([
      expect.objectContaining({ code: 'INVALID_DATA', path: expect.stringMatching(/^\/fields\/bad/) }),
    ])
    expect(await browser.json('GET', url)).not.toHaveProperty('fields.good')
  })
})

describe('the deadlines of an Express session', () => {
  it("the cookie's lifetime is the idle timeout, and each request renews it", async () => {
    const clock = steppedClock()
    const { eu } = await regionsOf(['eu'], { ports: { clock } })
    const { url } = await serve(eu, { '/login': login, '/': show }, { session: { cookie: { maxAge: 10 * MINUTE_MS } } })
    const browser = new Browser()
    const { id } = await browser.json('GET', `${url}/login`)
    for (let n = 0; n < 3; n++) {
      clock.advance(8 * MINUTE_MS)
      expect(await browser.json('GET', url)).toMatchObject({ user: 'ada' })
    }
    clock.advance(11 * MINUTE_MS)
    expect(await eu.get(id)).toBeUndefined()
    expect((await browser.json('GET', url)).user).toBeUndefined()
  })

  it('no request extends a session past session.maxLifetime, however long its cookie lives', async () => {
    const clock = steppedClock()
    const { eu } = await regionsOf(['eu'], { ports: { clock }, session: { maxLifetime: '1h' } })
    const { url } = await serve(eu, { '/login': login, '/': show }, { session: { cookie: { maxAge: 90 * MINUTE_MS } } })
    const browser = new Browser()
    const { id } = await browser.json('GET', `${url}/login`)
    const { createdAt, expiresAt } = (await eu.get(id))!
    expect(expiresAt).toBe(createdAt + 60 * MINUTE_MS)
    clock.advance(59 * MINUTE_MS)
    expect(await browser.json('GET', url)).toMatchObject({ user: 'ada' })
    clock.advance(MINUTE_MS)
    expect((await browser.json('GET', url)).user).toBeUndefined()
  })

  it('a browser-session cookie expires after session.idleTimeout', async () => {
    const clock = steppedClock()
    const { eu } = await regionsOf(['eu'], { ports: { clock }, session: { idleTimeout: '5m' } })
    const { url } = await serve(eu, { '/login': login, '/': show })
    await expectIdleTimeout(url, clock, 5 * MINUTE_MS)
  })
})

describe('failures behind SojournStore', () => {
  it('reads and writes fail with TIMEOUT if the session API never answers', async () => {
    const { eu } = await regionsOf(['eu'])
    const never = () => new Promise<never>(() => {})
    const { id } = await eu.create({})
    const deaf = new Proxy(eu, {
      get: (target, name) => (name === 'count' ? () => target.count() : never),
    }) as unknown as SessionApi
    const store = new SojournStore({ sessions: deaf, timeout: '20ms' })
    const data = { cookie: new session.Cookie() } as SessionData
    for (const call of [store.get(id), store.set(id, data), store.touch(id, data), store.destroy(id), store.clear()])
      await expect(call).rejects.toMatchObject({ code: 'TIMEOUT' })

    // Also when a request is answered.
    const { url, errors } = await serve(eu, { '/login': login })
    const browser = new Browser()
    await browser.json('GET', `${url}/login`)
    const broken = await serve(deaf, { '/': show }, { timeout: '20ms' })
    expect((await browser.request('GET', broken.url)).status).toBe(500)
    expect(broken.errors).toEqual([expect.objectContaining({ code: 'TIMEOUT', status: 504 })])
    expect(errors).toEqual([])
  })

  it('a save that misses its quorum fails, but the write is applied locally and counted once', async () => {
    const regions = await regionsOf(['eu', 'us'], { each: { eu: { consistency: { write: 'all', timeout: 50 } } } })
    const errors: unknown[] = []
    const twice: RequestHandler = async (req, res) => {
      req.session.views = (req.session.views ?? 0) + 1
      errors.push(await new Promise((resolve) => req.session.save(resolve)))
      // The write is durable, so a second attempt must not count again.
      errors.push(await new Promise((resolve) => req.session.save(resolve)))
      res.json({})
    }
    const { url } = await serve(regions.eu, { '/twice': twice }, { counters: ['/views'] })
    // The login goes to the other region, whose writes have no short timeout to miss.
    const us = await serve(regions.us, { '/login': login }, { counters: ['/views'] })
    const browser = new Browser()
    const { id } = await browser.json('GET', `${us.url}/login`)
    await regions.settled()
    await regions.cut('eu', 'us')
    await browser.json('GET', `${url}/twice`)
    expect(errors).toHaveLength(2)
    for (const error of errors)
      expect(error).toMatchObject({ code: 'QUORUM_UNMET', need: 2, got: 1, regions: ['eu'], mayHaveApplied: true })
    expect((await regions.eu.get(id, { read: 'local' }))?.data).toMatchObject({ views: 1 })
  })
})
