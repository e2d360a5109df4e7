/**
 * Validates commits (items, see item.ts) and whole records from peers or from the journal, and merges them into the
 * local record. join.ts has the merge rules; this file adds the checks for wrong clocks and missing changes.
 */

import { isSojournError, SojournError } from '../../base/errors/errors.js'
import { checksCostlyInvariants } from '../../base/errors/invariant.js'
import { decodeChange } from '../document/automerge/change.js'
import type { Change, ChangeLimits } from '../document/automerge/op.js'
import { ConflictSet } from '../document/conflict.js'
import { splicePeerList } from '../document/encoded/peer-list-splice.js'
import { spliceChange } from '../document/encoded/splice.js'
import { checkSplicedChange } from '../document/encoded/splice-invariants.js'
import { applyChange, changeFault, covers, readinessOf } from '../document/fold.js'
import type { ChangeDelta } from '../document/mutate.js'
import { segmentFault } from '../document/pointer.js'
import { scalarFault } from '../document/value.js'
import type { Timestamp } from './clocks.js'
import {
  CompactRecord,
  decodeCompactRecord,
  orderOf,
  sharesDocument,
  withIdleDeadline,
  withOrderPart,
} from './codec.js'
import { type Decision, type Transition, UNCHANGED } from './decide.js'
import { compareAuthentications, sameCredentials } from './identity.js'
import type { Item } from './item.js'
import { joinRecords } from './join.js'
import { isFarAhead, joinIdleDeadlines } from './lifetime.js'
import { providerSubjectOf } from './provider-session.js'
import { frontierOf, isVisible, type LiveRecord, type SessionRecord, sameHeads, sameRecord } from './record.js'

export interface MergeContext {
  /** The size up to which a peer can grow a record. Default: no limit, as for the journal. */
  readonly maxMergedBytes?: number
  /** Wall-clock time, milliseconds. */
  readonly now: number
}

const MISSING: Decision = { ...UNCHANGED, isMissing: true }
const UPDATED: Transition = { name: 'updated' }
const REFUSED: Decision = { ...UNCHANGED, isRefused: true }

/** Limits for one change. A write that exceeds them travels as a whole record. Only the frame limits its bytes. */
const CHANGE_LIMITS: ChangeLimits = { maxOps: 16_384, maxPreds: 16_384, maxDeps: 1_024 }

/**
 * Applies an item from a peer or the journal.
 * @param hasView false if no view of the record is cached, which allows the fast path for lists. Only the general path
 * lets the next view share the unchanged elements
 * @throws FRAME_INVALID, CHANGE_INVALID, RECORD_INVALID
 */
export const applyItem = (
  current: SessionRecord | undefined,
  item: Item,
  { now, maxMergedBytes = Number.POSITIVE_INFINITY }: MergeContext,
  hasView = true,
): Decision => {
  if (item.type === 'record') return mergeRecord(current, decodeCompactRecord(item.record), now, item)
  if (item.type === 'end') return mergeRecord(current, { kind: 'ended', end: item.end }, now, item)
  if (item.idle && isFarAhead(item.idle, now)) return REFUSED
  if (current === undefined) return MISSING
  if (current.kind === 'ended') return UNCHANGED
  const merged: ChangedRecord | 'missing' =
    item.type === 'changes' ? mergeChanges(current, item.changes, maxMergedBytes, hasView) : { record: current }
  if (merged === 'missing') return MISSING
  const { sets, conflicts, change, event } = merged
  const record = withOrderPart(merged.record, item.type === 'changes' ? item.order : undefined)
  const idle = item.idle ? joinIdleDeadlines(record.idle, item.idle) : record.idle
  if (record === current && idle === record.idle) return UNCHANGED
  return decisionAfterMerge(current, withIdleDeadline(record, idle), now, { item, sets, conflicts, change, event })
}

/** Applies a whole record that arrived outside normal replication, such as in a repair. @throws FRAME_INVALID */
export const applyRecord = (
  current: SessionRecord | undefined,
  theirs: SessionRecord,
  { now }: MergeContext,
): Decision => mergeRecord(current, theirs, now)

/** @param item the item that has brought the record, if any */
const mergeRecord = (current: SessionRecord | undefined, theirs: SessionRecord, now: number, item?: Item): Decision => {
  if (timestampedPartsOf(theirs).some((timestamped) => isFarAhead(timestamped, now))) return REFUSED
  // Expired records are accepted too, because another region may have renewed the session.
  const next = current ? joinRecords(current, theirs) : theirs
  if (current && sameRecord(next, current)) return UNCHANGED
  const encoded = item?.type === 'record' && next === theirs ? item.record : undefined
  const conflicts = current && conflictsOfJoin(current, theirs, next)
  return decisionAfterMerge(current, next, now, { item, encoded, conflicts })
}

const decisionAfterMerge = (
  current: SessionRecord | undefined,
  next: SessionRecord,
  now: number,
  { item, encoded, sets, conflicts, change, event: knownEvent }: Partial<Decision>,
): Decision => {
  const isRevived = current?.kind === 'live' && !isVisible(current, now) && isVisible(next, now)
  const event = isRevived ? UPDATED : (knownEvent ?? transitionBetween(current, next))
  return { next, item: isRevived ? undefined : item, event, encoded, sets, isRevived, conflicts, change }
}

