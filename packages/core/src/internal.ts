/**
 * The internal API of `@sojourn/core` for the other packages of this repository. It may change in any version.
 *
 * Only `document/` and `encoding/` are listed by name, because most of their exports are for each other.
 */

export * from './api/at-once.js'
export * from './api/call.js'
export * from './api/call-context.js'
export * from './api/call-fields.js'
export * from './api/call-labels.js'
export * from './api/call-mistakes.js'
export * from './api/call-options.js'
export * from './api/calls.js'
export * from './api/field-uses.js'
export * from './api/ignored-arguments.js'
export * from './api/lazy-session.js'
export * from './api/merge-log.js'
export * from './api/open-regions.js'
export * from './api/pointers-rule.js'
export * from './api/presented-id.js'
export * from './api/quorum.js'
export * from './api/recent-ends.js'
export type { PatchArgument } from './api/session.js'
export * from './api/session-id.js'
export * from './api/session-lock.js'
export * from './api/subject-use.js'
export * from './api/tracing.js'
export * from './api/write-id.js'
export * from './api/write-position.js'
export * from './build.js'
export * from './cache.js'
export { createIndexFinder, idsOf } from './document/arrays/list.js'
export { decodeChange, encodeChange } from './document/automerge/change.js'
export { type ActorId, type Change, compareOpIds, type Op, type OpId, type Scalar } from './document/automerge/op.js'
export { type Conflict, ConflictSet } from './document/conflict.js'
export { addItem, type DataEdit, editsAnArray, FIRST_PART, movesKeys, partsToCompare } from './document/data-edit.js'
export { hashData } from './document/data-hash.js'
export { dataOfSlots, slotsOf, withFields } from './document/deferred.js'
export { type DiffOptions, diff, editsFor } from './document/diff.js'
export type { Edit } from './document/edit.js'
export { createDocument } from './document/encoded/creation.js'
export { readView, viewAfterConversion } from './document/encoded/view-reader.js'
export { type ActorProgress, EMPTY_FOLD, type FoldedDocument, MAX_MAP_DEPTH } from './document/fold.js'
export {
  copyIdentity,
  elementIdOf,
  elementIdsOf,
  identifyElements,
  isSameObject,
  TOKEN_BYTES,
  tokenFor,
} from './document/identity.js'
export { incrementEdits } from './document/increment.js'
export {
  assignedBy,
  type IsAssigned,
  isContainer,
  itemIdOf,
  type Lineage,
  matchElements,
  NEW,
} from './document/lineage.js'
export { isMap, type LiveOp, MapNode, type Register, type Registers } from './document/live.js'
export { type ChangeDelta, mutate } from './document/mutate.js'
export { type KeyOrder, sameKeys } from './document/order/key-order.js'
export { orderAfterWrite, orderOfValue } from './document/order/written-order.js'
export { childOf, isAtOrBelow, keysOf, MAX_POINTER_BYTES, type Pointer, type PointerSet } from './document/pointer.js'
export {
  type CommitsSinceRead,
  changedFields,
  type OrderedSave,
  OverlappingSave,
  type SaveOutcome,
} from './document/save-order.js'
export { tokenOfElement, tokensOf, UNKNOWN_ELEMENT } from './document/token-lists.js'
export { asScalar, type OnCopy, sameInOrder, scalarFault } from './document/value.js'
export { deriveView, materialize, setInView, View } from './document/view.js'
export { latestTimeAt, visibleOnPath } from './document/visible.js'
export * from './edge.js'
export { BLOCK_BYTES, ByteReader, ByteWriter } from './encoding/bytes.js'
export { nibble } from './encoding/hex.js'
export * from './errors/errors.js'
export * from './errors/invariant.js'
export * from './errors/unsafe-settings.js'
export * from './errors/warning.js'
export * from './errors/wording.js'
export * from './index.js'
export * from './logins/cookie-counts.js'
export * from './logins/credentials.js'
export * from './logins/cutoff.js'
export * from './logins/decide.js'
export * from './logins/first-handle.js'
export * from './logins/id-end.js'
export * from './logins/identity.js'
export * from './logins/login-limits.js'
export * from './logins/provider-session.js'
export * from './logins/request-headers.js'
export * from './options/duration.js'
export * from './options/lifetimes.js'
export * from './options/limits.js'
export * from './options/memory.js'
export * from './options/option-rules.js'
export * from './options/option-table.js'
export type * from './options/options.generated.js'
export * from './options/options.js'
export * from './options/sink-options.js'
export * from './ports/async-context.js'
export * from './ports/available-memory.js'
export * from './ports/blame-clock.js'
export * from './ports/event-sink.js'
export * from './ports/open-files.js'
export * from './ports/platform.js'
export * from './ports/ports.js'
export type * from './ports/shared-storage.js'
export * from './ports/system.js'
export * from './previous-release.js'
export * from './promises.js'
export * from './record/codec.js'
export * from './record/compact-record.js'
export * from './record/decide.js'
export * from './record/formats.js'
export * from './record/item.js'
export * from './record/join.js'
export * from './record/lifetime.js'
export * from './record/merge.js'
export { hashMergeLog, mergeLogOf, withMergedEntries } from './record/merge-log-part.js'
export { documentWithOrder, orderOf } from './record/order-part.js'
export * from './record/record.js'
export * from './record/reopen.js'
export * from './record/timestamp.js'
export * from './record/vector.js'
export * from './record/version-hash.js'
export * from './returned-object.js'
export * from './task.js'
