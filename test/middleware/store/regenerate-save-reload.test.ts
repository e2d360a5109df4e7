/** The methods of `req.session` within one Express request, with `SojournStore`. */
import type { RequestHandler } from 'express'
import { afterEach, describe, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { closeOpened, login, MINUTE_MS, regionsOf, serve, show, view } from '#support/adapters/express-app.js'

afterEach(closeOpened)

describe('a single Express request', () => {
  it('regenerate gives the session a new id, and ends the old id in every region', async () => {
    const regions = await regionsOf(['eu', 'us'])
    const regenerate: RequestHandler = (req, res, next) =>
      req.session.regenerate((error) => {
        if (error) return next(error)
        login(req, res, next)
      })
    const { url } = await serve(regions.eu, { '/view': view, '/regenerate': regenerate, '/': show })
    const browser = new Browser()
    await browser.json('GET', `${url}/view`)
    const before = await browser.json('GET', url)
    await browser.json('GET', `${url}/regenerate`)
    const after = await browser.json('GET', url)
    expect(after).toMatchObject({ user: 'ada' })
    expect(after.views).toBeUndefined()
    expect(after.id).not.toBe(before.id)
    await regions.settled()
    for (const region of regions.all) {
      expect(await region.get(before.id)).toBeUndefined()
      expect((await region.get(after.id))?.data).toMatchObject({ user: 'ada' })
    }
  })

  it.each([
    ['waits for the save', true],
    ['does not wait for the save', false],
  ])('a request that saves, makes more changes and %s stores every change once', async (_name, waits) => {
    const { eu } = await regionsOf(['eu'])
    const twice: RequestHandler = async (req, res) => {
      req.session.views = (req.session.views ?? 0) + 1
      req.session.fields = { first: 1 }
      if (waits) await new Promise((resolve) => req.session.save(resolve))
      else req.session.save()
      req.session.fields.second = 2
      res.json({})
    }
    const { url } = await serve(eu, { '/login': login, '/twice': twice, '/': show }, { counters: ['/views'] })
    const browser = new Browser()
    // With a new session, and with an existing one.
    for (const views of [1, 2]) {
      await browser.json('GET', `${url}/twice`)
      expect(await browser.json('GET', url)).toMatchObject({ fields: { first: 1, second: 2 }, views })
    }
  })

  it("a request sees other requests' writes after a reload, and its later changes are saved", async () => {
    const { eu } = await regionsOf(['eu'])
    const reload: RequestHandler = async (req, res) => {
      await eu.update(req.sessionID, { fields: { other: 1 } })
      await new Promise((resolve) => req.session.reload(resolve))
      const seen = req.session.fields
      req.session.fields = { ...seen, mine: 2 }
      res.json({ seen })
    }
    const { url } = await serve(eu, { '/login': login, '/reload': reload, '/': show })
    const browser = new Browser()
    await browser.json('GET', `${url}/login`)
    expect(await browser.json('GET', `${url}/reload`)).toEqual({ seen: { other: 1 } })
    expect(await browser.json('GET', url)).toMatchObject({ user: 'ada', fields: { other: 1, mine: 2 } })
  })

  const flags = [false, true].flatMap((resave) =>
    [false, true].flatMap((rolling) =>
      [false, true].map((saveUninitialized) => ({ resave, rolling, saveUninitialized })),
    ),
  )
  it.each(flags)(
    "a request reads and writes its session under each combination of express-session's options: %o",
    async (options) => {
      const { eu } = await regionsOf(['eu'])
      const { url, errors } = await serve(
        eu,
        { '/login': login, '/view': view, '/': show },
        { session: { ...options, cookie: { maxAge: MINUTE_MS } } },
      )
      const browser = new Browser()
      const fresh = await browser.request('GET', url)
      // The last byte arrives when the session is saved.
      await fresh.text()
      expect(await eu.count()).toBe(options.saveUninitialized ? 1 : 0)
      expect(fresh.headers.getSetCookie()).toHaveLength(options.saveUninitialized ? 1 : 0)
      await browser.json('GET', `${url}/login`)
      for (let n = 0; n < 3; n++) await browser.json('GET', `${url}/view`)
      const read = await browser.request('GET', url)
      expect(await read.json()).toMatchObject({ user: 'ada', views: 3 })
      expect(read.headers.getSetCookie()).toHaveLength(options.rolling ? 1 : 0)
      expect(await eu.count()).toBe(1)
      expect(errors).toEqual([])
    },
  )
})
