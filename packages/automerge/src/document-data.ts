/** Reads a state of an Automerge document as the plain data of a session. */
import type { Doc, Heads } from '@automerge/automerge'
// A named import would fail to load with Automerge 2, which is enough for an export.
import * as Automerge from '@automerge/automerge'
import { checkTopLevel, isPlainObject, SojournError } from '@sojourn/core/internal'

export type DocumentFields = Record<string, unknown>

/** Deeper than any valid session. It only keeps the recursion from overflowing the stack. */
const MAX_DEPTH = 256

/** Where an object or array of the plain data has come from. */
interface Source {
  /** Automerge's id, which stays the same when the object is edited, and changes when another one is assigned. */
  readonly objectId: string | null
  /** The keys or indexes that held a `Counter`. */
  readonly counterKeys: ReadonlySet<string>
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

/** Returns the index of each item of `next` in `base`, if it is the same Automerge object, and otherwise -1. */
export const indexesByObjectId = (base: readonly unknown[], next: readonly unknown[]): number[] => {
  const indexes = new Map(base.map((item, index) => [objectIdOf(item), index]))
  indexes.delete(undefined)
  return next.map((item) => indexes.get(objectIdOf(item)) ?? -1)
}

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
    return checkTopLevel(this.#toData(Automerge.view(this.#document, heads), 0))
  }

  #toData(value: unknown, depth: number): unknown {
    if (Automerge.isCounter(value)) return value.value
    if (Automerge.isImmutableString(value)) return value.toString()
    if (!Array.isArray(value) && !isPlainObject(value)) return value
    if (depth > MAX_DEPTH) {
      const message = `mergeDocument: the document is nested more than ${MAX_DEPTH} levels deep`
      throw new SojournError('DOCUMENT_TOO_LARGE', message, { limit: MAX_DEPTH })
    }
    const data = Array.isArray(value)
      ? value.map((item) => this.#toData(item, depth + 1))
      : this.#toFields(value, depth)
    const counterKeys = Object.keys(value).filter((key) => Automerge.isCounter(Reflect.get(value, key)))
    sources.set(data, { objectId: Automerge.getObjectId(value), counterKeys: new Set(counterKeys) })
    return data
  }

  #toFields(object: DocumentFields, depth: number): DocumentFields {
    const objectId = Automerge.getObjectId(object)
    const sortedKeys = Object.keys(object)
    const knownKeys = this.#earlierKeys.get(objectId) ?? this.#storedKeys.get(shapeOf(sortedKeys)) ?? []
    const keptKeys = knownKeys.filter((key) => Object.hasOwn(object, key))
    const keys = [...new Set([...keptKeys, ...sortedKeys])]
    this.#earlierKeys.set(objectId, keys)
    return Object.fromEntries(keys.map((key) => [key, this.#toData(object[key], depth + 1)]))
  }
}
