/**
 * Gives an express-session request a new session id while keeping its data. `SojournStore` does that when an app logs a
 * user in or out without calling `regenerate` or `destroy`, which prevents session fixation.
 */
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
  /** Restores the request's previous session, unless the headers have been sent. */
  undo(): void
}

/** Moves the data to a new session. Returns undefined for other middleware, or if the headers have been sent. */
export const rotateSessionId = (session: object): RotatedSession | undefined => {
  const { req } = session as { readonly req?: SessionRequest }
  if (req?.session !== session || req.res?.headersSent !== false || !req.sessionStore.generate) return undefined
  const { sessionID, res } = req
  req.sessionStore.generate(req)
  const undo = () => void (res.headersSent || Object.assign(req, { session, sessionID }))
  return { session: Object.assign(req.session!, session), undo }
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
