/** Random sequences of calls on a response, with a slow save, beside the same app without sessions. */
import { AsyncResource } from 'node:async_hooks'
import { once } from 'node:events'
import { createServer, type Server, type ServerResponse } from 'node:http'
import { connect as connectHttp2 } from 'node:http2'
import { createRequire } from 'node:module'
import { type AddressInfo, connect } from 'node:net'
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { setImmediate as turn } from 'node:timers/promises'
import type { AnyData, SessionApi } from '@sojourn/core'
import { deferred } from '@sojourn/core/internal'
import express from 'express'
import * as fc from 'fast-check'
import fastify, { type FastifyReply, type FastifyRequest } from 'fastify'
import Koa from 'koa'
import { session as onExpress } from 'sojourn/express'
import { session as onFastify } from 'sojourn/fastify'
import { session as onKoa } from 'sojourn/koa'
import { expect, it, onTestFinished, vi } from 'vitest'
import { regionOfTest } from '#support/adapters/session-app.js'
import { runs } from '#support/runs.js'

/** A request as any framework gives it. `send` responds in the framework's own way. */
interface Exchange {
  readonly res: ServerResponse
  readonly session: AnyData
  send(): unknown
}

type Step = (exchange: Exchange, callback: (error?: unknown) => void) => unknown

const STEPS = {
  change: ({ session }) => void Object.assign(session, { changes: (session.changes ?? 0) + 1 }),
  pause: () => turn(),
  status: ({ res }) => void Object.assign(res, { statusCode: 202, statusMessage: 'Later' }),
  setHeader: ({ res }) => res.setHeader('x-step', 'set'),
  appendHeader: ({ res }) => res.appendHeader('x-step', 'appended'),
  removeHeader: ({ res }) => res.removeHeader('x-step'),
  writeHead: ({ res }) => res.writeHead(201, 'Made', { 'x-step': 'head' }),
  'invalid status': ({ res }) => res.headersSent || res.writeHead(5),
  'invalid header': ({ res }) => {
    try {
      res.writeHead(res.statusCode, { 'x-step': '\n' })
    } finally {
      // Node.js leaves the message of the failed call behind.
      res.statusMessage = ''
    }
  },
  flushHeaders: ({ res }) => res.flushHeaders(),
  write: ({ res }, callback) => res.write('one', callback),
  'write bytes': ({ res }) => res.write('74776f', 'hex'),
  'write much': async ({ res }) => {
    const seen = [res.write(Buffer.alloc(100_000, '~')), res.writableNeedDrain]
    if (res.writableNeedDrain) await once(res, 'drain')
    return seen
  },
  'invalid write': ({ res }) => res.write(5),
  'guarded write': ({ res }) => res.writableEnded || res.write('three'),
  end: ({ res }, callback) => res.end(() => callback()),
  'end with a body': ({ res }) => res.end('four'),
  'guarded end': ({ res }, callback) => res.finished || res.end('five', callback),
  send: ({ res, send }) => res.headersSent || void send(),
} satisfies Record<string, Step>

type StepName = keyof typeof STEPS
type Handler = (exchange: Exchange) => Promise<void>

const APPS: Record<string, (handler: Handler, sessions?: SessionApi) => Promise<Server>> = {
  Express: async (handler, sessions) => {
    const app = express()
    if (sessions) app.use(onExpress({ sessions }))
    return createServer(app.use(({ session = {} }, res) => handler({ res, session, send: () => res.send('sent') })))
  },
  Fastify: async (handler, sessions) => {
    const app = fastify()
    if (sessions) await app.register(onFastify, { sessions })
    await app
      .get('/', ({ session = {} }, reply) => handler({ res: reply.raw, session, send: () => reply.send('sent') }))
      .ready()
    return app.server
  },
  Koa: async (handler, sessions) => {
    const app = new Koa()
    if (sessions) app.use(onKoa({ sessions }))
    app.use((ctx) =>
      handler({ res: ctx.res as ServerResponse, session: ctx.session ?? {}, send: () => ctx.flushHeaders() }),
    )
    return createServer(app.callback())
  },
}

