import { session } from 'sojourn/next'
import { openRegion } from 'sojourn/region'

// In production, set these. A `postgres://` address needs the package pg.
const { APP_URL = 'http://localhost:3000', DATABASE_URL = './data/eu', SOJOURN_SECRET, HOST } = process.env

export const { getSession, proxy, sessions } = session({
  sessions: () =>
    openRegion({ region: 'eu', location: DATABASE_URL, secret: SOJOURN_SECRET, processes: { host: HOST } }),
  merge: ['/cart'], // also joins two carts that requests begin at the same time
  cookie: { url: APP_URL },
  signed: SOJOURN_SECRET !== undefined,
})
