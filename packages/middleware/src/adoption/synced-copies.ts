/** The two writes with which Sojourn follows an entry of a previous store, for `syncWith` and `sojourn import`. */
import {
  type CreateOptions,
  type Data,
  isSojournError,
  type Session,
  type SessionApi,
  withContext,
} from '@sojourn/core/internal'

/**
 * The time for which most stores keep a session whose cookie has no lifetime. If the region's idle timeout is shorter,
 * the expired copy may have changes that its entry lacks.
 */
const USUAL_TTL_MS = 86_400_000

/** Returns the options of `create` for a copy. Its record then lasts as long as a new entry does. */
export const keptWithEntry = (options: CreateOptions, { cookie }: Data): CreateOptions =>
  typeof (cookie as Data).originalMaxAge === 'number' ? options : withContext(options, { keptForMs: USUAL_TTL_MS })

/**
 * Stores the copy of an entry. If there is a copy that has expired because only old instances have used the session, it
 * is renewed and returned with its earlier data, so compare the result with the entry.
 * @param marked the entry's data, with its mark
 * @throws SESSION_EXISTS if the session is live, has ended, or has reached its maximum lifetime
 */
export const createCopy = (sessions: SessionApi, marked: Data, options: CreateOptions): Promise<Session> =>
  // The time of the login is unknown, so it counts as earlier than any `endSubject`.
  sessions.create(
    marked,
    withContext({ ...keptWithEntry(options, marked), loggedInAt: 0, write: 'local' as const }, { renewsExpired: true }),
  )

/**
 * Gives a copy the data of its entry.
 * @throws SESSION_CHANGED if a region notices that the copy has changed since it was read; SESSION_NOT_FOUND
 */
export const overwriteCopy = (
  sessions: SessionApi,
  { id, written }: Pick<Session, 'id' | 'written'>,
  marked: Data,
  idleTimeout: number | undefined,
): Promise<Session> => {
  const options = { idleTimeout, write: 'local' } as const
  return sessions.replace(id, marked, withContext(options, { unlessAfter: written })).catch((error: unknown) => {
    // A client has no conditional writes. If it overwrites a newer copy, the mark shows that to the next read.
    if (!isSojournError(error, 'LINK_VERSION')) throw error
    return sessions.replace(id, marked, options)
  })
}