/** Makes the calls, and returns all that the app can observe until the response has closed. */
const observe = async (exchange: Exchange, steps: readonly StepName[], onHandled: () => void) => {
  const { res } = exchange
  // Start both apps in a microtask, as any async middleware does, because that decides the order of Node.js's ticks.
  await turn()
  const seen = { calls: [] as unknown[], callbacks: [] as unknown[], events: [] as string[], errors: 0 }
  // Without a listener, each of these errors would end the process.
  res.on('error', () => seen.errors++).setHeader('x-step', 'first')
  for (const name of ['finish', 'close', 'drain']) res.on(name, () => seen.events.push(name))
  const closed = new Promise((resolve) => res.on('close', resolve))
  for (const [at, name] of [...steps, 'guarded end' as const].entries()) {
    let result: unknown
    try {
      result = STEPS[name](exchange, (error: AnyData) => seen.callbacks.push(`${at} ${error?.code}`))
      if (result instanceof Promise) result = await result
    } catch (error) {
      result = (error as AnyData).code
    }
    const flags = [res.headersSent, res.writableEnded, res.finished]
    seen.calls.push([name, result === res ? 'res' : result, ...flags, `${res.getHeader('x-step')}`])
  }
  onHandled()
  await closed
  await turn()
  return { ...seen, callbacks: seen.callbacks.sort() }
}

/** Starts an app, and returns a function that runs one request in it. */
const start = async (framework: string, sessions?: SessionApi) => {
  let handler: Handler
  const server = (await APPS[framework]!((exchange) => handler(exchange), sessions)).listen(0, '127.0.0.1')
  onTestFinished(() => server.close().closeAllConnections())
  await once(server, 'listening')
  return async (steps: readonly StepName[], cookie = '') => {
    let observing!: ReturnType<typeof observe>
    handler = (exchange) =>
      new Promise((resolve) => {
        observing = observe(exchange, steps, resolve)
      })
    const socket = connect((server.address() as AddressInfo).port, '127.0.0.1')
    socket.write(`GET / HTTP/1.1\r\nHost: shop.test\r\nConnection: close\r\nCookie: ${cookie}\r\n\r\n`)
    const bytes = (await text(socket))
      .replace(/^(?:date|set-cookie|cache-control):.*\r\n/gim, '')
      // Node.js may join the chunks of one tick, so their sizes are left out.
      .replace(/\r\n[1-9a-f][\da-f]*\r\n/g, '')
      .replace(/~+/g, ({ length }) => `${length} bytes`)
    return { bytes, ...(await observing) }
  }
}

/** Returns the store with writes that first wait for some turns of the event loop. */
const slowed = (sessions: SessionApi, delay: { readonly turns: number }): SessionApi =>
  new Proxy(sessions, {
    get(_, name) {
      const member = Reflect.get(sessions, name)?.bind?.(sessions)
      if (!/^(?:create|save)/.test(String(name))) return member
      return async (...args: unknown[]) => {
        for (let each = 0; each < delay.turns; each++) await turn()
        return member(...args)
      }
    },
  })

const sequences = fc.array(
  fc.oneof(
    { weight: 1, arbitrary: fc.constantFrom<StepName>('change', 'pause') },
    { weight: 2, arbitrary: fc.constantFrom(...(Object.keys(STEPS) as StepName[])) },
  ),
  { maxLength: 12, size: 'max' },
)

it.each(Object.keys(APPS))(
  'in %s, a response that waits for a save behaves like one without sessions',
  async (framework) => {
    const { sessions } = await regionOfTest()
    const delay = { turns: 0 }
    const plain = await start(framework)
    const held = await start(framework, slowed(sessions, delay))
    const property = fc.property(sequences, fc.constantFrom(0, 2, 30), fc.boolean(), async (steps, turns, isUser) => {
      delay.turns = turns
      const expected = await plain(steps)
      const actual = await held(steps, isUser ? `__Host-sid=${(await sessions.create({})).id}` : '')
      expect({ ...actual, errors: 0 }).toEqual({ ...expected, errors: 0 })
      expect(actual.errors).toBeLessThanOrEqual(expected.errors)
    })
    await fc.assert(property, {
      numRuns: runs(1_000),
      examples: [[['write', 'pause', 'change', 'end', 'guarded write'], 30, true]],
    })
  },
)

/** Large enough to be compressed, which Fastify does after the save, and asynchronously. */
const LOGIN_PAGE = 'Please log in. '.repeat(10_000)

