import { openRegion } from 'sojourn/region'
import { session } from 'sojourn/sveltekit'

export const handle = session({
  sessions: () => openRegion({ region: 'eu', location: './data/eu' }),
  merge: ['/cart'], // also joins two carts that requests begin at the same time
  cookie: { url: process.env.APP_URL ?? 'http://localhost:3000' },
})
