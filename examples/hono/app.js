/** A Hono app in one region. */
import cluster from 'node:cluster'
import net from 'node:net'
import { serve } from '@hono/node-server'
import { Hono } from 'hono'
import { register } from 'prom-client'
import { openRegion } from 'sojourn'
import { session } from 'sojourn/hono'
import { registerMetrics } from 'sojourn/metrics'

// The address in the browser. For any but localhost, the cookie needs HTTPS.
const { APP_URL = 'http://localhost:3000', PORT = 3000 } = process.env
// In production, set these, too. A `postgres://` address needs the package pg.
const { DATABASE_URL = './data/eu', SOJOURN_SECRET, HOST } = process.env

// Requests at the same time keep each other's items, even the first ones, and their quantities and views add up.
const merging = { merge: ['/cart'], counters: ['/cart/*/quantity', '/views'] }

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
app.use(session({ sessions, ...merging, cookie: { url: APP_URL }, signed: SOJOURN_SECRET !== undefined }))

app.get('/', (c) => {
  const { session } = c.var
  session.views = (session.views ?? 0) + 1
  return c.json({ cart: session.cart ?? [], views: session.views })
})
app.post('/cart/:item', (c) => {
  const { session } = c.var
  const item = c.req.param('item')
  session.cart ??= []
  const line = session.cart.find((line) => line.item === item)
  if (line) line.quantity += 1
  else session.cart.push({ item, quantity: 1 })
  return c.json(session)
})
app.post('/logout', async (c) => {
  await c.var.session.destroy()
  return c.json({})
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
