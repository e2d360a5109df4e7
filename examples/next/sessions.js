import { openRegion } from 'sojourn'
import { session } from 'sojourn/next'

// In production, set these. A `postgres://` address needs the package pg.
const { APP_URL = 'http://localhost:3000', DATABASE_URL = './data/eu', SOJOURN_SECRET, HOST } = process.env

export const { getSession, proxy, sessions } = session({
  sessions: () =>
    openRegion({ region: 'eu', location: DATABASE_URL, secret: SOJOURN_SECRET, processes: { host: HOST } }),
  cookie: { url: APP_URL },
  subject: (session) => session.user,
  // Overlapping requests keep each other's products, and their quantities add up.
  merge: ['/cart'],
  counters: ['/cart/*'],
  cacheControl: 'private, no-store', // so that the Back button shows no account after a logout
})
