/** The entry point of `@sojourn/middleware/express`: session middleware for Express, and a store for express-session. */

export type { FormerSessions } from './adoption/adoption.js'
export { formerSessions } from './adoption/former-sessions.js'
export type { LegacyStore, SyncedStore } from './adoption/previous-store.js'
export { endSignal } from './end-signals/end-signal.js'
export { session } from './express/session.js'
export { withLock } from './express/with-lock.js'
export type { AuthOf, SubjectOf } from './logins/logins.js'
export type { FormerSessionsOptions } from './options.generated.js'
export type { AppSession } from './session-object/app-session.js'
export {
  FOLLOW_OPTIONS,
  type FollowOptions,
  LOCK_OPTIONS,
  type LockOptions,
  type SojournStoreOptions,
  STORE_OPTIONS,
} from './store/options.js'
export type { SaveFailure } from './store/save-failure.js'
export { SojournStore } from './store/sojourn-store.js'
export type { SyncCounts } from './store/store-sync.js'
