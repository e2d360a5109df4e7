import { createContext } from 'react-router'
import { connect } from 'sojourn'
import { session } from 'sojourn/react-router'
import { onDropped } from '../routes.mjs'

export const sessionContext = createContext()
export const sessionMiddleware = session(sessionContext, {
  sessions: () => connect({ url: process.env.SOJOURN_URL }),
  subject: (data) => data.user,
  counters: ['/views'],
  merge: ['/fields'],
  cookie: { url: 'http://localhost', keys: ['signs the cookies of the tests, at length'] },
  onDropped,
})
