/**
 * Changes the id of an express-session request when its app logs a user in or out without calling `regenerate` or
 * `destroy`. That prevents session fixation.
 *
 * `StoreCarrier.save` asks its `SessionRequest` whether the data needs a new id, and then calls `changeRequestId`. The session is
 * stored under that id. This file does only the part that express-session forces on a store:
 * - The id must come from the app's `genid`.
 * - The request and its session object must show it at once, because express-session may send the cookie before the
 *   save has finished.
 * - If the save fails, they must get the previous id back.
 */
import type { Session } from 'express-session'
import type { IncomingRequest } from '../cookies/other-sites.js'
import { keepsSessionOpen } from '../drafts/field-uses.js'
import { SessionWatcher } from '../drafts/watched-fields.js'
import { isUpgrade } from '../middleware.js'
import { hasSentHeaders } from '../responses/held-response.js'
import { RecentIds } from '../source/recent-ids.js'
import type { SessionWithRequest, StoreRequest } from './requests.js'

/** The key under which a request or a session object keeps its id, if it has the accessors of `lasting-id.ts`. */
export const PRESENT_ID = Symbol('sojourn.id')

/** Reads `sessionID` or `id` without those accessors, which take each read for the app's. */
export const presentIdIn = <K extends string>(holder: { readonly [key in K]: string }, key: K): string =>
  (holder as { readonly [PRESENT_ID]?: string })[PRESENT_ID] ?? holder[key]

/** Returns false if the session object's id is read-only. */
const setId = (session: object, id: string): boolean =>
  Reflect.defineProperty(session, Object.hasOwn(session, PRESENT_ID) ? PRESENT_ID : 'id', { value: id })

/** A request that shows a new id, which may not be stored yet. */
export interface NewRequestId {
  readonly id: string
  readonly previousId: string
  /** The session object with the new id. It is the same object, unless another store wraps this one. */
  readonly session: Session
  /** Gives the request an earlier id back. Returns false if it is too late for that. */
  revert(id: string): boolean
}

type ShowId = (session: object, id: string, req: StoreRequest) => void

const showPresentId: ShowId = (session, id) => Object.defineProperty(session, 'id', { value: id, configurable: true })

/**
 * Replaces a request's session object with an empty one that can report its uses, and whose id can change.
 * express-session makes its own id read-only. A socket gets no proxy: it reports no uses, and libraries clone its session.
 * @param showId defines `id`. Redefining it later would make the object a slow dictionary
 */
export const replaceSessionObject = (req: StoreRequest, prototype: object, showId = showPresentId): Session => {
  const changeable = Object.create(prototype)
  Object.defineProperty(changeable, 'req', { value: req })
  showId(changeable, presentIdIn(req, 'sessionID'), req)
  const session = keepsSessionOpen(req) ? changeable : new SessionWatcher(changeable).session
  return Object.assign(req, { session }).session
}

/** Like {@link replaceSessionObject}, but keeps the fields. */
export const withChangeableId = (req: StoreRequest, showId?: ShowId): Session => {
  const { session } = req
  return Object.assign(replaceSessionObject(req, Object.getPrototypeOf(session), showId), session)
}

/** Returns true if the session is one of express-session, and a cookie with a new id can still reach its browser. */
const canChangeId = (session: object, req: StoreRequest | undefined): req is StoreRequest => {
  if (req?.session !== session || !req.sessionStore.generate) return false
  if (!req.res || hasSentHeaders(req.res) !== false) return false
  // No cookie follows the handshake of a socket, although its response looks unsent.
  return !('headers' in req && isUpgrade(req as IncomingRequest))
}

/** Takes an id from `genid`, and leaves the request as it is. Returns undefined if the session must keep its id. */
export const generateId = (session: object): string | undefined => {
  const { req } = session as SessionWithRequest
  if (!canChangeId(session, req)) return undefined
  const scratchRequest: StoreRequest = Object.create(req, { res: { value: undefined } })
  req.sessionStore.generate!(scratchRequest)
  return scratchRequest.sessionID
}

/**
 * Gives a session object and its request a new id. The object stays valid for an app that has a reference to it.
 * @param promisedId the new id, if the app has already read it
 * @returns undefined if the session must keep its id
 */
export const changeRequestId = (session: object, previousId: string, promisedId?: string): NewRequestId | undefined => {
  const { req } = session as SessionWithRequest
  if (!canChangeId(session, req)) return undefined
  if (promisedId !== undefined) Object.assign(req, { sessionID: promisedId })
  // This sets a new `sessionID`, and an empty session object that is not needed.
  else req.sessionStore.generate!(req)
  const id = req.sessionID
  // A store that wraps this one has made the object itself. Its id is then read-only, so the data moves to the new one.
  const isChanged = setId(session, id)
  const changed = (isChanged ? session : Object.assign(req.session!, session)) as Session
  Object.assign(req, { session: changed })
  const revert = (earlierId: string) => {
    // The app may also have destroyed or regenerated the session meanwhile.
    if (hasSentHeaders(req.res!) || req.session !== changed) return false
    Object.assign(req, { session, sessionID: earlierId })
    return setId(session, earlierId)
  }
  return { id, previousId, session: changed, revert }
}

/**
 * The new ids whose saves are still running. The browser or the app may already use such an id, so a call about it must
 * wait. There is at most one entry for each running save.
 */
export class PendingIds {
  readonly #outcomes = new Map<string, Promise<string>>()
  /** Maps an id that a request has been promised to its present one, until the save of its login begins. */
  readonly promised = new RecentIds<string>()

  /** Returns the present id for a promised one, and any other id as it is. */
  presentIdOf(id: string): string {
    return this.promised.get(id) ?? id
  }

  /** @param outcome resolves to the id that the session has after the save, and never rejects */
  add(id: string, outcome: Promise<string>): void {
    const settled = outcome.finally(() => {
      if (this.#outcomes.get(id) === settled) this.#outcomes.delete(id)
    })
    this.#outcomes.set(id, settled)
  }

  /** Returns the outcome of the running save that stores this id, if any. It is another id if that save fails. */
  outcomeOf(id: string): Promise<string> | undefined {
    return this.#outcomes.get(id)
  }
}
