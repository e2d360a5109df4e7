/** The internal API of `@sojourn/core` for the other packages of this repository. It may change in any version. */

export { type AtOnce, andThen, attempt, type MaybePromise, promised } from './at-once.js'
export { VERSION } from './build.js'
export { BLOCK_BYTES, ByteReader, ByteWriter } from './bytes.js'
export { Call, type CallOptions } from './call.js'
export { CALL_OPTIONS, DEFAULT_END_REASON, TURN_STEPS } from './call-options.js'
export {
  CALL_NAMES,
  CALLER,
  type CallDeclaration,
  type CalledFor,
  type CallName,
  callerOf,
  type Parameter,
  SHARD,
  shardIn,
} from './calls.js'
export {
  joinCredentials,
  newCredentials,
  newSecrets,
  type Opening,
  opening,
  opensUntil,
  supersede,
} from './credentials.js'
export {
  type Cutoff,
  type CutoffEntry,
  cutBy,
  cutByEntry,
  cutoffKey,
  type Exception,
  joinCutoffs,
  MAX_EXCEPT,
  withCutoff,
} from './cutoff.js'
export {
  changeSession,
  createSession,
  type Decided,
  type Decision,
  endSession,
  GONE,
  notFound,
  type Refusal,
  type Transition,
  takeItem,
  takeRecord,
  touchSession,
  UNCHANGED,
} from './decide.js'
export { cutOff, cutSession, elevateSession, rotateSecret, succeedSession } from './decide-identity.js'
export { deviceName } from './device-name.js'
export { decodeChange, type EncodedChange, encodeChange } from './document/change.js'
export type { Conflict } from './document/conflict.js'
export { type DiffOptions, diff, editsFor } from './document/diff.js'
export type { Edit } from './document/edit.js'
export {
  applyChange,
  type Context,
  changeFault,
  EMPTY_FOLD,
  type Fold,
  type Head,
  joinFolds,
  MAX_MAP_DEPTH,
  type Readiness,
  readiness,
  type Seen,
} from './document/fold.js'
export {
  elementIdsOf,
  identifyArrays,
  identifyAs,
  identifyAt,
  identifyElements,
  isSameObject,
  TOKEN_BYTES,
  tokenFor,
  tokensOf,
} from './document/identity.js'
export { incrementEdits } from './document/increment.js'
export { assignedBy, type IsAssigned, type Lineage, matchElements, ORIGINS } from './document/lineage.js'
export { idsOf } from './document/list.js'
export {
  isList,
  isMap,
  type LiveMap,
  type LiveOp,
  liveValue,
  MapNode,
  type Register,
  type Registers,
  winner,
} from './document/live.js'
export { type ChangeDelta, type Mutation, mutate } from './document/mutate.js'
export {
  type ActorId,
  type Change,
  type ChangeHash,
  type ChangeLimits,
  compareOpIds,
  isInteger,
  type Op,
  type OpId,
  type Scalar,
} from './document/op.js'
export { isAtOrBelow, keysOf, MAX_POINTER_BYTES, type Pointer, pointerFault } from './document/pointer.js'
export { type Copied, scalarFault, thaw } from './document/value.js'
export { deriveView, type FieldSet, materialize, setInView, type View } from './document/view.js'
export { createDocument } from './document-creation.js'
export { spliceChange, spliceEdits } from './document-splice.js'
export { durationMs, parseDuration, shortPeriod, shortTimeout, warnOfShort } from './duration.js'
export * from './edge.js'
export { asUncertain, httpStatusOf, parseError } from './errors.js'
export { EVENT_KINDS, EVENT_TYPE_PREFIX, eventKind, PARTIAL_SUFFIX } from './event-sink.js'
export { FORMATS } from './formats.js'
export {
  type Authentication,
  compareAuthentications,
  type Details,
  decodeDetails,
  encodeDetails,
  type Identity,
  type LoginLabels,
  type NewIdentity,
  type SubjectHash,
  sameIdentity,
  sealedSubjectIn,
  withLabels,
} from './identity.js'
export * from './index.js'
export { decodeItem, encodeItem, encodeRecordItem, fitsReceiver, type Item, keyOfItem, writeItem } from './item.js'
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
} from './key.js'
export type { SessionSource, ShownIdentity } from './lazy-session.js'
export {
  END_REASONS,
  type End,
  isFarAhead,
  joinEnds,
  joinLeases,
  joinLimits,
  type Lease,
  type Limit,
  longestLifeMs,
  openLease,
  type Renewal,
  renewLease,
  restoreChoice,
  TOUCH_GRANULARITY,
} from './lifetime.js'
export { LIMITS, limitsFault } from './limits.js'
export {
  KEY_SUBJECT,
  MAX_ACR_BYTES,
  MAX_AMR,
  MAX_AMR_BYTES,
  MAX_DEVICE_BYTES,
  MAX_SID_CHARS,
  MAX_SUBJECT_CHARS,
} from './login-limits.js'
export { isTaken, type Merge, type MergeContext, mergeItem, mergeRecord } from './merge.js'
export {
  DURATION_OR_ZERO_RULE,
  FLAG_RULE,
  LEVEL_RULE,
  longDurationRule,
  pointersRule,
  tableRule,
  wholeRule,
} from './option-rules.js'
export {
  defaultsOf,
  type GivenOf,
  insideOf,
  type Option,
  type Options,
  optionalGroup,
  readOptions,
  required,
  type SettingsOf,
  shared,
} from './option-table.js'
export type { RecentEndsOptions, TurnOptions } from './options.generated.js'
export {
  checkOptions,
  type OptionFault,
  type OptionRule,
  type OptionTable,
  optionTable,
  refuseFaults,
  type TextKind,
} from './options.js'
export { base64, isBytes, isDate, node, sha256Of } from './platform.js'
export {
  fromProvider,
  holderOf,
  holderRecord,
  IF_KNOWN,
  isIfKnown,
  type ProviderSession,
  providerSessionOf,
} from './provider-session.js'
export { answer, fail, quorumUnmet, regionsNeeded, startTally, type Tally, type Verdict, verdict } from './quorum.js'
export { joinRecentEnds, MAX_RECENT_ENDS, type RecentEnds, type RecentEndsCall } from './recent-ends.js'
export {
  type DocumentFormat,
  documentFormatOf,
  dueAt,
  type EndedRecord,
  expiresAt,
  frontierOf,
  isVisible,
  type LiveRecord,
  type OtherParts,
  recordVersion,
  type SessionRecord,
  sameHeads,
  sameRecord,
} from './record.js'
export {
  decodeRecord,
  encodeRecord,
  isEndedRecord,
  OWN_LIMITS,
  type RecordLimits,
  readEnd,
  readLease,
  writeEnd,
  writeLease,
} from './record-codec.js'
export { joinRecords } from './record-join.js'
export { headerOf } from './request-headers.js'
export { newHeads, RestingRecord, resting, sharesDocument } from './resting-record.js'
export type { MarkFile, MarkFiles } from './shared-storage.js'
export { ARCHIVE_OPTIONS, ARCHIVED_TYPES, RETENTION_RULE, SINK_OPTIONS, urlRule } from './sink-options.js'
export { compareStamps, nextStamp, type Stamp, stampText } from './stamp.js'
export { systemPause } from './system.js'
export { backoffMs, type Deferred, deferred, nextTurn, OpenWork, type Pause, pause, sleep, Task } from './task.js'
export { CLAIMED, DESTROYED, GRANTED, TURN_CLAIM_MS, TURN_LEASE_MS, TURN_MAX_MS, type TurnCalls } from './turn.js'
export { type Ancestor, type FeedId, type Held, heldThrough, raise, resumeFrom, type Vector } from './vector.js'
export { versionHash } from './version-hash.js'
export { warnDeprecated, warnOnce } from './warning.js'
export { isThenable, nearestName, quoted, quotedList, shownValue, withoutPassword } from './wording.js'
export { CALLER_BYTES, WRITE_ID, type WriteId, writeIdOf } from './write-id.js'
export { hasWrite, isWritten, parseWritten, READ_AT, readAtOf, type Written, writtenToken } from './written.js'
