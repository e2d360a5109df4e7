/** Runs the app with the sessions of a test, on Fastify if its adapter is installed, and otherwise on Express. */
import { connect } from 'sojourn'
import { createApp } from './app.mjs'
import { answer } from './routes.mjs'

const fastify = await import('@nestjs/platform-fastify').catch(() => undefined)
const options = {
  sessions: () => connect({ url: process.env.SOJOURN_URL, token: 'any' }),
  subject: (session) => session.user,
  counters: ['/views'],
  merge: ['/fields'],
  cookie: { url: 'http://localhost', keys: ['signs the cookies of the tests, at length'] },
}
const app = await createApp(answer, options, fastify && new fastify.FastifyAdapter())
await app.listen(process.env.PORT, process.env.HOST)
