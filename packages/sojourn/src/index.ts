/** The entry point `sojourn`: a region, a replica, a client, the store for express-session, and their common types. */
export { Client, type ClientLimits, type ClientOptions, type ClientStatus, connect } from '@sojourn/client'
export * from '@sojourn/core'
export {
  type AuthOf,
  endSignal,
  type FormerSessions,
  type FormerSessionsOptions,
  formerSessions,
  type LegacyStore,
  type SaveFailure,
  SojournStore,
  type SojournStoreOptions,
  type SubjectOf,
  withLock,
} from '@sojourn/express'
export type { AppSession, MiddlewareOptions, SessionMethods } from '@sojourn/middleware'
export {
  type Health,
  type InspectedSession,
  type MoveStatus,
  openRegion,
  type ProcessSockets,
  Region,
  type RegionOptions,
  type RegionPorts,
  type RegionStatus,
  type ShardStatus,
  type WidenedOptions,
} from '@sojourn/region'
export {
  type LinkReason,
  openReplica,
  Replica,
  type ReplicaEvents,
  type ReplicaOptions,
  type ReplicaStatus,
} from '@sojourn/replica'
