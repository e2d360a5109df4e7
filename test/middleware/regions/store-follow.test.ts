/** `store.follow` in two regions whose link is slower than the browser. */
import { SojournStore } from '@sojourn/middleware/express'
import express from 'express'
import session from 'express-session'
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { Browser } from '#support/adapters/browser.js'
import { closeOpened, regionsOf, show, view } from '#support/adapters/express-app.js'
import { until } from '#support/until.js'

afterEach(closeOpened)

describe.each([false, true])('store.follow (with store.lock: %s)', (isLocked) => {
  const shops = async (hasSubject = false) => {
    const regions = await regionsOf(['eu', 'us'])
    const start = async (name: 'eu' | 'us') => {
      const store = new SojournStore({
        sessions: regions[name],
        ...(hasSubject && { subject: (data) => Object(data).user }),
      })
      const plain = session({ store, secret: 'of the test', resave: false, saveUninitialized: false })
      const app = express().use(store.follow(isLocked ? store.lock(plain) : plain))
      app.get('/', show).get('/view', view)
      app.get('/logout', (req, res) => req.session.destroy(() => res.json({})))
      app.get('/login', (req, _res, next) => req.session.regenerate(next), view)
      app.get('/user', (req, res) => res.json(Object.assign(req.session, { user: req.query.name ?? null })))
      const { url, stop } = await serving(app.listen(0, '127.0.0.1'))
      onTestFinished(async () => void (await stop()))
      return url
    }
    const urls = { eu: await start('eu'), us: await start('us') }
    const browser = new Browser()
    const first = await browser.request('GET', `${urls.eu}/view`)
    await regions.settled()
    return {
      regions,
      browser,
      ...urls,
      cookies: first.headers
        .getSetCookie()
        .map((line) => line.split(';')[0]!)
        .sort(),
    }
  }

  it('a request waits for the write that its browser has made in the other region', async () => {
    const { regions, browser, eu, us } = await shops()
    regions.stall('eu', 'us')
    await browser.json('GET', `${eu}/view`)
    const get = vi.spyOn(regions.us, 'getNow')
    const answer = browser.json('GET', us)
    await until(() => get.mock.calls.length > 0, 'the read')
    regions.flow('eu', 'us')
    expect(await answer).toMatchObject({ views: 2 })
  })

  it('a region without a link serves its own state, except after a logout', async () => {
    const { regions, browser, eu, us } = await shops()
    await regions.cut('eu', 'us')
    await browser.json('GET', `${eu}/view`)
    expect(await browser.json('GET', us)).toMatchObject({ views: 1 })
    await browser.json('GET', `${eu}/logout`)
    expect(await browser.json('GET', us)).not.toHaveProperty('views')
  })

  it.each([
    ['keeps its cookie', '/', 3],
    ['can log in', '/login', 1],
    ['can log out', '/logout', undefined],
  ])('a browser whose session has not arrived gets a stand-in, and %s', async (_, path, views) => {
    const { regions, eu, us } = await shops(true)
    await regions.cut('eu', 'us')
    const browser = new Browser()
    for (const url of [eu, eu, eu, us, us]) await browser.json('GET', `${url}/view`)
    expect(await browser.json('GET', us)).toMatchObject({ views: 2 })
    await browser.json('GET', us + path)
    regions.heal('eu', 'us')
    await regions.settled()
    for (const url of [eu, us]) expect(Object(await browser.json('GET', url)).views).toBe(views)
    // The first browser has one session. A login or logout has ended both the stand-in and the missing session.
    expect(await regions.eu.count()).toBe({ '/': 3, '/login': 2, '/logout': 1 }[path])
  })

  it.each([
    ['a read keeps the user', false, '/', 'ada'],
    ['a login counts without `subject`', false, '/user?name=bob', 'bob'],
    ['a logout by null counts', true, '/user', null],
  ])('while the session has not arrived, %s', async (_, hasSubject, path, user) => {
    const { regions, eu, us } = await shops(hasSubject)
    await regions.cut('eu', 'us')
    const browser = new Browser()
    for (const url of [`${eu}/user?name=ada`, us + path]) await browser.json('GET', url)
    regions.heal('eu', 'us')
    await regions.settled()
    for (const url of [eu, us]) expect(Object(await browser.json('GET', url)).user).toBe(user)
  })

  it("a read sets no cookie, and ignores a damaged one or another session's", async () => {
    const { us, cookies } = await shops()
    expect((await fetch(us)).headers.getSetCookie()).toEqual([])
    for (const follow of [
      cookies[1],
      `${cookies[1]}%`,
      cookies[1]!.replace(/\w+$/, 'z'.repeat(11)),
      'sojourn.follow=000000000000.ended',
    ]) {
      const response = await fetch(us, { headers: { cookie: `${cookies[0]}; ${follow}` } })
      expect([await response.json(), response.headers.getSetCookie()]).toMatchObject([{ views: 1 }, []])
    }
  })
})
