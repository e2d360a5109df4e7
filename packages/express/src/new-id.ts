/**
 * Gives an express-session request a new session id while keeping its data. `SojournStore` does that when an app logs a
 * user in or out without calling `regenerate` or `destroy`, which prevents session fixation.
 */
import type { ServerResponse } from 'node:http'
import type { Cookie, Session } from 'express-session'

const HEADER_HOOK = Symbol('sojourn.watch')

interface Response {
  readonly headersSent: boolean
  writeHead(...args: unknown[]): unknown
  /** The original `writeHead`, and the function that {@link onBeforeCookie} runs before it. */
  [HEADER_HOOK]?: { readonly writeHead: Response['writeHead']; readonly before: () => void }
}

/** The fields that express-session and Express add to a request. */
export interface SessionRequest {
  readonly session?: Session | null
  readonly sessionID: string
  readonly sessionStore: { generate?(request: object): void }
  readonly res?: Response | undefined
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
  const { req } = session as { readonly req?: SessionRequest }
  if (req?.session !== session || req.res?.headersSent !== false || !req.sessionStore.generate) return undefined
  const { sessionID: previousId, res } = req
  req.sessionStore.generate(req)
  // If another store wraps this one, it has made the object, and the data moves to a new one.
  const rotated = Reflect.defineProperty(session, 'id', { value: req.sessionID })
    ? session
    : Object.assign(req.session!, session)
  Object.assign(req, { session: rotated })
  const undo = () => {
    if (res.headersSent) return false
    Object.assign(req, { session, sessionID: previousId })
    return Reflect.defineProperty(session, 'id', { value: previousId })
  }
  return { session: rotated as Session, undo }
}

/**
 * Keeps the cookie of an ended session out of the response, where it could overwrite that of a concurrent login. It
 * wraps `setHeader`, the only hook that runs after express-session has added its cookie in `writeHead`.
 */
export const withholdCookie = (request: object | undefined, id: string): void => {
  const response = (request as { readonly res?: ServerResponse } | undefined)?.res
  if (typeof response?.setHeader !== 'function' || response.headersSent) return
  const { setHeader } = response
  const isOtherCookie = (line: unknown) => !String(line).includes(`=${encodeURIComponent(`s:${id}.`)}`)
  response.setHeader = (name, value) =>
    setHeader.call(
      response,
      name,
      /^set-cookie$/i.test(name) ? ([value].flat().filter(isOtherCookie) as string[]) : value,
    )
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

/** All responses share this function, so that they keep a common V8 hidden class. */
function writeHead(this: Response, ...args: unknown[]): unknown {
  const hook = this[HEADER_HOOK]!
  hook.before()
  return hook.writeHead.apply(this, args)
}

/** Calls `before` just before express-session sets its cookie. In a streamed response, that is before the save. */
export const onBeforeCookie = ({ res }: SessionRequest, before: () => void): void => {
  if (typeof res?.writeHead !== 'function' || res[HEADER_HOOK]) return
  res[HEADER_HOOK] = { writeHead: res.writeHead, before }
  res.writeHead = writeHead
}
