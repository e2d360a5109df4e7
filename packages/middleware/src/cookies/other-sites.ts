/** Recognizes cross-site requests, to reject forged writes (CSRF) and to detect when `SameSite` withheld a cookie. */
import { isSojournError, messageOf, SojournError } from '@sojourn/core/internal'
import { checkOrigin, headerOf, type RequestHeaders, type SessionCookie, SPARE_SUFFIX } from '@sojourn/identity'
import type { MiddlewareSettings } from '../options.js'

/** The parts that Node.js requests and Fetch requests have in common. */
export interface IncomingRequest {
  readonly method?: string | undefined
  /** The method that the browser sent, if method-override has seen the request. */
  readonly originalMethod?: string | undefined
  readonly headers: RequestHeaders
  /** The result of an earlier step that has seen the whole request, as `proxy` does in Next.js. */
  readonly originCheck?: 'passed' | 'refused' | undefined
}

/** Returns true for GET and HEAD. Next.js does not reveal the method, so there, an Origin header marks a write. */
export const isRead = ({ method, headers }: IncomingRequest): boolean =>
  method === undefined ? !headerOf(headers, 'origin') : method === 'GET' || method === 'HEAD'

/**
 * Rejects a write that a page of another site has sent.
 * @param appOrigin the app's origin as browsers see it, which a proxy may have removed from `Host`
 * @throws CSRF_REFUSED if a page of another site writes
 */
export const rejectCrossSiteWrite = (
  request: IncomingRequest,
  appOrigin: string | undefined,
  origins?: readonly string[],
): void => {
  // A shortcut for most writes. `checkOrigin` would first parse all `origins`.
  if (headerOf(request.headers, 'sec-fetch-site') === 'same-origin') return
  if (appOrigin === undefined || headerOf(request.headers, 'origin') !== appOrigin)
    checkOrigin(request, { origins, withoutOrigin: 'allow' })
}

/**
 * Recognizes the app's own form on plain HTTP under `Referrer-Policy: no-referrer`, which is helmet's default. Browsers
 * send it with `Origin: null` and without Sec-Fetch-Site. Its cookie shows that it comes from this site, because a
 * cookie without `Secure` is always `Lax` or `Strict`.
 */
const isOwnPlainForm = ({ headers }: IncomingRequest, cookie: SessionCookie): boolean =>
  headerOf(headers, 'origin') === 'null' &&
  headerOf(headers, 'sec-fetch-site') === undefined &&
  (cookie.sameSite === 'lax' || cookie.sameSite === 'strict') &&
  !cookie.clearAll().at(-1)!.includes('; Secure') &&
  (headerOf(headers, 'cookie', '; ') ?? '')
    .split(/;\s*/)
    .some((pair) => pair.startsWith(`${cookie.name}=`) || pair.startsWith(`${cookie.name}${SPARE_SUFFIX}=`))

/** Rejects a cross-site write, unless the option `checkOrigin` exempts it. @throws CSRF_REFUSED */
export const guardWrite = (
  request: IncomingRequest,
  { cookie, origins, checkOrigin: isChecked }: MiddlewareSettings,
): void => {
  if (isRead(request) || isChecked === false || request.originCheck === 'passed') return
  // Browsers send Origin with every write. Without it, a server has made the request, and any Sec-Fetch-Site describes
  // another one: Nuxt forwards that of the page which it renders. But a link has no Origin either, and method-override
  // can turn it into a write.
  const wasSentAsRead = request.originalMethod === 'GET' || request.originalMethod === 'HEAD'
  if (!wasSentAsRead && (headerOf(request.headers, 'origin') === undefined || isOwnPlainForm(request, cookie))) return
  try {
    rejectCrossSiteWrite(request, cookie.origin, origins)
  } catch (error) {
    if (!isSojournError(error, 'CSRF_REFUSED')) throw error
    // Only `false` exempts, so that a function without a result leaves the check on.
    if (isChecked !== true && request.originCheck !== 'refused' && isChecked(request) === false) return
    const message = `${messageOf(error)}. To exempt a route, such as the callback of a SAML login, give the option checkOrigin a function that returns false for it`
    throw new SojournError('CSRF_REFUSED', message, { reason: error.reason! })
  }
}

/** The content types that need no preflight: those of forms, and none. */
const FORM_TYPE = /^(application\/x-www-form-urlencoded|multipart\/form-data|text\/plain|$)/i

/**
 * Recognizes a script's call with an Authorization header, or with a content type that no form has. Browsers send it to
 * another origin only after a preflight, so the app's CORS policy has allowed that page. Cached Basic credentials need none,
 * but `SameSite` keeps a script of another site from setting the cookie.
 */
const isAllowedByCors = ({ headers }: IncomingRequest): boolean =>
  headerOf(headers, 'sec-fetch-dest') === 'empty' &&
  headerOf(headers, 'sec-fetch-mode') === 'cors' &&
  (!FORM_TYPE.test(headerOf(headers, 'content-type') ?? '') || headerOf(headers, 'authorization') !== undefined)

/**
 * Returns the error with which a request without the session's cookie fails if it logs a user in. Otherwise, another
 * site's form could log the browser in to the attacker's account, and replace the cookie that `SameSite` has withheld.
 * Its other writes pass, as those of a payment return must.
 *
 * Call it when the request arrives, because routers change the path by which `checkOrigin` decides.
 */
export const loginRefusalOf = (request: IncomingRequest, settings: MiddlewareSettings): unknown => {
  // Over plain HTTP, there is no Sec-Fetch-Site, and the app's own form can look like another site's.
  const site = headerOf(request.headers, 'sec-fetch-site')
  if (site === undefined || site === 'same-origin') return undefined
  // An API with tokens may put its user into a session that the page never uses.
  if (isAllowedByCors(request)) return undefined
  try {
    guardWrite(request, settings)
    return undefined
  } catch (error) {
    return error
  }
}

/**
 * Returns true if `SameSite` would keep the browser from sending its cookie with this request. Always false without the
 * option `subject`: a login then looks like any other write, so every request must be able to replace the cookie.
 */
export const isCookieWithheld = (request: IncomingRequest, { cookie, subject }: MiddlewareSettings): boolean => {
  if (subject === undefined || cookie.sameSite === 'none') return false
  const { headers } = request
  const site = headerOf(headers, 'sec-fetch-site')
  if (site !== undefined) {
    const isNavigation = isRead(request) && (headerOf(headers, 'sec-fetch-dest') ?? 'document') === 'document'
    return site === 'cross-site' && (cookie.sameSite === 'strict' || !isNavigation)
  }
  // Over plain HTTP, browsers send no Sec-Fetch-Site, and send Origin only with writes.
  try {
    if (!isRead(request)) rejectCrossSiteWrite(request, cookie.origin)
    return false
  } catch {
    return true
  }
}
