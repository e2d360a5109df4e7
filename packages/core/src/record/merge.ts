/**
 * Validates commits (items, see item.ts) and whole records from peers or from the journal, and merges them into the
 * local record. join.ts has the merge rules; this file adds the checks for limits, wrong clocks and missing changes.
 */
import { decodeChange } from '../document/automerge/change.js'
import type { Change, ChangeLimits, Op } from '../document/automerge/op.js'
import { type Conflict, ConflictSet } from '../document/conflict.js'
import { spliceChange } from '../document/encoded/splice.js'
import { applyChange, changeFault, covers, readinessOf } from '../document/fold.js'
import type { ChangeDelta } from '../document/mutate.js'
import { segmentFault } from '../document/pointer.js'
import { scalarFault } from '../document/value.js'
import type { FieldAssignment } from '../document/view.js'
import { isSojournError, SojournError } from '../errors/errors.js'
import { decodeRecord, type RecordLimits } from './codec.js'
import { CompactRecord, withIdleDeadline } from './compact-record.js'
import type { Item } from './item.js'
import { joinRecords } from './join.js'
import { isFarAhead, joinIdleDeadlines } from './lifetime.js'
import { frontierOf, type LiveRecord, type SessionRecord, sameRecord } from './record.js'
import type { Stamp } from './stamp.js'

/**
 * The result of a merge. `known`: nothing changes. `merged`: there is a new record. `missing`: the item depends on
 * changes that have not arrived. `refused`: the item comes from a wrong clock, or exceeds this region's limits.
 */
export type MergeResult =
  | { readonly kind: 'known' }
  | {
      readonly kind: 'merged'
      readonly record: SessionRecord
      /** The bytes of the record, if they were received. */
      readonly encoded?: Uint8Array
      /** The fields that the only change has set, if it was applied to the encoded document. */
      readonly sets?: readonly FieldAssignment[] | undefined
      readonly conflicts?: readonly Conflict[] | undefined
    }
  | { readonly kind: 'missing' }
  | { readonly kind: 'refused' }

export interface MergeContext {
  readonly limits: RecordLimits
  /** Wall-clock time, milliseconds. */
  readonly now: number
}

const KNOWN: MergeResult = { kind: 'known' }
const MISSING: MergeResult = { kind: 'missing' }
const REFUSED: MergeResult = { kind: 'refused' }

/** Limits for one change. Changes that fit into a record are below them. */
const MAX_OPS = 16_384
const MAX_DEPS = 1_024

/** Merges a commit into a record. @throws CHANGE_INVALID, RECORD_INVALID for an invalid item */
export const mergeItem = (current: SessionRecord | undefined, item: Item, context: MergeContext): MergeResult => {
  if (item.type === 'record') {
    if (item.record.length > context.limits.maxRecordBytes) return REFUSED
    const theirs = decodeRecord(item.record, context.limits)
    const merge = mergeRecord(current, theirs, context)
    return merge.kind === 'merged' && merge.record === theirs ? { ...merge, encoded: item.record } : merge
  }
  if (item.type === 'end') return mergeRecord(current, { kind: 'ended', end: item.end }, context)
  if (item.idle && isFarAhead(item.idle, context.now)) return REFUSED
  if (current === undefined) return MISSING
  if (current.kind === 'ended') return KNOWN
  const merged = item.type === 'changes' ? mergeChanges(current, item.changes, context.limits) : { record: current }
  if (merged === undefined) return MISSING
  const { record } = merged
  const idle = item.idle ? joinIdleDeadlines(record.idle, item.idle) : record.idle
  if (record === current && idle === record.idle) return KNOWN
  return { kind: 'merged', record: withIdleDeadline(record, idle), sets: merged.sets, conflicts: merged.conflicts }
}

