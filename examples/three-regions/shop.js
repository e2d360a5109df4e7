/** The shop of one region. */
import { fileURLToPath } from 'node:url'
import express from 'express'
import { devicesRouter } from 'sojourn/devices'
import { session } from 'sojourn/express'
import { isProduct } from './catalog.js'
import { renderShop, showError } from './page.js'

/** @param urls the addresses of all shops, by region */
export const createShop = (sessions, urls) => {
  const app = express()
  app.use(express.static(fileURLToPath(new URL('public', import.meta.url))))
  app.use(
    session({
      sessions,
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
    res.send(renderShop(req.session, sessions.region, urls))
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
  return app
}
