/** Reads a state of an Automerge document as the plain data of a session. */
import type { Doc, Heads } from '@automerge/automerge'
// A named import would fail to load with Automerge 2, which is enough for an export.
import * as Automerge from '@automerge/automerge'
import { checkTopLevel, isContainer, isPlainObject, NEW, SojournError, sameValue } from '@sojourn/core/internal'

export type DocumentFields = Record<string, unknown>

/** Deeper than any valid session. It only keeps the recursion from overflowing the stack. */
const MAX_DEPTH = 256

/** Where an object or array of the plain data has come from. */
interface Source {
  /** Automerge's id, which stays the same when the object is edited, and changes when another one is assigned. */
  readonly objectId: string | null
  /** The keys or indexes that held a `Counter`. */
  readonly counterKeys: ReadonlySet<string>
  /** For a list: Automerge's id of each element, which stays the same when another item is assigned to it. */
  readonly elementKeys?: readonly string[] | undefined
  /** Names the operation that has written an item of a list. */
  readonly writeAt?: (index: number) => unknown
}

const sources = new WeakMap<object, Source>()

/** Returns an object's own field, and never a member of its prototype. */
export const fieldOf = (object: unknown, key: string): unknown =>
  isPlainObject(object) && Object.hasOwn(object, key) ? object[key] : undefined

/** Returns Automerge's id for an object or array of a {@link DocumentReader}, and undefined for any other value. */
export const objectIdOf = (value: unknown): string | undefined => sources.get(value as object)?.objectId ?? undefined

/** True if two values are states of the same Automerge object. */
export const haveSameObjectId = (a: unknown, b: unknown): boolean =>
  objectIdOf(a) !== undefined && objectIdOf(a) === objectIdOf(b)

export const hasCounterAt = (container: unknown, key: string | number): boolean =>
  sources.get(container as object)?.counterKeys.has(String(key)) === true

/** Gives a copy of an object the counters of one of a document. */
export const copyCounterKeys = (copy: DocumentFields, source: DocumentFields): void => {
  const counterKeys = sources.get(source)?.counterKeys
  if (counterKeys) sources.set(copy, { objectId: null, counterKeys })
}

const elementKeysOf = (value: unknown): readonly string[] => sources.get(value as object)?.elementKeys ?? []

/** Returns the index of each item of `next` in `base`, or NEW if the document has inserted or assigned it. */
export const originsIn = (base: readonly unknown[], next: readonly unknown[]): number[] => {
  const indexes = new Map(elementKeysOf(base).map((key, index) => [key, index]))
  return elementKeysOf(next).map((key, index) => {
    const from = indexes.get(key) ?? NEW
    if (isContainer(next[index])) return haveSameObjectId(base[from], next[index]) ? from : NEW
    if (from === NEW || hasCounterAt(base, from) || sameValue(base[from], next[index])) return from
    // A text that was edited in place is still the same item.
    return haveSameWrite(base, from, next, index) ? from : NEW
  })
}

/** True if an element has not been assigned between two states of its list, not even its earlier value. */
const haveSameWrite = (base: object, from: number, next: object, index: number): boolean =>
  sources.get(base)?.writeAt?.(from) === sources.get(next)?.writeAt?.(index)

/** True if the document has inserted an item into a list. */
export const hasInsertion = (base: object, next: object): boolean => {
  const keys = new Set(elementKeysOf(base))
  return haveSameObjectId(base, next) && elementKeysOf(next).some((key) => !keys.has(key))
}

/** Two equal values still differ if a list in them has lost an item, and has got an equal one. */
const hasHiddenInsertion = (base: unknown, next: unknown): boolean => {
  if (base === next || !isContainer(base) || !isContainer(next)) return false
  return (
    hasInsertion(base, next) ||
    Object.entries(next).some(([key, value]) => hasHiddenInsertion(Reflect.get(base, key), value))
  )
}

/** True if the document has left a value as it was. */
export const isUnedited = (base: unknown, next: unknown): boolean =>
  sameValue(base, next) && !hasHiddenInsertion(base, next)

/** Names a set of keys, in whatever order they are. */
const shapeOf = (keys: readonly string[]): string => JSON.stringify(keys.toSorted())

/** Records the order of keys for each shape of object in a value. */
const collectKeyOrders = (value: unknown, orders: Map<string, readonly string[]>): void => {
  if (!Array.isArray(value) && !isPlainObject(value)) return
  for (const child of Object.values(value)) collectKeyOrders(child, orders)
  if (Array.isArray(value)) return
  const keys = Object.keys(value)
  orders.set(shapeOf(keys), keys)
}

/** Reads the states of one document, the earliest first. */
export class DocumentReader {
  readonly #document: Doc<unknown>
  /** The keys of each object in the previous state. Automerge sorts keys, which must not look like a new order. */
  readonly #earlierKeys = new Map<string | null, readonly string[]>()
  /** The session's order of keys, by shape, for the objects that have no previous state. */
  readonly #storedKeys = new Map<string, readonly string[]>()

  constructor(document: Doc<unknown>, stored: DocumentFields) {
    this.#document = document
    collectKeyOrders(stored, this.#storedKeys)
  }

  /** Returns the data that the document had at these heads. The session API validates it. */
  dataAt(heads: Heads): DocumentFields {
    // With the key `__proto__`, Automerge builds no plain object, which must not pass for an empty one.
    return checkTopLevel(this.#toData(Automerge.view(this.#document, heads), heads, 0))
  }

  #toData(value: unknown, heads: Heads, depth: number): unknown {
    if (Automerge.isCounter(value)) return value.value
    if (Automerge.isImmutableString(value)) return value.toString()
    // Automerge reads an unsigned integer as a BigInt, however small it is.
    if (typeof value === 'bigint' && Number.isSafeInteger(Number(value))) return Number(value)
    if (!Array.isArray(value) && !isPlainObject(value)) return value
    if (depth > MAX_DEPTH) {
      const message = `mergeDocument: the document is nested more than ${MAX_DEPTH} levels deep`
      throw new SojournError('DOCUMENT_TOO_LARGE', message, { limit: MAX_DEPTH })
    }
    const data = Array.isArray(value)
      ? value.map((item) => this.#toData(item, heads, depth + 1))
      : this.#toFields(value, heads, depth)
    const counterKeys = Object.keys(value).filter((key) => Automerge.isCounter(Reflect.get(value, key)))
    const objectId = Automerge.getObjectId(value)
    const backend = Automerge.getBackend(this.#document)
    const elementKeys = Array.isArray(value) ? backend.keys(objectId!, heads) : undefined
    const writeAt = (index: number) => backend.getAll(objectId!, index, heads).at(-1)?.at(-1)
    sources.set(data, { objectId, counterKeys: new Set(counterKeys), elementKeys, writeAt })
    return data
  }

  #toFields(object: DocumentFields, heads: Heads, depth: number): DocumentFields {
    const objectId = Automerge.getObjectId(object)
    const sortedKeys = Object.keys(object)
    const knownKeys = this.#earlierKeys.get(objectId) ?? this.#storedKeys.get(shapeOf(sortedKeys)) ?? []
    const keptKeys = knownKeys.filter((key) => Object.hasOwn(object, key))
    const keys = [...new Set([...keptKeys, ...sortedKeys])]
    this.#earlierKeys.set(objectId, keys)
    return Object.fromEntries(keys.map((key) => [key, this.#toData(object[key], heads, depth + 1)]))
  }
}
