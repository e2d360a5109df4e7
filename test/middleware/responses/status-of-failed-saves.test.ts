/** The status and the report of a save that is refused. */
import { createServer } from 'node:http'
import type { AnyData } from '@sojourn/core'
import fastify from 'fastify'
import { createApp, eventHandler, toNodeListener } from 'h3'
import Koa from 'koa'
import { session as onFastify } from 'sojourn/fastify'
import { sessionHandler } from 'sojourn/fetch'
import { session as onKoa } from 'sojourn/koa'
import { session as onNuxt } from 'sojourn/nuxt'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { Browser } from '#support/adapters/browser.js'
import { CONTRACT_OPTIONS } from '#support/adapters/contract.js'
import { set } from '#support/adapters/outcome.js'
import { regionOfTest, sessionApp } from '#support/adapters/session-app.js'

const TOO_LARGE = 'x'.repeat(530_000)

describe('the status of a refused save', () => {
  const region = { session: { maxPerSubject: 1, atLimit: 'refuse' } } as const
  const REFUSED: [string, object, number][] = [
    ['SUBJECT_LIMIT', { user: 'ada' }, 409],
    ['SESSION_TOO_LARGE', { large: TOO_LARGE }, 413],
  ]

  it.each(REFUSED)('a call of save() that fails with %s gives Express its status', async (_, fields, status) => {
    const { url, sessions } = await sessionApp({ '/save': ({ session }) => set(fields)(session).save() }, { region })
    await sessions.create({}, { subject: 'ada' })
    expect((await new Browser().request('GET', `${url}/save`)).status).toBe(status)
  })

  it.each(REFUSED)('a Fetch handler rejects with %s and its status', async (code, fields, status) => {
    const { sessions } = await regionOfTest(region)
    await sessions.create({}, { subject: 'ada' })
    const handler = sessionHandler({ sessions, ...CONTRACT_OPTIONS }, (_, session) => {
      set(fields)(session)
      return new Response()
    })
    await expect(handler(new Request('http://localhost'))).rejects.toMatchObject({ code, status })
  })
})

describe('failed saves behind status 500', () => {
  const fail = (session: AnyData, response: AnyData) => {
    session.large = TOO_LARGE
    response.writeHead(500).end('the fault of the app')
  }
  type Start = (options: AnyData, report: (error: unknown) => void) => Promise<AnyData> | AnyData

  it.each<[string, Start]>([
    [
      'Koa',
      (options, report) =>
        new Koa()
          .use(onKoa(options))
          .use((ctx) => fail(ctx.session, Object.assign(ctx, { respond: false }).res))
          .on('error', report)
          .callback(),
    ],
    [
      'Fastify',
      async (options, report) => {
        const app = fastify().register(onFastify, options)
        await app
          .get('/', (request, reply) => {
            request.log = { ...request.log, error: report }
            fail(request.session, reply.hijack().raw)
          })
          .ready()
        return app.routing
      },
    ],
    [
      'Nitro',
      (options, report) => {
        const logged = vi.spyOn(console, 'error').mockImplementation(report)
        onTestFinished(() => logged.mockRestore())
        const handler = eventHandler(({ context, node }) => fail(context.session, node.res))
        return toNodeListener(createApp().use([eventHandler(onNuxt(options)), handler]))
      },
    ],
  ])('%s reports a failed save even if the app already responds with status 500', async (_, start) => {
    const report = vi.fn()
    const listener = await start({ sessions: (await regionOfTest()).sessions, ...CONTRACT_OPTIONS }, report)
    const { url, stop } = await serving(createServer(listener).listen(0, '127.0.0.1'))
    onTestFinished(async () => void (await stop()))
    expect(await (await fetch(url)).text()).toBe('the fault of the app')
    expect(report.mock.calls.map(([error]) => error.code)).toEqual(['SESSION_TOO_LARGE'])
  })
})
