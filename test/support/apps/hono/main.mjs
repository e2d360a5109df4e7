/** A Hono app for the contract of frameworks, with the sessions of a test. */
import { serve } from '@hono/node-server'
import { Hono } from 'hono'
import { connect } from 'sojourn'
import { session } from 'sojourn/hono'
import { onDropped, respondTo } from './routes.mjs'

const options = {
  sessions: () => connect({ url: process.env.SOJOURN_URL }),
  subject: (data) => data.user,
  counters: ['/views'],
  merge: ['/fields'],
  cookie: { url: 'http://localhost', keys: ['signs the cookies of the tests, at length'] },
  onDropped,
}
const app = new Hono().use(session(options)).all('*', (c) => respondTo(c.req.url, c.var.session))
serve({ fetch: app.fetch, hostname: process.env.HOST, port: Number(process.env.PORT) })
