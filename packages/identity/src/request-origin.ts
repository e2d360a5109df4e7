/** CSRF protection without tokens, based on the `Sec-Fetch-Site` and `Origin` headers that browsers send. */
import { checkOptions, optionTable } from '@sojourn/core/internal'
import { headerOf, type RequestHeaders } from './cookie-header.js'
import { csrfError } from './csrf-error.js'
import type { CheckOriginOptions } from './options.generated.js'
import { ORIGIN_OPTIONS } from './options.js'

/** The parts of a request that `checkOrigin` reads. Middleware that overrides the method must run after the check. */
export interface WrittenRequest {
  readonly method?: string | undefined
  /** Supplies the host of a `Request` without a Host header, which frameworks create for calls within the app. */
  readonly url?: string | undefined
  readonly headers: RequestHeaders
}

/**
 * Why a request is allowed. `user` means that the user opened it directly, from the address bar or a bookmark, and
 * `no-origin` that it has neither header, which the option `withoutOrigin` permits.
 */
export type OriginVerdict = 'safe-method' | 'same-origin' | 'user' | 'listed-origin' | 'no-origin'

/** The reason why a request is refused. */
export type OriginReason = 'cross-site' | 'same-site' | 'unlisted-origin' | 'no-origin'

/** Safe methods of RFC 9110, which are case-sensitive. */
const SAFE_METHODS = ['GET', 'HEAD', 'OPTIONS', 'TRACE']

const OPTION_TABLE = optionTable(ORIGIN_OPTIONS)

/**
 * Rejects state-changing requests from pages of other sites. It checks `Sec-Fetch-Site`, which browsers send over HTTPS
 * and scripts cannot set, and falls back to `Origin`.
 *
 * @example
 * checkOrigin(request, { origins: ['https://shop.example'] }) // 'same-origin'
 * @throws CSRF_REFUSED, with `reason`: cross-site, same-site, unlisted-origin or no-origin; INVALID_OPTION
 */
export const checkOrigin = (request: WrittenRequest, options: CheckOriginOptions = {}): OriginVerdict => {
  checkOptions(options, OPTION_TABLE, 'checkOrigin')
  const { origins, withoutOrigin } = options
  if (SAFE_METHODS.includes(request.method ?? '')) return 'safe-method'
  const site = headerOf(request.headers, 'sec-fetch-site')
  if (site === 'same-origin') return 'same-origin'
  if (site === 'none') return 'user'
  const origin = headerOf(request.headers, 'origin')
  if (origin !== undefined && origins?.some((listed) => matchesOrigin(origin, listed))) return 'listed-origin'
  // Browsers from before 2023 send no Sec-Fetch-Site, and no browser sends it over plain HTTP.
  if (site === undefined && origins === undefined && origin !== undefined && isOwnHost(origin, request))
    return 'same-origin'
  if (site === 'cross-site' || site === 'same-site') throw csrfError(site, refusalOf(origin))
  if (origin !== undefined) throw csrfError('unlisted-origin', refusalOf(origin))
  if (withoutOrigin === 'allow') return 'no-origin'
  throw csrfError(
    'no-origin',
    "the request has no Sec-Fetch-Site and no Origin, which browsers send. Set withoutOrigin to 'allow' for other programs",
  )
}

/** An origin as browsers send it. Any other text of the header stays out of messages and logs. */
const WELL_FORMED_ORIGIN = /^[\w+.-]{1,32}:\/\/[\w.:[\]-]{1,260}$/

const refusalOf = (origin = ''): string => {
  if (origin === 'null')
    return 'a page that hides its origin (Origin: null) made the request, so the option origins cannot allow it'
  const name = WELL_FORMED_ORIGIN.test(origin) ? origin : 'another origin'
  return `a page of ${name} made the request. If it may write, add that origin to the option origins`
}

/** Matches an origin against a list entry, in which `*.` stands for any subdomains. Scheme and port must be equal. */
const matchesOrigin = (origin: string, listed: string): boolean => {
  const [prefix = '', suffix] = listed.toLowerCase().split('*')
  if (suffix === undefined) return origin === prefix || origin === listed
  return (
    origin.startsWith(prefix) &&
    origin.endsWith(suffix) &&
    /^[\w.-]+$/.test(origin.slice(prefix.length, -suffix.length))
  )
}

const hostOf = (url: string | undefined): string | undefined =>
  url && URL.canParse(url) ? new URL(url).host : undefined

const isOwnHost = (origin: string, { headers, url }: WrittenRequest): boolean => {
  const host = headerOf(headers, 'host') ?? hostOf(url) ?? headerOf(headers, ':authority')
  return host !== undefined && host === hostOf(origin)
}