const PAYLOADS = {
  short: () => 'Please log in',
  text: () => LOGIN_PAGE,
  bytes: () => Buffer.from(LOGIN_PAGE),
  json: () => ({ page: LOGIN_PAGE }),
  stream: () => Readable.from([LOGIN_PAGE]),
}
const GUARD_HOOKS = ['onRequest', 'preValidation', 'preHandler'] as const
const guardSteps = fc.array(fc.constantFrom('change', 'pause'), { maxLength: 3 })

/** An async hook that refuses a request: it takes some steps, awaits its reply, and takes more. */
const guards = fc.record({
  hook: fc.constantFrom(...GUARD_HOOKS),
  before: guardSteps,
  payload: fc.constantFrom(...(Object.keys(PAYLOADS) as (keyof typeof PAYLOADS)[])),
  after: guardSteps,
  encoding: fc.constantFrom('gzip', 'identity'),
})
type Guard = typeof guards extends fc.Arbitrary<infer T> ? T : never

/** Starts Fastify with compression, and returns a function that runs one guarded request in it. */
const startGuarded = async (sessions?: SessionApi) => {
  const app = fastify({ forceCloseConnections: true })
  onTestFinished(() => app.close())
  if (sessions) await app.register(onFastify, { sessions })
  await app.register(createRequire(import.meta.url)('@fastify/compress'))
  let runGuard: (request: FastifyRequest, reply: FastifyReply) => Promise<void>
  let seen: unknown[]
  for (const hook of GUARD_HOOKS)
    app.get(
      `/${hook}`,
      { [hook]: (request: FastifyRequest, reply: FastifyReply) => runGuard(request, reply) },
      async () => seen.push('handler'),
    )
  const url = await app.listen({ port: 0, host: '127.0.0.1' })
  return async ({ hook, before, payload, after, encoding }: Guard, isCancelled = false) => {
    seen = []
    const guarded = new Promise<void>((resolve) => {
      runGuard = async ({ session = {}, socket }, reply) => {
        for (const name of before) await STEPS[name]({ session } as Exchange)
        reply.code(401).send(PAYLOADS[payload]())
        if (isCancelled) socket.destroy(new Error('the client has left'))
        await reply
        for (const name of after) {
          await STEPS[name]({ session } as Exchange)
          seen.push(reply.sent)
        }
        resolve()
      }
    })
    const response = await fetch(`${url}/${hook}`, { headers: { 'accept-encoding': encoding } }).catch(() => undefined)
    const length = (await response?.text())?.length
    await guarded.then(() => turn())
    return { status: response?.status, encoding: response?.headers.get('content-encoding'), length, seen }
  }
}

const PAGE_GUARD: Guard = {
  hook: 'preHandler',
  before: ['change'],
  payload: 'text',
  after: ['pause', 'pause'],
  encoding: 'gzip',
}

it('in Fastify with compression, a guard that awaits its reply behaves like one without sessions', async () => {
  const delay = { turns: 0 }
  const plain = await startGuarded()
  const held = await startGuarded(slowed((await regionOfTest()).sessions, delay))
  const property = fc.property(guards, fc.constantFrom(0, 2, 30), async (guard, turns) => {
    delay.turns = turns
    const actual = await held(guard)
    expect(actual.seen).not.toContain('handler')
    expect(actual).toEqual(await plain(guard))
  })
  await fc.assert(property, { numRuns: runs(300), examples: [[PAGE_GUARD, 0]] })
})

it('in Fastify, a client that leaves during the save does not get past a guard', async () => {
  const held = await startGuarded(slowed((await regionOfTest()).sessions, { turns: 30 }))
  for (const payload of ['text', 'stream'] as const)
    expect((await held({ ...PAGE_GUARD, payload, after: [] }, /* isCancelled */ true)).seen).toEqual([])
})

it('in Fastify over HTTP/2, `await reply` returns if the client leaves during the save', async () => {
  const app = fastify({ http2: true })
  await app.register(onFastify, { sessions: slowed((await regionOfTest()).sessions, { turns: 30 }) })
  const wasSent = new Promise((resolve) =>
    app.get('/', async (request, reply) => {
      Object.assign(request.session, { user: 'ada' })
      reply.send(PAYLOADS.stream()).raw.stream.destroy()
      await reply
      resolve(reply.sent)
    }),
  )
  const client = connectHttp2(await app.listen({ port: 0, host: '127.0.0.1' }))
  onTestFinished(() => {
    client.destroy()
    return app.close()
  })
  client.request().on('error', () => {})
  expect(await wasSent).toBe(true)
})

