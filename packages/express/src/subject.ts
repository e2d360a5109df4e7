/** Detects logins and logouts in a session's data for `SojournStore`, and finds the request and device of a session. */
import { type Data, type Session, SojournError } from '@sojourn/core/internal'
import { decodeUserAgent, isReauthenticated, type LoginOptions, type SubjectOf, subjectIn } from '@sojourn/middleware'
import type { SessionData } from 'express-session'
import { snapshotOf } from './snapshot.js'

/** Returns true if the change is a login or a logout, either of which needs a new session id. */
export const needsNewId = (next: Data, base: Data, options: LoginOptions, stored?: Session): boolean =>
  subjectIn(next, options.subject) !== subjectIn(base, options.subject) ||
  isReauthenticated(next, base, options, stored)

/** Like {@link needsNewId}, for the app's session object. Most requests keep their user, and need no snapshot. */
export const mayNeedNewId = (session: object, base: Data, options: LoginOptions, stored?: Session): boolean => {
  try {
    const isSameUser = options.subject!(session) === options.subject!(base)
    if (isSameUser && !isReauthenticated(session as Data, base, options, stored)) return false
    return needsNewId(snapshotOf(session as SessionData).data, base, options, stored)
  } catch {
    // This may be a logout, so the save must report the error of the app's function before the response.
    return true
  }
}

/**
 * Rejects a login to an existing session, because anyone who knew its id beforehand would be logged in too.
 * @throws INVALID_DATA if the session belongs to another user
 */
export const rejectLoginWithoutNewId = (next: Data, base: Data, subjectOf: SubjectOf | undefined): void => {
  const subject = subjectIn(next, subjectOf)
  if (subject === undefined || subject === subjectIn(base, subjectOf)) return
  throw new SojournError(
    'INVALID_DATA',
    'a user logged in to a session that is stored already. Call req.session.regenerate() first, and set the user before the new session is saved. With koa-session, set the user first, because its regenerate() saves',
  )
}

/** The fields that the requests of all supported frameworks have. */
interface Request {
  readonly headers?: { readonly 'user-agent'?: string }
  readonly session?: object | null
  readonly sessionStore?: object
}

/** Returns a session's request. express-session keeps it in `req`, and @fastify/session under a symbol. */
export const requestOf = (session: { readonly req?: Request }): Request | undefined => {
  if (session.req !== undefined) return session.req
  const symbol = Object.getOwnPropertySymbols(session).find(({ description }) => description === 'request')
  return symbol && Reflect.get(session, symbol)
}

const foundSessions = new WeakMap<object, Session | undefined>()

/** Remembers the session that a request came with, because a login stores a new one that may need its `sid`. */
export const rememberFound = (request: object, found: Session | undefined, { auth }: LoginOptions): void =>
  void (auth && foundSessions.set(request, found))

/** Returns the session that the request of this session object came with. Only express-session tells the store. */
export const foundSessionOf = (session: object): Session | undefined => foundSessions.get(requestOf(session)!)

/** Returns the User-Agent of the session's request. @param context the Koa context, with koa-session */
export const userAgentOf = (session: object, context: Request | undefined): string | undefined =>
  decodeUserAgent((context ?? requestOf(session))?.headers?.['user-agent'])
