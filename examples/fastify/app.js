/** A Fastify app in one region. */
import cluster from 'node:cluster'
import fastify from 'fastify'
import { openRegion } from 'sojourn'
import { session } from 'sojourn/fastify'

// The address in the browser. For any but localhost, the cookie needs HTTPS.
const { APP_URL = 'http://localhost:3000', PORT = 3000 } = process.env

// Requests at the same time keep each other's items, even the first ones, and their quantities and views add up.
const merging = { merge: ['/cart'], counters: ['/cart/*/quantity', '/views'] }

const sessions = await openRegion({ region: 'eu', location: './data/eu' })
const app = fastify({ return503OnClosing: false }) // a worker that stops still answers
await app.register(session, { sessions, ...merging, cookie: { url: APP_URL } })

app.get('/', async ({ session }) => {
  session.views = (session.views ?? 0) + 1
  return { cart: session.cart ?? [], views: session.views }
})

app.post('/cart/:item', async ({ session, params }) => {
  const { item } = params
  session.cart ??= []
  const line = session.cart.find((line) => line.item === item)
  if (line) line.quantity += 1
  else session.cart.push({ item, quantity: 1 })
  return { cart: session.cart }
})

app.post('/logout', async ({ session }) => {
  await session.destroy()
  return {}
})

app.addHook('onClose', () => sessions.close())
// Fastify's default, localhost, cannot be reached from outside a container.
await app.listen({ port: Number(PORT), host: '0.0.0.0' })
console.log(`eu http://localhost:${app.server.address().port}`)

const stop = async () => {
  // Otherwise, a connection that is busy now can keep the app alive for 72 seconds.
  setInterval(() => app.server.closeIdleConnections(), 1000).unref()
  await app.close()
  // Workers of node:cluster and PM2 do not end by themselves.
  cluster.worker?.disconnect()
}
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, stop)
