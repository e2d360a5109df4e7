/** Three regions in one process, for a first look. Each has a store, an Express app, and links to the other two. */
import { randomBytes } from 'node:crypto'
import express from 'express'
import session from 'express-session'
import { openRegion, SojournStore } from 'sojourn'

const REGIONS = ['eu', 'us', 'ap']
// On separate machines, give all regions the same secrets.
const linkSecret = randomBytes(32).toString('hex')
const cookieSecret = randomBytes(32).toString('hex')

const regions = await Promise.all(
  REGIONS.map((region) =>
    openRegion({ region, location: `./data/${region}`, listen: { port: 0 }, secret: linkSecret }),
  ),
)
for (const sessions of regions)
  for (const { region, address } of regions)
    if (region !== sessions.region) sessions.addPeer(region, `ws://127.0.0.1:${address.port}`)

// Requests at the same time keep each other's items, even the first ones, and their quantities and views add up.
const merging = { merge: ['/cart'], counters: ['/cart/*/quantity', '/views'] }

const shop = (sessions) => {
  const app = express()
  const store = new SojournStore({ sessions, ...merging })
  app.use(session({ store, secret: cookieSecret, resave: false, saveUninitialized: false }))
  app.get('/', (req, res) => {
    req.session.views = (req.session.views ?? 0) + 1
    res.json({ region: sessions.region, cart: req.session.cart ?? [], views: req.session.views })
  })
  app.post('/cart/:item', (req, res) => {
    const { item } = req.params
    req.session.cart ??= []
    const line = req.session.cart.find((line) => line.item === item)
    if (line) line.quantity += 1
    else req.session.cart.push({ item, quantity: 1 })
    res.json({ region: sessions.region, cart: req.session.cart })
  })
  app.post('/logout', (req, res, next) => {
    req.session.destroy((error) => (error ? next(error) : res.json({ region: sessions.region })))
  })
  return app
}

const firstPort = Number(process.env.PORT ?? 3001)
const servers = regions.map((sessions, index) => {
  const server = shop(sessions).listen(firstPort && firstPort + index, (error) => {
    if (error) throw error
    console.log(`${sessions.region} http://localhost:${server.address().port}`)
  })
  return server
})

const stop = async () => {
  for (const sessions of regions) sessions.drain()
  // Proxies keep using their connections until a response closes them.
  for (const server of servers)
    server.prependListener('request', (_request, response) => response.setHeader('connection', 'close'))
  // Finish pending requests first, then close the regions.
  await Promise.all(servers.map((server) => new Promise((closed) => server.close(closed))))
  for (const sessions of regions) await sessions.close()
}
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, stop)
