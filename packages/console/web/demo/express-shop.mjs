import express from 'express'
import { openRegion } from 'sojourn'
import { session } from 'sojourn/express'

const sessions = await openRegion({ region: 'eu', location: './data/eu', secret: process.env.SOJOURN_SECRET })

const app = express()
app.use(session({ sessions, subject: (session) => session.user, merge: ['/cart'] }))
app.post('/cart/:item', (req, res) => {
  req.session.cart ??= []
  req.session.cart.push(req.params.item)
  res.json(req.session.cart)
})
app.post('/logout', async (req, res) => {
  await req.session.destroy()
  res.end()
})
app.listen(3000)
