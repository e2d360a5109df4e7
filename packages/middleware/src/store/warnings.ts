/** The process warnings with which `SojournStore` points out likely mistakes. Each is emitted once per store. */
import type { SessionWithRequest } from './requests.js'

const MESSAGES = {
  SOJOURN_COOKIE_CUT: (requestedMs: number, maxLifetimeMs: number) =>
    `a session's cookie asks for ${requestedMs} ms, but the session ends after session.maxLifetime, ${maxLifetimeMs} ms. Shorten cookie.maxAge, or set a longer session.maxLifetime in all regions`,
  SOJOURN_COOKIE_DROPPED: () =>
    "express-session did not send the cookie of a new session, because cookie.secure is true and the request came over plain HTTP. The browser loses its session. Behind a proxy that terminates TLS, call app.set('trust proxy', 1). Without TLS, on your own machine, set cookie.secure to 'auto'",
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
