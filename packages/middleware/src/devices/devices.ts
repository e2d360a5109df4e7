/**
 * The handler behind "where you are logged in". It lists a user's sessions and lets the user end them, as an HTML page
 * for browsers or as JSON. The framework adapters wrap it.
 */
import { createHash } from 'node:crypto'
import {
  type EndReceipt,
  hasHandleForm,
  type Session,
  type SessionApi,
  type SubjectSession,
  systemClock,
} from '@sojourn/core/internal'
import { headerOf } from '@sojourn/identity'
import { type IncomingRequest, rejectCrossSiteWrite } from '../cookies/other-sites.js'
import type { DevicesOptions } from '../options.generated.js'
import { readDevicesOptions } from '../options.js'
import { BaseSession, type SessionOwner } from '../session-object/app-session.js'
import { openOnce } from '../source/opening.js'
import type { OpenSessions } from '../source/store-calls.js'
import { defaultTexts, type LogoutOutcome, OUTCOMES, renderDevicesPage, renderVisitorPage, STYLE } from './page.js'
import { type DeviceRow, formatRows, hasRowForEach, parseRows, rowsOf, tagOf, withRowForEach } from './rows.js'

export interface DevicesRequest extends IncomingRequest {
  readonly url?: string | undefined
}

/** A response in a form that any framework can send. */
export interface DevicesAnswer {
  readonly status: number
  readonly headers: { readonly [name: string]: string }
  readonly body: string
}

const CONTENT_SECURITY_POLICY = [
  "default-src 'none'",
  `style-src 'sha256-${createHash('sha256').update(STYLE).digest('base64')}'`,
  "form-action 'self'",
  "frame-ancestors 'none'",
].join('; ')
const NO_STORE_HEADERS = { 'cache-control': 'no-store' }
const HTML_HEADERS = {
  ...NO_STORE_HEADERS,
  'content-type': 'text/html; charset=utf-8',
  'content-security-policy': CONTENT_SECURITY_POLICY,
  // Under helmet's `no-referrer`, the page's forms would have `Origin: null`, like forged ones.
  'referrer-policy': 'same-origin',
}
const JSON_HEADERS = { ...NO_STORE_HEADERS, 'content-type': 'application/json' }

const jsonResponse = (status: number, body: object): DevicesAnswer => ({
  status,
  headers: JSON_HEADERS,
  body: JSON.stringify(body),
})

const htmlResponse = (status: number, body: string): DevicesAnswer => ({ status, headers: HTML_HEADERS, body })

/** Sends a browser back to the page after a `POST`, so that a reload repeats nothing. */
const redirectToPage = (query = ''): DevicesAnswer => ({
  status: 303,
  headers: { ...NO_STORE_HEADERS, location: `?${query}` },
  body: '',
})

/**
 * Returns the query of the page after a logout. If the device had a row, the outcome takes its place.
 * @param listed the devices that the page lists after the logout
 */
const queryAfter = (
  outcome: LogoutOutcome,
  rows: readonly DeviceRow[],
  target: string,
  listed: readonly SubjectSession[],
): string => {
  const row = rows.indexOf(tagOf(target))
  if (row < 0) return `outcome=${outcome}`
  return `outcome=${outcome}&row=${row}&rows=${formatRows(withRowForEach(rows.with(row, outcome), listed))}`
}

const parameterOf = ({ url = '' }: DevicesRequest, name: string): string | null =>
  new URLSearchParams(url.split('?')[1]).get(name)

/** The session of a request, from Sojourn's middleware or another one. */
type DevicesSession = { readonly id?: string | undefined } | null | undefined

/**
 * Returns a function that answers requests about the devices of the user who is logged in. `GET` lists them; `POST`
 * with `?end=<handle>` or `?end=others` logs them out.
 * @throws INVALID_OPTION
 */
