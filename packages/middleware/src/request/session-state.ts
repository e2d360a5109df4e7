/**
 * The states in which a request's session can be (ADR 90). A `SessionRequest` has one of them, and its writes lead to the next.
 */
import type { MaybePromise, Session } from '@sojourn/core/internal'

export type RequestSessionState =
  /** The request comes from a visitor: none of its cookies names a live session. */
  | { readonly name: 'guest' }
  /** The session exists. `stored` is the last state that the store reported. */
  | { readonly name: 'live'; readonly stored: Session }
  /**
   * Another request's logout or login, or expiry, has ended the id since it was read. Only a login is still saved.
   * `last` has the data that the app may still see, and the login that a logout must follow through a step-up.
   */
  | { readonly name: 'displaced'; readonly id: string; readonly last?: Session }
  /** The store was unreachable (option `guestsWhenAway`). A logout or login must `find` the session to end it. */
  | { readonly name: 'away'; readonly find: () => MaybePromise<Pick<Session, 'id'> | undefined> }
  /** The request has logged out, and nothing has been stored since. */
  | { readonly name: 'ended' }

export const VISITOR: RequestSessionState = { name: 'guest' }
export const ENDED: RequestSessionState = { name: 'ended' }

export const displaced = (last: Session): RequestSessionState => ({ name: 'displaced', id: last.id, last })

/** Returns the id under which the request has read or stored its session, even if that has ended since. */
export const idIn = (state: RequestSessionState): string | undefined => {
  if (state.name === 'live') return state.stored.id
  return state.name === 'displaced' ? state.id : undefined
}
