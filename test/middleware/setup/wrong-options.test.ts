/** A mistake in the app's options or functions fails its requests with status 500, and never ends the process. */
import type { Server } from 'node:http'
import express from 'express'
import fastify from 'fastify'
import Koa from 'koa'
import { openRegion } from 'sojourn'
import { devicesRouter } from 'sojourn/devices'
import { session as forExpress } from 'sojourn/express'
import { session as forFastify, type MiddlewareOptions } from 'sojourn/fastify'
import { session as forKoa } from 'sojourn/koa'
import { describe, expect, it } from 'vitest'
import { serving } from '#support/adapters/answers.js'

const APPS: Record<string, (options: MiddlewareOptions) => Server | Promise<Server>> = {
  Express: (options) =>
    express()
      .use(forExpress(options), (req, res) => void res.json(Object.assign(req.session, { cart: ['tea'] })))
      .listen(0, '127.0.0.1'),
  Koa: (options) =>
    Object.assign(new Koa(), { silent: true })
      .use(forKoa(options))
      .use((ctx) => {
        ctx.body = Object.assign(ctx.session, { cart: ['tea'] })
      })
      .listen(0, '127.0.0.1'),
  async Fastify(options) {
    const app = fastify().register(forFastify, options)
    app.get('/', async (request) => Object.assign(request.session, { cart: ['tea'] }))
    await app.listen({ host: '127.0.0.1', port: 0 })
    return app.server
  },
}

describe.each(Object.entries(APPS))('mistakes of an app under %s', (_, start) => {
  const statusesWith = async (options: MiddlewareOptions) => {
    const { url, stop } = await serving(await start(options))
    const statuses = [(await fetch(url)).status, (await fetch(url)).status]
    await stop()
    return statuses
  }

  it.each([
    ['throws', (session: { user: { id: string } }) => session.user.id],
    ['is async', async () => 'ada'],
  ])('a subject that %s fails the request, and the app serves on', async (_, subject) => {
    await using sessions = await openRegion({ region: 'eu', location: ':memory:', secret: 's'.repeat(32) })
    expect(await statusesWith({ sessions, subject: subject as never })).toEqual([500, 500])
  })

  it('a region with a wrong option fails the request as a fault of the server', async () => {
    expect(await statusesWith({ sessions: () => openRegion({ region: '', location: ':memory:' }) })).toEqual([500, 500])
  })
})

it("a wrong option of the plugin rejects Fastify's register", async () => {
  await expect(
    fastify()
      .register(forFastify, { sessions: 1 as never })
      .ready(),
  ).rejects.toThrow('sessions is 1')
})

it("a handler for another framework's way of mounting names the right one", async () => {
  await using sessions = await openRegion({ region: 'eu', location: ':memory:' })
  const callAsKoa = (handler: unknown) => () => (handler as (...args: unknown[]) => void)({}, () => {})
  expect(callAsKoa(forExpress({ sessions }))).toThrow('sojourn/koa')
  expect(callAsKoa(devicesRouter({ sessions }))).toThrow('devicesHandler')
  expect(callAsKoa(forFastify)).toThrow('app.register(session, options)')
})
