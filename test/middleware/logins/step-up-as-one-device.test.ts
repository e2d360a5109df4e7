/** A session and its successor after a step-up are one device, for the limit of sessions and for logouts. */
import { createServer } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import type { AnyData } from '@sojourn/core'
import express from 'express'
import expressSession from 'express-session'
import { SojournStore } from 'sojourn'
import { session } from 'sojourn/express'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { Browser } from '#support/adapters/browser.js'
import { regionOfTest } from '#support/adapters/session-app.js'

const MOUNTS = {
  'the middleware': (options: AnyData) => session({ ...options, cookie: { url: 'http://localhost' } }),
  SojournStore: (options: AnyData) =>
    expressSession({ store: new SojournStore(options), secret: 'a secret', resave: false, saveUninitialized: false }),
}

const call = (req: AnyData, method: string) =>
  new Promise<void>((resolve, reject) => req.session[method]((error: unknown) => (error ? reject(error) : resolve())))

const LOGOUTS = {
  destroy: (req: AnyData) => call(req, 'destroy'),
  regenerate: (req: AnyData) => call(req, 'regenerate'),
  'a removed user': (req: AnyData) => {
    delete req.session.user
    return call(req, 'save')
  },
}

type Logout = keyof typeof LOGOUTS

describe.each(Object.entries(MOUNTS))('a step-up that copies the session, in %s', (name, mount) => {
  /** Starts an app, and logs one user in on two devices. */
  const twoDevices = async (limit?: { maxPerSubject: number; atLimit: 'endOldest' | 'refuse' }) => {
    const { sessions } = await regionOfTest(limit && { session: limit })
    // Delay each end, as a network does, so that the limit is checked while the device has two sessions.
    const end = sessions.end.bind(sessions)
    if (limit) vi.spyOn(sessions, 'end').mockImplementation((...args) => sleep(20).then(() => end(...args)))
    const logins = { subject: (data: AnyData) => data.user, auth: (data: AnyData) => data.claims }
    const app = express().use(mount({ sessions, ...logins, onDropped: () => {} }))
    let beforeLogout = async () => {}
    app.get('/as/:acr', async (req: AnyData, res) => {
      if ('anew' in req.query) await call(req, 'regenerate')
      // With this much data, the middleware copies the session, too.
      Object.assign(req.session, { user: 'ada', claims: { acr: req.params.acr }, tokens: 't'.repeat(9_000) })
      res.json({})
    })
    app.get('/out/:how', async (req: AnyData, res) => {
      await beforeLogout()
      await LOGOUTS[req.params.how as Logout](req)
      res.json({})
    })
    app.get('/', (req: AnyData, res) => res.json(req.session.claims?.acr ?? 'nobody'))
    const { url, stop } = await serving(createServer(app).listen(0, '127.0.0.1'))
    onTestFinished(async () => void (await stop()))
    const phone = new Browser()
    const laptop = new Browser()
    const visit = (browser: Browser, path: string) => browser.json('GET', url + path)
    await visit(phone, '/as/phone')
    await visit(laptop, '/as/silver')
    /** Logs out in another tab of the laptop, and runs `meanwhile` once that request has read its session. */
    const logOutAround = (how: Logout, meanwhile: () => Promise<void>) => {
      beforeLogout = meanwhile
      return visit(laptop.copy(), `/out/${how}`)
    }
    const levels = async () => [await visit(phone, '/'), await visit(laptop, '/')]
    return { url, laptop, visit, logOutAround, levels }
  }

  it.each(['endOldest', 'refuse'] as const)('keeps both devices at a limit with %s', async (atLimit) => {
    const { laptop, visit, levels } = await twoDevices({ maxPerSubject: 2, atLimit })
    for (const path of ['/as/gold', '/as/platinum', '/as/again?anew', '/as/diamond']) await visit(laptop, path)
    expect(await levels()).toEqual(['phone', 'diamond'])
  })

  describe.each(Object.keys(LOGOUTS) as Logout[])('and a logout by %s that has read the session', (how) => {
    it.each([
      { before: [], meanwhile: ['gold'] },
      { before: ['gold'], meanwhile: ['platinum', 'diamond'] },
    ])('ends the successor, but no other device: %j', async ({ before, meanwhile }) => {
      const { laptop, visit, logOutAround, levels } = await twoDevices()
      for (const acr of before) await visit(laptop, `/as/${acr}`)
      await logOutAround(how, async () => {
        for (const acr of meanwhile) await visit(laptop, `/as/${acr}`)
      })
      expect(await levels()).toEqual(['phone', 'nobody'])
    })
  })

  it('a logout does not end a later login after regenerate', async () => {
    const { laptop, visit, logOutAround, levels } = await twoDevices()
    await logOutAround('destroy', () => visit(laptop, '/as/again?anew'))
    expect(await levels()).toEqual(['phone', 'again'])
  })

  // With express-session, the app clears the cookie.
  if (name === 'the middleware')
    it('[WEB-3] a logout that arrives afterwards with the old cookie clears the cookie', async () => {
      const { url, laptop, visit } = await twoDevices()
      const tab = laptop.copy()
      await visit(laptop, '/as/gold')
      const { headers } = await tab.request('GET', `${url}/out/destroy`)
      expect(headers.getSetCookie()).toEqual([expect.stringContaining('Max-Age=0')])
    })
})
