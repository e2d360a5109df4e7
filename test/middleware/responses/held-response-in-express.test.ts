/** A response that waits for its session's save looks like any other to the app and to other middleware. */
import { createServer, type Server } from 'node:http'
import { createRequire } from 'node:module'
import { Readable } from 'node:stream'
import { setImmediate as turn } from 'node:timers/promises'
import { SojournError } from '@sojourn/core'
import { holdResponse } from '@sojourn/middleware'
import { SojournStore, session } from '@sojourn/middleware/express'
import express, { type ErrorRequestHandler, type RequestHandler } from 'express'
import expressSession from 'express-session'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { change, serving } from '#support/adapters/answers.js'
import { CONTRACT_OPTIONS } from '#support/adapters/contract.js'
import { regionOfTest } from '#support/adapters/session-app.js'
import { openRegions } from '#support/regions/region.js'

// It has no types.
const compression: (options: object) => RequestHandler = createRequire(import.meta.url)('compression')

/** As compression before 1.8, which asks Node.js's own field if the headers are made. */
const older: RequestHandler = (_req, res, next) => {
  const { write } = res
  res.write = ((...args: Parameters<typeof write>) => {
    if (!Reflect.get(res, '_header')) res.writeHead(res.statusCode)
    return write.apply(res, args)
  }) as typeof write
  next()
}

const LONG = 'x'.repeat(300_000)

/** Routes, each with the body that the browser must get. */
const ROUTES: Record<string, readonly [RequestHandler, string]> = {
  '/once': [(_, res) => void res.send('one'), 'one'],
  '/parts': [
    (_, res) => {
      res.write('one')
      res.write('two')
      setImmediate(() => res.end('three'))
    },
    'onetwothree',
  ],
  '/flushed': [
    (_, res) => {
      res.flushHeaders()
      res.end('one')
    },
    'one',
  ],
  '/piped': [(_, res) => void Readable.from(['one', 'two']).pipe(res), 'onetwo'],
  '/piped-long': [(_, res) => void Readable.from(['one', LONG, LONG]).pipe(res), `one${LONG}${LONG}`],
  '/then-next': [
    (_, res, next) => {
      res.send('one')
      next()
    },
    'one',
  ],
  '/twice': [
    (_, res) => {
      res.send('one')
      res.status(500).send('a second answer')
    },
    'one',
  ],
}

/** Ignores the error of a second answer. */
const onError: ErrorRequestHandler = (error, _req, res, _next) => {
  if (!res.headersSent) res.status(error.status).send(error.code)
}

describe.each(['without', 'before', 'after'] as const)('[WEB-5] compression %s the session middleware', (place) => {
  let regions: Awaited<ReturnType<typeof openRegions<'eu'>>>
  let server: Awaited<ReturnType<typeof serving>>

  beforeAll(async () => {
    regions = await openRegions(['eu'])
    const app = express()
    if (place === 'before') app.use(compression({ threshold: 0 }))
    app.use(session({ sessions: regions.eu, ...CONTRACT_OPTIONS }))
    if (place === 'after') app.use(compression({ threshold: 0 }))
    if (place === 'without') app.use(older)
    app.use((req, res, next) => {
      if (req.query.change) change(req.query.change as string, req.session)
      res.type('text')
      next()
    })
    for (const [path, [route]] of Object.entries(ROUTES)) app.get(path, route)
    app.use(onError)
    server = await serving(createServer(app).listen(0, '127.0.0.1'))
  })
  afterAll(async () => {
    await server?.stop()
    await regions?.close()
  })

  const get = async (path: string) => {
    const response = await fetch(server.url + path, { headers: { 'accept-encoding': 'gzip' } })
    const { status, headers } = response
    const encoding = headers.get('content-encoding')
    return { status, encoding, cookies: headers.getSetCookie().length, body: await response.text() }
  }

  describe.each(Object.entries(ROUTES))('%s', (path, [, body]) => {
    const answer = { status: 200, encoding: place === 'without' ? null : 'gzip', body }

    it('a route gives the same response whether or not the session is saved', async () => {
      expect(await get(path)).toEqual({ ...answer, cookies: 0 })
      expect(await get(`${path}?change=/login`)).toEqual({ ...answer, cookies: 1 })
    })

    it('a route gives an error response if the session cannot be saved', async () => {
      const failed = await get(`${path}?change=/large`).catch(() => ({ status: 'closed' }))
      // After `next()`, the page of Express for unknown paths competes with the error.
      expect(path === '/then-next' ? [413, 404, 'closed'] : [413]).toContain(failed.status)
    })
  })
})

