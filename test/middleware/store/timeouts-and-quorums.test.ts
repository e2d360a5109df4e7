/** How `SojournStore` reports a call that gets no answer, or misses its quorum. */
import type { SessionApi } from '@sojourn/core'
import { SojournStore } from '@sojourn/middleware/express'
import type { RequestHandler } from 'express'
import session, { type SessionData } from 'express-session'
import { afterEach, describe, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { closeOpened, login, regionsOf, serve, show } from '#support/adapters/express-app.js'

afterEach(closeOpened)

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
