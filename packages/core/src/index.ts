/** The public API of `@sojourn/core`: session types, errors, limits and ports. */

export type { Level } from './api/quorum.js'
export type {
  AnyData,
  Authenticated,
  EndReceipt,
  Lifetimes,
  MergePatch,
  Session,
  SessionApi,
  StoredSession,
  SubjectSession,
  Update,
} from './api/session.js'
export { type SessionKey, sessionKey } from './api/session-id.js'
export type { Data, Value } from './document/value.js'
export { ERROR_CODES, type ErrorCode, type ErrorDetails, isSojournError, SojournError } from './errors/errors.js'
export { PROFILES, type Profile } from './logins/profiles.js'
export type { RequestHeaders } from './logins/request-headers.js'
export type { Duration } from './options/duration.js'
export { DEFAULT_LIMITS, type Limits } from './options/limits.js'
export type { Size } from './options/memory.js'
export type {
  CreateOptions,
  DataOptions,
  ElevateOptions,
  EndHandleOptions,
  EndOptions,
  EndSubjectOptions,
  ReadOptions,
  ReplaceOptions,
  RotateOptions,
  TouchOptions,
  UpdateHandleOptions,
  UpdateOptions,
  WriteOptions,
} from './options/options.generated.js'
export type { CloudEvent, EventData, EventKind, EventSink, RejectedEvent, SinkContext } from './ports/event-sink.js'
export type {
  Clock,
  Connection,
  ConnectionFault,
  ConnectionHandler,
  Journal,
  JournalEntry,
  Listener,
  Random,
  Row,
  Rows,
  RowWrite,
  Storage,
  StorageEngine,
  Timer,
  Transport,
  TransportOptions,
} from './ports/ports.js'
export type {
  Member,
  OpenedStorage,
  Roster,
  SharedEngine,
  SharedStorage,
  SharedStorageOptions,
} from './ports/shared-storage.js'
export { systemClock, systemRandom } from './ports/system.js'
export type { EndReason } from './record/lifetime.js'
