/** A Hono app for production, which test/support/adapters/restart.ts restarts under load. */
import cluster from 'node:cluster'
import net from 'node:net'
import { serve } from '@hono/node-server'
import { Hono } from 'hono'
import { register } from 'prom-client'
import { openRegion } from 'sojourn'
import { session } from 'sojourn/hono'
import { registerMetrics } from 'sojourn/metrics'

const { APP_URL, PORT, DATABASE_URL, SOJOURN_SECRET, HOST } = process.env

const sessions = await openRegion({
  region: 'eu',
  location: DATABASE_URL,
  secret: SOJOURN_SECRET,
  processes: { host: HOST },
})
registerMetrics(sessions, register)

const app = new Hono()
app.get('/health', (c) => c.body(null, sessions.health().isHealthy ? 200 : 503))
app.get('/metrics', async (c) => c.body(await register.metrics(), 200, { 'content-type': register.contentType }))
app.use(session({ sessions, cookie: { url: APP_URL }, signed: true }))

app.get('/', (c) =>
  c.html(`<p>${c.var.session.tea ?? 0} × Tea</p><form method="post" action="/tea"><button>Add Tea</button></form>`),
)
app.post('/tea', (c) => {
  c.var.session.tea = (c.var.session.tea ?? 0) + 1
  return c.body(null)
})

const server = serve({ fetch: app.fetch, port: Number(PORT), hostname: HOST }, ({ port }) =>
  console.log(`eu http://localhost:${port}`),
)

const stop = () => {
  // Other processes take the sessions over now, even if an open stream keeps this one from closing.
  sessions.drain()
  // Proxies keep using their connections until a response closes them.
  server.prependListener('request', (_request, response) => response.setHeader('connection', 'close'))
  // On Node.js 26, server.close() also drops connections whose first request is on its way. Give those a second.
  setTimeout(() => server.closeIdleConnections(), 1000).unref()
  net.Server.prototype.close.call(server, async () => {
    await sessions.close()
    cluster.worker?.disconnect() // process.exit() could lose a request
  })
}
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, stop)
