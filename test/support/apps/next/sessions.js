import { connect } from 'sojourn'
import { session } from 'sojourn/next'
import { onDropped } from './routes.mjs'

export const { getSession, proxy } = session({
  sessions: () => connect({ url: process.env.SOJOURN_URL }),
  subject: (data) => data.user,
  counters: ['/views'],
  merge: ['/fields'],
  cookie: { url: 'http://localhost', keys: ['signs the cookies of the tests, at length'] },
  onDropped,
})
