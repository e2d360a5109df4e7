/**
 * A carrier connects a `SessionRequest` to the library that serves the request. It knows where the session's id has come
 * from, where a new one goes, and how that library's session objects look.
 *
 * There are two. `middleware-carrier.ts` is for Sojourn's own middleware, which sets the cookies itself.
 * `store-carrier.ts` is for `SojournStore`, where express-session or its like chooses the id, and sets the cookie.
 */
import type { Clock, Lifetimes, Random, Session, SojournError } from '@sojourn/core/internal'
import type { SessionFormat } from '../drafts/draft.js'
import type { LoginOptions } from '../logins/logins.js'
import type { DropReason } from '../request/drops.js'

/** The options that Sojourn's middleware and `SojournStore` have in common. */
export interface RequestSettings extends LoginOptions {
  readonly counters: readonly string[]
  readonly atomic: readonly string[]
  readonly merge: readonly string[]
  readonly onDropped?: ((reason: DropReason) => void) | undefined
  readonly clock: Clock
  readonly random: Random
}

export interface Carrier {
  readonly settings: RequestSettings
  readonly format: SessionFormat
  /** The session that the request came with. */
  readonly found: Session | undefined
  /** The id in the request's cookie, if that has opened no session. */
  readonly unknownId: string | undefined
  /** The request's HTTP method. Undefined if its library hides it: the request then counts as a POST. */
  readonly method: string | undefined
  /** True if the request has brought the follow cookie, and a save before the headers will update it. */
  readonly isFollowed: boolean
  /** The time at which the session must end even if it is in use, if the app has set one. */
  readonly deadline?: number | undefined
  /** The store's default timeouts. Undefined while it is being opened. */
  readonly lifetimes: Lifetimes | undefined
  /** Returns the browser's `User-Agent`, which a login records. */
  device(): string | undefined
  /** Called with SESSION_EXISTS if the id of a new session is or was in use. It may throw a more helpful error. */
  onIdInUse?(error: SojournError): void
}
