/** A shop that runs in several instances on PostgreSQL. */
import express from 'express'
import { register } from 'prom-client'
import { openRegion } from 'sojourn'
import { session } from 'sojourn/express'
import { registerMetrics } from 'sojourn/metrics'

const { DATABASE_URL, SOJOURN_SECRET, HOST, PORT = 3000 } = process.env
if (!DATABASE_URL) throw new Error('set DATABASE_URL')

const sessions = await openRegion({
  region: 'eu',
  location: DATABASE_URL,
  secret: SOJOURN_SECRET,
  processes: { host: HOST },
})
registerMetrics(sessions, register)

const app = express()
app.get('/health', (_req, res) => res.sendStatus(sessions.health().isHealthy ? 200 : 503))
app.get('/metrics', async (_req, res) => res.type(register.contentType).send(await register.metrics()))

app.use(express.json(), session({ sessions, subject: (session) => session.user, merge: ['/cart'] }))

/** @type {(req: express.Request, res: express.Response) => void} */
const show = ({ session }, res) => res.json({ user: session.user ?? null, cart: session.cart ?? [] })

app.get('/', show)
app.post('/login', async (req, res) => {
  if (!req.body?.user) return res.sendStatus(400)
  // A second user must not get the data of the first.
  if (req.session.user && req.session.user !== req.body.user) await req.session.regenerate()
  req.session.user = req.body.user // Check the password first!
  show(req, res)
})
app.post('/cart/:item', (req, res) => {
  req.session.cart ??= []
  req.session.cart.push(req.params.item)
  show(req, res)
})
app.delete('/cart/:item', (req, res) => {
  req.session.cart = req.session.cart?.filter((item) => item !== req.params.item)
  show(req, res)
})
app.post('/logout', async (req, res) => {
  await req.session.destroy()
  show(req, res)
})

const server = app.listen({ port: PORT, host: HOST })

let isStopping = false
const stop = () => {
  if (isStopping) return
  isStopping = true
  sessions.drain()
  // Keep serving while the load balancer moves its connections away.
  server.prependListener('request', (_req, res) => res.setHeader('connection', 'close'))
  setTimeout(() => server.close(() => sessions.close()), 5000)
}
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, stop)
