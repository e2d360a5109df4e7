/** The shop of examples/production with express-session, and the usual store for its database. */
import express from 'express'
import session from 'express-session'

const { DATABASE_URL, SOJOURN_SECRET, HOST, PORT, IS_FIRST } = process.env

const STORES = {
  async postgres() {
    const Store = (await import('connect-pg-simple')).default(session)
    // Only the first instance creates the table, because a store whose creation has failed never recovers.
    return new Store({ conString: DATABASE_URL, createTableIfMissing: IS_FIRST === 'true', errorLog() {} })
  },
  async redis() {
    const [{ RedisStore }, { createClient }] = await Promise.all([import('connect-redis'), import('redis')])
    const client = createClient({ url: DATABASE_URL }).on('error', () => {})
    return new RedisStore({ client: await client.connect() })
  },
  mongodb: async () => (await import('connect-mongo')).default.create({ mongoUrl: DATABASE_URL }),
}

const store = await STORES[DATABASE_URL.split(':')[0]]()
const app = express()
let isStopping = false
app.get('/health', (_req, res) => res.sendStatus(isStopping ? 503 : 200))
app.get('/events', (_req, res) => res.type('text/event-stream').write(':\n\n'))
app.use(express.json(), session({ store, secret: SOJOURN_SECRET, resave: false, saveUninitialized: false }))
const show = ({ session }, res) => res.json({ user: session?.user ?? null, cart: session?.cart ?? [] })

app.get('/', show)
app.post('/login', (req, res) => {
  req.session.user = req.body.user
  show(req, res)
})
app.post('/cart/:item', (req, res) => {
  req.session.cart = [...(req.session.cart ?? []), req.params.item]
  show(req, res)
})
app.post('/logout', (req, res, next) => req.session.destroy((error) => (error ? next(error) : show(req, res))))

const server = app.listen(PORT, HOST, () => process.send({ port: server.address().port }))
process.on('disconnect', () => process.exit(1))
process.once('SIGTERM', () => {
  isStopping = true
  server.prependListener('request', (_req, res) => res.setHeader('connection', 'close'))
  setTimeout(() => server.close(() => process.exit()), 5000)
})
