/** The calls that a request of `SojournStore` sends through a client, and their order. */
import type { RequestHandler } from 'express'
import { afterEach, expect, it, vi } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { closeOpened, login, MINUTE_MS, serve, show } from '#support/adapters/express-app.js'
import { steppedClock } from '#support/regions/region.js'
import { Opened } from '#support/regions/serve.js'

const opened = new Opened()
afterEach(() => closeOpened().then(() => opened.close()))

it('a reload sees the save before it, also if the request has begun with a renewal', async () => {
  const clock = steppedClock()
  const server = await opened.serve({ region: { ports: { clock } } })
  const saveAndReload: RequestHandler = (req, res) => {
    req.session.views = 1
    req.session.save()
    req.session.reload(() => res.json({ views: req.session.views }))
  }
  const { url } = await serve(await opened.connect({ url: server.url }), { '/login': login, '/': saveAndReload })
  const browser = new Browser()
  await browser.json('GET', `${url}/login`)
  clock.advance(10 * MINUTE_MS)
  expect(await browser.json('GET', url)).toEqual({ views: 1 })
})

it('a request that only reads sends no write, although its cookie has a lifetime', async () => {
  const server = await opened.serve({ region: { subjectKey: 'names the users of this test' } })
  const client = await opened.connect({ url: server.url })
  const options = { subject: (data: { user?: string }) => data.user, session: { cookie: { maxAge: 60 * MINUTE_MS } } }
  const { url } = await serve(client, { '/login': login, '/': show }, options)
  const browser = new Browser()
  await browser.json('GET', `${url}/login`)
  // The first request after a login may renew the session.
  await browser.json('GET', url)
  const touch = vi.spyOn(client, 'touch')
  expect([(await browser.json('GET', url)).user, touch.mock.calls]).toEqual(['ada', []])
})

it.each([
  ['a quick request', 0, undefined],
  ['a slow request', 5_000, undefined],
  ['a request near the maximum lifetime', 0, 65 * MINUTE_MS],
])('%s that is due to renew its session does so once', async (_, takesMs, maxLifetime) => {
  const clock = steppedClock()
  const server = await opened.serve({ region: { ports: { clock }, ...(maxLifetime && { session: { maxLifetime } }) } })
  const client = await opened.connect({ url: server.url, ports: { clock } })
  const touch = vi.spyOn(client, 'touch')
  const work: RequestHandler = async (req, res, next) => {
    await touch.mock.results[0]?.value
    clock.advance(takesMs)
    show(req, res, next)
  }
  const { url } = await serve(
    client,
    { '/login': login, '/': work },
    { clock, session: { cookie: { maxAge: 60 * MINUTE_MS } } },
  )
  const browser = new Browser()
  await browser.json('GET', `${url}/login`)
  clock.advance(10 * MINUTE_MS)
  expect((await browser.json('GET', url)).user).toBe('ada')
  expect(touch).toHaveBeenCalledOnce()
})
