/** The read of a request with `follow`, in Sojourn's middleware and in `SojournStore`. */
import { callAsPromise, isSojournError, type Session, sessionKey } from '@sojourn/core/internal'
import { type IncomingRequest, isRead } from '../cookies/other-sites.js'
import { getSession, type ResilientSessions } from './store-calls.js'

/**
 * Reads a session once the browser's last write (`after`) has arrived from its region.
 * @param onOutOfReach called if the read goes on without that write
 */
export const getFollowedSession = (
  sessions: ResilientSessions,
  id: string,
  after: string,
  request: IncomingRequest,
  onOutOfReach?: () => void,
): Promise<Session | undefined> =>
  callAsPromise(() => getSession(sessions, id, { after })).catch(async (error: unknown) => {
    if (!isSojournError(error, 'QUORUM_UNMET')) throw error
    onOutOfReach?.()
    const local = await sessions.get(id, { read: 'local' })
    // The error has a time limit only if the read has waited for a linked region. Without a link to the region
    // that made the write, settle for this region's state, so that it can serve alone.
    const isWriterLinked = error.limit !== undefined
    if (!isWriterLinked) return local
    // The write is on its way, so the request fails, with one exception. If the session is live here but the
    // cookie's id does not open it, the missing write is a login that changed the id. A request that writes may be
    // the user's logout, and failing it would leave them logged in. So it goes on as a visitor's, whose logout
    // still ends the session of its cookie.
    const mayBeLogoutOfMissingLogin = !local && !isRead(request) && (await sessions.isLive(sessionKey(id)))
    if (!mayBeLogoutOfMissingLogin) throw error
    return undefined
  })