/** Returns a Fastify app with slow saves, and a function that requests its page as a user. */
const fastifyWithUser = async () => {
  const { sessions } = await regionOfTest()
  const { id } = await sessions.create({ user: 'ada' })
  const onDropped = vi.fn()
  const app = fastify().register(onFastify, { sessions: slowed(sessions, { turns: 10 }), onDropped })
  const visit = () => app.inject({ url: '/', cookies: { '__Host-sid': id } })
  return { app, visit, onDropped, cookie: `__Host-sid=${id}`, read: async () => (await sessions.get(id))?.data }
}

const ADA = { user: 'ada', views: 1 }
const setViews = (session: AnyData) => Object.assign(session, { views: 2 })

it.each<[string, object, (session: AnyData) => unknown, object | undefined, string[]]>([
  ['a second change is reported as dropped', { views: 1 }, setViews, ADA, ['late']],
  ['a first change is reported as dropped', {}, setViews, { user: 'ada' }, ['late']],
  ['save() stores a change', { views: 1 }, (session) => setViews(session).save(), { ...ADA, views: 2 }, []],
  ['a logout holds', { views: 1 }, (session) => session.destroy(), undefined, []],
  ['nothing is reported without a change', { views: 1 }, () => {}, ADA, []],
  ['a failed save is not reported again', { large: 'x'.repeat(600_000) }, () => {}, { user: 'ada' }, []],
])('in Fastify, after `await reply`, %s', async (_, before, after, stored, drops) => {
  const { app, visit, read, onDropped } = await fastifyWithUser()
  const handled = deferred()
  app.get('/', async ({ session }, reply) => {
    Object.assign(session, before)
    await reply.send('page')
    await after(session)
    await turn().then(() => turn())
    handled.resolve()
  })
  await Promise.all([visit(), handled.promise])
  expect([await read(), onDropped.mock.calls.flat()]).toEqual([stored, drops])
})

it.each<[string, object, 'before' | 'after', object | undefined, string[]]>([
  ['after `await reply` is reported as dropped', {}, 'after', { user: 'ada' }, ['late']],
  ['after `await reply` and a save is reported as dropped', { views: 1 }, 'after', ADA, ['late']],
  ['before the reply logs out, and is not reported', {}, 'before', undefined, []],
])('in Fastify, `request.session = null` %s', async (_, change, when, stored, drops) => {
  const { app, visit, read, onDropped } = await fastifyWithUser()
  const handled = deferred()
  app.get('/', async (request, reply) => {
    Object.assign(request.session, change)
    if (when === 'before') Object.assign(request, { session: null })
    await reply.send('page')
    Object.assign(request, { session: null })
    await turn().then(() => turn())
    handled.resolve()
  })
  await Promise.all([visit(), handled.promise])
  expect([await read(), onDropped.mock.calls.flat()]).toEqual([stored, drops])
})

it.each([
  ['inject', 0],
  ['inject', 1],
  ['a socket', 0],
  ['a socket', 1],
])('in Fastify, over %s and after %d other hooks, the clean-up of onResponse is not reported', async (way, hooks) => {
  const { app, visit, onDropped, cookie } = await fastifyWithUser()
  if (hooks) app.addHook('onResponse', async () => {})
  app.addHook('onResponse', async (request) => void Object.assign(request, { session: null }))
  app.get('/', async ({ session }, reply) => {
    Object.assign(session, { views: 1 })
    return reply.send('page')
  })
  const url = way === 'a socket' && (await app.listen({ host: '127.0.0.1', port: 0 }))
  // Only the first request saves.
  for (const _ of ['first', 'second']) await (url ? (await fetch(url, { headers: { cookie } })).text() : visit())
  await turn().then(() => turn())
  await app.close()
  expect(onDropped).not.toHaveBeenCalled()
})

it('in Fastify, the clean-up of an onResponse hook is not stored', async () => {
  const { app, visit, read } = await fastifyWithUser()
  app.addHook('onResponse', async (request) => void Object.assign(request, { session: null }))
  app.get('/', async ({ session }, reply) => {
    Object.assign(session, { views: (session as AnyData).views ? 2 : 1 })
    return reply.send('page')
  })
  await visit()
  await visit()
  expect(await read()).toEqual({ user: 'ada', views: 2 })
})

