/**
 * A cart that keeps the edits of overlapping requests without a lock. It has the products as keys, declares their
 * quantities as counters, and stores no total. Mount it with `app.use(session({ sessions, ...options }), router)`.
 *
 * If a request replaces or removes a line that another one changes, the process warns of a lost edit. For this cart,
 * that is intended.
 */
import express from 'express'

// Your catalog, with prices in cents.
const prices = new Map(Object.entries({ tea: 450, jam: 320 }))

export const options = { counters: ['/cart/*/quantity'] }
export const router = express.Router().use(express.json())

router.param('sku', (_req, res, next, sku) => (prices.has(sku) ? next() : res.sendStatus(404)))

// Add one. An increment adds up with those of other requests. Give a new line only fields on which all requests agree:
// if two lines differ in a field such as `addedAt`, one wins whole, and a double click counts once.
router.post('/cart/:sku', (req, res) => {
  req.session.cart ??= {}
  req.session.cart[req.params.sku] ??= { quantity: 0 }
  req.session.cart[req.params.sku].quantity++
  res.sendStatus(204)
})

// Set a quantity. A new line replaces the old one, with its counter. `line.quantity = 1` would save a difference, which
// counts twice if two such requests overlap. So would this assignment, if the cart were in `merge`. The line must
// exist, because the quantities of new lines add up.
router.put('/cart/:sku', (req, res) => {
  const quantity = req.body?.quantity
  if (!Number.isInteger(quantity) || quantity < 1 || quantity > 999) return res.sendStatus(400)
  const line = req.session.cart?.[req.params.sku]
  if (!line) return res.sendStatus(404)
  req.session.cart[req.params.sku] = { ...line, quantity }
  res.sendStatus(204)
})

// Remove a product.
router.delete('/cart/:sku', (req, res) => {
  delete req.session.cart?.[req.params.sku]
  res.sendStatus(204)
})

// Empty the cart.
router.delete('/cart', (req, res) => {
  delete req.session.cart
  res.sendStatus(204)
})

// Show the cart with its total.
router.get('/cart', (req, res) => {
  const lines = Object.entries(req.session.cart ?? {}).map(([sku, { quantity }]) => ({ sku, quantity }))
  const total = lines.reduce((sum, { sku, quantity }) => sum + prices.get(sku) * quantity, 0)
  res.json({ lines, total })
})
