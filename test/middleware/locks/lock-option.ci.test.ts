/** The option `lock` in every adapter, and `store.lock` for express-session. */
import { createServer, IncomingMessage } from 'node:http'
import { connect as dial, Socket } from 'node:net'
import { connect } from '@sojourn/client'
import { type AnyData, type SessionApi, SojournError } from '@sojourn/core'
import { listenForClients } from '@sojourn/gateway'
import express from 'express'
import expressSession from 'express-session'
import { createApp, eventHandler, toNodeListener, toWebHandler } from 'h3'
import { SojournStore, session } from 'sojourn/express'
import { sessionHandler } from 'sojourn/fetch'
import { session as onNuxt } from 'sojourn/nuxt'
import { createSojournSessionStorage } from 'sojourn/react-router'
import { session as onSvelteKit } from 'sojourn/sveltekit'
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

const listening = async (listener: AnyData) => {
  const { url, stop } = await serving(createServer(listener).listen(0, '127.0.0.1'))
  onTestFinished(async () => void (await stop()))
  return url
}

const LOCKING = Object.entries(ADAPTERS).filter(([, { seesOnlyCookie }]) => !seesOnlyCookie)

it.each(LOCKING)('[TURN-1] %s runs the requests of a session one at a time, in order', async (_, adapter) => {
  const { sessions, clock } = await regionOfTest()
  const first = pause()
  // Some frameworks log the fault.
  const logged = vi.spyOn(console, 'error').mockImplementation(() => {})
  onTestFinished(() => logged.mockRestore())
  const app = await adapter.start({ sessions, clock, guestsWhenAway: false, lock: true }, async (path, held) => {
    const data: AnyData = held.data()
    const [name, log] = [path.at(-1)!, data.log ?? '']
    if (name === '1') await first.wait()
    if (name === '3') throw Object.assign(new Error('a fault of the app'), { statusCode: 400 })
    data.log = log + name
    return { headers: {}, body: data.log }
  })
  const get = (name: number, cookie = '') => app({ method: 'GET', path: `/${name}`, headers: { cookie } })
  const cookie = (await get(0)).cookies.at(-1)!.split(';')[0]
  const answers = [get(1, cookie)]
  await first.arrived
  for (const name of [2, 3, 4]) {
    answers.push(get(name, cookie))
    await waiting(sessions, name - 1)
  }
  expect((await get(9, (await get(8)).cookies.at(-1)!.split(';')[0])).body).toBe('89')
  first.go()
  expect((await Promise.all(answers)).at(-1)!.body).toBe('0124')
  await until(() => sessions.status().turns?.held === 0, 'the release of the last lock')
})

interface Locking {
  readonly when?: (request: AnyData) => boolean
  readonly timeout?: number
}

const MOUNTS = {
  session: (sessions: SessionApi, { when, timeout }: Locking) =>
    session({ sessions, ...CONTRACT_OPTIONS, lock: when ?? true, lockTimeout: timeout }),
  'express-session': (sessions: SessionApi, options: Locking) => {
    const store = new SojournStore({ sessions, subject: CONTRACT_OPTIONS.subject })
    return store.lock(
      expressSession({ store, secret: 'a secret', resave: false, saveUninitialized: true, rolling: true }),
      options,
    )
  },
}

const called = (session: AnyData, name: string) => new Promise((resolve) => session[name](resolve))