export const devices = (options: DevicesOptions) => {
  const { sessions: option, texts, language, backUrl, maxSessions, clock = systemClock } = readDevicesOptions(options)
  const defaults = defaultTexts(language, options.backUrl !== undefined)
  const pageSettings = { language, backUrl, texts: { ...defaults, ...texts } }
  let openOwn: OpenSessions | undefined

  /** If the middleware has the same `sessions`, its store is used. A function would otherwise open a second client. */
  const storeFor = (owner: SessionOwner | undefined) => {
    if (owner?.settings.sessions === option) return owner.sessions()
    openOwn ??= openOnce(option)
    return openOwn()
  }

  return async (request: DevicesRequest, session: DevicesSession): Promise<DevicesAnswer> => {
    const owner = BaseSession.ownerOf(session)
    // In Sojourn's middleware, the getter `session.id` would store a session for a visitor.
    const id = owner ? owner.id : session?.id
    const sessions = await storeFor(owner)
    const current = id === undefined ? undefined : await sessions.get(id)
    const wantsHtml = headerOf(request.headers, 'accept')?.includes('text/html') ?? false
    if (current?.subject === undefined) {
      if (!wantsHtml) return jsonResponse(401, { error: 'Nobody is logged in' })
      return request.method === 'POST' ? redirectToPage() : htmlResponse(401, renderVisitorPage(pageSettings))
    }
    const allSessions = await Array.fromAsync(sessions.sessionsOf(current.subject))
    const list = { current: current.handle, sessions: shorten(allSessions, current, maxSessions) }
    // Messages keep their rows, so a page can have more rows than devices. A logout adds up to `maxSessions` rows.
    const rows = parseRows(parameterOf(request, 'rows'), 3 * maxSessions)
    if (request.method === 'POST') {
      const origin = owner?.settings.cookie.origin
      const target = parameterOf(request, 'end') ?? ''
      const { outcome, status, body } = await logOut(sessions, { request, origin, current, allSessions, target, rows })
      // This clears the cookie. While it stays, browsers keep the user's pages for the Back button, despite `no-store`.
      if (status === 200 && target === current.handle) await owner?.destroy()
      if (!wantsHtml) return jsonResponse(status, body)
      const remaining = allSessions.filter(({ handle }) => status !== 200 || handle !== target)
      const keptRows = rows && rows.length <= 2 * maxSessions ? rows : rowsOf(list.sessions, current.handle)
      return redirectToPage(queryAfter(outcome, keptRows, target, shorten(remaining, current, maxSessions)))
    }
    if (!wantsHtml) return jsonResponse(200, list)
    const now = sessions.now() ?? clock.now()
    const outcome = OUTCOMES.find((name) => name === parameterOf(request, 'outcome'))
    const outcomeRow = Number(parameterOf(request, 'row'))
    return htmlResponse(200, renderDevicesPage({ ...list, now, outcome, rows, outcomeRow }, pageSettings))
  }
}

/** Keeps this device and the latest logins of a list that is too long. `sessionsOf` lists the oldest login first. */
const shorten = (allSessions: readonly SubjectSession[], current: Session, maxSessions: number): SubjectSession[] => {
  const others = allSessions.filter(({ handle }) => handle !== current.handle)
  const omitted = new Set(others.slice(0, Math.max(0, allSessions.length - maxSessions)))
  return allSessions.filter((session) => !omitted.has(session))
}

interface LogoutRequest {
  readonly request: DevicesRequest
  /** The app's origin as browsers see it. */
  readonly origin: string | undefined
  /** The requesting session. */
  readonly current: Session
  /** All sessions of its user. */
  readonly allSessions: readonly SubjectSession[]
  /** A handle, or `others`. */
  readonly target: string
  /** The rows of the page on which the user has clicked. */
  readonly rows: readonly DeviceRow[] | undefined
}

/** The result of a `POST`: the message for a browser, and the answer in JSON. */
interface LogoutResult {
  readonly outcome: LogoutOutcome
  readonly status: number
  readonly body: object
}

/** Confirms a logout only if every region has stored it. The others still accept the device. */
const resultOf = (receipt: EndReceipt, confirmation: LogoutOutcome): LogoutResult => ({
  outcome: Object.values(receipt.regions).includes('pending') ? 'pending' : confirmation,
  status: 200,
  body: receipt,
})

const NOT_LISTED: LogoutResult = {
  outcome: 'notListed',
  status: 404,
  body: { error: 'No device of this user has that handle' },
}

/** Ends the session that the query names, or all but the requesting one. */
const logOut = async (
  sessions: SessionApi,
  { request, origin, current, allSessions, target, rows }: LogoutRequest,
): Promise<LogoutResult> => {
  try {
    rejectCrossSiteWrite(request, origin)
  } catch (error) {
    return { outcome: 'refused', status: 403, body: { error: (error as Error).message } }
  }
  if (target === 'others') return resultOf(await sessions.endOthers(current.id, { reason: 'revoked' }), 'endedOthers')
  // Handles are not secret (they appear in logs), so only this user's own may be ended.
  const device = allSessions.find(({ handle }) => handle === target)
  if (device) return resultOf(await sessions.endHandle(device.handle, { reason: 'revoked' }), 'ended')
  // The device has left the list since the page was made, as it has for the second request of a double click. If
  // another one has joined, that may be the same device with a new handle.
  if (!hasHandleForm(target) || !rows?.includes(tagOf(target)) || !hasRowForEach(rows, allSessions)) return NOT_LISTED
  // It may also be live in a region that is ahead of this one. So it counts as logged out only if all regions agree.
  const result = resultOf(await sessions.endHandle(target, { subject: current.subject!, reason: 'revoked' }), 'ended')
  return result.outcome === 'ended' ? result : NOT_LISTED
}
