/**
 * Decides how a call changes a session's record; merge.ts does the same for commits from peers. The functions are pure:
 * they take the current record and the time, and return a `Decision`, which the store commits and the replica sends to
 * its peers. In requests, `author` is this region's writer id for new timestamps.
 */

import { SojournError, sessionNotFound } from '../../base/errors/errors.js'
import { checksCostlyInvariants } from '../../base/errors/invariant.js'
import type { ActorId, Change } from '../document/automerge/op.js'
import { type Conflict, ConflictSet } from '../document/conflict.js'
import type { Edit } from '../document/edit.js'
import { spliceList } from '../document/encoded/list-splice.js'
import { spliceEdits } from '../document/encoded/splice.js'
import { checkSplicedEdits } from '../document/encoded/splice-invariants.js'
import { ROOT_SCOPE } from '../document/field-slot.js'
import { type ChangeDelta, type MutateOptions, mutate } from '../document/mutate.js'
import { type KeyOrder, SORTED } from '../document/order/key-order.js'
import type { OrderedSave } from '../document/save-order.js'
import type { Data } from '../document/value.js'
import type { FieldAssignment } from '../document/view.js'
import { nextTimestamp } from './clocks.js'
import {
  CompactRecord,
  documentOf,
  encodeRecord,
  orderOf,
  orderPartAfter,
  orderPartOf,
  partsOfCreation,
  withIdleDeadline,
  withOrderPart,
} from './codec.js'
import { withFirstHandle } from './first-handle.js'
import { type NewIdentity, newIdentity } from './identity.js'
import type { Item } from './item.js'
import {
  changeTime,
  type EndReason,
  LONG_LIFETIME_MS,
  longestLifeMs,
  newIdleDeadline,
  type Renewal,
  renewIdleDeadline,
} from './lifetime.js'
import { withProviderLink } from './provider-session.js'
import { isVisible, type LiveRecord, lifetimeEndOf, type SessionRecord } from './record.js'
import type { SessionKey } from './session-id.js'

/** The change in the life of a session, as reported to event listeners. */
export type Transition =
  | { readonly name: 'created' | 'elevated' | 'updated' | 'rotated' }
  | { readonly name: 'ended'; readonly reason: EndReason }

export interface Decision {
  /** The new record; undefined if nothing changes. */
  readonly next: SessionRecord | undefined
  /** The delta to journal and replicate; undefined to send the whole record. */
  readonly item: Item | undefined
  readonly event: Transition | undefined
  /** The bytes of `next`, if they are known. */
  readonly encoded?: Uint8Array | undefined
  /** The fields that were set, if they suffice to update the cached data (the view) without decoding the document. */
  readonly sets?: readonly FieldAssignment[] | undefined
  /** True for a local write that only deletes fields, as many apps do to log a user out. */
  readonly onlyDeletes?: boolean
  /** For `end`: true if the session was live. */
  readonly wasVisible?: boolean
  /** For a delta from a peer: it builds on missing changes, so the whole record must be requested. */
  readonly isMissing?: boolean
  /** For a delta from a peer: the author and the time of its last change. */
  readonly change?: Pick<Change, 'actor' | 'time'> | undefined
  /** For an item from a peer: it is ignored, because it comes from a wrong clock. */
  readonly isRefused?: boolean
  /** A session that had expired here is live again, so the whole record must be sent to every region (ADR 7). */
  readonly isRevived?: boolean
  /** The edits that were lost, each pointer once. There may be some even if nothing changes. */
  readonly conflicts?: readonly Conflict[] | undefined
  /** For a request's save that changes the data: what the store remembers of it. */
  readonly save?: OrderedSave | undefined
  /** The number of that request. It is no part of `save`, so that the store can share equal saves. */
  readonly request?: number | undefined
}

/** Nothing is committed, and the caller receives the error. */
export interface Refusal {
  readonly refusal: SojournError
}

export type DecisionOrRefusal = Decision | Refusal

/** The writer ids (actors) of this region. */
export interface Writer {
  /** The space that deleted counters may take in a document, so that first increments of regions keep adding up. */
  readonly deletedCounterBytes?: number
  /** The actor for the timestamps of renewals and ends. */
  readonly author: ActorId
  /** Returns the actor for the next change, given the actors that the document already has. */
  readonly actorFor: (actors: Iterable<ActorId>) => ActorId
}

export const UNCHANGED: Decision = { next: undefined, item: undefined, event: undefined }

/** The session does not exist, and the call returns that as a result instead of failing. */
export const NO_SESSION: Decision = { ...UNCHANGED, wasVisible: false }

export const notFound = (): Refusal => ({ refusal: sessionNotFound() })

