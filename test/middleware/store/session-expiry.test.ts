/** When the sessions of `SojournStore` expire. */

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
