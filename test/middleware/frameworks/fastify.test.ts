/** The adapter contract for Fastify. */
import { Readable } from 'node:stream'
import type { FastifyInstance, FastifyReply } from 'fastify'
import { session } from 'sojourn/fastify'
import { expect, it, onTestFinished } from 'vitest'
import { change, describeAnswers, serving } from '#support/adapters/answers.js'
import { CONTRACT_OPTIONS, describeFramework, type StartApp } from '#support/adapters/contract.js'
import { overHttp2 } from '#support/adapters/http2.js'
import { specifierOf, withOldVersions } from '#support/adapters/old-versions.js'
import { regionOfTest } from '#support/adapters/session-app.js'
import { answer } from '#support/apps/routes.mjs'

const ANSWERS: Record<string, (reply: FastifyReply) => unknown> = {
  '/redirect': (reply) => reply.redirect('/'),
  '/stream': () => Readable.from(['one', 'two']),
  '/throw': () => {
    throw Object.assign(new Error('taken'), { statusCode: 409 })
  },
  '/hijack': (reply) => {
    reply.hijack()
    reply.raw.writeHead(203).end('three')
  },
  '/large': () => 'never sent',
  '/large-hijack': (reply) => {
    reply.hijack()
    reply.raw.end('never sent')
  },
}

const underFastify =
  (module: string): StartApp =>
  async (sessions) => {
    const { default: fastify } = await import(specifierOf(module))
    const app: FastifyInstance = fastify()
    await app.register(session, { sessions, ...CONTRACT_OPTIONS })
    for (const [path, special] of Object.entries(ANSWERS))
      app.get(path, async (request, reply) => {
        change(path, request.session)
        return special(reply)
      })
    app.all('/*', async ({ url, session }) => answer(url, session))
    await app.listen({ port: 0, host: '127.0.0.1' })
    return serving(app.server)
  }

for (const [name, start] of [
  ...withOldVersions(['Fastify 4', underFastify('fastify-4')], ['Fastify 6', underFastify('fastify-6')]),
  ['Fastify 5', underFastify('fastify')],
  ['Fastify 5 over HTTP/2', overHttp2(underFastify('fastify'))],
] as const) {
  describeFramework(name, start)
  describeAnswers(name, start, {
    '/redirect': 302,
    '/stream': 200,
    '/throw': 409,
    '/hijack': 203,
    '/large': 413,
    '/large-hijack': 413,
  })
}

it('an invalid header in a reply that waits for its save fails only that request', async () => {
  const app = (await import('fastify')).default()
  onTestFinished(() => app.close())
  await app.register(session, { sessions: (await regionOfTest()).sessions })
  app.get('/', async (request, reply) => {
    change('/redirect', request.session)
    return reply.redirect('/日本')
  })
  expect((await fetch(await app.listen({ port: 0, host: '127.0.0.1' }))).status).toBe(500)
})
