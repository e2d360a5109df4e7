/** A Koa app in one region. */
import cluster from 'node:cluster'
import net from 'node:net'
import Koa from 'koa'
import { openRegion } from 'sojourn'
import { session } from 'sojourn/koa'

// The address in the browser. For any but localhost, the cookie needs HTTPS.
const { APP_URL = 'http://localhost:3000', PORT = 3000 } = process.env

// Requests at the same time keep each other's items, even the first ones, and their quantities and views add up.
const merging = { merge: ['/cart'], counters: ['/cart/*/quantity', '/views'] }

const sessions = await openRegion({ region: 'eu', location: './data/eu' })
const app = new Koa()
app.use(session({ sessions, ...merging, cookie: { url: APP_URL } }))

app.use(async (ctx) => {
  const { session, method, path } = ctx
  const [, item] = path.match(/^\/cart\/(\w+)$/) ?? []
  if (method === 'POST' && path === '/logout') await session.destroy()
  else if (method === 'POST' && item) {
    session.cart ??= []
    const line = session.cart.find((line) => line.item === item)
    if (line) line.quantity += 1
    else session.cart.push({ item, quantity: 1 })
  } else session.views = (session.views ?? 0) + 1
  const { cart = [], views } = ctx.session
  ctx.body = { cart, views }
})

const server = app.listen(PORT, () => console.log(`eu http://localhost:${server.address().port}`))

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
