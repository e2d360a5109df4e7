/** Gives the session of an express-session request a new id, as `regenerate` does, and keeps its data. */
import type { Session } from 'express-session'

/** The fields that express-session adds to a request, and Express to both. */
interface Request {
  readonly session: Session
  readonly sessionID: string
  readonly sessionStore: { generate?(request: object): void }
  readonly res?: { readonly headersSent: boolean }
}

export interface Moved {
  readonly session: Session
  /** Gives the request its previous session again. */
  undo(): void
}

/** Undefined for other middleware, and if the cookie has already left. */
export const withNewId = (session: object): Moved | undefined => {
  const { req } = session as { readonly req?: Request }
  if (req?.session !== session || req.res?.headersSent !== false || !req.sessionStore.generate) return undefined
  const { sessionID } = req
  req.sessionStore.generate(req)
  return { session: Object.assign(req.session, session), undo: () => void Object.assign(req, { session, sessionID }) }
}
