/** The id of a session at a login without `regenerate`. An app may record it, to end that session later. */
import { promisify } from 'node:util'
import { SojournStore } from '@sojourn/middleware/express'
import type { Request, RequestHandler } from 'express'
import { afterEach, describe, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { closeOpened, login, pause, regionsOf, serve, show, view } from '#support/adapters/express-app.js'

afterEach(closeOpened)

const call = ({ session }: Request, method: 'save' | 'reload' | 'regenerate' | 'destroy') =>
  promisify(session[method]).call(session)

/** Returns a visitor with a session. `/run` sets the user, and answers with the ids before and after `next`. */
const start = async (next: (req: Request) => unknown = () => {}, routes: Record<string, RequestHandler> = {}) => {
  const { eu } = await regionsOf(['eu'], { subjectKey: 'names the users of this test' })
  const run: RequestHandler = async (req, res) => {
    const before = req.sessionID
    req.session.user = 'ada'
    const ids = [req.sessionID, req.session.id]
    await next(req)
    res.json({ before, ids, after: req.sessionID })
  }
  const { url } = await serve(eu, { '/view': view, '/': show, '/run': run, ...routes }, { subject: ({ user }) => user })
  const browser = new Browser()
  const ask = (path: string) => browser.json('GET', url + path)
  await ask('/view')
  return { eu, ask, store: new SojournStore({ sessions: eu }) }
}

describe('the id that is read after the user is set', () => {
  it.each([
    ['the end of the request', () => {}],
    ['the app', (req: Request) => call(req, 'save')],
  ])('lasts if %s saves, so destroy ends the login', async (_, next) => {
    const { ask, store } = await start(next)
    const { before, ids, after } = await ask('/run')
    expect(ids).toEqual([after, after])
    expect(after).not.toBe(before)
    expect(await ask('/')).toEqual({ id: after, user: 'ada', views: 1 })
    expect(String(await new Promise((resolve) => store.destroy(before, resolve)))).toContain('after you set the user')
    await store.destroy(after)
    expect(await ask('/')).not.toHaveProperty('user')
  })

  it.each([
    ['removes the user again', (req: Request) => delete req.session.user],
    ['reloads', (req: Request) => call(req, 'reload')],
  ])('is not used if the app %s', async (_, next) => {
    const { ask } = await start(next)
    const { before, after } = await ask('/run')
    expect([after, await ask('/')]).toEqual([before, { id: before, views: 1 }])
  })

  it.each(['regenerate', 'destroy'] as const)('does not keep %s from ending the session', async (method) => {
    const { eu, ask } = await start((req) => call(req, method))
    expect(await eu.get((await ask('/run')).before)).toBeUndefined()
    expect(await ask('/')).not.toHaveProperty('user')
  })

  it('is still the present one at a logout', async () => {
    const { ask } = await start(undefined, {
      '/out': (req, res) => void res.json(delete req.session.user && req.sessionID),
    })
    const { after } = await ask('/run')
    expect(await ask('/out')).toBe(after)
  })
})

describe('a cookie of 60 days, without `subject`', () => {
  const maxAge = 60 * 86_400_000

  it('changes the id as soon as the app sets it', async () => {
    const { eu } = await regionsOf(['eu'])
    const remember: RequestHandler = async (req, res) => {
      req.session.user = 'ada'
      await call(req, 'save')
      req.session.cookie.maxAge = maxAge
      res.json(req.sessionID)
    }
    const { url } = await serve(eu, { '/remember': remember, '/': show })
    const browser = new Browser()
    const id = await browser.json('GET', `${url}/remember`)
    expect(await browser.json('GET', url)).toEqual({ id, user: 'ada' })
  })

  it('keeps the user of a session that was stored without a cookie', async () => {
    const { eu } = await regionsOf(['eu'])
    const browser = new Browser()
    const { id } = await browser.json('GET', (await serve(eu, { '/': login })).url)
    await eu.replace(id, { user: 'ada' })
    const { url } = await serve(eu, { '/': show }, { session: { cookie: { maxAge } } })
    for (let times = 0; times < 2; times++) expect(await browser.json('GET', url)).toMatchObject({ user: 'ada' })
  })
})

it('the logout of a request that has overlapped a login does not fail', async () => {
  const slow = pause()
  const { ask } = await start(undefined, {
    '/out': async (req, res) => {
      await slow.wait()
      await call(req, 'destroy')
      res.json('done')
    },
  })
  const answer = ask('/out')
  await slow.arrived
  await ask('/run')
  slow.go()
  expect(await answer).toBe('done')
})

it('with `subject` and `saveUninitialized`, an anonymous visitor keeps the same id until the login', async () => {
  const { eu } = await regionsOf(['eu'])
  const options = { subject: ({ user }: { user?: string }) => user, session: { saveUninitialized: true } }
  const { url } = await serve(eu, { '/': show, '/login': login }, options)
  const browser = new Browser()
  const { id } = await browser.json('GET', url)
  expect(await browser.json('GET', url)).toEqual({ id })
  await browser.json('GET', `${url}/login`)
  expect([await eu.get(id), await browser.json('GET', url)]).toMatchObject([undefined, { user: 'ada' }])
})