it('in Fastify, a guard holds while the error handler answers its failed save', async () => {
  const { app, visit } = await fastifyWithUser()
  const handler = vi.fn(async () => 'secret')
  const failed = new Promise<void>((resolve) =>
    app.setErrorHandler(async (_error, _request, reply) => {
      resolve()
      await turn()
      return `sent: ${reply.sent}`
    }),
  )
  const preHandler = async ({ session }: FastifyRequest, reply: FastifyReply) => {
    Object.assign(session, { large: 'x'.repeat(9_000_000) })
    await reply.code(401).send('Please log in')
    await failed
  }
  app.get('/', { preHandler }, handler)
  expect((await visit()).body).toBe('sent: false')
  expect(handler).not.toHaveBeenCalled()
})

it('in Fastify, an onSend hook can pass an awaited reply on from another async context, and the guard holds', async () => {
  const { app, visit } = await fastifyWithUser()
  const pool = new AsyncResource('pool')
  const handler = vi.fn(async () => 'secret')
  app.addHook('onSend', (_request, _reply, payload, done) =>
    pool.runInAsyncScope(() => void turn().then(() => done(null, `${payload}!`))),
  )
  app.addHook('onSend', (_request, _reply, payload) => ({
    // biome-ignore lint/suspicious/noThenProperty: a promise of a library such as Bluebird.
    then: (resolve: (value: unknown) => void) => pool.runInAsyncScope(() => void turn().then(() => resolve(payload))),
  }))
  const preHandler = async ({ session }: FastifyRequest, reply: FastifyReply) => {
    Object.assign(session, { views: ((session as AnyData).views ?? 0) + 1 })
    await reply.code(401).send('Please log in')
  }
  app.get('/', { preHandler }, handler)
  expect([(await visit()).body, (await visit()).body]).toEqual(['Please log in!', 'Please log in!'])
  expect(handler).not.toHaveBeenCalled()
})

it('in Fastify, an onSend hook can fail an awaited reply from another async context', async () => {
  const { app, visit } = await fastifyWithUser()
  const pool = new AsyncResource('pool')
  app.setErrorHandler(async (error) => Promise.reject(error))
  app.addHook('onSend', (_request, _reply, payload, done) =>
    payload === 'page' ? pool.runInAsyncScope(() => done(new Error('failed'))) : done(),
  )
  app.get('/', async ({ session }, reply) => {
    Object.assign(session, { views: 1 })
    return reply.send('page')
  })
  expect((await visit()).statusCode).toBe(500)
})

it('in Fastify, the error handler of an awaited reply can answer from another async context', async () => {
  const { app, visit } = await fastifyWithUser()
  const pool = new AsyncResource('pool')
  app.addHook('onSend', (_request, _reply, payload, done) => (payload === 'page' ? done(new Error('failed')) : done()))
  app.setErrorHandler((_error, _request, reply) => void pool.runInAsyncScope(() => reply.code(503).send('Try again')))
  app.get('/', async ({ session }, reply) => {
    Object.assign(session, { views: 1 })
    return reply.send('page')
  })
  expect(await visit()).toMatchObject({ statusCode: 503, body: 'Try again' })
})

it('in Fastify, handlerTimeout ends an awaited reply whose onSend hook hangs, and the guard still holds', async () => {
  const { app, visit } = await fastifyWithUser()
  const hanging = deferred()
  const timedOut = deferred()
  app.addHook('onSend', async (_request, _reply, payload) => {
    if (payload === 'Please log in') {
      hanging.resolve()
      await new Promise(() => {})
    }
    timedOut.resolve()
    await turn()
  })
  const handler = vi.fn(async () => 'secret')
  const preHandler = async ({ session }: FastifyRequest, reply: FastifyReply) => {
    Object.assign(session, { views: 1 })
    await reply.code(401).send('Please log in')
    await timedOut.promise
  }
  app.get('/', { handlerTimeout: 3_600_000, preHandler }, handler)
  const timers = vi.spyOn(globalThis, 'setTimeout')
  onTestFinished(() => timers.mockRestore())
  const visiting = visit()
  await hanging.promise
  // Fake timers would run the callback outside its async context, so the real timer is made to fire now.
  const timer = timers.mock.results[timers.mock.calls.findIndex(([, ms]) => ms === 3_600_000)]!.value
  Object.assign(timer, { _idleTimeout: 1 }).refresh()
  expect((await visiting).json()).toMatchObject({ code: 'FST_ERR_HANDLER_TIMEOUT' })
  expect(handler).not.toHaveBeenCalled()
})
