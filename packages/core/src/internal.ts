/** The internal API of `@sojourn/core` for the other packages of this repository. It may change in any version. */

export { andThen, callAsPromise, type MaybePromise, rejectOnThrow, type SyncSessionCalls } from './api/at-once.js'
export { Call, type CallOptions } from './api/call.js'
export { CALL_OPTIONS, DEFAULT_END_REASON, LOCK_STEPS } from './api/call-options.js'
export {
  BATCH,
  CALL_NAMES,
  CALLER,
  type CallDeclaration,
  type CallName,
  callerOf,
  type Parameter,
  SHARD,
  shardOptionOf,
} from './api/calls.js'
export { fieldsOf, type LoginInfo, type SessionSource } from './api/lazy-session.js'
export { callOpener, closeShared, isShared, openShared } from './api/open-regions.js'
export {
  type QuorumTally,
  quorumUnmet,
  regionsNeeded,
  startTally,
  verdictOf,
  withAnswer,
  withFailure,
} from './api/quorum.js'
export { joinRecentEnds, MAX_RECENT_ENDS, type RecentEnds, type RecentEndsCall } from './api/recent-ends.js'
export {
  boundedId,
  HANDLE_RULE,
  KEY_BYTES,
  MAX_ID_CHARS,
  newSessionId,
  type ResolvedId,
  resolveId,
  type SecretHash,
  withNewSecret,
} from './api/session-id.js'
export {
  DESTROYED,
  GRANTED,
  LOCK_GRACE_MS,
  LOCK_MAX_MS,
  LOCK_TICKET_TTL_MS,
  type LockCalls,
  REASSERTED,
} from './api/session-lock.js'
export { hasTracer, traceCall } from './api/tracing.js'
export { CALLER_BYTES, NEXT_ID, nextIdOf, WRITE_ID, type WriteId } from './api/write-id.js'
export {
  formatWritePosition,
  includesWrite,
  isPositionToken,
  parseWritePosition,
  READ_AT,
  readAtOf,
} from './api/write-position.js'
export { VERSION } from './build.js'
export { type Bookmark, Cache, type CacheLimits } from './cache.js'
export { createIndexFinder, idsOf } from './document/arrays/list.js'
export { decodeChange, encodeChange } from './document/automerge/change.js'
export { type ActorId, type Change, compareOpIds, type Op, type OpId, type Scalar } from './document/automerge/op.js'
export type { Conflict } from './document/conflict.js'
export { addItem, type DataEdit, editsAnArray, FIRST_PART } from './document/data-edit.js'
export { dataOfSlots, slotsOf, unsharedParts, withFields } from './document/deferred.js'
export { type DiffOptions, diff, editsFor } from './document/diff.js'
export type { Edit } from './document/edit.js'
export { createDocument } from './document/encoded/creation.js'
export { readView } from './document/encoded/view-reader.js'
export { type ActorProgress, EMPTY_FOLD, type FoldedDocument, MAX_MAP_DEPTH } from './document/fold.js'
export {
  copyIdentity,
  elementIdOf,
  elementIdsOf,
  identifyElements,
  isSameObject,
  TOKEN_BYTES,
  tokenFor,
  tokenOfElement,
  tokensOf,
} from './document/identity.js'
export { incrementEdits } from './document/increment.js'
export { assignedBy, type IsAssigned, matchElements, NEW } from './document/lineage.js'
export { isMap, type LiveOp, MapNode, type Register, type Registers } from './document/live.js'
export { type ChangeDelta, mutate } from './document/mutate.js'
export { isAtOrBelow, keysOf, MAX_POINTER_BYTES, type Pointer, pointerFault } from './document/pointer.js'
export { asScalar, mutableCopy, type OnCopy, scalarFault } from './document/value.js'
export { deriveView, materialize, setInView, View } from './document/view.js'
export * from './edge.js'
export { BLOCK_BYTES, ByteReader, ByteWriter } from './encoding/bytes.js'
export { nibble } from './encoding/hex.js'
export { asUncertain, httpStatusOf, parseError } from './errors/errors.js'
export {
  isProduction,
  isThisMachine,
  isUnencryptedRemote,
  printUnsafe,
  reportUnsafe,
} from './errors/unsafe-settings.js'
export { printWarning, warnDeprecated, warnOnce } from './errors/warning.js'
export {
  formatSetting,
  formatValue,
  isThenable,
  maskedValue,
  mayBeSecret,
  nearestName,
  quoted,
  quotedList,
  withoutPassword,
} from './errors/wording.js'
export * from './index.js'
export { matchSecret, newSecrets, opensUntil } from './logins/credentials.js'
export { type Cutoff, type CutoffEntry, cutoffKey, cutoffThatEnds, entryThatEnds, MAX_EXCEPT } from './logins/cutoff.js'
export {
  addCutoff,
  createSuccessorSession,
  elevateSession,
  endByCutoff,
  rebindSession,
  rotateSecret,
} from './logins/decide.js'
export {
  type Authentication,
  compareAuthentications,
  decodeDetails,
  encodeDetails,
  encryptedSubjectIn,
  type NewIdentity,
  type ProviderLink,
  type SubjectHash,
  sameIdentity,
  withTruncatedLabels,
} from './logins/identity.js'
export {
  KEY_SUBJECT,
  MAX_ACR_BYTES,
  MAX_AMR,
  MAX_AMR_BYTES,
  MAX_DEVICE_BYTES,
  MAX_SID_CHARS,
  MAX_SUBJECT_CHARS,
} from './logins/login-limits.js'
export { oldKeyCookies } from './logins/old-key-cookies.js'
export {
  EVERY_SID,
  everyProviderSession,
  IF_KNOWN,
  type ProviderSession,
  providerLinkOf,
  providerSessionOf,
  providerSubjectOf,
  providerSubjectRecord,
  requiresKnownSid,
} from './logins/provider-session.js'
export { headerOf } from './logins/request-headers.js'
export {
  durationMs,
  parseDuration,
  printShortWarning,
  shortPeriodWarning,
  shortTimeoutWarning,
} from './options/duration.js'
export { LIMITS, limitsFault } from './options/limits.js'
export { cacheWeight, memoryShortage, warnOfMemory } from './options/memory.js'
export {
  DURATION_OR_ZERO_RULE,
  FLAG_RULE,
  LEVEL_RULE,
  longDurationRule,
  pointersRule,
  tableRule,
  wholeNumberRule,
} from './options/option-rules.js'
export {
  budgeted,
  defaultsOf,
  type InputOf,
  MEMORY_OPTION,
  type Option,
  type Options,
  optionalGroup,
  optionsOfGroup,
  readOptions,
  required,
  type SettingsOf,
  shared,
} from './options/option-table.js'
export type { RecentEndsOptions, TurnOptions } from './options/options.generated.js'
export {
  checkOptions,
  type OptionFault,
  type OptionRule,
  type OptionTable,
  optionTable,
  type TextKind,
  throwFirstFault,
} from './options/options.js'
export { ARCHIVE_OPTIONS, ARCHIVED_TYPES, RETENTION_RULE, SINK_OPTIONS, urlRule } from './options/sink-options.js'
export { type AsyncContext, captureContext, detached, isLongLived } from './ports/async-context.js'
export { EVENT_KINDS, EVENT_TYPE_PREFIX, eventKind, PARTIAL_SUFFIX } from './ports/event-sink.js'
export { availableMemory, base64, isBytes, isDate, node, sha256Of } from './ports/platform.js'
export { CONNECTION_FAULTS } from './ports/ports.js'
export type { MarkFile, MarkFiles } from './ports/shared-storage.js'
export { systemPause } from './ports/system.js'
export {
  decodeRecord,
  encodeRecord,
  isEndedRecord,
  NO_RECORD_LIMITS,
  type RecordLimits,
  readEnd,
  readIdleDeadline,
} from './record/codec.js'
export {
  CompactRecord,
  compactRecordOf,
  decodeTrustedRecord,
  documentOf,
  newHeads,
  sharesDocument,
} from './record/compact-record.js'
export {
  changeSession,
  createSession,
  type Decision,
  type DecisionOrRefusal,
  endSession,
  NO_SESSION,
  notFound,
  type Refusal,
  type Transition,
  touchSession,
  UNCHANGED,
} from './record/decide.js'
export { FORMATS } from './record/formats.js'
export {
  decodeItem,
  encodeItem,
  encodeRecordItem,
  fitsReceiver,
  type Item,
  keyOfItem,
  writeItem,
} from './record/item.js'
export { joinRecords } from './record/join.js'
export {
  END_REASONS,
  type End,
  type IdleDeadline,
  isFarAhead,
  joinIdleDeadlines,
  type LifetimeLimit,
  longestLifeMs,
  newIdleDeadline,
  type Renewal,
  renewIdleDeadline,
  restoreIdleTimeout,
} from './record/lifetime.js'
export { applyItem, applyRecord, isChangeAccepted } from './record/merge.js'
export {
  type DocumentFormat,
  documentFormatOf,
  expiresAt,
  frontierOf,
  invisibleEverywhereAt,
  isVisible,
  type LiveRecord,
  recordVersion,
  type SessionRecord,
  sameRecord,
} from './record/record.js'
export { compareStamps, nextStamp, type Stamp, stampText } from './record/stamp.js'
export {
  type Ancestor,
  type FeedId,
  heldThrough,
  raiseEntry,
  resumeFrom,
  type Vector,
  type VectorEntry,
} from './record/vector.js'
export { versionHash } from './record/version-hash.js'
export { ReturnedObject } from './returned-object.js'
export { backoffMs, type Deferred, deferred, type Pause, pause, sleep, Task, WorkCounter, yieldToLoop } from './task.js'
