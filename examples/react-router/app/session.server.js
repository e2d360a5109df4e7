import { createContext } from 'react-router'
import { session } from 'sojourn/react-router'
import { openRegion } from 'sojourn/region'

export const sessionContext = createContext()
export const sessionMiddleware = session(sessionContext, {
  sessions: () => openRegion({ region: 'eu', location: './data/eu' }),
  merge: ['/cart'], // also joins two carts that requests begin at the same time
  cookie: { url: process.env.APP_URL ?? 'http://localhost:3000' },
})
