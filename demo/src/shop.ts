/** The demo shop, which shows that concurrent changes to a cart merge across regions. */
import { isSojournError, type SessionApi } from '@sojourn/core'
import { SojournStore } from '@sojourn/middleware/express'
import express, { type ErrorRequestHandler, type Express, type RequestHandler } from 'express'
import session from 'express-session'
import { say } from './say.js'

interface Line {
  item: string
  quantity: number
}

declare module 'express-session' {
  interface SessionData {
    user?: string
    cart?: Line[]
    views?: number
  }
}

export interface ShopOptions {
  /** The name of the shop's region. */
  readonly region: string
  /** A replica, or a client of a server. */
  readonly sessions: SessionApi
  /** Other handlers by path, without a session. */
  readonly besides: { readonly [path: string]: RequestHandler }
  readonly cookieSecret: string
  readonly log: (line: string) => void
}

const HOUR_MS = 3_600_000

/** A shop with a cart in the session: an ordinary Express app, except for the store. */
export const shop = ({ region, sessions, besides, cookieSecret, log }: ShopOptions): Express => {
  const app = express()
  app.disable('x-powered-by')
  for (const [path, handler] of Object.entries(besides)) app.use(path, handler)
  app.use(
    session({
      name: 'sid',
      secret: cookieSecret,
      store: new SojournStore({
        sessions,
        subject: (session) => session.user,
        // Regions keep each other's items, even the first ones, and their quantities and views add up.
        merge: ['/cart'],
        counters: ['/cart/*/quantity', '/views'],
      }),
      resave: false,
      saveUninitialized: false,
      // Every request renews the cookie, even one that only reads.
      rolling: true,
      cookie: { maxAge: HOUR_MS, sameSite: 'lax' },
    }),
  )

  app.post('/login', async (req, res) => {
    const { user } = req.query
    if (typeof user !== 'string' || !/^[\w-]{1,32}$/.test(user))
      return say(res.status(400), { error: 'say who you are: POST /login?user=ada' })
    // Visitors have no cart here, so each login starts with an empty session.
    await done((callback) => req.session.regenerate(callback))
    req.session.user = user
    log(`${user} logged in`)
    say(res, { region, user })
  })

  app.get('/', (req, res) => {
    const { user, cart = [] } = req.session
    if (user === undefined) return say(res, { region, user: null })
    const views = (req.session.views ?? 0) + 1
    req.session.views = views
    say(res, { region, user, cart: quantitiesIn(cart), views })
  })

  app.post('/cart/:item', needLogin, async (req, res) => {
    const item = String(req.params.item)
    const qty = Number(req.query.qty ?? 1)
    if (!/^[\w-]{1,32}$/.test(item) || !Number.isSafeInteger(qty) || qty < 1)
      return say(res.status(400), { error: 'add an item: POST /cart/tea?qty=2' })
    req.session.cart ??= []
    const line = req.session.cart.find((line) => line.item === item)
    if (line) line.quantity += qty
    else req.session.cart.push({ item, quantity: qty })
    await done((callback) => req.session.save(callback))
    say(res, { region, added: { [item]: qty } })
  })

  app.delete('/cart/:item', needLogin, (req, res) => {
    const item = String(req.params.item)
    const { cart = [] } = req.session
    const had = cart.some((line) => line.item === item)
    if (had) req.session.cart = cart.filter((line) => line.item !== item)
    say(res, { region, removed: had ? item : null })
  })

  app.post('/logout', needLogin, async (req, res) => {
    const { user } = req.session
    await done((callback) => req.session.destroy(callback))
    log(`${user} logged out`)
    // The client keeps its cookie, so that it can try it in the other regions.
    say(res, { region, user: null })
  })

  app.use((_req, res) => say(res.status(404), { error: 'there is GET /, POST /login, /cart/:item, /logout' }))
  app.use(onError)
  return app
}

/** Sorted by item. Two regions that add the same new item at the same time each make a line for it. */
const quantitiesIn = (cart: readonly Line[]): Record<string, number> => {
  const sums = new Map<string, number>()
  for (const { item, quantity } of cart) sums.set(item, (sums.get(item) ?? 0) + quantity)
  return Object.fromEntries([...sums].sort(([a], [b]) => (a < b ? -1 : 1)))
}

const needLogin: RequestHandler = (req, res, next) => {
  if (req.session.user === undefined) say(res.status(401), { error: 'log in first: POST /login?user=ada' })
  else next()
}

const onError: ErrorRequestHandler = (error, _req, res, next) => {
  if (res.headersSent) return next(error)
  const status = isSojournError(error, 'INVALID_DATA') ? 400 : isSojournError(error) ? 503 : 500
  say(res.status(status), { error: error instanceof Error ? error.message : String(error) })
}

const done = (call: (callback: (error?: unknown) => void) => void): Promise<void> =>
  new Promise((resolve, reject) => call((error) => (error ? reject(error) : resolve())))