/** Infers the event from two states. A tombstone for cutoffs or a provider's `sid` is not a session, and has none. */
const transitionBetween = (before: SessionRecord | undefined, after: SessionRecord): Transition | undefined => {
  if (after.kind === 'ended')
    return before?.kind === 'ended' || after.cutoff || providerSubjectOf(after)
      ? undefined
      : { name: 'ended', reason: after.end.reason }
  if (before?.kind !== 'live') return { name: 'created' }
  if (compareAuthentications(before.identity?.authentication, after.identity?.authentication) !== 0)
    return { name: 'elevated' }
  if (!sharesDocument(before, after) && !sameHeads(frontierOf(before), frontierOf(after))) return UPDATED
  if (!sameCredentials(before.identity, after.identity)) return { name: 'rotated' }
  return before.others === after.others || orderOf(before).text === orderOf(after).text ? undefined : UPDATED
}

const conflictsOfJoin = (ours: SessionRecord, theirs: SessionRecord, joined: SessionRecord): Decision['conflicts'] => {
  if (ours.kind === 'ended' || theirs.kind === 'ended' || joined.kind === 'ended') return undefined
  const a = frontierOf(ours)
  const b = frontierOf(theirs)
  if (covers(a, b) || covers(b, a)) return undefined
  const conflictSet = new ConflictSet()
  conflictSet.detectInJoin(ours.document, theirs.document, joined.document)
  return conflictSet.list
}

/**
 * Returns the parts whose timestamps must not be far in the future. Such a renewal would override all later renewals,
 * such a login would escape all cutoffs (logouts of a user everywhere), and such a cutoff would end all future logins.
 */
const timestampedPartsOf = (record: SessionRecord): readonly { readonly timestamp: Timestamp }[] => {
  if (record.kind === 'ended') return record.cutoff?.entries ?? []
  const { authentication } = record.identity ?? {}
  return authentication ? [record.idle, authentication] : [record.idle]
}

type ChangedRecord = { readonly record: LiveRecord } & Partial<
  Pick<Decision, 'sets' | 'conflicts' | 'change' | 'event'>
>

/** Applies changes. Returns the same record if all are known, and `missing` if one builds on changes that it lacks. */
const mergeChanges = (
  current: LiveRecord,
  changes: readonly ChangeDelta[],
  maxMergedBytes: number,
  hasView: boolean,
): ChangedRecord | 'missing' => {
  const decoded = changes.map(({ bytes }) => decodeChange(bytes, CHANGE_LIMITS))
  checkExpansion(decoded, maxMergedBytes)
  // Fast path: apply a single simple change to the encoded document.
  const [first] = decoded
  if (current instanceof CompactRecord && first && decoded.length === 1 && !contentFault(first.change)) {
    const { change, hash } = first
    const { context } = changes[0]!
    const spliceList = () => {
      const document = hasView ? undefined : splicePeerList(current.bytes, change, hash, context)
      return document && { document, sets: undefined }
    }
    const spliced = spliceChange(current.bytes, change, hash, context) ?? spliceList()
    if (spliced) {
      if (checksCostlyInvariants()) checkSplicedChange(current.bytes, first, context, spliced.document)
      return { record: new CompactRecord(spliced.document, current), sets: spliced.sets, change, event: UPDATED }
    }
  }
  const before = current.document
  let document = before
  const conflictSet = new ConflictSet()
  for (const [index, { change, hash }] of decoded.entries()) {
    const readiness = readinessOf(document, change, changes[index]!.context)
    if (readiness === 'missing') return 'missing'
    if (readiness === 'known') continue
    const fault = changeFault(document, change) ?? contentFault(change)
    if (fault) throw new SojournError('CHANGE_INVALID', fault)
    const after = applyChange(document, change, hash)
    conflictSet.detectInChange(document, after, change)
    document = after
  }
  const record = document === before ? current : { ...current, document }
  // Earlier changes may only prepare a list or a counter, and then have neither the writer's actor nor a time.
  return { record, conflicts: conflictSet.list, change: decoded.at(-1)?.change }
}

/** True if a receiver accepts the encoded change. */
export const isChangeAccepted = (change: Uint8Array): boolean => {
  try {
    return contentFault(decodeChange(change, CHANGE_LIMITS).change) === undefined
  } catch (error) {
    if (isSojournError(error, 'CHANGE_INVALID')) return false
    throw error
  }
}

/**
 * Refuses changes whose keys would not fit into the records before and after them. A change stores a repeated key only
 * once, so a few kilobytes could otherwise expand to gigabytes.
 * @throws CHANGE_INVALID
 */
const checkExpansion = (changes: readonly { readonly change: Change }[], maxMergedBytes: number): void => {
  let keyBytes = 0
  for (const { change } of changes) for (const { key } of change.ops) keyBytes += key.length
  if (keyBytes <= 2 * maxMergedBytes) return
  const problem = `the keys of a change expand to ${keyBytes} bytes, and a merged session has at most ${maxMergedBytes}`
  throw new SojournError('CHANGE_INVALID', problem)
}

/** Returns the reason why a key or value of a change is invalid, or undefined. */
const contentFault = ({ ops }: Change): string | undefined => {
  for (const op of ops) {
    const fault = segmentFault(op.key) ?? (op.action === 'set' ? scalarFault(op.value) : undefined)
    if (fault) return fault
  }
  return undefined
}
