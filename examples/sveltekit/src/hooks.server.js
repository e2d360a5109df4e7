import { register } from 'prom-client'
import { registerMetrics } from 'sojourn/metrics'
import { openRegion } from 'sojourn/region'
import { session } from 'sojourn/sveltekit'
import { building } from '$app/env'

// In production, set these. A `postgres://` address needs the package pg.
const { APP_URL = 'http://localhost:3000', DATABASE_URL = './data/eu', SOJOURN_SECRET, HOST } = process.env

export const handle = session({
  sessions: () =>
    openRegion({ region: 'eu', location: DATABASE_URL, secret: SOJOURN_SECRET, processes: { host: HOST } }),
  merge: ['/cart'], // also joins two carts that requests begin at the same time
  cookie: { url: APP_URL },
  signed: SOJOURN_SECRET !== undefined,
})

/** SvelteKit calls this when the server starts. The region closes by itself after the last request. */
export const init = async () => {
  if (!building) registerMetrics(await handle.sessions(), register)
}
