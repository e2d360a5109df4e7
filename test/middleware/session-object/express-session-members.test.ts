/** Apps and libraries that were written for express-session, behind Sojourn's own middleware. */
import { createRequire } from 'node:module'
import { promisify } from 'node:util'
import { doubleCsrf } from 'csrf-csrf'
import { describe, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { type Handler, sessionApp } from '#support/adapters/session-app.js'

const require = createRequire(import.meta.url)
const DAY_MS = 86_400_000

/** Code of a file without "use strict". */
const sloppy = (code: string) => new Function('req', code) as Handler

/** Returns a function that loads paths in one browser. */
const visitor = async (...setup: Parameters<typeof sessionApp>) => {
  const app = await sessionApp(...setup)
  const browser = new Browser()
  const status = async (path: string) => (await browser.request('GET', app.url + path)).status
  return Object.assign((path: string) => browser.json('GET', app.url + path), app, { browser, status })
}

it("the session's methods are on its prototype, where the OAuth library grant looks for them", async () => {
  const methodsOf = (session: object) =>
    ['save', 'reload', 'destroy', 'regenerate', 'touch'].map((name) => typeof Object.getPrototypeOf(session)[name])
  const get = await visitor({
    '/methods': async (req) => [
      methodsOf(req.session),
      await req.session.regenerate().then(() => methodsOf(req.session)),
    ],
  })
  expect((await get('/methods')).flat()).toEqual(Array(10).fill('function'))
})

it.each([false, true])('after destroy(), no object of the handler shows the user (regenerated: %s)', async (renews) => {
  const get = await visitor({
    '/login': ({ session }) => void Object.assign(session, { user: 'ada', cart: ['tea'] }),
    '/logout': async (req) => {
      const first = req.session
      if (renews) await first.regenerate(['user'])
      const second = req.session
      await first.destroy()
      return [first, second, req.session]
    },
  })
  await get('/login')
  expect(await get('/logout')).toEqual([{}, {}, {}])
})

describe('req.sessionID', () => {
  it('req.sessionID is created when it is first read, and stays the same for that browser', async () => {
    const get = await visitor({ '/id': (req) => [req.sessionID, req.session.id] })
    await get('/')
    expect(await get.sessions.count()).toBe(0)
    const [id, same] = await get('/id')
    expect([same, await get('/id')]).toEqual([id, [id, id]])
    expect(await new Browser().json('GET', `${get.url}/id`)).not.toContain(id)
  })

  it('req.sessionID is the new id right after a login, and still the previous id after a logout', async () => {
    const get = await visitor({
      '/id': (req) => req.sessionID,
      '/enter': (req) => Object.assign(req.session, { user: 'ada' }) && req.sessionID,
      '/leave': (req) => req.session.destroy().then(() => req.sessionID),
    })
    const [guest, user] = [await get('/id'), await get('/enter')]
    expect([await get.sessions.get(guest), (await get.sessions.get(user))?.subject]).toEqual([undefined, 'ada'])
    expect([await get('/id'), await get('/leave'), await get.sessions.count()]).toEqual([user, user, 0])
  })

  it("req.sessionID changes at a login, even if the anonymous visitor's id was read in the same request", async () => {
    const get = await visitor({
      '/both': (req) => {
        const guest = req.sessionID
        req.session.save()
        req.session.user = 'ada'
        return [guest, req.sessionID]
      },
    })
    const [guest, user] = await get('/both')
    expect([await get.sessions.get(guest), (await get.sessions.get(user))?.subject]).toEqual([undefined, 'ada'])
  })

  it('req.sessionID lets csrf-csrf bind its tokens to an anonymous visitor who has no session data', async () => {
    const csrf = doubleCsrf({
      getSecret: () => 'a secret',
      getSessionIdentifier: (req) => req.sessionID,
      cookieName: 'x',
    })
    const cookies: Handler = (req, _res, next) => {
      req.cookies = { x: /x=([^;]*)/.exec(req.headers.cookie ?? '')?.[1] }
      next()
    }
    const use = [cookies, csrf.doubleCsrfProtection]
    const get = await visitor({ '/form': (req, res) => csrf.generateCsrfToken(req, res) }, { use })
    const token = await get('/form')
    const post = async (browser: Browser, more = {}) =>
      (await browser.request('POST', get.url, undefined, { 'x-csrf-token': token, ...more })).status
    expect([await post(get.browser), await post(new Browser(), { cookie: `x=${token}` })]).toEqual([200, 403])
  })
})

describe("other members of express-session's API", () => {
  it("cookie.maxAge and cookie.expires set the session's lifetime", async () => {
    const get = await visitor({
      '/life': ({ session }) => session.cookie.maxAge,
      '/long': ({ session }) => void Object.assign(session.cookie, { maxAge: 2 * DAY_MS }),
      '/usual': ({ session }) => void Object.assign(session.cookie, { expires: false }),
      '/over': ({ session }) => void Object.assign(session.cookie, { expires: new Date(0) }),
      '/elsewhere': ({ session }) => void Object.assign(session.cookie, { domain: 'shop.example' }),
    })
    await get('/login')
    const { headers } = await get.browser.request('GET', `${get.url}/long`)
    expect(Number(/Max-Age=(\d+)/.exec(headers.getSetCookie()[0]!)![1]) * 1_000).toBeGreaterThanOrEqual(2 * DAY_MS)
    get.clock.advance(DAY_MS)
    expect([await get('/life'), await get('/usual'), await get('/life')]).toEqual([2 * DAY_MS, null, null])
    for await (const { expiresAt } of get.sessions.sessions())
      expect(expiresAt - get.clock.now()).toBeLessThan(2_000_000)
    expect([await get.status('/elsewhere'), await get('/')]).toEqual([500, { user: 'ada' }])
    expect([await get('/over'), await get('/')]).toEqual([null, {}])
  })

  it("reload reads other requests' writes, and sessionStore ends a session by its id", async () => {
    const get = await visitor({
      '/reload': async (req) => {
        await get.sessions.update(req.sessionID, { theme: 'dark' })
        await promisify(req.session.touch().reload).call(req.session)
        return { ...req.session }
      },
      '/end': async (req) => {
        await promisify(req.sessionStore.destroy).call(req.sessionStore, req.sessionID)
        return req.session.reload().catch((error: { code: string }) => error.code)
      },
    })
    await get('/login')
    expect(await get('/reload')).toEqual({ user: 'ada', theme: 'dark' })
    expect([await get('/end'), await get('/')]).toEqual(['SESSION_NOT_FOUND', {}])
  })
})

describe('fields named like session methods', () => {
  it.each(['id', 'handle', 'remember', 'flash', 'touch', 'cookie'])(
    'a new field named like a member fails its request, unless `fields` lists it: %s',
    async (name) => {
      const routes = { '/set': sloppy(`req.session.${name} = 'mine'`), '/get': ((req) => req.session[name]) as Handler }
      await expect((await visitor(routes))('/set')).rejects.toThrow(new RegExp(`500.*option fields: .*${name}`, 's'))
      const get = await visitor(routes, { fields: [name] })
      await get('/set')
      expect([await get('/get'), await get('/')]).toEqual(['mine', { [name]: 'mine' }])
    },
  )

  it.each(['id', 'handle', 'cookie', 'flash', 'save'])(
    'a member that a logger hides and restores stays a member, and stores nothing: %s',
    async (name) => {
      const log: Handler = ({ session }) => {
        const own = session[name]
        if (own === undefined) return
        session[name] = '[Redacted]'
        session[name] = own
      }
      const get = await visitor({ '/log': log, '/type': ({ session }) => typeof session[name] })
      await get('/log')
      expect(await get.sessions.count()).toBe(0)
      await get('/login')
      const type = await get('/type')
      await get('/log')
      expect([await get('/'), await get('/type')]).toEqual([{ user: 'ada' }, type])
    },
  )

  it('an id that the app has read is stored, although a logger hides and restores it', async () => {
    const get = await visitor({
      '/id': (req) => {
        const { sessionID, session } = req
        const own = session.id
        Object.assign(session, { id: '[Redacted]' }).id = own
        return sessionID
      },
    })
    expect((await get.sessions.get(await get('/id')))?.data).toEqual({})
  })

  it('the members of a copy are undefined, and setting them changes only the copy', async () => {
    const get = await visitor({
      '/copy': ({ session }) => {
        const copy = Object.assign(Object.create(Object.getPrototypeOf(session)), session)
        const types = ['id', 'handle', 'cookie', 'flash', 'save'].map((name) => typeof copy[name])
        return [[...new Set(types)], Object.assign(copy, { id: '[Redacted]' })]
      },
    })
    await get('/login')
    expect([await get('/copy'), await get('/')]).toEqual([
      [['undefined'], { user: 'ada', id: '[Redacted]' }],
      { user: 'ada' },
    ])
  })

  it('properties that the app adds to `flash` are stored, but adding them to another method fails the request', async () => {
    const get = await visitor({
      '/flash': sloppy('const box = (req.session.flash ||= {}); (box.notes ||= []).push("welcome")'),
      '/notes': ({ session }) => [session.flash.notes, { ...session.flash }, session.flash],
      '/remember': sloppy('(req.session.remember ||= {}).me = true'),
    })
    await get('/flash')
    await get('/flash')
    const notes = ['welcome', 'welcome']
    expect(await get('/notes')).toEqual([notes, { notes }, { notes }])
    expect(await new Browser().json('GET', `${get.url}/notes`)).toEqual([null, {}, {}])
    expect(await get.status('/remember')).toBe(500)
  })

  it('a field named like a session method is undefined until it is set, if the option `fields` lists it', async () => {
    const types: Handler = ({ session }) => [typeof session.flash, typeof session.remember]
    const set: Handler = ({ session }) => void Object.assign(session, { flash: {} })
    const get = await visitor({ '/types': types, '/set': set }, { fields: ['flash'] })
    expect(await get('/types')).toEqual(['undefined', 'function'])
    await get('/set')
    expect(await get('/types')).toEqual(['object', 'function'])
  })
})

describe('flash messages', () => {
  const own: Handler = (req, _res, next) => {
    req.flash = (...message: unknown[]) => req.session.flash(...message)
    next()
  }
  const routes: Record<string, Handler> = {
    '/tell': (req) => [
      req.flash('errors', [{ msg: 'No name' }, { msg: 'No town' }]),
      req.flash('info', '%s has %d items', 'Ada', 2),
      ...['c', 'b', 'a'].map((message) => req.flash('info', message)),
    ],
    '/errors': (req) => req.flash('errors'),
    '/all': (req) => {
      const all = req.flash()
      return [typeof all, all]
    },
  }

  it.each([
    ['connect-flash', require('connect-flash')()],
    ['express-flash', require('express-flash')()],
    ['session.flash', own],
  ])('flash messages of %s arrive once, in order', async (_, flash) => {
    const get = await visitor(routes, { use: [flash] })
    expect(await get('/all')).toEqual(['object', {}])
    expect(await get('/tell')).toEqual([2, 1, 2, 3, 4])
    expect(await get('/errors')).toEqual([{ msg: 'No name' }, { msg: 'No town' }])
    expect(await get('/all')).toEqual(['object', { info: ['Ada has 2 items', 'c', 'b', 'a'] }])
    expect(await get('/all')).toEqual(['object', {}])
  })

  it('flash messages that connect-flash stored are returned by session.flash', async () => {
    const left: Handler = ({ session }) => void Object.assign(session, { flash: { errors: ['Earlier'] } })
    const get = await visitor({ ...routes, '/left': left }, { use: [own] })
    await get('/left')
    expect([await get('/errors'), await get('/errors')]).toEqual([['Earlier'], []])
  })

  it('flash messages from a slow request survive a concurrent page that shows earlier ones', async () => {
    const get = await visitor({
      '/first': ({ session }) => session.flash('info', 'Saved'),
      '/show': ({ session }) => session.flash('info'),
      '/slow': async ({ session }) => [await get('/show'), session.flash('info', 'Uploaded')],
    })
    await get('/first')
    expect([(await get('/slow'))[0], await get('/show')]).toEqual([['Saved'], ['Uploaded']])
  })
})

describe("the members of express-session's store", () => {
  it('generate and regenerate give the request a new session', async () => {
    const get = await visitor({
      '/id': (req) => req.sessionID,
      '/generate': (req) => [req.sessionStore.generate(req), req.sessionID][1],
      '/regenerate': (req) =>
        promisify(req.sessionStore.regenerate)
          .call(req.sessionStore, req)
          .then(() => req.sessionID),
    })
    const ids = [await get('/id'), await get('/generate'), await get('/regenerate')]
    expect([new Set(ids).size, await get.sessions.count(), await get('/id')]).toEqual([3, 1, ids[2]])
  })

  it.each([
    ['a shallow copy', (listed: object) => ({ ...listed })],
    ['a deep copy', (listed: object) => structuredClone(listed)],
    ['a copy with a cookie', (listed: object) => ({ ...listed, cookie: {} })],
  ])('set refuses %s of a listed session under its position', async (_, copyOf) => {
    const get = await visitor({
      '/copy': async ({ sessionStore: store }) => {
        const [listed] = await store.all()
        return new Promise((resolve) =>
          store.set('0', copyOf(listed), (error?: { code: string }) => resolve(error?.code)),
        )
      },
    })
    await get('/login')
    expect([await get('/copy'), await get.sessions.count()]).toEqual(['INVALID_OPTION', 1])
  })

  it('createSession refuses to give a request the data of another session', async () => {
    const get = await visitor({ '/attach': (req) => req.sessionStore.createSession(req, { user: 'ada' }) })
    expect([await get.status('/attach'), await get.sessions.count()]).toEqual([500, 0])
  })
})

it("the callback of save() gets an error for a visitor's login after the headers", async () => {
  const saveLate =
    (fields: object): Handler =>
    async (req, res) => {
      await new Promise((resolve) => res.write(' ', resolve))
      Object.assign(req.session, fields).save((error?: { code: string }) =>
        res.end(JSON.stringify(error?.code ?? 'saved')),
      )
      return res
    }
  const get = await visitor({
    '/browse': (req) => Object.assign(req.session, { cart: [] }),
    '/late-change': saveLate({ cart: ['tea'] }),
    '/late-login': saveLate({ user: 'bob' }),
  })
  await get('/browse')
  expect([await get('/late-change'), await get('/late-login'), await get('/')]).toEqual([
    'saved',
    'SESSION_NOT_FOUND',
    { cart: ['tea'] },
  ])
})
