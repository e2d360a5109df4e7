/** A shop with express-session, whose sessions are in the server of its region. Other apps can share them. */
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import express from 'express'
import session from 'express-session'
import { connect, SojournStore } from 'sojourn'
import { devicesRouter } from 'sojourn/devices'
import { checkOrigin } from 'sojourn/identity'
import { isProduct } from './catalog.js'
import { renderShop, showError } from './page.js'

const { SOJOURN_URL = 'ws://127.0.0.1:7401', SOJOURN_TOKEN, COOKIE_SECRET, NODE_ENV } = process.env
const isProduction = NODE_ENV === 'production'

// List the nearest server first, and then that of the next region.
const sessions = await connect({ urls: [SOJOURN_URL], token: SOJOURN_TOKEN })
const store = new SojournStore({
  sessions,
  subject: (session) => session.user,
  // Overlapping requests keep each other's products, and their quantities add up.
  merge: ['/cart'],
  counters: ['/cart/*'],
})

const app = express()
// A proxy in front terminates TLS. Without this line, express-session does not send secure cookies.
if (isProduction) app.set('trust proxy', 1)
app.use(express.static(fileURLToPath(new URL('public', import.meta.url))))
app.use(
  session({
    store,
    secret: COOKIE_SECRET,
    resave: false,
    saveUninitialized: false,
    rolling: true, // every request renews the cookie, even one that only reads
    cookie: { maxAge: 30 * 60_000, secure: isProduction, sameSite: 'lax' },
  }),
)

// express-session does not check where a form comes from. Only the shop's own pages may post.
app.use((req, _res, next) => {
  checkOrigin(req, { withoutOrigin: 'allow' })
  next()
})

/** Calls a method of the session, and waits for it. express-session would otherwise respond while it still saves. */
const call = ({ session }, method) => promisify(session[method]).call(session)

app.get('/', async (req, res) => {
  // Start a visitor's session with the page. Otherwise, the first clicks in two tabs would each start one.
  if (!req.session.cart) {
    req.session.cart = {}
    await call(req, 'save')
  }
  res.set('cache-control', 'private, no-store') // so that the Back button shows no account after a logout
  res.send(renderShop(req.session))
})

app.param('product', (_req, res, next, id) => (isProduct(id) ? next() : res.sendStatus(404)))

app.post('/cart/:product', async (req, res) => {
  const { product } = req.params
  req.session.cart ??= {}
  req.session.cart[product] = (req.session.cart[product] ?? 0) + 1
  await call(req, 'save')
  res.redirect(303, '/')
})

app.post('/cart/:product/remove', async (req, res) => {
  delete req.session.cart?.[req.params.product]
  await call(req, 'save')
  res.redirect(303, '/')
})

app.post('/login', express.urlencoded(), async (req, res) => {
  const user = typeof req.body?.user === 'string' ? req.body.user.trim() : ''
  if (user === '' || user.length > 40) return res.status(400).send('Enter a name of up to 40 characters.')
  // Check the password here: this shop believes everybody.

  // A visitor keeps the cart, but a second user must not get that of the first.
  if (req.session.user && req.session.user !== user) await call(req, 'regenerate')
  req.session.user = user // the login: with `subject`, the session gets a new id
  await call(req, 'save')
  res.redirect(303, '/')
})

app.post('/logout', async (req, res) => {
  await call(req, 'destroy')
  res.clearCookie('connect.sid').redirect(303, '/')
})

app.use('/devices', devicesRouter({ sessions }))
app.use(showError)

const server = app.listen(process.env.PORT ?? 3000, (error) => {
  if (error) throw error
  console.log(`eu http://localhost:${server.address().port}`)
})

const stop = () => {
  // Proxies keep using their connections until a response closes them.
  server.prependListener('request', (_request, response) => response.setHeader('connection', 'close'))
  server.close(() => sessions.close())
}
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, stop)
