const express = require('express')
const { openRegion } = require('sojourn')
const { session } = require('sojourn/express')

const app = express()
const location = process.env.NODE_ENV === 'test' ? ':memory:' : './data/eu'
app.use(session({ sessions: () => openRegion({ region: 'eu', location }), cookie: { url: 'http://localhost:3000' } }))
app.get('/', (req, res) => {
  req.session.views = (req.session.views ?? 0) + 1
  res.json({ views: req.session.views })
})
app.get('/cart', (req, res) => {
  req.session.cart ??= []
  res.json({ isOfThisRealm: req.session.cart.map === Array.prototype.map })
})

module.exports = app
