/** Gives the session of an express-session request a new id, as `regenerate` does, and keeps its data. */
import type { Cookie, Session } from 'express-session'

const WATCH = Symbol('sojourn.watch')

interface Response {
  readonly headersSent: boolean
  writeHead(...args: unknown[]): unknown
  [WATCH]?: { readonly writeHead: Response['writeHead']; readonly before: () => void }
}

/** The fields that express-session adds to a request, and Express to both. */
export interface SessionRequest {
  readonly session?: Session | null
  readonly sessionID: string
  readonly sessionStore: { generate?(request: object): void }
  readonly res?: Response | undefined
}

export interface Moved {
  readonly session: Session
  /** Gives the request its previous session again, if the cookie has not left. */
  undo(): void
}

/** Undefined for other middleware, and if the cookie has already left. */
export const withNewId = (session: object): Moved | undefined => {
  const { req } = session as { readonly req?: SessionRequest }
  if (req?.session !== session || req.res?.headersSent !== false || !req.sessionStore.generate) return undefined
  const { sessionID, res } = req
  req.sessionStore.generate(req)
  const undo = () => void (res.headersSent || Object.assign(req, { session, sessionID }))
  return { session: Object.assign(req.session!, session), undo }
}

/** The cookie that the app's options give. Sessions of the session API and of Sojourn's middleware have none. */
export const newCookie = (request: SessionRequest, generate: ((request: never) => void) | undefined): Cookie => {
  // `store.load` passes no real request.
  if (!generate || !('headers' in request)) return { originalMaxAge: null }
  const scratch = Object.create(request, { res: { value: undefined } })
  generate(scratch as never)
  return scratch.session.cookie.toJSON()
}

/** Shared by all responses, so that they keep their hidden class. */
function writeHead(this: Response, ...args: unknown[]): unknown {
  const watch = this[WATCH]!
  watch.before()
  return watch.writeHead.apply(this, args)
}

/** Calls a function before express-session sets its cookie. A streamed response has it before the save. */
export const beforeCookie = ({ res }: SessionRequest, before: () => void): void => {
  if (typeof res?.writeHead !== 'function' || res[WATCH]) return
  res[WATCH] = { writeHead: res.writeHead, before }
  res.writeHead = writeHead
}
