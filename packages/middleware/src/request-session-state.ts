/**
 * The states of a request's session, and the pure function that chooses which write saves the request's data in each
 * state (ADR 37). `Saver` carries that write out.
 */
import type { MaybePromise, Session } from '@sojourn/core/internal'

export type RequestSessionState =
  /** An anonymous visitor: nothing is stored, because none of the request's cookies opens a session. */
  | { readonly name: 'guest' }
  /** The session exists. `stored` is the last state that the store reported. */
  | { readonly name: 'live'; readonly stored: Session }
  /**
   * The session has ended since it was read. It must not be revived, and a login may have replaced its cookie. `last`
   * is the data that the request may still read.
   */
  | { readonly name: 'displaced'; readonly id: string; readonly last?: Session }
  /** The store could not be read. A logout or a login must first `find` the session in order to end it. */
  | { readonly name: 'away'; readonly find: () => MaybePromise<Session | undefined> }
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
  /** True if there is neither data nor an id that the app relies on. */
  readonly isEmpty: boolean
  /** True if the app has already read the next id, or if the store might reject the data after changing the id. */
  readonly needsNewSession: boolean
  /** True if the headers have been sent, so no new id can reach the browser. */
  readonly isLate: boolean
}

export type SessionWrite =
  | 'nothing'
  | 'drop'
  /** Drops a write that would need a new cookie. */
  | 'too late'
  | 'create'
  /** Writes the differences. */
  | 'change'
  /** Gives the session a user and a new id, and then writes the differences. */
  | 'elevate'
  /** Creates a new session, and only then ends the previous one. */
  | 'succeed'
  /** Ends the session, and keeps the remaining data in an anonymous one. */
  | 'log out'

export const chooseWrite = (state: RequestSessionState, change: RequestChange): SessionWrite => {
  const write = chooseWriteBeforeHeaders(state, change)
  if (!change.isLate || (write !== 'create' && write !== 'elevate' && write !== 'succeed')) return write
  // The previous user is still logged out, although the next one cannot be logged in.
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
