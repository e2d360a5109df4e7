import { session } from 'sojourn/next'
import { openRegion } from 'sojourn/region'

export const { getSession, proxy } = session({
  sessions: () => openRegion({ region: 'eu', location: './data/eu' }),
  merge: ['/cart'], // also joins two carts that requests begin at the same time
  cookie: { url: process.env.APP_URL ?? 'http://localhost:3000' },
})
