/**
 * The handler behind "where you are logged in". It lists a user's sessions and lets the user end them, as an HTML page
 * for browsers or as JSON. The framework adapters wrap it.
 */
import { createHash } from 'node:crypto'
import { headerOf, type Session, type SessionApi, type SubjectSession, systemClock } from '@sojourn/core/internal'
import { type IncomingRequest, rejectCrossSiteWrite } from '../cookies/other-sites.js'
import type { DevicesOptions } from '../options.generated.js'
import { readDevicesOptions } from '../options.js'
import { renderDevicesPage, STYLE, TEXTS } from './page.js'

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
}
const JSON_HEADERS = { ...NO_STORE_HEADERS, 'content-type': 'application/json' }

const jsonResponse = (status: number, body: object): DevicesAnswer => ({
  status,
  headers: JSON_HEADERS,
  body: JSON.stringify(body),
})

/**
 * Returns a function that answers requests about the devices of the user who is logged in. `GET` lists them; `POST`
 * with `?end=<handle>` or `?end=others` logs them out.
 * @throws INVALID_OPTION
 */
export const devices = (options: DevicesOptions) => {
  const { sessions, texts, language, maxSessions, clock = systemClock } = readDevicesOptions(options)

  /**
   * Answers one request.
   * @param id the id of the requesting session
   * @param origin the app's origin as browsers see it
   */
  return async (request: DevicesRequest, id: string | undefined, origin?: string): Promise<DevicesAnswer> => {
    const current = id === undefined ? undefined : await sessions.get(id)
    if (current?.subject === undefined) return jsonResponse(401, { error: 'Nobody is logged in' })
    const allSessions: SubjectSession[] = []
    for await (const session of sessions.sessionsOf(current.subject)) allSessions.push(session)
    const wantsHtml = headerOf(request.headers, 'accept')?.includes('text/html') ?? false
    if (request.method === 'POST') return logOut(sessions, { request, origin, current, allSessions, wantsHtml })
    // `sessionsOf` lists the oldest login first. So a list that is too long keeps this device and the latest logins.
    const others = allSessions.filter(({ handle }) => handle !== current.handle)
    const omitted = new Set(others.slice(0, Math.max(0, allSessions.length - maxSessions)))
    const userSessions = allSessions.filter((session) => !omitted.has(session))
    if (!wantsHtml) return jsonResponse(200, { current: current.handle, sessions: userSessions })
    const now = sessions.now?.() ?? clock.now()
    const page = { sessions: userSessions, current: current.handle, now, language, texts: { ...TEXTS, ...texts } }
    return { status: 200, headers: HTML_HEADERS, body: renderDevicesPage(page) }
  }
}

interface LogoutRequest {
  readonly request: DevicesRequest
  readonly origin: string | undefined
  /** The requesting session. */
  readonly current: Session
  /** All sessions of its user. */
  readonly allSessions: readonly SubjectSession[]
  readonly wantsHtml: boolean
}

/** Answers a `POST`: ends the session that the query names, or all but the requesting one. */
const logOut = async (
  sessions: SessionApi,
  { request, origin, current, allSessions, wantsHtml }: LogoutRequest,
): Promise<DevicesAnswer> => {
  try {
    rejectCrossSiteWrite(request, origin)
  } catch (error) {
    return jsonResponse(403, { error: (error as Error).message })
  }
  const target = /[?&]end=(\w+)/.exec(request.url ?? '')?.[1] ?? ''
  // Handles are not secret (they appear in logs), so only this user's own may be ended.
  if (target !== 'others' && allSessions.every(({ handle }) => handle !== target))
    return jsonResponse(404, { error: 'No device of this user has that handle' })
  const receipt = await (target === 'others'
    ? sessions.endOthers(current.id, { reason: 'revoked' })
    : sessions.endHandle(target as SubjectSession['handle'], { reason: 'revoked' }))
  return wantsHtml
    ? { status: 303, headers: { ...NO_STORE_HEADERS, location: '?' }, body: '' }
    : jsonResponse(200, receipt)
}
