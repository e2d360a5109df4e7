/** h3, which answers the requests of Nuxt and Nitro. */
import { createServer } from 'node:http'
import { Readable } from 'node:stream'
import { createApp, createError, eventHandler, type H3Event, sendRedirect, toNodeListener } from 'h3'
import { session } from 'sojourn/nuxt'
import { afterAll, beforeAll, vi } from 'vitest'
import { change, describeAnswers, serving } from '#support/adapters/answers.js'
import { CONTRACT_OPTIONS, describeFramework, type StartApp } from '#support/adapters/contract.js'
import { overHttp2 } from '#support/adapters/http2.js'
import { answer } from '#support/apps/routes.mjs'

const ANSWERS: Record<string, (event: H3Event) => unknown> = {
  '/redirect': (event) => sendRedirect(event, '/'),
  '/stream': () => Readable.from(['one', 'two']),
  '/response': () => new Response('three', { status: 203 }),
  '/nothing': () => null,
  '/throw': () => createError({ status: 409 }),
  '/large': () => 'four',
}

const underH3: StartApp = async (sessions) => {
  const app = createApp()
  app.use(eventHandler(session({ sessions, ...CONTRACT_OPTIONS })))
  app.use(
    eventHandler((event) => {
      const { session } = event.context
      const special = ANSWERS[event.path]
      if (special === undefined) return answer(event.path, session)
      change(event.path, session)
      return special(event)
    }),
  )
  return serving(createServer(toNodeListener(app)).listen(0, '127.0.0.1'))
}

// Failed requests are logged.
beforeAll(() => void vi.spyOn(console, 'error').mockImplementation(() => {}))
afterAll(() => vi.restoreAllMocks())

for (const [name, start] of [
  ['h3 1', underH3],
  ['h3 1 over HTTP/2', overHttp2(underH3)],
] as const) {
  describeFramework(name, start)
  describeAnswers(name, start, {
    '/redirect': 302,
    '/stream': 200,
    '/response': 203,
    '/nothing': 204,
    '/throw': 409,
    '/large': 413,
  })
}
