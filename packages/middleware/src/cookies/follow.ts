/** Decides which requests use the follow cookie. `core/api/own-writes.ts` has the rule that depends on it. */
import { headerOf, readFollowCookie } from '@sojourn/identity'
import type { IncomingRequest } from './other-sites.js'

/**
 * Returns true for a browser, which only that header reveals. Many native apps and scripts keep a single `Set-Cookie`,
 * so a second cookie would replace that of their session.
 */
export const takesFollowCookie = ({ headers }: IncomingRequest): boolean =>
  headerOf(headers, 'sec-fetch-site') !== undefined

/** Returns true if a browser has sent the follow cookie of this session, which shows that no proxy filters it. */
export const bringsFollowCookie = (request: IncomingRequest, cookieName: string, id: string): boolean =>
  takesFollowCookie(request) && readFollowCookie(request.headers, cookieName, id) !== undefined
