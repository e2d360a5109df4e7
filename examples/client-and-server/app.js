/** An Express app that shares its sessions with other apps, through the server of its region. */
import { randomBytes } from 'node:crypto'
import express from 'express'
import session from 'express-session'
import { connect, SojournStore } from 'sojourn'

const isProduction = process.env.NODE_ENV === 'production'

/** Without the variable, a random secret lets you try the app. It is valid until the process ends. */
const secretOf = (name) => {
  const secret = process.env[name]
  if (!secret && isProduction) throw new Error(`Set ${name} to 32 random characters or more, the same in all regions`)
  return secret || randomBytes(32).toString('hex')
}

const sessions = await connect({
  urls: [process.env.SOJOURN_URL ?? 'ws://127.0.0.1:7401'], // nearest first: add the server of the next region
  token: process.env.SOJOURN_TOKEN,
})

// Requests at the same time keep each other's items, even the first ones, and their quantities and views add up.
const merging = { merge: ['/cart'], counters: ['/cart/*/quantity', '/views'] }

const app = express()
// A proxy in front terminates TLS. Without this line, express-session does not send secure cookies.
if (isProduction) app.set('trust proxy', 1)
app.use(
  session({
    secret: secretOf('COOKIE_SECRET'),
    store: new SojournStore({ sessions, ...merging }),
    resave: false,
    saveUninitialized: false,
    rolling: true, // every request renews the cookie, even one that only reads
    cookie: { maxAge: 30 * 60_000, secure: isProduction, sameSite: 'lax' },
  }),
)

app.get('/', (req, res) => {
  req.session.views = (req.session.views ?? 0) + 1
  res.json({ cart: req.session.cart ?? [], views: req.session.views })
})

app.post('/cart/:item', (req, res) => {
  const { item } = req.params
  req.session.cart ??= []
  const line = req.session.cart.find((line) => line.item === item)
  if (line) line.quantity += 1
  else req.session.cart.push({ item, quantity: 1 })
  res.json({ cart: req.session.cart })
})

app.post('/logout', (req, res, next) => {
  req.session.destroy((error) => (error ? next(error) : res.json({})))
})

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
