/** The option `auth` of the middleware and of `SojournStore`. */
import { createServer } from 'node:http'
import { type AnyData, systemClock } from '@sojourn/core'
import type { Replica } from '@sojourn/replica'
import express from 'express'
import expressSession from 'express-session'
import { SojournStore } from 'sojourn'
import { session } from 'sojourn/express'
import { describe, expect, it, onTestFinished } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { Browser } from '#support/adapters/browser.js'
import { regionOfTest } from '#support/adapters/session-app.js'

const LOGINS = { subject: (data: AnyData) => data.claims?.sub, auth: (data: AnyData) => data.claims }

const MOUNTS = {
  session: (options: AnyData) => session(options),
  'express-session': (options: AnyData) =>
    expressSession({ store: new SojournStore(options), secret: 'a secret', resave: false, saveUninitialized: false }),
}

describe.each(Object.entries(MOUNTS))('the option `auth` of %s', (_, mount) => {
  const start = async (options: object = {}, region?: Replica) => {
    const sessions = region ?? (await regionOfTest()).sessions
    const app = express().use(express.json(), mount({ sessions, ...LOGINS, ...options }))
    app.post('/', (req: AnyData, res) => {
      Object.assign(req.session, req.body)
      req.session.save((error?: Error) => res.json(error?.message ?? req.session.claims?.sub ?? null))
    })
    app.post('/regenerated', (req: AnyData, res) =>
      req.session.regenerate(() => res.json(Object.assign(req.session, req.body).claims.sub)),
    )
    app.post('/unsaved', (req: AnyData, res) => res.json(Object.assign(req.session, req.body).claims.sub))
    const { url, stop } = await serving(createServer(app).listen(0, '127.0.0.1'))
    onTestFinished(async () => void (await stop()))
    /** Writes fields, and returns the user. */
    const post = (browser: Browser, fields: object = {}, path = '') => browser.json('POST', url + path, fields)
    const devices = async () => {
      const found = []
      for await (const { auth } of sessions.sessionsOf('ada')) found.push(auth)
      return found
    }
    return { sessions, post, devices }
  }

  it.each(['a guest', 'a new visitor'])(
    'a back-channel logout ends only the named device, which logged in as %s',
    async (kind) => {
      const { sessions, post, devices } = await start()
      const [phone, laptop] = [new Browser(), new Browser()]
      if (kind === 'a guest') await post(phone, { cart: ['tea'] })
      await post(phone, {
        claims: { sub: 'ada', sid: 'phone', acr: 'gold', amr: ['pwd', 'otp'], iat: 1, time: 'noon' },
      })
      await post(laptop, { claims: { sub: 'ada', sid: 'laptop', acr: null, amr: null } })
      expect(await devices()).toMatchObject([{ acr: 'gold', amr: ['pwd', 'otp'] }, {}])
      await sessions.endSubject('ada', { sid: 'phone' })
      expect([await post(phone), await post(laptop)]).toEqual([null, 'ada'])
    },
  )

  describe.each(['', '/unsaved'])('at the path %j', (path) => {
    it.each([{ sid: 'second' }, { acr: 'gold' }, { amr: ['pwd', 'otp'] }])(
      'changing the claims to %j counts as a new login',
      async (changed) => {
        const { sessions, post, devices } = await start()
        const [phone, laptop] = [new Browser(), new Browser()]
        const first = { sub: 'ada', sid: 'first', acr: 'silver', amr: ['pwd'] }
        await post(phone, { claims: first })
        const before = phone.copy()
        const { sub, sid, ...auth } = { ...first, ...changed }
        await post(phone, { claims: { sub, sid, ...auth } }, path)
        expect([await post(before), await post(phone)]).toEqual([null, 'ada'])
        expect(await devices()).toMatchObject([auth])
        await post(laptop, { claims: { sub, sid: 'laptop' } })
        await sessions.endSubject(sub, { sid })
        expect([await post(phone), await post(laptop)]).toEqual([null, 'ada'])
      },
    )
  })

  it('a refresh that omits or reorders claims is not a new login', async () => {
    const { post, devices } = await start()
    const phone = new Browser()
    await post(phone, { claims: { sub: 'ada', sid: 'phone', acr: 'gold', amr: ['pwd', 'otp'] } })
    const before = phone.copy()
    await post(phone, { claims: { sub: 'ada', amr: ['otp', 'pwd'] } })
    expect(await post(before)).toBe('ada')
    expect(await devices()).toMatchObject([{ acr: 'gold' }])
  })

  it('a claim that returns after a refresh without it is not a new login', async () => {
    const { post } = await start()
    const phone = new Browser()
    const claims = { sub: 'ada', sid: 'phone', acr: 'gold', amr: ['pwd', 'm'.repeat(100)] }
    await post(phone, { claims })
    const before = phone.copy()
    for (const refreshed of [{ sub: 'ada' }, claims]) await post(phone, { claims: refreshed })
    expect(await post(before)).toBe('ada')
  })

  it.each([
    [
      { amr: 'pwd', acr: 1 },
      { amr: ['pwd'], acr: '1' },
    ],
    [{ amr: [null, 'otp', {}], acr: {}, sid: 's'.repeat(600), iat: 'noon' }, { amr: ['otp'] }],
    [{ amr: Array(20).fill('pwd'), sid: 7, iat: 9e9 }, { amr: Array(16).fill('pwd') }],
  ])('claims of an unusual form do not fail a login: %#', async (claims, auth) => {
    const { post, devices } = await start()
    expect(await post(new Browser(), { claims: { sub: 'ada', ...claims } })).toBe('ada')
    expect(await devices()).toEqual([{ ...auth, time: expect.any(Number) }])
  })

  it.each([
    ['', {}],
    ['', { note: 'x'.repeat(9_000) }],
    ['/regenerated', {}],
  ])(
    'a step-up without `sid` ends with its provider session, also after a refresh without one: %#',
    async (path, more) => {
      const { sessions, post } = await start()
      const [phone, laptop] = [new Browser(), new Browser()]
      await post(phone, { claims: { sub: 'ada', sid: 'phone', acr: 'silver' } })
      await post(laptop, { claims: { sub: 'ada', sid: 'laptop' } })
      await post(phone, { claims: { sub: 'ada', acr: 'silver' } })
      const before = phone.copy()
      await post(phone, { claims: { sub: 'ada', acr: 'gold' }, ...more }, path)
      expect([await post(before), await post(phone)]).toEqual([null, 'ada'])
      await sessions.endSubject(undefined, { sid: 'phone' })
      expect([await post(phone), await post(laptop)]).toEqual([null, 'ada'])
    },
  )

  it('a login whose ID token is older than the logout of its `sid` fails', async () => {
    const { sessions, post, devices } = await start()
    const claims = { sub: 'ada', sid: 'phone', iat: Math.floor(systemClock.now() / 1_000) - 60 }
    await sessions.endSubject('ada', { sid: 'phone' })
    expect(await post(new Browser(), { claims }).catch(String)).toMatch(/provider has ended this session/)
    expect(await devices()).toEqual([])
  })

  it.each([
    ['added', { subject: undefined, auth: undefined }],
    ['changed', { subject: (data: AnyData) => data.claims && `${data.claims.sub}@shop` }],
  ])('after `subject` was %s, a logout reaches active and idle sessions', async (_how, former) => {
    const before = await start(former)
    const { sessions, post, devices } = await start({}, before.sessions)
    const [active, idle, bob] = [new Browser(), new Browser(), new Browser()]
    for (const [sid, browser] of Object.entries({ active, idle }))
      await before.post(browser, { claims: { sub: 'ada', sid } })
    await before.post(bob, { claims: { sub: 'bob' } })
    const otherTab = active.copy()
    expect([await post(active), await post(otherTab)]).toEqual(['ada', 'ada'])
    expect(await devices()).toHaveLength(1)
    expect(await sessions.endSubject('ada')).toMatchObject({ ended: 1 })
    expect([await post(active), await post(idle), await post(bob)]).toEqual([null, null, 'bob'])
  })

  it('after `auth` was added, a logout by `sid` reaches the session', async () => {
    const { sessions, clock } = await regionOfTest()
    const before = await start({ auth: undefined }, sessions)
    const { post } = await start({}, sessions)
    const phone = new Browser()
    await before.post(phone, { claims: { sub: 'ada', sid: 'phone' } })
    // A logout in the login's own millisecond would count as earlier, and miss it.
    clock.advance(1)
    await sessions.endSubject(undefined, { sid: 'phone' })
    expect(await post(phone)).toBeNull()
  })

  it.each([
    [(data: AnyData) => data.claims.sid, /auth.*returned a string/],
    [async (data: AnyData) => data.claims, /auth.*returned a promise/],
  ])('a login fails, and the error says why, if the `auth` function returns no claims: %s', async (auth, message) => {
    const { post, devices } = await start({ auth })
    const answer = await post(new Browser(), { claims: { sub: 'ada', sid: 'phone' } }).catch(String)
    expect(answer).toMatch(message)
    expect(await devices()).toEqual([])
  })

  it('the option `auth` is refused without the option `subject`', async () => {
    await expect(start({ subject: undefined })).rejects.toThrow(/auth.*Give `subject`/)
  })
})

it('a session adopted from a previous store can be ended by its `sid`', async () => {
  const { sessions } = await regionOfTest()
  const adoptFrom = { get: async (sid: string) => ({ claims: { sub: 'ada', sid } }) }
  const store = new SojournStore({ sessions, ...LOGINS, adoptFrom })
  for (const id of ['phone', 'laptop']) await store.get(id)
  await sessions.endSubject('ada', { sid: 'phone' })
  expect([await store.get('phone'), await store.get('laptop')]).toMatchObject([null, { claims: { sid: 'laptop' } }])
})
