/** An app of h3 2 for the contract of frameworks. Its requests have no Node.js objects, as in a serverless function. */
import { H3, HTTPError } from 'h3'
import { connect } from 'sojourn'
import { session } from 'sojourn/nuxt'
import { serve } from 'srvx'
import { answer, isEnding, onDropped, respondTo } from './routes.mjs'

const options = {
  sessions: () => connect({ url: process.env.SOJOURN_URL }),
  subject: (data) => data.user,
  counters: ['/views'],
  merge: ['/fields'],
  cookie: { url: 'http://localhost', keys: ['signs the cookies of the tests, at length'] },
  onDropped,
}
const refusal = () => {
  throw new HTTPError({ status: 403 })
}
const app = new H3({ silent: true })
  .use(session(options))
  .all('/**', ({ req: { url }, context }) => (isEnding(url) ? respondTo : answer)(url, context.session, { refusal }))
serve({
  hostname: process.env.HOST,
  port: process.env.PORT,
  fetch: ({ url, method, headers }) => app.fetch(new Request(url, { method, headers })),
})
