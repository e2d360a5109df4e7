/**
 * Decides whether an app may run without a key for its cookie. An unsigned cookie is only an id: one from a log opens its
 * session, and so does the cookie of another app on the same server, whose customer 7 becomes this app's user 7.
 */
import { isProduction, SojournError } from '@sojourn/core/internal'
import { withStatus } from '../error-status.js'
import type { Sessions } from '../source/store-calls.js'

const OWN_KEY = 'Give each app its own, as cookie: { keys: [process.env.COOKIE_KEY] }'
const WAYS_OUT =
  'To keep users with unsigned cookies logged in, also set cookie.acceptUnsigned. To do without a signature, set signed: false'

const remedyFor = (sessions: Sessions): string => {
  if (sessions.isClient) return `a client has no key to sign cookies. ${OWN_KEY}`
  if (sessions.cookieKeys !== undefined) return `the cookie has no key. ${OWN_KEY}`
  return "the cookie's key comes from the region's `secret`, but `secret` is undefined. If it is in a .env file, check that the file is loaded into process.env"
}

/**
 * Lets only a region outside production go without a key, so that a first try needs no secret.
 * @param isRequired true if the app has set `signed: true`
 * @throws INVALID_OPTION
 */
export const checkUnsigned = (sessions: Sessions, isRequired = false): Sessions => {
  if (!isRequired && !isProduction() && !sessions.isClient) return sessions
  const message = `signed: ${remedyFor(sessions)}. ${WAYS_OUT}`
  throw withStatus(new SojournError('INVALID_OPTION', message, { option: 'signed' }), 500)
}
