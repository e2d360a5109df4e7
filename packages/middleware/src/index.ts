/**
 * The entry point of `@sojourn/middleware`: the framework-independent handling of a request's session, on which all
 * adapters and `SojournStore` are built.
 */

export { type Adopter, Adoption, type FormerSessions, type LegacyStore } from './adoption.js'
export {
  type AppSession,
  answer,
  BaseSession,
  type Callback,
  type SessionMethods,
  type SessionOwner,
  warnOfMaxAge,
} from './app-session.js'
export { isRenewal } from './browser-cookies.js'
export { type DevicesAnswer, type DevicesRequest, devices } from './devices/devices.js'
export type { DeviceTexts } from './devices/page.js'
export { signalOf, type Watchable } from './end-signal.js'
export { withStatus } from './error-status.js'
export { formerSessionOf } from './former-session.js'
export { formerSessions } from './former-sessions.js'
export { closeAtEvent, closeWithServer, drainWithServer, pendingSaves, watchRequests } from './framework-server.js'
export { addCookies, answerFailure, hasSentHeaders, headersOf, holdResponse } from './held-response.js'
export { KeyValues, warnOfUntimedValue } from './key-values.js'
export { savingAtEnd, warnNoLateSave, warnNoSaveInAfter } from './late-saves.js'
export { type Lockable, runLocked, sectionLockOf, sessionEnded, writesAllFields } from './lockable.js'
export { isUpgrade, SessionMiddleware } from './middleware.js'
export {
  isBuilding,
  openOnce,
  SESSIONS_RULE,
  type SessionsAccess,
  type SessionsOption,
  SessionsSource,
  type ShutdownHooks,
} from './opening.js'
export type { DevicesOptions, FormerSessionsOptions, KeyValueOptions } from './options.generated.js'
export {
  DATA_OPTIONS,
  DEVICES_OPTIONS,
  FORMER_OPTIONS,
  KEY_VALUE_OPTIONS,
  LEGACY_STORE_RULE,
  LOCK_TIMEOUT,
  MIDDLEWARE_OPTIONS,
  type MiddlewareOptions,
} from './options.js'
// Former names, for adapters outside this repository.
export type { IncomingRequest, IncomingRequest as VisitedRequest } from './other-sites.js'
export { checkPeer } from './peers.js'
export { plainFields, toPlain } from './plain.js'
export { isAborted, RequestLock, RequestLock as Turn } from './request-lock.js'
export type { RequestSession, RequestSession as Visit } from './request-session.js'
export { refusal, respond, withCookies } from './response.js'
export type { ResilientSessions as Sessions } from './sessions.js'
export { getPresentedSession, getSession, type ResilientSessions, replaceSession, touchSession } from './sessions.js'
export { makePrivate, shouldSkipCookies, warnCachedRoute } from './shared-caches.js'
export { warnOfDefaultTimeout } from './shorter-timeout.js'
export {
  NO_DATA,
  overwritesAChange,
  refreshFields,
  refreshFields as refreshed,
  type Snapshot,
  Sources,
  snapshotOf,
} from './snapshot.js'
export type { LoginOptions as Logins } from './subject.js'
export {
  type AuthOf,
  boundToUser,
  checkLogins,
  decodeUserAgent,
  decodeUserAgent as deviceNamed,
  isReauthenticated,
  type LoginOptions,
  loginIn,
  type SubjectOf,
  subjectIn,
} from './subject.js'
export {
  changeTracked,
  createTracked,
  type DropReason,
  endTracked,
  ownSuccessor,
  reportDrop,
  type SaveOrder,
  saveInOrder,
  successorOf,
  type Tracked,
  writeTracked,
} from './tracking.js'
