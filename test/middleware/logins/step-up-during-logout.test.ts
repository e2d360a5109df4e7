/** A step-up that copies the session, while a logout is answered or another save is running. */
import { createServer } from 'node:http'
import type { AnyData, SessionApi } from '@sojourn/core'
import express from 'express'
import expressSession from 'express-session'
import { SojournStore } from 'sojourn'
import { session } from 'sojourn/express'
import { sessionHandler } from 'sojourn/fetch'
import { describe, expect, it, onTestFinished } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { Browser } from '#support/adapters/browser.js'
import { pause } from '#support/adapters/express-app.js'
import { regionOfTest } from '#support/adapters/session-app.js'

const MOUNTS = {
  'the middleware': (options: AnyData) => session({ ...options, cookie: { url: 'http://localhost' } }),
  SojournStore: (options: AnyData) =>
    expressSession({ store: new SojournStore(options), secret: 'a secret', resave: false, saveUninitialized: false }),
}

/** The moment at which a test acts: it gets the call that creates the step-up's session, and must make it. */
type Gap = (create: () => Promise<unknown>) => Promise<unknown>

describe.each(Object.entries(MOUNTS))('a step-up that copies the session, in %s', (_name, mount) => {
  /** Logs in, and returns a function that makes the step-up. */
  const loggedIn = async (maxPerSubject?: number) => {
    const { sessions } = await regionOfTest(maxPerSubject ? { session: { maxPerSubject } } : {})
    let gap: Gap = (create) => create()
    const withGap = new Proxy(sessions, {
      get: (target, key) =>
        key === 'create'
          ? (...args: Parameters<SessionApi['create']>) => gap(() => target.create(...args))
          : (Reflect.get(target, key, target)?.bind?.(target) ?? Reflect.get(target, key, target)),
    })
    const drops: string[] = []
    const logins = { subject: (data: AnyData) => data.user, auth: (data: AnyData) => data.claims }
    const app = express().use(mount({ sessions: withGap, ...logins, onDropped: (why: string) => drops.push(why) }))
    app.get('/as/:acr', (req: AnyData, res) => {
      // With this much data, the middleware copies the session, too.
      Object.assign(req.session, { user: 'ada', claims: { acr: req.params.acr }, tokens: 't'.repeat(9_000) })
      res.json({})
    })
    app.get('/', (req: AnyData, res) => res.json({ id: req.sessionID, acr: req.session.claims?.acr }))
    const { url, stop } = await serving(createServer(app).listen(0, '127.0.0.1'))
    onTestFinished(async () => void (await stop()))
    const browser = new Browser()
    await browser.json('GET', `${url}/as/silver`)
    const { id } = await browser.json('GET', url)
    const { handle } = (await sessions.get(id))!
    const stepUp = async (during: Gap) => {
      gap = during
      const { status, headers } = await browser.request('GET', `${url}/as/gold`)
      gap = (create) => create()
      const devices = []
      for await (const { auth } of sessions.sessionsOf('ada')) devices.push(auth?.acr)
      const { acr } = await browser.json('GET', url)
      return { status, cookies: headers.getSetCookie().length, acr, devices, drops }
    }
    return { sessions, id, handle, stepUp }
  }

  const LOGGED_OUT = { status: 200, cookies: 0, acr: undefined, devices: [], drops: ['ended'] }

  describe.each([undefined, 1])('with maxPerSubject %s', (maxPerSubject) => {
    it.each(['end', 'endHandle', 'endSubject'] as const)('does not undo an answered %s', async (call) => {
      const { sessions, id, handle, stepUp } = await loggedIn(maxPerSubject)
      const logOut = {
        end: () => sessions.end(id),
        endHandle: () => sessions.endHandle(handle),
        endSubject: () => sessions.endSubject('ada'),
      }[call]
      expect(await stepUp((create) => logOut().then(create))).toEqual(LOGGED_OUT)
    })
  })

  it('does not undo a logout that comes after the new session is stored', async () => {
    const { sessions, id, stepUp } = await loggedIn()
    expect(await stepUp((create) => create().finally(() => sessions.end(id)))).toEqual(LOGGED_OUT)
  })

  it('stays logged in if its new session has displaced the previous one', async () => {
    const { sessions, handle, stepUp } = await loggedIn(1)
    const displacement = () => sessions.endHandle(handle, { reason: 'displaced' })
    const outcome = await stepUp((create) => create().finally(displacement))
    expect(outcome).toEqual({ status: 200, cookies: 1, acr: 'gold', devices: ['gold'], drops: [] })
  })
})

