/**
 * Makes `req.sessionID` and `req.session.id` show the id that lasts, as soon as the app has set a new user.
 *
 * Apps record the id at a login, to end that session later. But a login changes the id when it is saved, which is after
 * the handler has read it. Saving at the read would store half a login, perhaps without its "second factor pending". So
 * the read only *promises* the next id, and the save uses that. Until then, the store takes it for the present one.
 *
 * Only a store with the option `subject` sees logins. Any other leaves the accessors out, because they slow V8 down.
 */
import { idsBeforeLogin } from '../logins/logins.js'
import { PRESENT_ID } from './id-changes.js'
import type { StoreRequest } from './requests.js'
import { storeCarrierOf } from './tracker.js'

type WithId = { [PRESENT_ID]: string }

const lastingIdOf = (presentId: string, session: object | null | undefined): string => {
  // If a login has replaced the id of a running request, the two overlap. Its logout is then no mistake of the app.
  idsBeforeLogin.take(presentId)
  const carrier = session ? storeCarrierOf(session) : undefined
  return (carrier?.sid === presentId ? carrier.promiseId(session!) : undefined) ?? presentId
}

// All requests share these descriptors, because closures would give each its own V8 hidden class.
const REQUEST_ID: PropertyDescriptor = {
  configurable: true,
  enumerable: true,
  get(this: WithId & StoreRequest) {
    return lastingIdOf(this[PRESENT_ID], this.session)
  },
  set(this: WithId, id: string) {
    this[PRESENT_ID] = id
  },
}
const SESSION_ID: PropertyDescriptor = {
  configurable: true,
  get(this: WithId) {
    return lastingIdOf(this[PRESENT_ID], this)
  },
}

/** Gives a request and its new session object the accessors for their id. Pass it to `replaceSessionObject`. */
export const showLastingId = (session: object, id: string, req: StoreRequest & Partial<WithId>): void => {
  Object.defineProperty(session, PRESENT_ID, { value: id, configurable: true })
  Object.defineProperty(session, 'id', SESSION_ID)
  if (Object.hasOwn(req, PRESENT_ID)) return
  req[PRESENT_ID] = req.sessionID
  Object.defineProperty(req, 'sessionID', REQUEST_ID)
}