describe.each(Object.entries(MOUNTS))('`lock` with %s', (_, mount) => {
  /** A browser with a session, whose request to `/slow` has the lock. */
  const held = async (slowly: Handler, routes: Record<string, Handler> = {}, options: Locking = {}) => {
    const { sessions } = await regionOfTest()
    const [slow, middleware, requests] = [pause(), mount(sessions, options), [] as IncomingMessage[]]
    const app = express().use((req, _res, next) => next(void requests.push(req)), middleware)
    const usual: Record<string, Handler> = {
      '/': () => {},
      '/set': (req) => Object.assign(req.session, req.query),
      '/slow': (...args) => slow.wait().then(() => slowly(...args)),
    }
    for (const [path, route] of Object.entries({ ...usual, ...routes }))
      app.all(path, async (req, res, next) => {
        await route(req, res, next)
        if (!res.headersSent) res.json({ ...req.session, cookie: undefined })
      })
    app.use((error: AnyData, _req: AnyData, res: AnyData, _next: AnyData) => res.status(error.status).json(error))
    const [url, browser] = [await listening(app), new Browser()]
    const begun = await browser.request('GET', `${url}/set?step=one`)
    const cookie = begun.headers.getSetCookie().at(-1)!.split(';')[0]!
    const answer = browser.request('GET', `${url}/slow`)
    await slow.arrived
    const get = (path: string) => browser.json('GET', url + path)
    return { sessions, middleware, requests, url, browser, cookie, get, answer, go: slow.go }
  }

  it("[TURN-1] a waiting request's change is saved even if it restores the value from when the request arrived", async () => {
    const { sessions, get, go } = await held((req) => Object.assign(req.session, { step: 'two' }))
    const back = get('/set?step=one')
    await waiting(sessions, 1)
    go()
    await back
    expect(await get('/')).toEqual({ step: 'one' })
  })

  it('[TURN-1] the request that holds the lock can save and reload, and requests that `when` exempts do not wait', async () => {
    const slowly: Handler = async (req) => {
      req.session.step = 'two'
      expect([await called(req.session, 'save'), await called(req.session, 'reload')].filter(Boolean)).toEqual([])
    }
    const { get, go, answer } = await held(slowly, {}, { when: (req) => req.path !== '/' })
    expect(await get('/')).toEqual({ step: 'one' })
    go()
    expect(await (await answer).json()).toEqual({ step: 'two' })
  })

  it('a request that calls its own app with its cookie gets a LOCK_TIMEOUT that explains why', async () => {
    const slowly: Handler = async (req, res) => {
      const inner = await fetch(`http://${req.headers.host}`, { headers: { cookie: req.headers.cookie } })
      res.json([inner.status, await inner.json()])
    }
    const { go, answer } = await held(slowly, {}, { timeout: 100 })
    go()
    const error = { code: 'LOCK_TIMEOUT', message: expect.stringContaining('sends to itself') }
    expect(await (await answer).json()).toMatchObject([503, error])
  })

  it('a logout still runs if its request is aborted while it waits for the lock', async () => {
    const logout: Handler = (req, res) => req.session.destroy(() => res.end())
    const { sessions, requests, url, cookie, get, go } = await held(() => {}, { '/logout': logout })
    const aborter = new AbortController()
    fetch(`${url}/logout`, { method: 'POST', headers: { cookie }, signal: aborter.signal }).catch(() => {})
    await waiting(sessions, 1)
    aborter.abort()
    await until(() => requests.at(-1)!.socket.destroyed, 'the abort')
    go()
    await until(() => sessions.status().turns?.held === 0, 'the release of the last lock')
    expect(await get('/')).toEqual({})
  })

  it('a request that waits for the lock does not run if an abort has discarded its body', async () => {
    const { sessions, url, cookie, get, go } = await held(() => {})
    const socket = dial(Number(new URL(url).port), '127.0.0.1')
    socket.write(`POST /set?step=two HTTP/1.1\r\nhost: a\r\ncookie: ${cookie}\r\ncontent-length: 2\r\n\r\n{}`)
    await waiting(sessions, 1)
    socket.destroy()
    await waiting(sessions, 0)
    go()
    expect(await get('/')).toEqual({ step: 'one' })
  })

  it("`save()` releases the lock, and the request's later changes are merged", async () => {
    const rest = pause()
    const { sessions, get, go, answer } = await held(async (req) => {
      await called(Object.assign(req.session, { step: 'two' }), 'save')
      await rest.wait()
      req.session.late = 'kept'
    })
    const next = get('/set?note=next')
    await waiting(sessions, 1)
    go()
    expect(await next).toEqual({ step: 'two', note: 'next' })
    rest.go()
    await (await answer).text()
    expect(await get('/')).toEqual({ step: 'two', note: 'next', late: 'kept' })
  })

  it('a request that waits for the lock during a login neither sees nor replaces that login', async () => {
    const { sessions, url, browser, get, go, answer } = await held((req) => Object.assign(req.session, { user: 'ada' }))
    const late = browser.request('GET', `${url}/set?note=late`)
    await waiting(sessions, 1)
    go()
    await answer
    expect([await (await late).json(), (await late).headers.getSetCookie()]).toEqual([
      { step: 'one', note: 'late' },
      [],
    ])
    expect(await get('/')).toEqual({ step: 'one', user: 'ada', note: 'late' })
  })

  it("a double click on a login keeps the anonymous visitor's data", async () => {
    const login: Handler = async (req) => {
      const { step } = req.session
      await called(req.session, 'regenerate')
      Object.assign(req.session, { user: 'ada', step })
    }
    const { sessions, get, go, answer } = await held(login, { '/login': login })
    const second = get('/login')
    await waiting(sessions, 1)
    go()
    await Promise.all([answer, second])
    expect(await get('/')).toEqual({ step: 'one', user: 'ada' })
  })

  it('a double click on an action that destroys the session runs it once', async () => {
    const paid: unknown[] = []
    const pay: Handler = (req, res) => {
      if (req.session.step) paid.push(req.session.step)
      return new Promise((resolve) => req.session.destroy(() => resolve(res.json({}))))
    }
    const { sessions, get, go, answer } = await held(pay, { '/pay': pay })
    const clicks = [get('/pay'), get('/pay')]
    await waiting(sessions, 2)
    go()
    await Promise.all([answer, ...clicks])
    expect(paid).toEqual(['one'])
  })

  it('`reload()` tells a request that a login ended its session while it waited for the lock', async () => {
    const login: Handler = (req) => called(req.session, 'regenerate')
    const check: Handler = async (req, res) => res.json((await called(req.session, 'reload')) instanceof Error)
    const { sessions, get, go } = await held(login, { '/check': check })
    const hasEnded = get('/check')
    await waiting(sessions, 1)
    go()
    expect(await hasEnded).toBe(true)
  })

  it('Socket.IO handshakes and polls read the session without the lock', async () => {
    const { middleware, cookie, go, answer } = await held(() => {})
    const read = (fields: object, response: object) =>
      new Promise((resolve) => {
        const request: AnyData = Object.assign(new IncomingMessage(new Socket()), { url: '/', method: 'GET' }, fields)
        ;(middleware as Handler)(request, { writeHead() {}, ...response }, () => resolve(request.session.step))
      })
    expect(await read({ headers: { cookie, upgrade: 'websocket' } }, {})).toBe('one')
    expect(await read({ headers: { cookie }, _query: { EIO: '4' } }, { flushHeaders() {} })).toBe('one')
    go()
    await answer
  })
})

