/** Logins with express-session and Passport; the store finds them by subject. */
import type { SessionApi } from '@sojourn/core'
import { deferred } from '@sojourn/core/internal'
import { SojournStore, type SojournStoreOptions } from '@sojourn/middleware/express'
import type { RequestHandler } from 'express'
import session, { type SessionData } from 'express-session'
import { afterEach, describe, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { closeOpened, pause, regionsOf, serve } from '#support/adapters/express-app.js'
import { FRAMEWORKS, fastifyApp, listening, OLDER_FRAMEWORKS, type Route } from '#support/adapters/frameworks.js'
import { until } from '#support/until.js'

afterEach(closeOpened)

type Stored = { passport?: { user?: number }; user?: string }
const subject: SojournStoreOptions['subject'] = (data: Stored) => data.passport?.user ?? data.user

/** Passport as an app uses it. Its types are not installed. */
const passportOf = async () => {
  const { Passport } = (await import('passport' as string)).default
  const passport = new Passport()
  passport.serializeUser((user: { id: number }, done: (error: null, id: number) => void) => done(null, user.id))
  passport.deserializeUser((id: number, done: (error: null, user: object) => void) => done(null, { id }))
  const authenticate: RequestHandler = passport.session()
  return authenticate
}

type LoggedIn = Parameters<RequestHandler>[0] & {
  user?: { id: number }
  logIn(user: object, done: (error: unknown) => void): void
  logOut(done: (error: unknown) => void): void
}

const passportApp = async (sessions: SessionApi, slow = pause()) => {
  const authenticate = await passportOf()
  const route =
    (handle: (req: LoggedIn, done: (error?: unknown) => void) => void): RequestHandler =>
    (req, res, next) =>
      authenticate(req, res, (failure?: unknown) => {
        if (failure) return next(failure)
        const loggedIn = req as LoggedIn
        handle(loggedIn, (error) => (error ? next(error) : res.json({ user: loggedIn.user?.id ?? null })))
      })
  const routes = {
    '/guest': route((req, done) => {
      req.session.views = 1
      done()
    }),
    '/login': route((req, done) => req.logIn({ id: 7 }, done)),
    '/logout': route((req, done) => req.logOut(done)),
    '/late': route(async (req, done) => {
      await slow.wait()
      req.session.views = 99
      done()
    }),
    '/': route((_req, done) => done()),
  }
  return serve(sessions, routes, { subject })
}

const devicesOf = async (sessions: SessionApi, user: string) => {
  const found = []
  for await (const each of sessions.sessionsOf(user)) found.push(each)
  return found
}

describe('logins with Passport', () => {
  it('a login is listed with its user and browser in every region, until the logout', async () => {
    const { eu, us } = await regionsOf(['eu', 'us'])
    const { url, errors } = await passportApp(eu)
    const browser = new Browser()
    await browser.json('GET', `${url}/guest`)
    expect(await devicesOf(eu, '7')).toEqual([])
    expect(await browser.json('GET', `${url}/login`)).toEqual({ user: 7 })
    expect(await devicesOf(eu, '7')).toEqual([expect.objectContaining({ region: 'eu', device: expect.any(String) })])
    await until(async () => (await devicesOf(us, '7')).length === 1, 'the login in the other region')
    expect(await browser.json('GET', `${url}/logout`)).toEqual({ user: null })
    expect(await devicesOf(eu, '7')).toEqual([])
    expect(errors).toEqual([])
  })

  it.each([
    ['Phone', 'Phone'],
    ['p'.repeat(1_000), 'p'.repeat(256)],
    ['', undefined],
    ['[FBCR/Télékom;FBDV/iPhone]', '[FBCR/Télékom;FBDV/iPhone]'],
    ['é'.repeat(200), 'é'.repeat(128)],
  ])('a login records any User-Agent as its device, cut to 256 bytes: %.8s', async (agent, device) => {
    const { eu } = await regionsOf(['eu'])
    const { url } = await passportApp(eu)
    // As browsers send it: in UTF-8, where `fetch` takes each byte as a character.
    const headers = { 'user-agent': Buffer.from(agent).toString('latin1') }
    expect((await fetch(`${url}/login`, { headers })).status).toBe(200)
    const [listed] = await devicesOf(eu, '7')
    expect(listed?.device).toBe(device)
  })

  it('endSubject logs the user out on all devices, and a slow request does not restore the session', async () => {
    const { eu } = await regionsOf(['eu'])
    const slow = pause()
    const { url, errors } = await passportApp(eu, slow)
    const phone = new Browser()
    await phone.json('GET', `${url}/login`)
    const late = phone.copy().json('GET', `${url}/late`)
    await slow.arrived
    const laptop = new Browser()
    await laptop.json('GET', `${url}/login`)
    expect(await eu.endSubject('7')).toMatchObject({ ended: 2 })
    slow.go()
    expect(await late).toEqual({ user: 7 })
    for (const browser of [phone, laptop]) expect(await browser.json('GET', url)).toEqual({ user: null })
    expect(await devicesOf(eu, '7')).toEqual([])
    expect(errors).toEqual([])
  })
})

/** koa-session before 6.1 does not pass the request. */
const NAMING = [...FRAMEWORKS, ...OLDER_FRAMEWORKS].filter(([name]) => !/^koa-session (?:5|6\.0)/.test(name))

it.each(NAMING)("a login records the browser's User-Agent as its device under %s", async (_name, framework) => {
  const { eu } = await regionsOf(['eu'])
  const logIn: Route = ({ fields }) => {
    fields.user = 'ada'
  }
  const url = await framework(eu, { '/login': logIn }, { subject })
  expect((await fetch(`${url}/login`, { headers: { 'user-agent': 'Phone' } })).status).toBe(200)
  expect(await devicesOf(eu, 'ada')).toEqual([expect.objectContaining({ device: 'Phone' })])
})

describe('the option `subject` of SojournStore', () => {
  const dataOf = (fields: object) => ({ cookie: new session.Cookie(), ...fields }) as unknown as SessionData

  it("SojournStore refuses to save a login under the anonymous visitor's id", async () => {
    const { eu } = await regionsOf(['eu'])
    const store = new SojournStore({ sessions: eu, subject })
    await store.set('a', dataOf({ cart: {} }))
    const read = (await store.get('a'))!
    await expect(store.set('a', { ...read, user: 'ada' })).rejects.toThrow(/^INVALID_DATA: .*regenerate/)
    await store.set('b', dataOf({ user: 'ada' }))
    const { user: _, ...loggedOut } = (await store.get('b'))!
    await store.set('b', loggedOut)
    expect((await eu.get('b'))?.data).not.toHaveProperty('user')
  })

  const ANSWERS: [string, RequestHandler][] = [
    ['at once', (_req, res) => void res.json({})],
    ['in a stream', (_req, res) => void res.writeHead(200).end('{}')],
    ['after a save', (req, res) => void req.session.save(() => res.json({}))],
  ]
  const set =
    (fields: object, then: RequestHandler = (req, res) => void res.json(req.session)): RequestHandler =>
    (req, res, next) => {
      Object.assign(req.session, fields)
      then(req, res, next)
    }

  it.each(ANSWERS)(
    'SojournStore gives a login a new id even without regenerate(), if the app answers %s',
    async (_name, answer) => {
      const { eu } = await regionsOf(['eu'])
      const routes = { '/guest': set({ views: 1 }), '/login': set({ user: 'ada' }, answer), '/': set({}) }
      const { url, errors } = await serve(eu, routes, { subject })
      const browser = new Browser()
      await browser.json('GET', `${url}/guest`)
      const guest = browser.copy()
      await browser.json('GET', `${url}/login`)
      expect(await browser.json('GET', url)).toMatchObject({ user: 'ada', views: 1 })
      expect(Object.keys(await guest.json('GET', url))).toEqual(['cookie'])
      expect([(await devicesOf(eu, 'ada')).length, errors]).toEqual([1, []])
    },
  )

  it.each(ANSWERS)(
    'removing the user from a session ends the login and keeps the other data, if the app answers %s',
    async (_name, answer) => {
      const { eu } = await regionsOf(['eu'])
      const routes = { '/login': set({ user: 'ada', views: 1 }), '/logout': set({ user: null }, answer), '/': set({}) }
      const { url, errors } = await serve(eu, routes, { subject })
      const browser = new Browser()
      await browser.json('GET', `${url}/login`)
      const loggedIn = browser.copy()
      await browser.json('GET', `${url}/logout`)
      expect(await devicesOf(eu, 'ada')).toEqual([])
      expect(await browser.json('GET', url)).toMatchObject({ user: null, views: 1 })
      expect(Object.keys(await loggedIn.json('GET', url))).toEqual(['cookie'])
      expect(errors).toEqual([])
    },
  )

  it('removing the user ends the login, even if the app destroys the session after sending the headers', async () => {
    const { eu } = await regionsOf(['eu'])
    const destroy: RequestHandler = (req, res) => {
      res.writeHead(200)
      req.session.destroy(() => res.end('{}'))
    }
    const routes = { '/login': set({ user: 'ada' }), '/logout': set({ user: null }, destroy) }
    const { url } = await serve(eu, routes, { subject })
    const browser = new Browser()
    await browser.json('GET', `${url}/login`)
    await browser.json('GET', `${url}/logout`)
    expect(await devicesOf(eu, 'ada')).toEqual([])
  })

  it('removing the user ends the login, even if the remaining data is too large to store', async () => {
    const { eu } = await regionsOf(['eu'])
    const routes = {
      '/login': set({ user: 'ada' }),
      '/logout': set({ user: null, note: 'x'.repeat(530_000) }, ANSWERS[2]![1]),
    }
    const { url } = await serve(eu, routes, { subject, onSaveError: () => {} })
    const browser = new Browser()
    await browser.json('GET', `${url}/login`)
    await browser.json('GET', `${url}/logout`)
    expect(await devicesOf(eu, 'ada')).toEqual([])
  })

  const FAILING_ANSWERS: [string, RequestHandler, number][] = [
    ['at once', ANSWERS[0]![1], 500],
    ['in a stream', ANSWERS[1]![1], 500],
    ['after a save whose error it ignores', ANSWERS[2]![1], 200],
    ['during a save', (req, res) => void [req.session.save(() => {}), res.json({})], 200],
  ]
  it.each(FAILING_ANSWERS)(
    'a login that cannot be stored leaves the browser its session, if the app answers %s',
    async (_name, answer, status) => {
      const { eu } = await regionsOf(['eu'])
      const login = set({ user: 'ada', note: 'x'.repeat(530_000) }, answer)
      const { url } = await serve(eu, { '/guest': set({ views: 1 }), '/login': login, '/': set({}) }, { subject })
      const browser = new Browser()
      await browser.json('GET', `${url}/guest`)
      expect((await browser.request('GET', `${url}/login`)).status).toBe(status)
      expect(await browser.json('GET', url)).toEqual({ views: 1, cookie: expect.anything() })
    },
  )

  it.each(ANSWERS)(
    'a step-up that another one has overtaken sends no cookie, if the app answers %s',
    async (_name, answer) => {
      const { eu } = await regionsOf(['eu'])
      const slow = pause()
      const stepUp = set({ claims: { acr: 'gold' } }, answer)
      const routes: Record<string, RequestHandler> = {
        '/login': set({ user: 'ada' }),
        '/up': stepUp,
        '/slow-up': (req, res, next) => void slow.wait().then(() => stepUp(req, res, next)),
        '/': set({}),
      }
      const { url } = await serve(eu, routes, { subject, auth: (data) => data.claims })
      const browser = new Browser()
      await browser.json('GET', `${url}/login`)
      const overtaken = browser.json('GET', `${url}/slow-up`)
      await slow.arrived
      await browser.json('GET', `${url}/up`)
      slow.go()
      await overtaken
      expect(await browser.json('GET', url)).toMatchObject({ user: 'ada', claims: { acr: 'gold' } })
    },
  )

  it.each([
    ['reads', {}],
    ['writes', { views: 2 }],
  ])('a request that %s while a login changes the id does not send the old cookie back', async (_name, fields) => {
    const { eu } = await regionsOf(['eu'])
    const slow = pause()
    const routes: Record<string, RequestHandler> = {
      '/guest': set({ views: 1 }),
      '/login': set({ user: 'ada' }),
      '/slow': (req, res, next) => void slow.wait().then(() => set(fields)(req, res, next)),
      '/': set({}),
    }
    const { url } = await serve(eu, routes, { subject, session: { rolling: true, cookie: { maxAge: 60_000 } } })
    const browser = new Browser()
    await browser.json('GET', `${url}/guest`)
    const overtaken = browser.json('GET', `${url}/slow`)
    await slow.arrived
    await browser.json('GET', `${url}/login`)
    slow.go()
    await overtaken
    expect(await browser.json('GET', url)).toMatchObject({ user: 'ada', views: 1, ...fields })
  })

  it('the cookie of a login reaches the browser, although the handler throws after its response', async () => {
    const { eu } = await regionsOf(['eu'])
    const answerAndAbort: RequestHandler = (req, res) => {
      res.json({})
      req.socket.destroy()
    }
    const routes = { '/guest': set({ views: 1 }), '/login': set({ user: 'ada' }, answerAndAbort), '/': set({}) }
    const { url } = await serve(eu, routes, { subject })
    const browser = new Browser()
    await browser.json('GET', `${url}/guest`)
    await browser.request('GET', `${url}/login`)
    expect(await browser.json('GET', url)).toMatchObject({ user: 'ada', views: 1 })
  })

  it('a socket cannot change its id, because no cookie can follow its handshake', async () => {
    const { eu } = await regionsOf(['eu'])
    const saveAsSocket: RequestHandler = (req, res) =>
      void Object.assign(req, { upgrade: true }).session.save((error) => res.json(error?.code))
    const routes = { '/guest': set({ views: 1 }), '/socket': set({ user: 'ada' }, saveAsSocket), '/': set({}) }
    const { url } = await serve(eu, routes, { subject })
    const browser = new Browser()
    await browser.json('GET', `${url}/guest`)
    expect(await browser.json('GET', `${url}/socket`)).toBe('INVALID_DATA')
    expect(await browser.json('GET', url)).toEqual({ views: 1, cookie: expect.anything() })
  })

  it('a logout follows a step-up whose new session is still being stored', async () => {
    const { eu } = await regionsOf(['eu'])
    const destroyed = deferred()
    const answerAndDestroy: RequestHandler = (req, res) => {
      res.json({})
      req.session.destroy(() => destroyed.resolve())
    }
    const routes = { '/login': set({ user: 'ada' }), '/up': set({ claims: { acr: 'gold' } }, answerAndDestroy) }
    const { url } = await serve(eu, routes, { subject, auth: (data) => data.claims })
    const browser = new Browser()
    await browser.json('GET', `${url}/login`)
    await Promise.all([browser.json('GET', `${url}/up`), destroyed.promise])
    expect(await devicesOf(eu, 'ada')).toEqual([])
  })

  it.each([
    ['false', false, 200, 0],
    ['an object', {}, 500, 1],
  ])('a user that becomes %s is a logout, or fails the response', async (_name, user, status, devices) => {
    const { eu } = await regionsOf(['eu'])
    const { url } = await serve(eu, { '/login': set({ user: 'ada' }), '/logout': set({ user }) }, { subject })
    const browser = new Browser()
    await browser.json('GET', `${url}/login`)
    expect((await browser.request('GET', `${url}/logout`)).status).toBe(status)
    expect(await devicesOf(eu, 'ada')).toHaveLength(devices)
  })

  it('a save fails with INVALID_OPTION if the `subject` function returns an object', async () => {
    const { eu } = await regionsOf(['eu'])
    const store = new SojournStore({ sessions: eu, subject: (() => ({})) as never })
    await expect(store.set('a', dataOf({ user: 'ada' }))).rejects.toMatchObject({
      code: 'INVALID_OPTION',
      option: 'subject',
    })
  })

  it('a login is recorded under @fastify/session, which saves the session before the app sets its user', async () => {
    const { eu } = await regionsOf(['eu'])
    const app = await fastifyApp(new SojournStore({ sessions: eu, subject }), { cookie: { secure: false } })
    app.get('/login', async (request) => {
      await request.session.regenerate()
      return Object.assign(request.session, { user: 'ada' }).user
    })
    expect((await fetch(`${await listening(app)}/login`)).status).toBe(200)
    expect(await devicesOf(eu, 'ada')).toHaveLength(1)
  })
})
