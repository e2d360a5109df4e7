/**
 * Gives an express-session request a new session id while keeping its data. `SojournStore` does that when an app logs a
 * user in or out without calling `regenerate` or `destroy`, which prevents session fixation.
 */
import type { ServerResponse } from 'node:http'
import { andThen, type MaybePromise } from '@sojourn/core/internal'
import { answerFailure, hasSentHeaders, holdResponse, type IncomingRequest, isUpgrade } from '@sojourn/middleware'
import type { Cookie, Session } from 'express-session'

const HEADER_HOOK = Symbol('sojourn.watch')

interface HeaderHook {
  /** The original method. */
  readonly writeHead: Response['writeHead']
  /** The ids whose cookies it must not send. */
  readonly endedIds: string[]
  isHeld: boolean
}

interface Response extends ServerResponse {
  [HEADER_HOOK]?: HeaderHook
}

/** The fields that express-session and Express add to a request. */
export interface SessionRequest {
  readonly session?: Session | null
  readonly sessionID: string
  readonly sessionStore: { generate?(request: object): void }
  readonly httpVersionMajor?: number
  readonly secure?: boolean
  readonly res?: Response | undefined
  readonly next?: (error: unknown) => void
}

/** A session object, which has these fields if it comes from express-session. */
export interface SessionWithRequest {
  readonly cookie?: { readonly secure?: unknown }
  readonly req?: SessionRequest
}

export interface RotatedSession {
  readonly session: Session
  /** Restores the previous id. Returns false if it is too late, because the headers have been sent. */
  undo(): boolean
}

/** Replaces a request's new session object with one whose id can change. express-session makes its own read-only. */
export const withChangeableId = (req: SessionRequest): Session => {
  const { session } = req
  const changeable = Object.create(Object.getPrototypeOf(session))
  Object.defineProperty(changeable, 'req', { value: req })
  Object.defineProperty(changeable, 'id', { value: session!.id, configurable: true })
  return Object.assign(req, { session: Object.assign(changeable, session) }).session
}

/**
 * Gives the session object a new id, so that it stays valid for an app that holds it.
 * @returns undefined for other middleware, or if the headers have been sent
 */
export const rotateSessionId = (session: object): RotatedSession | undefined => {
  const { req } = session as SessionWithRequest
  if (req?.session !== session || !req.res || hasSentHeaders(req.res) !== false || !req.sessionStore.generate)
    return undefined
  // No cookie follows the handshake of a socket, although its response looks unsent.
  if ('headers' in req && isUpgrade(req as IncomingRequest)) return undefined
  const { sessionID: previousId, res } = req
  req.sessionStore.generate(req)
  // If another store wraps this one, it has made the object, and the data moves to a new one.
  const rotated = Reflect.defineProperty(session, 'id', { value: req.sessionID })
    ? session
    : Object.assign(req.session!, session)
  Object.assign(req, { session: rotated })
  const undo = () => {
    if (hasSentHeaders(res)) return false
    Object.assign(req, { session, sessionID: previousId })
    return Reflect.defineProperty(session, 'id', { value: previousId })
  }
  return { session: rotated as Session, undo }
}

/** Keeps the cookie of an ended session out of the response, where it could overwrite that of a concurrent login. */
export const withholdCookie = (request: object | undefined, id: string): void => {
  const response = (request as SessionRequest | undefined)?.res
  if (typeof response?.setHeader === 'function') hookOf(response).endedIds.push(id)
}

const hookOf = (response: Response): HeaderHook => {
  if (!response[HEADER_HOOK]) {
    response[HEADER_HOOK] = { writeHead: response.writeHead, endedIds: [], isHeld: false }
    response.writeHead = writeHead
  }
  return response[HEADER_HOOK]
}

/**
 * Wraps `setHeader`, the only hook that runs after express-session has added its cookie in its own `writeHead`. All
 * responses share this function, so that they keep a common V8 hidden class.
 */
function writeHead(this: Response, ...args: unknown[]): Response {
  const [hook, { setHeader }] = [this[HEADER_HOOK]!, this]
  const isLive = (line: unknown) =>
    !hook.endedIds.some((id) => `${line}`.includes(`=${encodeURIComponent(`s:${id}.`)}`))
  if (hook.endedIds.length > 0)
    this.setHeader = (name, value) =>
      setHeader.call(this, name, /^set-cookie$/i.test(name) ? ([value].flat().filter(isLive) as string[]) : value)
  return Reflect.apply(hook.writeHead, this, args)
}

/** Builds the `cookie` object that a session lacks if express-session did not create it, from the app's options. */
export const createDefaultCookie = (
  request: SessionRequest,
  generate: ((request: never) => void) | undefined,
): Cookie => {
  // `store.load` passes a fake request, which has no headers.
  if (!generate || !('headers' in request)) return { originalMaxAge: null }
  const scratchRequest = Object.create(request, { res: { value: undefined } })
  generate(scratchRequest as never)
  return scratchRequest.session.cookie.toJSON()
}

/**
 * Holds the response until `settle` is done. express-session sends its cookie before its own save or renewal has ended,
 * and so could replace the browser's session with one that has ended, or is never stored.
 */
export const holdCookie = (request: SessionRequest, settle: () => MaybePromise<void>): void => {
  const { res } = request
  // The stub of a socket library cannot be held.
  if (typeof res?.flushHeaders !== 'function' || res[HEADER_HOOK]?.isHeld) return
  // This hook must lie below the hold, which replays its calls on the methods that it has found.
  hookOf(res).isHeld = true
  const onFailure = (error: unknown) => (request.next ? request.next(error) : answerFailure(res, error))
  holdResponse(res, (isLate) => andThen(isLate ? undefined : settle(), () => []), onFailure)
}
