import { error, redirect } from '@sveltejs/kit'
import { sequence } from '@sveltejs/kit/hooks'
import { connect } from 'sojourn'
import { session } from 'sojourn/sveltekit'
import { onDropped, respondTo } from '../routes.mjs'

const options = {
  sessions: () => connect({ url: process.env.SOJOURN_URL }),
  subject: (data) => data.user,
  counters: ['/views'],
  merge: ['/fields'],
  cookie: { url: 'http://localhost', keys: ['signs the cookies of the tests, at length'] },
  onDropped,
}
const throws = { redirect: () => redirect(303, '/'), refusal: () => error(403, 'Members only') }

/** SvelteKit catches what a route throws before Sojourn's hook sees it, but not what a later hook throws. */
const guard = ({ event, resolve }) =>
  event.url.pathname.startsWith('/end/thrown') ? respondTo(event.url, event.locals.session, throws) : resolve(event)

export const handle = sequence(session(options), guard)
