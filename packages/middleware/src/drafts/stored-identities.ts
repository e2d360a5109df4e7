/**
 * Prepares a request's base for its second save.
 *
 * Stored objects and array items have identities, by which concurrent edits merge. Data that the request has read
 * carries them, but data that it has written is only a copy of the app's objects. So before the next save, that copy is
 * matched with the write's result. Most requests save once, and never need this.
 */
import {
  copyIdentity,
  type Data,
  type IsAssigned,
  identifyElements,
  idsOf,
  isPlainObject,
  matchElements,
  sameInOrder,
  tokenFor,
} from '@sojourn/core/internal'
import { assignedBetween, fieldOf, type Snapshot, Sources } from './snapshot.js'
import type { Fields } from './watched-fields.js'

/**
 * Returns a snapshot with the same values, whose objects and arrays have the identities under which they are stored.
 */
export const asStored = (snapshot: Snapshot): Snapshot => {
  if (snapshot.write === undefined) return snapshot
  const { base, result } = snapshot.write
  const sources = new Sources()
  // Usually no other request has changed the session, so the stored data itself is the answer.
  if (sameInOrder(snapshot.data, result.data)) {
    for (const [key, value] of Object.entries(result.data)) sources.inherit(value, snapshot.data[key], snapshot.sources)
    return { data: result.data, sources }
  }
  const matching = { writtenSources: snapshot.sources, sources, isAssigned: assignedBetween(base, snapshot) }
  return { data: identifyFields(matching, snapshot.data, base.data, result.data) as Data, sources }
}

interface Matching {
  readonly writtenSources: Sources
  /** Receives the sources of the result. */
  readonly sources: Sources
  readonly isAssigned: IsAssigned
}

/**
 * Returns a written value with its stored identities.
 * @param read the value before the write
 * @param stored the value after the write, which includes the changes of other requests
 */
const identify = (matching: Matching, written: unknown, read: unknown, stored: unknown): unknown => {
  if (!isPlainObject(written) && !Array.isArray(written)) return written
  const { sources, writtenSources } = matching
  if (sameInOrder(written, stored)) {
    sources.inherit(stored, written, writtenSources)
    return stored
  }
  const copy = Array.isArray(written)
    ? identifyItems(matching, written, itemsOf(read), itemsOf(stored))
    : identifyFields(matching, written, read, stored)
  sources.add(writtenSources.get(written)!, copy)
  return copy
}

const itemsOf = (value: unknown): unknown[] => (Array.isArray(value) ? value : [])

const identifyFields = (matching: Matching, written: Fields, read: unknown, stored: unknown): Fields =>
  Object.fromEntries(
    Object.entries(written).map(([key, value]) => [
      key,
      identify(matching, value, fieldOf(read, key), fieldOf(stored, key)),
    ]),
  )

/** An item that was read keeps its id, even if another request has changed or removed it. Others are found by value. */
const identifyItems = (matching: Matching, written: unknown[], read: unknown[], stored: unknown[]): unknown[] => {
  // The ids that were read are valid only if the stored array is still the same one, which its token shows.
  const readIds = tokenFor(read) === tokenFor(stored) ? idsOf(read) : []
  const storedIds = idsOf(stored)
  const storedIndexById = new Map(storedIds.map((id, index) => [id, index]))
  // For each written item, these lists have its index in the other array: first by reference, and then also by value.
  const knownInRead = matching.isAssigned.originsOf!(written, read, '') ?? []
  const knownInStored = knownInRead.map((index) => storedIndexById.get(readIds[index]!)!)
  const inRead = matchElements(read, written, knownInRead, /* byIds */ false)
  const inStored = matchElements(stored, written, knownInStored, /* byIds */ false)
  const ids = written.map((_, at) => readIds[knownInRead[at]!] ?? storedIds[inStored[at]!] ?? readIds[inRead[at]!])
  const items = written.map((item, at) => identify(matching, item, read[inRead[at]!], stored[inStored[at]!]))
  // Without distinct ids, the store matches the items by value.
  if (!ids.includes(undefined) && new Set(ids).size === ids.length) {
    copyIdentity(items, stored)
    identifyElements(items, ids as string[])
  }
  return items
}