it.each<[string, ErrorRequestHandler]>([
  ['status', ({ code }, _req, res, _next) => void res.status(503).send(code)],
  ['writeHead', ({ code }, _req, res, _next) => void res.writeHead(503).end(code)],
])("[WEB-5] the error handler's response is sent if a logout fails twice: %s", async (_, handler) => {
  const { sessions } = await regionOfTest()
  const { id } = await sessions.create({ user: 'ada' }, { subject: 'ada' })
  vi.spyOn(sessions, 'end').mockRejectedValue(new SojournError('UNAVAILABLE', 'away'))
  const logged = vi.spyOn(console, 'error').mockImplementation(() => {})
  onTestFinished(() => logged.mockRestore())
  const { subject } = CONTRACT_OPTIONS
  const logOut: RequestHandler = (req, _res, next) => void req.session.destroy(next)
  const app = express().use(session({ sessions, subject }), logOut, handler)
  const server = await serving(createServer(app).listen(0, '127.0.0.1'))
  onTestFinished(async () => void (await server.stop()))
  const response = await fetch(server.url, { headers: { cookie: `__Host-sid=${id}` } })
  expect([response.status, await response.text()]).toEqual([503, 'UNAVAILABLE'])
  expect(response.headers.getSetCookie()).toEqual([expect.stringMatching(/^__Host-sid=;/)])
  expect(logged.mock.calls).toEqual([[expect.objectContaining({ code: 'UNAVAILABLE' })]])
})

it('a response waits for the sessions of two apps, if one is mounted in the other', async () => {
  const app = express().use((_req, res, next) => {
    for (const name of ['outer', 'inner']) holdResponse(res, async () => [`${name}=1`], next)
    res.write('one')
    res.end('two')
  })
  const server = await serving(createServer(app).listen(0, '127.0.0.1'))
  onTestFinished(async () => void (await server.stop()))
  const response = await fetch(server.url)
  expect([response.headers.getSetCookie(), await response.text()]).toEqual([['inner=1', 'outer=1'], 'onetwo'])
})

it('a piped body ends if the response has no high-water mark, as under serverless-http', async () => {
  const app = express().use((_req, res, next) => {
    holdResponse(Object.defineProperty(res, 'writableHighWaterMark', { value: undefined }), async () => [], next)
    Readable.from(['one', 'two']).pipe(res)
  })
  const server = await serving(createServer(app).listen(0, '127.0.0.1'))
  onTestFinished(async () => void (await server.stop()))
  expect(await (await fetch(server.url)).text()).toBe('onetwo')
})

it('[WEB-5] a renewal does not undo the clearing of the cookie', async () => {
  const { sessions } = await regionOfTest()
  const { id } = await sessions.create({ user: 'ada' })
  const clear: RequestHandler = (req, res) => {
    req.session.cookie.maxAge = 86_400_000
    res.clearCookie(req.path.slice(1)).end()
  }
  const server = await serving(createServer(express().use(session({ sessions }), clear)).listen(0, '127.0.0.1'))
  onTestFinished(async () => void (await server.stop()))
  const cookiesAfterClearing = async (name: string) =>
    (await fetch(`${server.url}/${name}`, { headers: { cookie: `__Host-sid=${id}` } })).headers.getSetCookie()
  expect(await cookiesAfterClearing('__Host-sid')).toEqual([expect.stringMatching(/^__Host-sid=;/)])
})

/** Starts an app, and returns the body of its first response. */
const bodyOf = async (...handlers: RequestHandler[]) => {
  const server = await serving(createServer(express().use(handlers)).listen(0, '127.0.0.1'))
  onTestFinished(async () => void (await server.stop()))
  return (await fetch(server.url)).text()
}

const slowHold: RequestHandler = (_req, res, next) => {
  holdResponse(res, () => turn([]), next)
  next()
}

it.each<[string, RequestHandler]>([
  ['destroys the response', (_, res) => void res.end('one').destroy()],
  [
    'closes idle connections, as a server that stops does',
    ({ socket }, res) => {
      res.end('one')
      ;(socket.server as Server).closeIdleConnections()
    },
  ],
])('an ended response leaves, even if the app then %s', async (_, handler) => {
  expect(await bodyOf(slowHold, handler)).toBe('one')
})

it('a compressor can still write while the end of its response is held', async () => {
  const stream: RequestHandler = async (_req, res) => {
    res.type('text').write(LONG)
    await turn()
    res.end('one')
  }
  expect(await bodyOf(compression({ threshold: 0 }), slowHold, stream)).toBe(`${LONG}one`)
})

it('with store.follow, a response looks ended while its save runs', async () => {
  const store = new SojournStore({ sessions: (await regionOfTest()).sessions })
  const following = store.follow(
    expressSession({ store, secret: 'of this test', resave: false, saveUninitialized: false }),
  )
  const flags: boolean[] = []
  const logIn: RequestHandler = (req, res) => {
    change('/login', req.session)
    flags.push(res.writableEnded, res.end('one').writableEnded)
  }
  expect([await bodyOf(following, logIn), flags]).toEqual(['one', [false, true]])
})
