/**
 * The states of a request's session, and the pure function that chooses which write saves the request's data in each
 * state (ADR 37). `Saver` carries that write out.
 */
import type { MaybePromise, Session } from '@sojourn/core/internal'

export type RequestSessionState =
  /** An anonymous visitor: none of the request's cookies names a live session. */
  | { readonly name: 'guest' }
  /** The session exists. `stored` is the last state that the store reported. */
  | { readonly name: 'live'; readonly stored: Session }
  /** A logout, a login or expiry has ended the id since it was read. `last` has the data that the app may still see. */
  | { readonly name: 'displaced'; readonly id: string; readonly last?: Session }
  /** The store was unreachable (option `guestsWhenAway`). A logout or login must `find` the session to end it. */
  | { readonly name: 'away'; readonly find: () => MaybePromise<Pick<Session, 'id'> | undefined> }
  /** The request has logged out, and nothing has been stored since. */
  | { readonly name: 'ended' }

export const VISITOR: RequestSessionState = { name: 'guest' }
export const ENDED: RequestSessionState = { name: 'ended' }

/** How the request's data differs from the data that it read. */
export interface RequestChange {
  readonly user: string | undefined
  readonly previousUser: string | undefined
  /** True if the user is the same, but has logged in again. */
  readonly isReauthenticated: boolean
  /** True if there is nothing to store: no data, and no id that the app has read. */
  readonly isEmpty: boolean
  /** True if a login needs a new session: the app has read the next id, or the store may reject the data's size. */
  readonly needsNewSession: boolean
  /** True if the headers have been sent, so no new id can reach the browser. */
  readonly isLate: boolean
}

export type SessionWrite =
  | 'nothing'
  /** Discards the changes, because the session has ended or the store is unreachable. */
  | 'drop'
  /** Discards a write that would need a new cookie after the headers were sent. */
  | 'too late'
  | 'create'
  /** Writes the differences. */
  | 'change'
  /** Logs in to the existing session: gives it a user and a new id, and then writes the differences. */
  | 'elevate'
  /** Creates a successor session, and only then ends the previous one. */
  | 'succeed'
  /** Ends the session, and keeps the remaining data in an anonymous one. */
  | 'log out'

export const chooseWrite = (state: RequestSessionState, change: RequestChange): SessionWrite => {
  const write = chooseWriteBeforeHeaders(state, change)
  if (!change.isLate || (write !== 'create' && write !== 'elevate' && write !== 'succeed')) return write
  // It is too late to log the new user in, but the previous user must still be logged out.
  return state.name === 'live' && change.previousUser !== undefined ? 'log out' : 'too late'
}

const chooseWriteBeforeHeaders = (state: RequestSessionState, change: RequestChange): SessionWrite => {
  const { user, previousUser, isEmpty, needsNewSession } = change
  const isLogin = user !== undefined && user !== previousUser
  switch (state.name) {
    case 'guest':
    case 'ended':
      return isEmpty ? 'nothing' : 'create'
    case 'displaced':
      return isLogin ? 'create' : 'drop'
    case 'away':
      return isLogin ? 'succeed' : 'drop'
    case 'live':
      if (user === previousUser && (!change.isReauthenticated || change.isLate)) return 'change'
      if (user === undefined) return 'log out'
      // A different user needs a new session, which inherits the data but neither the handle nor the lifetime.
      return needsNewSession || (previousUser ?? state.stored.subject ?? user) !== user ? 'succeed' : 'elevate'
  }
}
