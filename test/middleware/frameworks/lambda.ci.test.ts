/** The adapter contract behind the real adapters for AWS Lambda, which fake requests and collect responses. */

import { createRequire } from 'node:module'
import { Readable } from 'node:stream'
import { setImmediate as turn } from 'node:timers/promises'
import { handle } from '@hono/aws-lambda'
import type { AnyData, SessionApi } from '@sojourn/core'
import { contextOf } from '@sojourn/core/internal'
import express from 'express'
import fastify from 'fastify'
import { Hono } from 'hono'
import type Koa from 'koa'
import { session as onExpress } from 'sojourn/express'
import { session as onFastify } from 'sojourn/fastify'
import { session as onHono } from 'sojourn/hono'
import { session as onKoa } from 'sojourn/koa'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { change, describeAnswers } from '#support/adapters/answers.js'
import { Browser } from '#support/adapters/browser.js'
import { CONTRACT_OPTIONS, describeFramework } from '#support/adapters/contract.js'
import { type LambdaHandler, onLambda, serveLambda } from '#support/adapters/lambda.js'
import { specifierOf, withOldVersions } from '#support/adapters/old-versions.js'
import { regionOfTest } from '#support/adapters/session-app.js'
import { answer } from '#support/apps/routes.mjs'
import { EVERYTHING } from '#support/runs.js'

type Wrap = (app: AnyData) => LambdaHandler

const require = createRequire(import.meta.url)
const serverlessHttp: Wrap = require('serverless-http')
const serverlessExpress: Wrap = (app) => require('@codegenie/serverless-express')({ app })
const fastifyLambda: Wrap = (app) => require('@fastify/aws-lambda')(app, { parseCommaSeparatedQueryParams: false })

/** These routes answer at once, before the Lambda adapter looks at the response. */
const STATUSES = { '/redirect': 302, '/stream': 200, '/large': 413 }

const expressApp = (sessions: SessionApi) =>
  express()
    .set('env', 'test')
    .use(onExpress({ sessions, ...CONTRACT_OPTIONS }))
    .use(async (req, res) => {
      if (!(req.path in STATUSES)) return res.json(await answer(req.url, req.session))
      change(req.path, req.session)
      return req.path === '/stream' ? Readable.from(['one']).pipe(res) : res.redirect('/')
    })

/** Koa 4 fails behind both adapters, also without sessions. */
const OldKoa: typeof Koa = (await import(specifierOf(EVERYTHING ? 'koa-3' : 'koa'))).default

const koaApp = (sessions: SessionApi) =>
  Object.assign(new OldKoa(), { silent: true })
    .use(onKoa({ sessions, ...CONTRACT_OPTIONS }))
    .use(async (ctx) => {
      if (!(ctx.path in STATUSES)) return Object.assign(ctx, { body: await answer(ctx.url, ctx.session) })
      change(ctx.path, ctx.session)
      return ctx.path === '/stream' ? Object.assign(ctx, { body: Readable.from(['one']) }) : ctx.redirect('/')
    })

const fastifyApp = (sessions: SessionApi) =>
  fastify()
    .register(onFastify, { sessions, ...CONTRACT_OPTIONS })
    .all('/*', async ({ url, session }, reply) => {
      if (!(url in STATUSES)) return answer(url, session)
      change(url, session)
      return url === '/stream' ? Readable.from(['one']) : reply.redirect('/')
    })

const honoApp = (sessions: SessionApi) =>
  new Hono()
    .use(onHono({ sessions, ...CONTRACT_OPTIONS }))
    .all('*', async (c) => c.json(await answer(c.req.url, c.get('session'))))

for (const [name, createApp, wrap] of [
  ['Express behind serverless-http', expressApp, serverlessHttp],
  ['Express behind serverless-express', expressApp, serverlessExpress],
  ...withOldVersions(['Koa 3 behind serverless-http', koaApp, serverlessHttp]),
  ['Fastify behind @fastify/aws-lambda', fastifyApp, fastifyLambda],
] as const) {
  const start = onLambda((sessions) => wrap(createApp(sessions)))
  describeFramework(`${name}`, start)
  describeAnswers(`${name}`, start, STATUSES)
}
describeFramework(
  'Hono behind its Lambda adapter',
  onLambda((sessions) => handle(honoApp(sessions))),
)

/** Returns a function that requests the handler's page in one browser. */
const visitorOf = async (handler: LambdaHandler) => {
  const { url, stop } = await serveLambda(handler)
  onTestFinished(async () => void (await stop()))
  const browser = new Browser()
  return async () => (await browser.request('GET', url)).text()
}

describe.each([
  ['serverless-http', serverlessHttp],
  ['serverless-express', serverlessExpress],
])('behind %s', (_, wrap) => {
  it('a response that the adapter already awaits looks ended during its save', async () => {
    const flags: boolean[] = []
    const app = express().use(onExpress({ sessions: (await regionOfTest()).sessions }), async (req, res) => {
      await turn()
      change('/', req.session)
      flags.push(res.end('page').writableEnded)
    })
    expect([await (await visitorOf(wrap(app)))(), flags]).toEqual(['page', [true]])
  })

  it('behind a Lambda adapter, a region can ask whether the request has gone', async () => {
    const { sessions } = await regionOfTest()
    const open = vi.spyOn(sessions, 'open')
    const app = express().use(onExpress({ sessions }), (req, res) => res.end(req.session.id && 'page'))
    const visit = await visitorOf(wrap(app))
    expect([await visit(), await visit()]).toEqual(['page', 'page'])
    expect(contextOf(open.mock.lastCall![1]).isAborted!()).toBe(false)
  })
})

it.each<[string, Wrap]>([
  ['@fastify/aws-lambda', fastifyLambda],
  ['serverless-http', (app) => serverlessHttp(app.server)],
  ['serverless-express', (app) => serverlessExpress(app.routing)],
])("behind %s, a Fastify guard's raw answer arrives, and stops the request", async (_, wrap) => {
  const handler = vi.fn(() => 'secret')
  const app = fastify()
  await app.register(onFastify, { sessions: (await regionOfTest()).sessions })
  app.get('/', handler).addHook('onRequest', (request, reply, done) => {
    change('/', request.session)
    reply.raw.end('refused')
    done()
  })
  const lambda = wrap(app)
  await app.ready()
  expect([await (await visitorOf(lambda))(), handler.mock.calls.length]).toEqual(['refused', 0])
})
