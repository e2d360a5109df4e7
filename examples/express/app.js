/** A shop on Express, in one region. */
import cluster from 'node:cluster'
import net from 'node:net'
import { fileURLToPath } from 'node:url'
import express from 'express'
import { openRegion } from 'sojourn'
import { devicesRouter } from 'sojourn/devices'
import { session } from 'sojourn/express'
import { isProduct } from './catalog.js'
import { renderShop, showError } from './page.js'

// The address in the browser. For any but localhost, the cookie needs HTTPS.
const { APP_URL = 'http://localhost:3000', PORT = 3000 } = process.env
const location = process.env.SOJOURN_LOCATION ?? './data/eu' // In production, an absolute path.

const sessions = await openRegion({ region: 'eu', location, secret: process.env.SOJOURN_SECRET })

const app = express()
app.use(express.static(fileURLToPath(new URL('public', import.meta.url))))
app.use(
  session({
    sessions,
    cookie: { url: APP_URL },
    subject: (session) => session.user,
    // Overlapping requests keep each other's products, and their quantities add up.
    merge: ['/cart'],
    counters: ['/cart/*'],
    cacheControl: 'private, no-store', // so that the Back button shows no account after a logout
  }),
)

app.get('/', (req, res) => {
  // Start a visitor's session with the page. Otherwise, the first clicks in two tabs would each start one.
  req.session.cart ??= {}
  res.send(renderShop(req.session))
})

app.param('product', (_req, res, next, id) => (isProduct(id) ? next() : res.sendStatus(404)))

app.post('/cart/:product', ({ session, params: { product } }, res) => {
  session.cart ??= {}
  session.cart[product] = (session.cart[product] ?? 0) + 1
  res.redirect(303, '/')
})

app.post('/cart/:product/remove', ({ session, params: { product } }, res) => {
  delete session.cart?.[product]
  res.redirect(303, '/')
})

app.post('/login', express.urlencoded(), async (req, res) => {
  const user = typeof req.body?.user === 'string' ? req.body.user.trim() : ''
  if (user === '' || user.length > 40) return res.status(400).send('Enter a name of up to 40 characters.')
  // Check the password here: this shop believes everybody.

  // A visitor keeps the cart, but a second user must not get that of the first.
  if (req.session.user && req.session.user !== user) await req.session.regenerate()
  req.session.user = user
  res.redirect(303, '/')
})

app.post('/logout', async (req, res) => {
  await req.session.destroy()
  res.redirect(303, '/')
})

app.use('/devices', devicesRouter({ sessions }))
app.use(showError)

const server = app.listen(PORT)
server.once('listening', () => console.log(`eu http://localhost:${server.address().port}`))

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
