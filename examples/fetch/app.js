/** A function from Request to Response in one region. Bun.serve and Deno.serve take the same function. */
import cluster from 'node:cluster'
import { serve } from '@hono/node-server'
import { openRegion } from 'sojourn'
import { sessionHandler } from 'sojourn/fetch'

// The address in the browser. For any but localhost, the cookie needs HTTPS.
const { APP_URL = 'http://localhost:3000', PORT = 3000 } = process.env

const sessions = await openRegion({ region: 'eu', location: './data/eu' })
const options = { sessions, counters: ['/views'], cookie: { url: APP_URL } }

const fetch = sessionHandler(options, async (request, session) => {
  const [, action, item] = new URL(request.url).pathname.split('/')
  if (request.method === 'GET' && action === '') session.views = (session.views ?? 0) + 1
  else if (request.method === 'POST' && action === 'logout') await session.destroy()
  else if (request.method === 'POST' && action === 'cart' && item) {
    // Change the cart in place: a new one would lose the items that other requests add at the same time.
    session.cart ??= {}
    session.cart[item] = 1
  } else return new Response(null, { status: 404 })
  return Response.json({ cart: session.cart ?? {}, views: session.views })
})

const server = serve({ fetch, port: Number(PORT) }, ({ port }) => console.log(`eu http://localhost:${port}`))

const stop = () => {
  // Proxies keep using their connections until a response closes them.
  server.prependListener('request', (_request, response) => response.setHeader('connection', 'close'))
  server.close(() => sessions.close().then(() => cluster.worker?.disconnect())) // process.exit() could lose a request
}
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, stop)
