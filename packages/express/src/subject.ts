/** Finds the device of a session, and refuses a second user in it. */
import { type Data, SojournError } from '@sojourn/core/internal'
import { deviceNamed, isReauthenticated, type LoginOptions, type SubjectOf, subjectIn } from '@sojourn/middleware'

/** True if the data names a user who was not logged in before. */
const isLogin = (next: Data, base: Data, subjectOf: SubjectOf | undefined): boolean => {
  const subject = subjectIn(next, subjectOf)
  return subject !== undefined && subject !== subjectIn(base, subjectOf)
}

/** True if the data is that of a login or a logout. */
export const needsNewId = (next: Data, base: Data, logins: LoginOptions): boolean =>
  subjectIn(next, logins.subject) !== subjectIn(base, logins.subject) || isReauthenticated(next, base, logins)

/**
 * Refuses another user in the same session: somebody who knew its id before the login would be logged in, too.
 * @throws INVALID_DATA if the session belongs to another user
 */
export const checkSubject = (next: Data, base: Data, subjectOf: SubjectOf | undefined): void => {
  if (!isLogin(next, base, subjectOf)) return
  throw new SojournError(
    'INVALID_DATA',
    'a user logged in to a session that is stored already. Call req.session.regenerate() first, and set the user before the new session is saved',
  )
}

/** The common part of all frameworks' requests. */
interface Request {
  readonly headers?: { readonly 'user-agent'?: string }
  readonly session?: object | null
  readonly sessionStore?: object
}

/** express-session keeps the request in `req`, @fastify/session under its own symbol. */
export const requestOf = (session: { readonly req?: Request }): Request | undefined => {
  if (session.req !== undefined) return session.req
  const noted = Object.getOwnPropertySymbols(session).find(({ description }) => description === 'request')
  return noted && Reflect.get(session, noted)
}

/**
 * The User-Agent of the browser that starts a session.
 * @param context the request of koa-session
 */
export const deviceOf = (session: object, context: Request | undefined): string | undefined =>
  deviceNamed((context ?? requestOf(session))?.headers?.['user-agent'])
