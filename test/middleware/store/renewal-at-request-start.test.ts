/** `SojournStore` renews a session at the start of its request, so that it cannot expire during the request. */
import { SojournStore } from '@sojourn/middleware/express'
import type { RequestHandler } from 'express'
import { afterEach, describe, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { closeOpened, login, MINUTE_MS, pause, regionsOf, serve, show } from '#support/adapters/express-app.js'
import { type Route, underKoa } from '#support/adapters/frameworks.js'
import { steppedClock } from '#support/regions/region.js'

afterEach(closeOpened)

describe('renewal at the start of a request', () => {
  const maxAge = 10 * MINUTE_MS

  const begin = async () => {
    const clock = steppedClock()
    const { eu } = await regionsOf(['eu'], { ports: { clock } })
    const slow = pause()
    /** Logs in, and makes a request that begins before the deadline and ends after it. */
    const upload = async (url: string) => {
      const browser = new Browser()
      await browser.json('GET', `${url}/login`)
      clock.advance(0.9 * maxAge)
      const answer = browser.json('GET', `${url}/upload`)
      await slow.arrived
      clock.advance(0.5 * maxAge)
      slow.go()
      await answer
      return browser.json('GET', `${url}/`)
    }
    return { clock, eu, slow, upload }
  }

  it('a session that is about to expire stays alive during a slow request of express-session', async () => {
    const { clock, eu, slow, upload } = await begin()
    const store: RequestHandler = (req, res) =>
      slow.wait().then(() => res.json(Object.assign(req.session, { views: 1 })))
    const routes = { '/': show, '/login': login, '/upload': store }
    const { url } = await serve(eu, routes, { clock, session: { cookie: { maxAge } } })
    expect(await upload(url)).toMatchObject({ user: 'ada', views: 1 })
  })

  it('a session that is about to expire stays alive during a slow request of koa-session', async () => {
    const { clock, eu, slow, upload } = await begin()
    const routes: Record<string, Route> = {
      '/': ({ fields }) => ({ user: fields.user, views: fields.views }),
      '/login': ({ fields }) => void Object.assign(fields, { user: 'ada' }),
      '/upload': ({ fields }) => slow.wait().then(() => void Object.assign(fields, { views: 1 })),
    }
    expect(await upload(await underKoa()(eu, routes, { clock, maxAge }))).toEqual({ user: 'ada', views: 1 })
  })

  it('SojournStore does not renew a session that the app reads directly with get() or load()', async () => {
    const { clock, eu } = await begin()
    const { url } = await serve(eu, { '/login': login }, { clock, session: { cookie: { maxAge } } })
    const { id } = await new Browser().json('GET', `${url}/login`)
    const store = new SojournStore({ sessions: eu, clock })
    clock.advance(0.9 * maxAge)
    await store.get(id)
    await new Promise((resolve) => store.load(id, resolve))
    clock.advance(0.5 * maxAge)
    expect(await store.get(id)).toBeNull()
  })
})
