/** The entry point of `@sojourn/express`: session middleware for Express, and a store for express-session. */

export type { SyncedStore } from '@sojourn/middleware'
export {
  type AppSession,
  type AuthOf,
  type FormerSessions,
  type FormerSessionsOptions,
  formerSessions,
  type LegacyStore,
  type SubjectOf,
} from '@sojourn/middleware'
export { endSignal } from './end-signal.js'
export { session } from './middleware/session.js'
export {
  FOLLOW_OPTIONS,
  type FollowOptions,
  LOCK_OPTIONS,
  type LockOptions,
  type SojournStoreOptions,
  STORE_OPTIONS,
} from './options.js'
export type { SaveFailure } from './store/save-failure.js'
export { SojournStore } from './store/sojourn-store.js'
export type { SyncCounts } from './store/store-sync.js'
export { withLock } from './with-lock.js'