it('a streamed response releases the session lock, and cannot overwrite a later write', async () => {
  const { sessions } = await regionOfTest()
  const stream = pause()
  const app = express().use(session({ sessions, ...CONTRACT_OPTIONS, lock: true }))
  app.get('/count', (req: AnyData, res) => res.json(Object.assign(req.session, { n: (req.session.n ?? 0) + 1 })))
  app.get('/stream', async (req: AnyData, res) => {
    const count = () => Object.assign(req.session, { n: req.session.n + 10 }).save()
    res.write('begun ')
    await stream.wait()
    res.write(await count().catch((error: AnyData) => error.code))
    await req.session.reload()
    await count()
    res.end()
  })
  const [url, browser] = [await listening(app), new Browser()]
  await browser.json('GET', `${url}/count`)
  const streamed = await browser.request('GET', `${url}/stream`)
  await browser.json('GET', `${url}/count`)
  stream.go()
  expect(await streamed.text()).toBe('begun LOCK_LOST')
  expect(await browser.json('GET', `${url}/count`)).toEqual({ n: 13 })
})

it.each(Object.entries(MOUNTS))(
  '%s merges the session changes of a streamed response when the stream ends',
  async (_, mount) => {
    const { sessions, clock } = await regionOfTest()
    const stream = pause()
    const app = express().use(mount(sessions, {}))
    app.get('/count', (req: AnyData, res) => res.json(Object.assign(req.session, { n: (req.session.n ?? 0) + 1 })))
    app.get('/stream', async (req: AnyData, res) => {
      res.write('begun')
      await stream.wait()
      req.session.note = 'late'
      res.end()
    })
    const [url, browser] = [await listening(app), new Browser()]
    await browser.json('GET', `${url}/count`)
    const streamed = await browser.request('GET', `${url}/stream`)
    const second = browser.json('GET', `${url}/count`)
    // With express-session, a stream keeps its lock for the rest of the lease.
    await until(() => {
      if (sessions.status().turns?.waiting) clock.advance(100)
      return sessions.status().turns?.held === 0
    }, 'the end of the lock')
    await second
    stream.go()
    expect(await streamed.text()).toBe('begun')
    expect(await browser.json('GET', `${url}/count`)).toMatchObject({ n: 3, note: 'late' })
  },
)