export const createSession = (
  current: SessionRecord | undefined,
  now: number,
  request: {
    /** The encoded data: see `createDocument`. */
    readonly document: Uint8Array
    /** The order of its keys. Default: sorted. */
    readonly order?: KeyOrder | undefined
    readonly idleTimeoutMs: number
    readonly lifetimeMs: number
    /** How far a login in another region could extend the lifetime, in milliseconds. */
    readonly prolongedMs?: number
    /** The record is not purged for this many milliseconds, up to 400 days, even if the session expires or ends. */
    readonly keptForMs?: number | undefined
    /** True to renew a session with this id that has passed only its idle deadline. It keeps its data and its login. */
    readonly renewsExpired?: boolean | undefined
    readonly identity?: NewIdentity
    readonly author: ActorId
  },
): DecisionOrRefusal => {
  if (current !== undefined) {
    const state = current.kind === 'ended' ? 'ended' : isVisible(current, now) ? 'live' : 'expired'
    if (request.renewsExpired && current.kind === 'live' && state === 'expired' && now < lifetimeEndOf(current)) {
      const idle = renewIdleDeadline(current.idle, now, request.author, { idleTimeoutMs: request.idleTimeoutMs })
      return { next: withIdleDeadline(current, idle), item: undefined, event: { name: 'updated' }, isRevived: true }
    }
    const message =
      state === 'live'
        ? 'a session lives under this id. Read it, or give another id'
        : `the session of this id has ${state}, and no session can use its id again. Give a new id`
    return { refusal: new SojournError('SESSION_EXISTS', message, { state }) }
  }
  const { document, order = SORTED, idleTimeoutMs, lifetimeMs, prolongedMs = 0, identity, author } = request
  const deadline = now + lifetimeMs
  const keptUntil = now + Math.min(request.keptForMs ?? 0, LONG_LIFETIME_MS)
  const idle = newIdleDeadline(idleTimeoutMs, now, author)
  const next = new CompactRecord(document, {
    idle: keptUntil > idle.retainUntil ? { ...idle, retainUntil: keptUntil } : idle,
    limit: { createdAt: now, deadline, retainUntil: Math.max(deadline + prolongedMs, keptUntil) },
    identity: identity && newIdentity(identity, undefined, now, author),
    others: order === SORTED ? undefined : partsOfCreation(order),
  })
  const linked = withFirstHandle(withProviderLink(next, identity?.providerLink), identity?.firstHandle)
  return { next: linked, item: undefined, event: { name: 'created' } }
}

/** Changes a session's data, for `update`, `replace` and `increment`. Also renews it, unless `touch` is false. */
export const changeSession = (
  current: SessionRecord | undefined,
  now: number,
  request: {
    readonly key: SessionKey
    /** Returns the edits to apply, given the current data of the session. */
    readonly edit: (data: Data) => readonly Edit[]
    /** Returns the order of keys after those edits, given the current one. By default, it stays. */
    readonly reorder?: (order: KeyOrder, data: Data) => KeyOrder
    /** Returns the current data of the session. */
    readonly view: () => Data
    readonly touch: boolean
    readonly renewal: Renewal
    readonly writer: Writer
    /** The limit for keys. An array whose items have a longer key is not converted to a list. */
    readonly maxKeyBytes?: number
    /** The limit for records. Arrays are not converted to lists if the record would then exceed half of it. */
    readonly maxRecordBytes?: number
    /** The time by which the change competes with concurrent ones, if it completes an earlier write. Default: `now`. */
    readonly time?: number | undefined
  },
): DecisionOrRefusal => {
  if (!isVisible(current, now)) return notFound()
  const { key, edit, view, touch, renewal, writer, maxKeyBytes, maxRecordBytes = Number.POSITIVE_INFINITY } = request
  const data = view()
  const timeAfter = (latest: number) => changeTime(latest, request.time ?? now)
  const edits = edit(data)
  const conflictSet = new ConflictSet()
  conflictSet.detectInEdits(edits, data, ROOT_SCOPE)
  const { deletedCounterBytes } = writer
  const options = { data, timeAfter, maxKeyBytes, conflicts: conflictSet, deletedCounterBytes }
  let edited = editRecord(current, writer, edits, options)
  // Lists take more space than plain arrays. If the record has grown too large, write again without converting arrays.
  if (edited && exceedsHalfOfLimit(current, edited, maxRecordBytes))
    edited = editRecord(current, writer, edits, { ...options, isCrowded: true })
  const conflicts = conflictSet.list
  const idle = touch ? renewIdleDeadline(current.idle, now, writer.author, renewal) : current.idle
  const renewedIdle = idle === current.idle ? undefined : idle
  const order = request.reorder && newOrderPart(current, request.reorder, data, now)
  if (edited || order) {
    const next = withOrderPart(withIdleDeadline(edited?.record ?? current, idle), order)
    // A write that only moves keys has no change to carry its order, and so sends the whole record.
    const item: Item | undefined = edited && {
      type: 'changes',
      key,
      changes: edited.changes,
      idle: renewedIdle,
      ...(order && { order }),
    }
    return { next, item, event: { name: 'updated' }, sets: edited?.sets, conflicts, onlyDeletes: onlyDeletes(edits) }
  }
  if (renewedIdle === undefined) return conflicts ? { ...UNCHANGED, conflicts } : UNCHANGED
  return { next: withIdleDeadline(current, idle), item: { type: 'lease', key, idle }, event: undefined, conflicts }
}

