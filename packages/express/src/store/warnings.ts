/** The process warnings with which `SojournStore` points out likely mistakes. Each is emitted once per store. */
import type { SessionWithRequest } from './requests.js'

const MESSAGES = {
  SOJOURN_COOKIE_CUT: (requestedMs: number, maxLifetimeMs: number) =>
    `a session's cookie asks for ${requestedMs} ms, and session.maxLifetime is ${maxLifetimeMs} ms. The shorter of the two ends the session and the cookie. Shorten cookie.maxAge, or set a longer session.maxLifetime in all regions`,
  SOJOURN_COOKIE_DROPPED: () =>
    "express-session did not send the cookie of a new session, because cookie.secure is true and the request came over plain HTTP. The browser loses its session. Behind a proxy that terminates TLS, call app.set('trust proxy', 1). Without TLS, on your own machine, set cookie.secure to 'auto'",
  SOJOURN_ENDED_ID: () =>
    'a save failed, because a session with its id has ended, and no id is used twice. If a library deletes a key and writes it again, as express-openid-connect does for back-channel logouts, give it sojournDriver of sojourn/unstorage (docs/reference/logins.md)',
  SOJOURN_ID_BEFORE_LOGIN: () =>
    'store.destroy() ended nothing, because a login has replaced its id. With `subject`, req.sessionID changes when a login is saved, so read it after req.session.save() has finished. To log a user out everywhere, call endSubject',
  SOJOURN_LISTED_ID: () =>
    'store.get(), set() or touch() did nothing, because an id from store.all() only works with destroy(). The listed session already has its data. To change sessions, list them with sessions() or sessionsOf() of the session API, and call updateHandle',
  SOJOURN_LIST_POSITION: () =>
    'the store got a number that looks like a position in the array of store.all(). A position ends or changes no session. If a save has stored a copy under it, destroy that copy, because its id can be guessed. To end a listed session, call destroy(session.id). To change sessions, list them with sessions() or sessionsOf() of the session API, and call updateHandle',
  SOJOURN_PARTLY_CLEARED: () =>
    'store.clear() does not end sessions that only the previous store has. Clear that store, too',
  SOJOURN_UNREAD_SAVE: () =>
    'a live session was replaced by a save that had not read it, so changes of other requests may be lost. Save the object that the store gave, or the session that the middleware made of it',
}

export class Warnings {
  readonly #emitted = new Set<string>()

  emitOnce<C extends keyof typeof MESSAGES>(code: C, ...args: Parameters<(typeof MESSAGES)[C]>): void {
    if (this.#emitted.has(code)) return
    this.#emitted.add(code)
    const formatMessage = MESSAGES[code] as (...args: readonly unknown[]) => string
    process.emitWarning(formatMessage(...args), { type: 'SojournWarning', code })
  }
}

/**
 * Warns if express-session sends no cookie for a new session because the connection is not secure. It checks the
 * finished response, because only that shows whether Express trusted a proxy.
 */
export const warnIfCookieNotSent = (sid: string, session: object, warnings: Warnings): void => {
  const { cookie, req } = session as SessionWithRequest
  if (cookie?.secure !== true || req?.secure !== false || !req.res) return
  const { res } = req
  res.once('finish', () => {
    const sentCookies = [res.getHeader('set-cookie')].flat().join()
    if (!sentCookies.includes(encodeURIComponent(sid))) warnings.emitOnce('SOJOURN_COOKIE_DROPPED')
  })
}
