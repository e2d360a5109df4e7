import { connect } from 'sojourn'
import { session } from 'sojourn/nuxt'
import { onDropped } from '../../routes.mjs'

export default session({
  sessions: () => connect({ url: process.env.SOJOURN_URL }),
  subject: (data) => data.user,
  counters: ['/views'],
  merge: ['/fields'],
  cookie: { url: 'http://localhost', keys: ['signs the cookies of the tests, at length'] },
  onDropped,
})
