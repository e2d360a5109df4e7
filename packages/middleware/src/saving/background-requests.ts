/**
 * Decides which request may move a session to a successor for a longer lifetime. The new id leaves parallel requests
 * without a session, and many apps set `maxAge` in every request. So only a request that usually comes alone does it.
 */
import { headerOf } from '@sojourn/core/internal'
import { type IncomingRequest, isRead } from '../cookies/other-sites.js'

/** Returns false for a navigation, and for a request such as a POST that has changed the session's data. */
export const isInBackground = (request: IncomingRequest, hasChanges: () => boolean): boolean => {
  const { method, headers } = request
  const accept = headerOf(headers, 'accept')
  // React Router's storage gets only the cookie, so nothing is known about its requests.
  if ((method ?? accept) === undefined) return false
  const isNavigation =
    accept?.includes('text/html') && (headerOf(headers, 'sec-fetch-dest') ?? 'document') === 'document'
  return !isNavigation && (isRead(request) || !hasChanges())
}
