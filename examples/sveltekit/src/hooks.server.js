import { existsSync } from 'node:fs'
import { register } from 'prom-client'
import { openRegion } from 'sojourn'
import { registerMetrics } from 'sojourn/metrics'
import { session } from 'sojourn/sveltekit'
import { building } from '$app/env'

// SvelteKit does not put .env into process.env.
if (existsSync('.env')) process.loadEnvFile()

// In production, set these. A `postgres://` address needs the package pg.
const { APP_URL = 'http://localhost:3000', DATABASE_URL = './data/eu', SOJOURN_SECRET, HOST } = process.env

export const handle = session({
  sessions: () =>
    openRegion({ region: 'eu', location: DATABASE_URL, secret: SOJOURN_SECRET, processes: { host: HOST } }),
  cookie: { url: APP_URL },
  subject: (session) => session.user,
  // Overlapping requests keep each other's products, and their quantities add up.
  merge: ['/cart'],
  counters: ['/cart/*'],
  cacheControl: 'private, no-store', // so that the Back button shows no account after a logout
})

/** SvelteKit calls this when the server starts. The region closes by itself after the last request. */
export const init = async () => {
  if (!building) registerMetrics(await handle.sessions(), register)
}
