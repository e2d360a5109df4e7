/** The writes that bring an entry of a previous store into Sojourn, for `adoptFrom`, `syncWith` and `sojourn import`. */
import {
  type CreateOptions,
  type Data,
  exactDuration,
  isSojournError,
  type Session,
  type SessionApi,
  type SojournError,
  withContext,
} from '@sojourn/core/internal'

/** Returns true if Sojourn has refused this one session. A request or an import then continues without it. */
export const isUnstorable = (error: unknown): error is SojournError =>
  isSojournError(error) && ['SESSION_TOO_LARGE', 'INVALID_DATA', 'SUBJECT_LIMIT'].includes(error.code)

/**
 * Creates a session from an entry. The time of its login is unknown, so it counts as earlier than any `endSubject`. No
 * other region has to confirm the write, because the previous store still has the session.
 */
export const createFromEntry = (sessions: SessionApi, data: Data, options: CreateOptions): Promise<Session> => {
  const idleTimeout = typeof options.idleTimeout === 'number' ? exactDuration(options.idleTimeout) : options.idleTimeout
  return sessions.create(data, { ...options, idleTimeout, loggedInAt: 0, write: 'local' })
}

/**
 * The time for which most stores keep a session whose cookie has no lifetime. Sojourn keeps the copy's record as long,
 * even if it expires sooner, because it may have changes that the entry lacks.
 */
const USUAL_TTL_MS = 86_400_000

/** Extends the options of `create` so that a copy's record is kept as long as its entry in the previous store. */
export const keptWithEntry = (options: CreateOptions, { cookie }: Data): CreateOptions =>
  typeof (cookie as Data).originalMaxAge === 'number' ? options : withContext(options, { keptForMs: USUAL_TTL_MS })

/**
 * Stores the copy of an entry. If there is a copy that has expired because only old instances have used the session, it
 * is renewed and returned with its earlier data, so compare the result with the entry.
 * @param marked the entry's data, with its marker
 * @throws SESSION_EXISTS if the session is live, has ended, or has reached its maximum lifetime
 */
export const createCopy = (sessions: SessionApi, marked: Data, options: CreateOptions): Promise<Session> =>
  createFromEntry(sessions, marked, withContext(keptWithEntry(options, marked), { renewsExpired: true }))

/**
 * Gives a copy the data of its entry.
 * @throws SESSION_CHANGED if a region notices that the copy has changed since it was read; SESSION_NOT_FOUND
 */
export const overwriteCopy = (
  sessions: SessionApi,
  { id, written }: Pick<Session, 'id' | 'written'>,
  marked: Data,
  idleTimeout: number | undefined,
): Promise<Session> =>
  sessions.replace(id, marked, withContext({ idleTimeout, write: 'local' } as const, { unlessAfter: written }))
