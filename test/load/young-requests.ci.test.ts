/** A request must die in V8's young generation, with its copy of the session (ADR 80). */
import { once } from 'node:events'
import { Agent, createServer, get, type IncomingMessage, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { getRequestListener } from '@hono/node-server'
import type { AnyData } from '@sojourn/core'
import fastify from 'fastify'
import { Hono } from 'hono'
import Koa from 'koa'
import type { MiddlewareOptions } from 'sojourn'
import { session as expressSession } from 'sojourn/express'
import { session as fastifySession } from 'sojourn/fastify'
import { session as honoSession, type SessionVariables } from 'sojourn/hono'
import { session as koaSession } from 'sojourn/koa'
import { afterEach, describe, expect, it, onTestFinished } from 'vitest'
import { promotedBytes } from '#support/heap.js'
import { Opened } from '#support/regions/serve.js'

const opened = new Opened()
afterEach(() => opened.close())

const REQUESTS = 30
const ROUNDS = 5
/** A request's copy of the cart takes 50 kB, and twice as much in a client, which also decodes it. */
const LINES = 400
/** A client keeps the identities of a list's objects in a weak map, whose values survive a young collection. */
const MAX_PROMOTED_BYTES = { 'the owner': 15_000, 'a client': 60_000 }

const line = (number: number) => ({ sku: `sku-${number}`, quantity: 1, size: { eu: 'M' } })

type Handler = (data: AnyData) => number

const HANDLERS: Record<string, Handler> = {
  'reads the cart': ({ cart }) => cart.length,
  'writes a field beside the cart': (data) => data.cart.length + data.views++,
  'edits a line': ({ cart }) => cart[0].quantity++,
}

const APPS = {
  Express(options, handle) {
    const middleware = expressSession(options)
    return (request: IncomingMessage & { session?: AnyData }, response) =>
      middleware(request, response, () => response.end(String(handle(request.session))))
  },
  async Fastify(options, handle) {
    const app = fastify().register(fastifySession, options)
    await app.get('/', async (request) => handle(request.session)).ready()
    return app.routing
  },
  Hono(options, handle) {
    const app = new Hono<{ Variables: SessionVariables }>().use(honoSession(options))
    return getRequestListener(app.get('/', (c) => c.json(handle(c.var.session))).fetch, {
      overrideGlobalObjects: false,
    })
  },
  Koa: (options, handle) =>
    new Koa()
      .use(koaSession(options))
      .use((ctx) => Object.assign(ctx, { body: handle(ctx.session) }))
      .callback(),
} satisfies Record<string, (options: MiddlewareOptions, handle: Handler) => RequestListener | Promise<RequestListener>>

describe.each([
  ['Express', 'the owner'],
  ['Express', 'a client'],
  ['Fastify', 'the owner'],
  ['Hono', 'the owner'],
  ['Koa', 'the owner'],
] as const)('a request of %s in %s', (app, place) => {
  it.each(Object.entries(HANDLERS))('that %s stays out of the old generation', async (_, handle) => {
    const { replica, url } = await opened.serve()
    const sessions = place === 'a client' ? await opened.connect({ url }) : replica
    const { id } = await sessions.create({ views: 0, cart: Array.from({ length: LINES }, (_, n) => line(n)) })
    const server = createServer(await APPS[app]({ sessions, signed: false, merge: ['/cart'] }, handle)).listen(
      0,
      '127.0.0.1',
    )
    const agent = new Agent({ keepAlive: true })
    onTestFinished(() => void server.close().closeAllConnections())
    await once(server, 'listening')
    const { port } = server.address() as AddressInfo
    const browse = async () => {
      for (let count = 0; count < REQUESTS; count++) {
        const request = get({ host: '127.0.0.1', port, agent, headers: { cookie: `__Host-sid=${id}` } })
        const [response] = (await once(request, 'response')) as [IncomingMessage]
        await once(response.resume(), 'end')
        expect(response.statusCode).toBe(200)
      }
    }
    const rounds: number[] = []
    for (let round = 0; round < ROUNDS; round++) rounds.push(await promotedBytes(browse))
    // The median leaves out the compiler's work, and a full collection.
    expect(rounds.sort((a, b) => a - b)[ROUNDS >> 1]! / REQUESTS).toBeLessThan(MAX_PROMOTED_BYTES[place])
  })
})
