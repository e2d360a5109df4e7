/** Concurrent Express requests with `SojournStore`. */
import type { RequestHandler } from 'express'
import { afterEach, describe, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import {
  closeOpened,
  gate,
  login,
  MINUTE_MS,
  pause,
  regionsOf,
  serve,
  show,
  view,
} from '#support/adapters/express-app.js'

afterEach(closeOpened)

describe('concurrent Express requests', () => {
  it('three concurrent requests that each write one field keep all three fields', async () => {
    const { eu } = await regionsOf(['eu'])
    const all = gate(3)
    const write: RequestHandler = async (req, res) => {
      await all()
      req.session.fields = { ...req.session.fields, [String(req.params.name)]: 1 }
      res.json({})
    }
    const { url } = await serve(eu, { '/login': login, '/write/:name': write, '/': show }, { merge: ['/fields'] })
    const browser = new Browser()
    await browser.json('GET', `${url}/login`)
    await Promise.all(['a', 'b', 'c'].map((name) => browser.json('GET', `${url}/write/${name}`)))
    expect(await browser.json('GET', url)).toMatchObject({ user: 'ada', fields: { a: 1, b: 1, c: 1 } })
  })

  it.each([
    ['a writing request', {}, true],
    ['a reading request that is resaved', { resave: true }, false],
    ['a reading request of a rolling session', { rolling: true, cookie: { maxAge: MINUTE_MS } }, false],
  ])('a logout during %s keeps the session ended', async (_name, options, writes) => {
    const { eu } = await regionsOf(['eu'])
    const slow = pause()
    const late: RequestHandler = async (req, res) => {
      await slow.wait()
      if (writes) req.session.fields = { late: 1 }
      res.json({})
    }
    const logout: RequestHandler = (req, res, next) => {
      req.session.destroy((error) => (error ? next(error) : res.json({})))
    }
    const { url, errors } = await serve(
      eu,
      { '/login': login, '/late': late, '/logout': logout, '/': show },
      { session: options },
    )
    const browser = new Browser()
    const { id } = await browser.json('GET', `${url}/login`)
    const lateAnswer = browser.copy().json('GET', `${url}/late`)
    await slow.arrived
    await browser.copy().json('GET', `${url}/logout`)
    slow.go()
    await lateAnswer
    expect(await eu.get(id)).toBeUndefined()
    expect((await browser.copy().json('GET', url)).user).toBeUndefined()
    expect(errors).toEqual([])
  })

  it('increments of a counter by concurrent requests add up', async () => {
    const { eu } = await regionsOf(['eu'])
    const all = gate(5)
    const add: RequestHandler = async (req, res, next) => {
      await all()
      view(req, res, next)
    }
    const { url } = await serve(eu, { '/login': login, '/view': add, '/': show }, { counters: ['/views'] })
    const browser = new Browser()
    await browser.json('GET', `${url}/login`)
    await Promise.all(Array.from({ length: 5 }, () => browser.json('GET', `${url}/view`)))
    expect(await browser.json('GET', url)).toMatchObject({ views: 5 })
  })

  it('concurrent requests in two regions merge their fields and counters, and a logout is final in both', async () => {
    const regions = await regionsOf(['eu', 'us'])
    const write: RequestHandler = (req, res) => {
      req.session.fields ??= {}
      req.session.fields[String(req.params.name)] = 1
      req.session.views = (req.session.views ?? 0) + 1
      res.json({})
    }
    const logout: RequestHandler = (req, res) => req.session.destroy(() => res.json({}))
    const routes = { '/login': login, '/write/:name': write, '/logout': logout, '/': show }
    const [eu, us] = await Promise.all(
      [regions.eu, regions.us].map((region) => serve(region, routes, { counters: ['/views'], merge: ['/fields'] })),
    )
    const browser = new Browser()
    await browser.json('GET', `${eu!.url}/login`)
    await regions.settled()
    await Promise.all([
      browser.json('GET', `${eu!.url}/write/a`),
      browser.json('GET', `${us!.url}/write/b`),
      browser.json('GET', `${us!.url}/write/c`),
    ])
    await regions.settled()
    for (const { url } of [eu!, us!])
      expect(await browser.copy().json('GET', url)).toMatchObject({ fields: { a: 1, b: 1, c: 1 }, views: 3 })
    await regions.cut('eu', 'us')
    await browser.copy().json('GET', `${us!.url}/logout`)
    await browser.copy().json('GET', `${eu!.url}/write/d`)
    regions.heal('eu', 'us')
    await regions.settled()
    for (const { url } of [eu!, us!]) expect((await browser.copy().json('GET', url)).user).toBeUndefined()
  })
})
