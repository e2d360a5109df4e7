/** The read with which a request begins, in Sojourn's middleware and in `SojournStore`. */
import {
  addContext,
  andThen,
  callAsPromise,
  includesWrite,
  isPositionToken,
  isSojournError,
  type MaybePromise,
  type Session,
  sessionKey,
} from '@sojourn/core/internal'
import { type IncomingRequest, isRead } from '../cookies/other-sites.js'
import { isAborted } from '../locks/request-lock.js'
import { RecentIds } from '../source/recent-ids.js'
import { getSession, type Sessions } from '../source/store-calls.js'

/**
 * For the writes of other regions and of earlier runs: the position of a state that was seen to include them. Positions
 * of different stores cannot be compared, so without this, each read of such a session would bypass the near cache.
 */
const includingPositions = new RecentIds<string>()

export interface RequestRead {
  readonly request: IncomingRequest
  /** The position of the browser's last write, with `follow`. */
  readonly after: string | undefined
  /** True if the read may also renew the session. */
  readonly renews?: boolean
  /** Called if the read goes on without that write. */
  readonly onOutOfReach?: () => void
}

/** Reads a session once the browser's last write has arrived from its region. Usually, an ordinary read shows that it has. */
export const readSession = (sessions: Sessions, id: string, read: RequestRead): MaybePromise<Session | undefined> => {
  const { request, renews, onOutOfReach } = read
  const after = read.after !== undefined && isPositionToken(read.after) ? read.after : undefined
  const context = { isAborted: () => isAborted(request as object), skipsPeers: after === undefined ? undefined : true }
  const options = addContext({}, context)
  const usual = renews ? sessions.open(id, options) : getSession(sessions, id, options)
  if (after === undefined) return usual
  return andThen(usual, (found) => {
    const includes = (position = '') => includesWrite(found?.written ?? '', position)
    if (found && (includes(after) || includes(includingPositions.get(found.handle + after)))) return found
    return readAfter(sessions, id, after, request, onOutOfReach)
  })
}

const rememberPosition = (found: Session | undefined, after: string): Session | undefined => {
  if (found?.written) includingPositions.set(found.handle + after, found.written)
  return found
}

const readAfter = (
  sessions: Sessions,
  id: string,
  after: string,
  request: IncomingRequest,
  onOutOfReach?: () => void,
): Promise<Session | undefined> =>
  callAsPromise(() => getSession(sessions, id, { after })).then(
    (found) => rememberPosition(found, after),
    async (error: unknown) => {
      if (!isSojournError(error, 'QUORUM_UNMET')) throw error
      onOutOfReach?.()
      const local = await sessions.get(id, { read: 'local' })
      // The error has a time limit only if the read has waited for a linked region. Without a link to the region
      // that made the write, settle for this region's state, so that it can serve alone.
      const isWriterLinked = error.limit !== undefined
      // For a miss, an ordinary read asks the other peers, and fails in a region that has never been filled.
      if (!isWriterLinked) return local ?? sessions.get(id)
      // The write is on its way, so the request fails, with one exception. If the session is live here but the
      // cookie's id does not open it, the missing write is a login that changed the id. A request that writes may be
      // the user's logout, and failing it would leave them logged in. So it goes on as a visitor's, whose logout
      // still ends the session of its cookie.
      const mayBeLogoutOfMissingLogin = !local && !isRead(request) && (await sessions.isLive(sessionKey(id)))
      if (!mayBeLogoutOfMissingLogin) throw error
      return undefined
    },
  )
