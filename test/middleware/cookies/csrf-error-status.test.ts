/** An app that does not catch the error of `checkCsrf` answers with status 403. The manual's example covers Express. */
import fastify from 'fastify'
import { Hono } from 'hono'
import Koa from 'koa'
import type { MiddlewareOptions } from 'sojourn'
import { session as forFastify } from 'sojourn/fastify'
import { sessionHandler } from 'sojourn/fetch'
import { session as forHono } from 'sojourn/hono'
import { checkCsrf } from 'sojourn/identity'
import { session as forKoa } from 'sojourn/koa'
import { expect, it, onTestFinished } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { regionOfTest } from '#support/adapters/session-app.js'

const check = (session: Parameters<typeof checkCsrf>[1]): Response => {
  checkCsrf('a'.repeat(64), session, { keys: ['k'.repeat(32)] })
  return new Response()
}

const STATUS_IN: Record<string, (options: MiddlewareOptions) => Promise<number>> = {
  async Fastify(options) {
    await using app = fastify().register(forFastify, options)
    return (await app.get('/', async (request) => check(request.session as never)).inject('/')).statusCode
  },
  async Koa(options) {
    const app = Object.assign(new Koa(), { silent: true }).use(forKoa(options))
    const { url, stop } = await serving(app.use((ctx) => check(ctx.session)).listen(0, '127.0.0.1'))
    onTestFinished(async () => void (await stop()))
    return (await fetch(url)).status
  },
  async Hono(options) {
    const app = new Hono().use(forHono(options)).get('/', (c) => check(c.var.session))
    return (await app.request('/')).status
  },
  async 'a Fetch handler'(options) {
    const response = await sessionHandler(options, (_request, session) => check(session))(
      new Request('https://shop.test'),
    )
    expect(await response.text()).toContain('no valid CSRF token')
    return response.status
  },
}

it.each(Object.entries(STATUS_IN))('the token of an ended session gets 403 in %s', async (_, statusIn) => {
  const { sessions } = await regionOfTest()
  expect(await statusIn({ sessions })).toBe(403)
})