it('a step-up gets an id of its own, although the login before it is still being saved', async () => {
  const { sessions } = await regionOfTest()
  const handle = sessionHandler(
    { sessions, subject: (data) => data.user, auth: (data) => data.claims },
    async (_request, session) => {
      Object.assign(session, { user: 'ada', claims: { acr: 'silver' } })
      const loginId = session.id
      const login = session.save()
      session.claims = { acr: 'gold' }
      await Promise.all([login, session.save()])
      return Response.json([loginId, session.id])
    },
  )
  const [loginId, stepUpId] = (await (await handle(new Request('https://shop.example'))).json()) as [string, string]
  expect([await sessions.get(loginId), (await sessions.get(stepUpId))?.auth?.acr]).toEqual([undefined, 'gold'])
})

it("SojournStore's slow logout finds the session after a step-up, however many visitors come meanwhile", async () => {
  const { sessions } = await regionOfTest()
  const store = new SojournStore({
    sessions,
    subject: (data: AnyData) => data.user,
    auth: (data: AnyData) => data.claims,
  })
  const slow = pause()
  const app = express().use(expressSession({ store, secret: 'a secret', resave: false, saveUninitialized: false }))
  app.get('/as/:acr', (req, res) => res.json(Object.assign(req.session, { user: 'ada', claims: req.params })))
  app.get('/logout', (req, res) => slow.wait().then(() => req.session.destroy(() => res.json({}))))
  const { url, stop } = await serving(createServer(app).listen(0, '127.0.0.1'))
  onTestFinished(async () => void (await stop()))
  const browser = new Browser()
  await browser.json('GET', `${url}/as/silver`)
  const logout = browser.json('GET', `${url}/logout`)
  await slow.arrived
  await browser.json('GET', `${url}/as/gold`)
  // express-session makes this call for each request without a cookie.
  for (let visitor = 0; visitor < 5_000; visitor++) (store as AnyData).generate({ headers: {} })
  slow.go()
  await logout
  expect(await sessions.count()).toBe(0)
})

describe.each(Object.entries(MOUNTS))('a slow logout in %s', (_name, mount) => {
  const LOGOUTS: Record<string, (request: AnyData) => unknown> = {
    destroy: ({ session }) => new Promise((resolve) => session.destroy(resolve)),
    'deleting the user': ({ session }) => delete session.user,
  }

  it.each(Object.entries(LOGOUTS))(
    'by %s holds although a save has found the id replaced by a step-up',
    async (_, logOut) => {
      const { sessions } = await regionOfTest()
      const slow = pause()
      const app = express().use(
        mount({ sessions, subject: (data: AnyData) => data.user, auth: (data: AnyData) => data.claims }),
      )
      app.get('/as/:acr', (req, res) => res.json(Object.assign(req.session, { user: 'ada', claims: req.params })))
      app.get('/logout', async (req, res) => {
        await slow.wait()
        await new Promise((resolve) => Object.assign(req.session, { views: 1 }).save(resolve))
        await logOut(req)
        res.json({})
      })
      const { url, stop } = await serving(createServer(app).listen(0, '127.0.0.1'))
      onTestFinished(async () => void (await stop()))
      const browser = new Browser()
      await browser.json('GET', `${url}/as/silver`)
      const logout = browser.json('GET', `${url}/logout`)
      await slow.arrived
      await browser.json('GET', `${url}/as/gold`)
      await browser.json('GET', `${url}/as/gold`)
      slow.go()
      await logout
      expect(await Array.fromAsync(sessions.sessionsOf('ada'))).toEqual([])
    },
  )
})