it('internal fetches within a SvelteKit or Nitro request do not wait for its lock', async () => {
  const { sessions } = await regionOfTest()
  const options = { sessions, lock: true }
  const headers = { cookie: `__Host-sid=${(await sessions.create({ user: 'ada' })).id}` }
  const hook = onSvelteKit(options)
  const handle = (isSubRequest: boolean): Promise<Response> =>
    hook({
      event: { request: new Request('http://localhost', { headers }), locals: {} as AnyData, isSubRequest },
      resolve: ({ locals }) => (isSubRequest ? new Response(locals.session.user) : handle(true)),
    })
  expect(await (await handle(false)).text()).toBe('ada')

  const app = createApp().use(eventHandler(onNuxt(options)))
  const inner = () => toWebHandler(app)(new Request('http://localhost/inner', { headers }))
  app.use(eventHandler((event) => (event.path === '/inner' ? event.context.session.user : inner())))
  expect(await (await fetch(await listening(toNodeListener(app)), { headers })).text()).toBe('ada')
})

describe('`lock` through clients', () => {
  const counter = async (replica: Region, protocol: string, options: object = {}, server: object = {}) => {
    const listener = await listenForClients({ replica, tokens: ANYBODY, listen: { port: 0 }, ...server })
    const sessions = await connect({ url: `${protocol}://127.0.0.1:${listener.address.port}`, ...options })
    onTestFinished(async () => {
      await sessions.close()
      await listener.close()
    })
    const handler = sessionHandler({ sessions, lock: true, signed: false }, (_, session) => Response.json(++session.n))
    return (id: string) => handler(new Request('http://localhost', { headers: { cookie: `__Host-sid=${id}` } }))
  }

  it('[TURN-1] `lock` loses no update over sockets, with near caches, or over fetch', async () => {
    const { sessions } = await regionOfTest()
    const cached = { nearCache: {} }
    const apps = [counter(sessions, 'ws', cached), counter(sessions, 'ws', cached), counter(sessions, 'http')]
    const { id } = await sessions.create({ n: 0 })
    await Promise.all(Array.from({ length: 30 }, async (_, n) => (await apps[n % apps.length]!)(id)))
    expect((await sessions.get(id))!.data).toEqual({ n: 30 })
  })
})

it('with `guestsWhenAway`, an outage while waiting for the lock makes the user anonymous, but a full queue gives 503', async () => {
  const { sessions } = await regionOfTest()
  const headers = { cookie: `__Host-sid=${(await sessions.create({ user: 'ada' })).id}` }
  const handler = sessionHandler({ sessions, lock: true, guestsWhenAway: true }, (_, data) =>
    Response.json({ ...data }),
  )
  const answerAfter = (code: 'UNAVAILABLE' | 'OVERLOADED') => {
    vi.spyOn(sessions, 'turn').mockRejectedValueOnce(new SojournError(code, 'no lock'))
    return handler(new Request('http://localhost', { headers }))
  }
  expect(await (await answerAfter('UNAVAILABLE')).json()).toEqual({})
  expect((await answerAfter('OVERLOADED')).status).toBe(503)
})

it('an unsupported use of `lock` is refused, and the error names the supported one', async () => {
  const { sessions } = await regionOfTest()
  expect(() => new SojournStore({ sessions, lock: true } as AnyData)).toThrow('store.lock(session(')
  expect(() => new SojournStore({ sessions }).lock(undefined)).toThrow('store.lock(session(')
  expect(() => createSojournSessionStorage({ sessions, lock: true })).toThrow('Use the middleware')
})
