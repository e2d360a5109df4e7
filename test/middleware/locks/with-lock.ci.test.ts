/** `withLock` in every adapter that has `lock`, and with `SojournStore`. */
import { createServer } from 'node:http'
import fastifyCookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import { connect } from '@sojourn/client'
import type { AnyData, SessionApi } from '@sojourn/core'
import { View } from '@sojourn/core/internal'
import { listenForClients } from '@sojourn/gateway'
import express from 'express'
import expressSession from 'express-session'
import fastify from 'fastify'
import { SojournStore, withLock } from 'sojourn'
import { session } from 'sojourn/express'
import { sessionHandler } from 'sojourn/fetch'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { Browser } from '#support/adapters/browser.js'
import { CONTRACT_OPTIONS } from '#support/adapters/contract.js'
import { pause } from '#support/adapters/express-app.js'
import { type Handler, regionOfTest } from '#support/adapters/session-app.js'
import { ADAPTERS } from '#support/browsing/apps.js'
import { ANYBODY } from '#support/regions/entry-point.js'
import { until } from '#support/until.js'

type Region = Awaited<ReturnType<typeof regionOfTest>>['sessions']

const waiting = (region: Region, count: number) =>
  until(() => region.status().turns?.waiting === count, `${count} waiting requests`)

const released = (region: Region) => until(() => region.status().turns?.held === 0, 'the release of the last lock')

const PARALLEL = 20

/** Lets parallel requests find the token `old`, and expects one refresh, whose result all of them get. */
const expectOneRefresh = async (
  region: Region,
  start: (handle: (session: AnyData) => Promise<string>) => Promise<(at: number) => Promise<string>>,
) => {
  let refreshes = 0
  const request = await start((session) =>
    withLock(session, async () => {
      if (session.token !== 'old') return session.token
      const token = `new ${++refreshes}`
      if (refreshes === 1) await waiting(region, PARALLEL - 1)
      return Object.assign(session, { token }).token
    }),
  )
  const tokens = await Promise.all(Array.from({ length: PARALLEL }, (_, at) => request(at)))
  expect(tokens).toEqual(Array(PARALLEL).fill('new 1'))
  await released(region)
}

describe('token refresh with withLock', () => {
  const lockable = Object.entries(ADAPTERS).filter(([, { seesOnlyCookie }]) => !seesOnlyCookie)
  describe.each([false, true])('with lock: %s', (lock) => {
    it.each(lockable)('parallel requests that use withLock refresh a token only once under %s', async (_, adapter) => {
      const { sessions, clock } = await regionOfTest()
      await expectOneRefresh(sessions, async (handle) => {
        const app = await adapter.start({ sessions, clock, guestsWhenAway: false, lock }, async (path, held) => {
          if (!path.endsWith('/begin')) return { headers: {}, body: await handle(held.data()) }
          await withLock(held.data(), () => Object.assign(held.data(), { token: 'old' }))
          return { headers: {}, body: '' }
        })
        const cookie = (await app({ method: 'GET', path: '/begin', headers: {} })).cookies.at(-1)!.split(';')[0]!
        return async () => (await app({ method: 'GET', path: '/', headers: { cookie } })).body
      })
    })
  })

  it('parallel requests that use withLock refresh a token only once under @fastify/session', async () => {
    const { sessions } = await regionOfTest()
    await expectOneRefresh(sessions, async (handle) => {
      const app = fastify().register(fastifyCookie)
      onTestFinished(() => app.close())
      const store: AnyData = new SojournStore({ sessions })
      app.register(fastifySession, { store, secret: 'a secret'.repeat(4), cookie: { secure: false } })
      app.get('/begin', async (request) => Object.assign(request.session, { token: 'old' }).token)
      app.get('/', (request) => handle(request.session))
      const cookie = String((await app.inject('/begin')).headers['set-cookie']).split(';')[0]!
      return async () => (await app.inject({ url: '/', headers: { cookie } })).body
    })
  })

  it('parallel requests that use withLock refresh a token only once through every kind of client', async () => {
    const { sessions: replica } = await regionOfTest()
    const listener = await listenForClients({ replica, tokens: ANYBODY, listen: { port: 0 } })
    const address = `127.0.0.1:${listener.address.port}`
    const cached = { url: `ws://${address}`, nearCache: {} }
    const clients = await Promise.all([cached, cached, { url: `http://${address}` }].map((each) => connect(each)))
    onTestFinished(async () => {
      for (const each of [...clients, listener]) await each.close()
    })
    await expectOneRefresh(replica, async (handle) => {
      const headers = { cookie: `__Host-sid=${(await replica.create({ token: 'old' })).id}` }
      const apps = clients.map((sessions) =>
        sessionHandler({ sessions, signed: false }, async (_, session) => new Response(await handle(session))),
      )
      return async (at) => (await apps[at % apps.length]!(new Request('http://localhost', { headers }))).text()
    })
  })
})

