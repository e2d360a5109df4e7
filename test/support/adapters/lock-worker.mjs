// A worker of a shop with express-session, run from the build. It reports its port, and each request that hangs.

import { SojournStore } from '@sojourn/middleware/express'
import { openRegion } from '@sojourn/region'
import express from 'express'
import session from 'express-session'

// The first worker stays the owner, because there is no keeper.
const processes = { timeout: '60s', standby: false }
const sessions = await openRegion({ region: 'eu', location: process.argv[2], processes })
const store = new SojournStore({ sessions })
const middleware = session({ store, secret: 'a secret', resave: false, saveUninitialized: false })
const app = express()
app.get('/locks', (_req, res) => res.json(sessions.status().shards[0].replica?.turns ?? null))
app.use(store.lock(middleware, { timeout: '2m' }))
app.get('/add/:item/:price', async (req, res) => {
  const cart = { ...req.session.cart, [req.params.item]: Number(req.params.price) }
  if (req.query.held) await new Promise((resolve) => process.once('message', resolve).send('held'))
  req.session.cart = cart
  req.session.total = Object.values(cart).reduce((sum, price) => sum + price)
  res.json({ items: Object.keys(cart).sort().join(), total: req.session.total })
})
const server = app.listen(0, '127.0.0.1', () => process.send(server.address().port))
process.on('disconnect', () => process.exit())
