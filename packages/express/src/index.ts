/** The entry point of `@sojourn/express`: session middleware for Express, and a store for express-session. */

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
export { LOCK_OPTIONS, type LockOptions, type SojournStoreOptions, STORE_OPTIONS } from './options.js'
export type { SaveFailure } from './save-failure.js'
export { session } from './session.js'
export { SojournStore } from './store.js'
export { withLock } from './with-lock.js'
