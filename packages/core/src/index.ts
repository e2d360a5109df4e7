/** The public API of `@sojourn/core`: session types, errors, limits and ports. */

export type { Level } from './api/consistency.js'
export type { CloudEvent, EventData, EventKind, EventSink, RejectedEvent, SinkContext } from './api/event-sink.js'
export { DEFAULT_LIMITS, type Limits } from './api/limits.js'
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
} from './api/options.generated.js'
export { PROFILES, type Profile } from './api/profiles.js'
export type {
  AnyData,
  Authenticated,
  EndReceipt,
  MergePatch,
  Session,
  SessionApi,
  StoredSession,
  SubjectSession,
  Update,
} from './api/session.js'
export { ERROR_CODES, type ErrorCode, type ErrorDetails, isSojournError, SojournError } from './base/errors/errors.js'
export type { Size } from './base/options/memory.js'
export type { Duration } from './base/options/options.js'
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
} from './base/ports/ports.js'
export type {
  Member,
  Roster,
  SharedEngine,
  SharedStorage,
  SharedStorageOptions,
} from './base/ports/shared-storage.js'
export { systemClock, systemRandom } from './base/ports/system.js'
export type { Data, Value } from './crdt/document/value.js'
export type { EndReason, Lifetimes } from './crdt/record/lifetime.js'
export { type SessionKey, sessionKey } from './crdt/record/session-id.js'
