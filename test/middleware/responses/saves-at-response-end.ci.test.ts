/** The ends of a request, for the adapters that run in this process. test/processes has those that need a build. */
import { createServer, type ServerResponse } from 'node:http'
import { connect, createServer as createHttp2Server } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import type { AnyData, SessionApi } from '@sojourn/core'
import express from 'express'
import fastify from 'fastify'
import { createApp, createError, eventHandler, toNodeListener } from 'h3'
import { Hono } from 'hono'
import { HTTPException } from 'hono/http-exception'
import Koa from 'koa'
import { session as onExpress } from 'sojourn/express'
import { session as onFastify } from 'sojourn/fastify'
import { sessionHandler } from 'sojourn/fetch'
import { session as onHono } from 'sojourn/hono'
import { session as onKoa } from 'sojourn/koa'
import { session as onNuxt } from 'sojourn/nuxt'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { CONTRACT_OPTIONS, type StartApp } from '#support/adapters/contract.js'
import { describeEndings } from '#support/adapters/endings.js'
import { serveFetch } from '#support/adapters/fetch-server.js'
import { regionOfTest } from '#support/adapters/session-app.js'
import { onDropped, respondTo } from '#support/apps/routes.mjs'

// Failed requests are logged.
beforeAll(() => void vi.spyOn(console, 'error').mockImplementation(() => {}))
afterAll(() => vi.restoreAllMocks())

const optionsOf = (sessions: SessionApi) => ({ sessions, ...CONTRACT_OPTIONS, onDropped })
const listen = (listener: AnyData) => serving(createServer(listener).listen(0, '127.0.0.1'))
const bodyOf = ({ body }: Response) => Readable.fromWeb(body as never)
const pipe = (response: Response, res: ServerResponse) => pipeline(bodyOf(response), res).catch(() => {})
const raise = (error: unknown) => () => {
  throw error
}

describeEndings('Express', (sessions) =>
  listen(
    express().use(onExpress(optionsOf(sessions)), async (req, res) => pipe(await respondTo(req.url, req.session), res)),
  ),
)

describeEndings('Koa', (sessions) => {
  const app = new Koa().use(onKoa(optionsOf(sessions))).use(async (ctx) => {
    ctx.body = bodyOf(await respondTo(ctx.url, ctx.session))
  })
  return listen(app.callback())
})

describeEndings('Fastify', async (sessions) => {
  const app = fastify()
  await app.register(onFastify, optionsOf(sessions))
  app.get('/*', async ({ url, session }) => bodyOf(await respondTo(url, session)))
  await app.listen({ port: 0, host: '127.0.0.1' })
  return serving(app.server)
})

describeEndings(
  'h3 1',
  (sessions) => {
    const throws = { refusal: raise(createError({ status: 403 })) }
    const answer = eventHandler(async ({ path, context, node }) =>
      pipe(await respondTo(path, context.session, throws), node.res),
    )
    return listen(toNodeListener(createApp().use([eventHandler(onNuxt(optionsOf(sessions))), answer])))
  },
  { 'thrown-refusal': 'saved' },
)

const hono = (sessions: SessionApi) =>
  new Hono()
    .use(onHono(optionsOf(sessions)))
    .get('*', (c) => respondTo(c.req.url, c.var.session, { refusal: raise(new HTTPException(403)) })).fetch

const fetchHandler = (sessions: SessionApi) =>
  sessionHandler(optionsOf(sessions), (request, session) => respondTo(request.url, session))

for (const [name, app, endings] of [
  ['Hono', hono, { 'thrown-refusal': 'saved' }],
  ['a Fetch handler', fetchHandler, { 'thrown-error': 'reported' }],
] as const) {
  const withoutNode: StartApp = (sessions) => {
    const handle = app(sessions)
    return serveFetch((request) => handle(request))
  }
  describeEndings(`${name} on Node.js`, (sessions) => serveFetch(app(sessions)), endings)
  describeEndings(`${name} on a server that shows only the Request`, withoutNode, endings)
}

it('[WEB-5] over HTTP/2, a failed save at the end of a stream resets it with an error', async () => {
  const middleware = onExpress(optionsOf((await regionOfTest()).sessions))
  const server = createHttp2Server((req: AnyData, res: AnyData) =>
    middleware(req, res, async (error) => {
      if (error) return
      req.session.cart = 'tea'
      await new Promise((resolve) => res.write('working', resolve))
      req.session.report = 'x'.repeat(2_000_000)
      res.end()
    }),
  )
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const client = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  onTestFinished(() => {
    client.destroy()
    server.close()
  })
  await expect(client.request({ ':path': '/' }).toArray()).rejects.toThrow('NGHTTP2_INTERNAL_ERROR')
})