export const mergeRecord = (
  current: SessionRecord | undefined,
  theirs: SessionRecord,
  { now }: MergeContext,
): MergeResult => {
  if (stampedPartsOf(theirs).some((stamped) => isFarAhead(stamped, now))) return REFUSED
  // Expired records are accepted too, and purged soon. If this region acknowledged a peer's writes without storing
  // them, the peer would never send them again.
  if (current === undefined) return { kind: 'merged', record: theirs }
  const record = joinRecords(current, theirs)
  return sameRecord(record, current)
    ? KNOWN
    : { kind: 'merged', record, conflicts: conflictsOfJoin(current, theirs, record) }
}

const conflictsOfJoin = (
  ours: SessionRecord,
  theirs: SessionRecord,
  joined: SessionRecord,
): readonly Conflict[] | undefined => {
  if (ours.kind === 'ended' || theirs.kind === 'ended' || joined.kind === 'ended') return undefined
  const [a, b] = [frontierOf(ours), frontierOf(theirs)]
  if (covers(a, b) || covers(b, a)) return undefined
  const conflictSet = new ConflictSet()
  conflictSet.detectInJoin(ours.document, theirs.document, joined.document)
  return conflictSet.list
}

/**
 * Returns the parts whose stamps must not be far in the future. Such a renewal would override all later renewals, such
 * a login would escape all cutoffs (logouts of a user everywhere), and such a cutoff would end all future logins.
 */
const stampedPartsOf = (record: SessionRecord): readonly { readonly stamp: Stamp }[] => {
  if (record.kind === 'ended') return record.cutoff?.entries ?? []
  const { authentication } = record.identity ?? {}
  return authentication ? [record.idle, authentication] : [record.idle]
}

interface ChangedRecord {
  readonly record: LiveRecord
  readonly sets?: readonly FieldAssignment[]
  readonly conflicts?: readonly Conflict[] | undefined
}

/** Applies changes. Returns the same record if all are known, and undefined if one depends on missing changes. */
const mergeChanges = (
  current: LiveRecord,
  changes: readonly ChangeDelta[],
  limits: RecordLimits,
): ChangedRecord | undefined => {
  const decoded = changes.map(({ bytes }) => decodeChange(bytes, changeLimits(limits)))
  // Fast path: apply a single simple change to the encoded document.
  const [first] = decoded
  if (current instanceof CompactRecord && first && decoded.length === 1 && !contentFault(first.change)) {
    const spliced = spliceChange(current.bytes, first.change, first.hash, changes[0]!.context)
    if (spliced) return { record: new CompactRecord(spliced.document, current), sets: spliced.sets }
  }
  const before = current.document
  let document = before
  const conflictSet = new ConflictSet()
  for (const [index, { change, hash }] of decoded.entries()) {
    const readiness = readinessOf(document, change, changes[index]!.context)
    if (readiness === 'missing') return undefined
    if (readiness === 'known') continue
    const fault = changeFault(document, change) ?? contentFault(change)
    if (fault) throw new SojournError('CHANGE_INVALID', fault)
    const after = applyChange(document, change, hash)
    conflictSet.detectInChange(document, after, change)
    document = after
  }
  return { record: document === before ? current : { ...current, document }, conflicts: conflictSet.list }
}

/** True if a receiver with these limits accepts the encoded change. */
export const isChangeAccepted = (change: Uint8Array, limits: RecordLimits): boolean => {
  try {
    return contentFault(decodeChange(change, changeLimits(limits)).change) === undefined
  } catch (error) {
    if (isSojournError(error, 'CHANGE_INVALID')) return false
    throw error
  }
}

const changeLimits = ({ maxRecordBytes, maxKeyBytes }: RecordLimits): ChangeLimits => ({
  maxChangeBytes: maxRecordBytes,
  maxOps: MAX_OPS,
  maxPreds: MAX_OPS,
  maxDeps: MAX_DEPS,
  maxKeyBytes,
})

/** Returns the reason why a key or value of a change is invalid, or undefined. */
const contentFault = ({ ops }: Change): string | undefined => {
  for (const op of ops) {
    const fault = opFault(op)
    if (fault) return fault
  }
  return undefined
}

const opFault = (op: Op): string | undefined =>
  segmentFault(op.key) ?? (op.action === 'set' ? scalarFault(op.value) : undefined)
