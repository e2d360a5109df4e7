/** An Express app with connect-redis: version 8 with ioredis, or version 9 with node-redis. */
import express from 'express'
import session from 'express-session'

const { REDIS_URL, GATE_URL, COOKIE_SECRET } = process.env
const [driver, connectRedis = 'connect-redis'] = process.argv.slice(2)
const usesIoredis = driver === 'ioredis'
const { RedisStore } = await import(connectRedis)
const client = usesIoredis
  ? new (await import('ioredis')).Redis(REDIS_URL)
  : await (await import('redis')).createClient({ url: REDIS_URL }).connect()

const app = express()
app.use(session({ store: new RedisStore({ client }), secret: COOKIE_SECRET, resave: false, saveUninitialized: false }))
app.get('/cart', (req, res) => {
  if (req.query.add) req.session.cart[req.query.add] = 1
  res.json(req.session.cart)
})
app.get('/login', (req, _, next) => req.session.regenerate(next))
app.get('/logout', (req, _, next) => req.session.destroy(next))
app.use(async (req, res) => {
  if (req.path === '/visit') req.session.visited = true
  if (req.path === '/login') Object.assign(req.session, { user: 'ada', cart: {} })
  if (req.path === '/slow') req.session.slow = (await fetch(GATE_URL)).ok
  res.send(`user=${req.session?.user ?? ''}`)
})
const server = app.listen(0, '127.0.0.1', () => console.log(`http://127.0.0.1:${server.address().port}`))