interface Locking {
  readonly when?: (request: AnyData) => boolean
  readonly timeout?: number
  readonly declared?: { readonly atomic?: string[]; readonly merge?: string[] }
}

const MOUNTS = {
  session: (sessions: SessionApi, { when, timeout, declared }: Locking) =>
    session({ sessions, ...CONTRACT_OPTIONS, ...declared, lock: when, lockTimeout: timeout }),
  'express-session': (sessions: SessionApi, { when = () => false, timeout, declared }: Locking) => {
    const { subject, counters } = CONTRACT_OPTIONS
    const store = new SojournStore({ sessions, subject, counters, ...declared })
    return store.lock(
      expressSession({ store, secret: 'a secret', resave: false, saveUninitialized: false, rolling: true }),
      {
        when,
        timeout,
      },
    )
  },
}

const called = (session: AnyData, name: string) => new Promise((resolve) => session[name](resolve))

describe.each(Object.entries(MOUNTS))('withLock with %s', (_, mount) => {
  /** A browser with a session. `/slow` runs the handler of the test, which may wait at `stop`. */
  const browsing = async (slow: (req: AnyData, stop: () => Promise<void>, res: AnyData) => unknown, options = {}) => {
    const { sessions } = await regionOfTest()
    const stop = pause()
    const routes: Record<string, Handler> = {
      '/': () => {},
      '/begin': (req) => Object.assign(req.session, { step: 'one', cart: ['tea'] }),
      '/set': (req) => Object.assign(req.session, req.query),
      '/locked': (req) => withLock(req.session, () => Object.assign(req.session, req.query)),
      '/add': (req) => req.session.cart.push(req.query.item),
      '/logout': (req) => called(req.session, 'destroy'),
      '/slow': (req, res) => slow(req, stop.wait, res),
    }
    const app = express().use(mount(sessions, options))
    for (const [path, route] of Object.entries(routes))
      app.get(path, async (req, res, next) => {
        await route(req, res, next)
        if (!res.headersSent) res.json({ ...req.session, cookie: undefined })
      })
    app.use((error: AnyData, _req: AnyData, res: AnyData, _next: AnyData) => res.json([error.status, error.code]))
    const server = await serving(createServer(app).listen(0, '127.0.0.1'))
    onTestFinished(async () => void (await server.stop()))
    const browser = new Browser()
    const get = (path: string) => browser.json('GET', server.url + path)
    await get('/begin')
    return { sessions, browser, get, url: server.url, stopped: stop.arrived, go: stop.go }
  }

  it("withLock keeps the request's earlier changes, and its references to fields that no other request changed", async () => {
    const { get, stopped, go } = await browsing(async (req, stop) => {
      const { cart } = req.session
      cart.push('honey')
      await stop()
      await withLock(req.session, () => cart.push(req.session.step))
      cart.push('milk')
    })
    const answer = get('/slow')
    await stopped
    await get('/set?step=two')
    go()
    await answer
    expect(await get('/')).toEqual({ step: 'two', cart: ['tea', 'honey', 'two', 'milk'] })
  })

  it('withLock does not decode the whole session unless that has changed since the read', async () => {
    const { get } = await browsing(async (req) => {
      const data = vi.spyOn(View.prototype, 'data', 'get')
      req.session.step = await withLock(req.session, () => data.mock.calls.length)
      data.mockRestore()
    })
    expect(await get('/slow')).toMatchObject({ step: 0, cart: ['tea'] })
  })

  it('withLock saves a later change that restores the value from when the request arrived', async () => {
    const { get, stopped, go } = await browsing(async (req, stop) => {
      await stop()
      await withLock(req.session, () => {})
      req.session.step = 'one'
    })
    const answer = get('/slow')
    await stopped
    await get('/set?step=two')
    go()
    await answer
    expect(await get('/')).toMatchObject({ step: 'one' })
  })

  it('withLock does not block requests that take no lock, and keeps their writes', async () => {
    const { get, stopped, go } = await browsing((req, stop) =>
      withLock(req.session, () => stop().then(() => Object.assign(req.session, { step: 'two' }))),
    )
    const answer = get('/slow')
    await stopped
    await get('/set?note=kept')
    go()
    await answer
    expect(await get('/')).toMatchObject({ step: 'two', note: 'kept' })
  })

  it('withLock saves the session and releases the lock if the function throws', async () => {
    const { get } = await browsing(async (req, _, res) => {
      const fail = () => Promise.reject(Object.assign(req.session, { step: 'two' }) && new Error('a fault of the app'))
      const message = await withLock(req.session, fail).catch((error) => error.message)
      res.json([message, (await get('/locked')).step])
    })
    expect(await get('/slow')).toEqual(['a fault of the app', 'two'])
  })

  it('withLock does not run the function after a logout', async () => {
    let runs = 0
    const { get, stopped, go } = await browsing((req, stop) => stop().then(() => withLock(req.session, () => runs++)))
    const answer = get('/slow')
    await stopped
    await get('/logout')
    go()
    expect([await answer, runs]).toEqual([[404, 'SESSION_NOT_FOUND'], 0])
  })

  it('withLock fails if a logout during the function drops its changes', async () => {
    const { get, stopped, go } = await browsing((req, stop) =>
      withLock(req.session, () => stop().then(() => Object.assign(req.session, { step: 'two' }))),
    )
    const answer = get('/slow')
    await stopped
    await get('/logout')
    go()
    expect(await answer).toEqual([404, 'SESSION_NOT_FOUND'])
  })

  it("withLock waits no longer than the lock's timeout", async () => {
    const { get, stopped, go } = await browsing((req, stop) => withLock(req.session, stop), { timeout: 300 })
    const answer = get('/slow')
    await stopped
    expect(await get('/locked')).toEqual([503, 'LOCK_TIMEOUT'])
    go()
    await answer
  })

  /** Makes the owner forget the lock at its next renewal. */
  const loseLock = async (sessions: Region) => {
    const ask = sessions.turn.bind(sessions)
    const lose = vi.spyOn(sessions, 'turn').mockImplementationOnce(async (handle, options) => {
      await ask(handle, { ...options, step: 'leave' })
      return ask(handle, options)
    })
    await until(() => lose.mock.calls.length > 0, 'a renewal')
  }

  it.each([
    ['step', {}, true],
    ['note', {}, false],
    ['note', { atomic: [''] }, true],
  ])('after a lost lock and a write of %s with %j, withLock is refused: %s', async (field, declared, isRefused) => {
    const { sessions, url, browser, get, stopped, go } = await browsing(
      (req, stop) => withLock(req.session, () => stop().then(() => Object.assign(req.session, { step: 'late' }))),
      { declared },
    )
    const answer = browser.request('GET', `${url}/slow`).then((response) => response.text())
    await stopped
    await loseLock(sessions)
    await get(`/locked?${field}=two`)
    go()
    expect((await answer).includes('LOCK_LOST')).toBe(isRefused)
    expect(await get('/')).toMatchObject({ step: isRefused ? 'one' : 'late', [field]: 'two' })
  })

  it.each([false, true])('withLock begins afresh after LOCK_LOST, with lock: %s', async (isLocked) => {
    const attempt = (req: AnyData, wait?: () => Promise<void>) =>
      withLock(req.session, async () => {
        req.session.step += '+'
        req.session.cart.push('cup')
        await wait?.()
      })
    const { sessions, get, stopped, go } = await browsing(
      (req, stop) => attempt(req, stop).catch(({ code }) => (code === 'LOCK_LOST' ? attempt(req) : undefined)),
      { when: (req: AnyData) => isLocked && req.path === '/slow' },
    )
    const answer = get('/slow')
    await stopped
    await loseLock(sessions)
    await get('/locked?step=two')
    go()
    await answer
    expect(await get('/')).toEqual({ step: 'two+', cart: ['tea', 'cup'] })
  })

  it('withLock works in a stream that has given up the lock of its request', async () => {
    const { url, browser, get, stopped, go } = await browsing(
      async (req, stop, res) => {
        res.writeHead(200).write('result: ')
        await stop()
        res.end(await withLock(req.session, () => Object.assign(req.session, { step: 'two' }).note))
      },
      { when: () => true },
    )
    const answer = browser.request('GET', `${url}/slow`).then((response) => response.text())
    await stopped
    await get('/set?note=kept')
    go()
    expect(await answer).toBe('result: kept')
    expect(await get('/')).toMatchObject({ step: 'two', note: 'kept' })
  })

  it('withLock keeps the edits that its request makes while it waits, and merges them before its function', async () => {
    const seen: string[] = []
    const { get, stopped, go } = await browsing(
      async (req, stop) => {
        await stop()
        const call = withLock(req.session, () => seen.push(...req.session.cart))
        await new Promise(setImmediate)
        req.session.cart.push('cup')
        await call
      },
      { declared: { merge: ['/cart'] } },
    )
    const answer = get('/slow')
    await stopped
    await get('/add?item=pot')
    go()
    await answer
    expect(await get('/')).toMatchObject({ cart: ['tea', 'pot', 'cup'] })
    expect(seen).toContain('pot')
  })

  it('withLock saves nothing before it has reloaded, so an atomic session gets no old value back', async () => {
    const { get, stopped, go } = await browsing(
      async (req, stop, res) => {
        req.session.page = 'orders'
        await stop()
        res.json(await withLock(req.session, () => req.session.step))
      },
      { declared: { atomic: [''] } },
    )
    const answer = get('/slow')
    await stopped
    await get('/locked?step=two')
    go()
    expect(await answer).toBe('two')
    expect(await get('/')).toMatchObject({ step: 'two', page: 'orders' })
  })

  it('withLock fails with LOCK_TIMEOUT if it waits for an earlier call that waits for it', async () => {
    const { get } = await browsing(
      (req) => {
        const first = withLock(req.session, () => second)
        const second: Promise<unknown> = withLock(req.session, () => {})
        return Promise.all([first, second])
      },
      { timeout: 300 },
    )
    expect(await get('/slow')).toEqual([503, 'LOCK_TIMEOUT'])
  })

  it('a request whose withLock finds the session ended does not send its cookie again', async () => {
    const { url, browser, get, stopped, go } = await browsing((req, stop) =>
      stop().then(() => withLock(req.session, () => {})),
    )
    const answer = browser.request('GET', `${url}/slow`)
    await stopped
    await get('/set?user=ada')
    go()
    expect((await answer).headers.getSetCookie()).toEqual([])
    expect(await get('/')).toMatchObject({ user: 'ada' })
  })

  it('withLock stores no session for an anonymous visitor without data', async () => {
    const { sessions, url } = await browsing(() => {})
    expect((await fetch(`${url}/locked`)).headers.getSetCookie()).toEqual([])
    expect(await sessions.count()).toBe(1)
  })

  describe.each([false, true])('withLock in a request with lock: %s', (isLocked) => {
    const options = { when: (req: AnyData) => isLocked && req.path === '/slow' }

    it('withLock runs parallel calls of one request in order, and nested calls at once', async () => {
      const { get } = await browsing((req) => {
        const append = async (letter: string) => {
          const { step } = req.session
          await new Promise(setImmediate)
          req.session.step = step + letter
        }
        const locked = (letter: string) => withLock(req.session, () => append(letter))
        return Promise.all([locked('a'), withLock(req.session, () => Promise.all(['b', 'c'].map(locked))), locked('d')])
      }, options)
      await get('/slow')
      expect(await get('/')).toMatchObject({ step: 'oneabcd' })
    })

    it('withLock keeps the lock even if its function calls `save()` and sends the response', async () => {
      const { sessions, get, stopped, go } = await browsing(
        (req, stop, res) =>
          withLock(req.session, async () => {
            await called(req.session, 'save')
            res.json('answered')
            await stop()
            req.session.step = 'two'
          }),
        options,
      )
      await Promise.all([get('/slow'), stopped])
      const next = get('/locked')
      await waiting(sessions, 1)
      const { calls } = vi.spyOn(sessions, 'turn').mock
      await until(() => calls.filter(([, { step }]) => step === 'keep').length > 1, 'further renewals')
      go()
      expect(await next).toMatchObject({ step: 'two' })
      await released(sessions)
    })

    it('the session stays locked after withLock only if the whole request holds the lock', async () => {
      const { sessions, get, stopped, go } = await browsing(
        (req, stop) => withLock(req.session, () => {}).then(stop),
        options,
      )
      const answer = get('/slow')
      await stopped
      expect(sessions.status().turns?.held).toBe(isLocked ? 1 : 0)
      go()
      await answer
      await released(sessions)
    })

    it.each(['before', 'in'])(
      'withLock follows the session to its new id after a login %s its function',
      async (moment) => {
        const { sessions, get } = await browsing(async (req) => {
          if (moment === 'before') req.session.user = 'ada'
          await withLock(req.session, () => Object.assign(req.session, { user: 'ada', step: 'two' }))
        }, options)
        await get('/slow')
        expect(await get('/')).toEqual({ user: 'ada', step: 'two', cart: ['tea'] })
        expect(await sessions.endSubject('ada')).toMatchObject({ ended: 1 })
        await released(sessions)
      },
    )
  })
})

it.each([undefined, null, 'an id', {}])(
  "withLock refuses an argument that is not a request's session: %j",
  async (given) => {
    await expect(withLock(given as object, () => {})).rejects.toThrow(/takes the session of a request/)
  },
)