const onlyDeletes = (edits: readonly Edit[]): boolean =>
  edits.length > 0 && edits.every(({ kind }) => kind === 'delete')

/** Returns the record's part for the order of keys after a write, or undefined if the stored order still fits. */
const newOrderPart = (
  current: LiveRecord,
  reorder: (order: KeyOrder, data: Data) => KeyOrder,
  data: Data,
  now: number,
): Uint8Array | undefined => {
  const before = orderOf(current)
  const after = reorder(before, data)
  return after.text === before.text ? undefined : orderPartAfter(orderPartOf(current), after, now)
}

interface EditedRecord {
  readonly record: LiveRecord
  readonly changes: readonly ChangeDelta[]
  readonly sets?: readonly FieldAssignment[]
}

/** A smaller change cannot create a list that is large enough to matter. */
const LARGE_CHANGE_BYTES = 1_024
/** A record grows by less than this for each byte of a change. */
const MAX_GROWTH = 64

/** True if new lists take the record beyond half of `maxRecordBytes`. Merged edits need the other half. */
const exceedsHalfOfLimit = (before: LiveRecord, { record, changes, sets }: EditedRecord, maxRecordBytes: number) => {
  const growth = changes.reduce((sum, { bytes }) => sum + (bytes.length > LARGE_CHANGE_BYTES ? bytes.length : 0), 0)
  if (sets !== undefined || growth === 0) return false
  const bound = (documentOf(before)?.length ?? maxRecordBytes) + MAX_GROWTH * growth
  return bound > maxRecordBytes / 2 && encodeRecord(record).length > maxRecordBytes / 2
}

/** Edits the encoded document if possible, and otherwise the decoded one. Undefined if the edits change nothing. */
const editRecord = (
  current: LiveRecord,
  { actorFor }: Writer,
  edits: readonly Edit[],
  options: MutateOptions & { readonly data: Data },
): EditedRecord | undefined => {
  const { data, timeAfter } = options
  const [first] = edits
  const spliced =
    current instanceof CompactRecord &&
    (first?.kind === 'list' && edits.length === 1 && timeAfter
      ? spliceList(current.bytes, actorFor, first, data, timeAfter)
      : spliceEdits(current.bytes, actorFor, edits, timeAfter))
  if (spliced) {
    if (checksCostlyInvariants()) checkSplicedEdits(current.bytes, edits, options, spliced)
    const { document, change, sets } = spliced
    return { record: new CompactRecord(document, current), changes: [change], sets }
  }
  const { document } = current
  const mutation = edits.length === 0 ? undefined : mutate(document, actorFor(document.seen.keys()), edits, options)
  return mutation && { record: { ...current, document: mutation.fold }, changes: mutation.changes }
}

export const touchSession = (
  current: SessionRecord | undefined,
  now: number,
  request: { readonly key: SessionKey; readonly renewal: Renewal; readonly author: ActorId },
): DecisionOrRefusal => {
  if (!isVisible(current, now)) return notFound()
  const idle = renewIdleDeadline(current.idle, now, request.author, request.renewal)
  if (idle === current.idle) return UNCHANGED
  return { next: withIdleDeadline(current, idle), item: { type: 'lease', key: request.key, idle }, event: undefined }
}

/** Ends a session, even if it is unknown here, because it may exist elsewhere. The end is final in every region. */
export const endSession = (
  current: SessionRecord | undefined,
  now: number,
  request: {
    readonly key: SessionKey
    readonly reason: EndReason
    readonly author: ActorId
    /** The longest life of any session, milliseconds. */
    readonly maxLifetimeMs: number
  },
): Decision => {
  if (current?.kind === 'ended') return NO_SESSION
  const { key, reason, author, maxLifetimeMs } = request
  const retainUntil = current?.limit.retainUntil ?? now + longestLifeMs(maxLifetimeMs)
  const end = { reason, timestamp: nextTimestamp(undefined, now, author), retainUntil }
  return {
    next: { kind: 'ended', end },
    item: { type: 'end', key, end },
    event: { name: 'ended', reason },
    wasVisible: isVisible(current, now),
  }
}
