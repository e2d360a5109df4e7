/**
 * The order of the keys in a value: those of an object, and those of everything inside it.
 *
 * A document has no such order, because regions receive the same keys in different orders. So a record stores it beside
 * the document, as a tree with the shape of the data. A node *names* the first keys of an object by short hashes, and
 * all other keys follow in sorted order. Any order therefore fits any data, and gives the same result in every region.
 * The fields or items of a value usually look alike, so a node has each distinct inner order, or *shape*, only once,
 * and *picks* one for each position.
 *
 * Apps rely on the order of insertion, as every store of JSON text keeps it. The keys' names would be a third of a
 * small record, and the order of operations changes with each assignment, so neither can serve.
 *
 * An example, which key-order.test.ts follows:
 *
 *   { tea: { qty: 1, price: 4 }, cup: { qty: 2, price: 9 }, pot: { price: 30, qty: 1 } }
 *
 * 1. Shapes. `tea` and `cup` share shape 0, which names `qty`. `price` then follows without a name. The keys of `pot`
 *    are sorted, so shape 1 is empty.
 * 2. Picks. The three positions have the shapes 0, 0 and 1. The last pick also applies to all later positions.
 * 3. Names. `tea` needs one, because it is out of the sorted order. So does `cup`: all keys without a name share the
 *    position after the named ones, and so would share the pick of `pot`.
 *
 *   names: 2 tea cup    shapes: 2, of 2 bytes (names: 1 qty) and 0 bytes    picks: 0 0 1
 *
 * If another region has added `jug`, this order shows tea, cup, jug, pot, and sorts the keys inside `jug`.
 *
 * written-order.ts finds the order that a write stores, and shown-order.ts applies it at a read.
 */

import { isBytes, isDate } from '../../../base/ports/platform.js'

/** How the keys of one object are ordered. */
export interface Arrangement {
  /** The indexes of the given keys, in the order in which they are shown. */
  readonly indexes: readonly number[]
  /** The order inside the value of each given key. A missing entry stands for {@link SORTED}. */
  readonly inner: readonly KeyOrder[]
  /** True if an object that is built by `indexes` has its keys as they were given. */
  readonly isAsGiven: boolean
}

interface OrderNode {
  /** The position of each named key, by its name. */
  readonly positions: ReadonlyMap<number, number>
  readonly shapes: readonly KeyOrder[]
  /** For each position, an index in `shapes`. The last pick also applies to all later positions. */
  readonly picks: readonly number[]
}

/** An order remembers its last arrangements, because most objects at one place have the same keys. */
const MAX_REMEMBERED_ARRANGEMENTS = 4
const MAX_REMEMBERED_KEY_CHARS = 512

const isShort = (keys: readonly string[]): boolean =>
  keys.reduce((chars, key) => chars + key.length, 0) <= MAX_REMEMBERED_KEY_CHARS

const NO_SHAPES: readonly KeyOrder[] = []
const NO_ITEMS: readonly unknown[] = []
const NOTHING_REMEMBERED: readonly { readonly keys: readonly string[]; readonly arrangement: Arrangement }[] = []

export class KeyOrder {
  /** The encoded order (formats.md), one character for each byte. Equal orders have equal texts. */
  readonly text: string
  #parsedNode: OrderNode | undefined
  #remembered = NOTHING_REMEMBERED

  /** @param text any bytes, also those of a hostile peer. What cannot be read counts as absent */
  constructor(text: string) {
    this.text = text
  }

  get #node(): OrderNode {
    this.#parsedNode ??= parseNode(this.text)
    return this.#parsedNode
  }

  /** The order inside all fields or items, unless they have different ones. */
  get common(): KeyOrder | undefined {
    return this.#node.picks.length < 2 ? this.at(0) : undefined
  }

  /** The order inside the item of an array at this index. */
  at(position: number): KeyOrder {
    const { shapes, picks } = this.#node
    return shapes[picks.length === 0 ? 0 : picks[Math.min(position, picks.length - 1)]!] ?? SORTED
  }

  /** Orders the keys of an object. @param keys all its keys, in any order. The array must not be changed afterwards */
  arrange(keys: readonly string[]): Arrangement {
    if (this.text === '') return arrangementOf(keys, sortedIndexes(keys), NO_SHAPES)
    for (const entry of this.#remembered) if (sameKeys(entry.keys, keys)) return entry.arrangement
    return this.#arrangeAnew(keys)
  }

  /** Returns the order inside each field, if this order shows the object's keys as they are. It rarely allocates. */
  innerOf(object: object): readonly KeyOrder[] | undefined {
    if (this.text === '' && hasSortedKeys(object)) return NO_SHAPES
    let found: Arrangement | undefined
    for (const { keys, arrangement } of this.#remembered) if (!found && hasKeys(object, keys)) found = arrangement
    found ??= this.arrange(Object.keys(object))
    return found.isAsGiven ? found.inner : undefined
  }

  /** A method of its own, because V8 allocates the variables of its closures at each call. */
  #arrangeAnew(keys: readonly string[]): Arrangement {
    const named = this.#node.positions
    const positions = namesOf(keys).map((name) => named.get(name) ?? named.size)
    const indexes = sortedIndexes(keys).sort((a, b) => positions[a]! - positions[b]!)
    const arrangement = arrangementOf(
      keys,
      indexes,
      positions.map((position) => this.at(position)),
    )
    if (isShort(keys))
      this.#remembered = [{ keys, arrangement }, ...this.#remembered.slice(0, MAX_REMEMBERED_ARRANGEMENTS - 1)]
    return arrangement
  }
}

/** The order of data that has none stored: all keys are sorted, at every depth. */
export const SORTED = new KeyOrder('')

/** True if the order shows a valid value as it is. @param current the array that it replaces, whose items are known to fit */
export const fits = (value: unknown, order: KeyOrder, current = NO_ITEMS): boolean => {
  if (typeof value !== 'object' || value === null) return true
  if (Array.isArray(value)) {
    // After an insertion or removal, an item is at its old distance from the end.
    const shift = order.common ? current.length - value.length : 0
    for (let at = 0; at < value.length; at++) {
      const isKnown = value[at] === current[at] || (at + shift >= 0 && value[at] === current[at + shift])
      if (!isKnown && !fits(value[at], order.at(at))) return false
    }
    return true
  }
  if (Object.getPrototypeOf(value) !== Object.prototype && (isDate(value) || isBytes(value))) return true
  const inner = order.innerOf(value)
  if (inner === undefined) return false
  let at = 0
  for (const key in value)
    if (hasKey.call(value, key) && !fits(value[key as never], inner[at++] ?? SORTED)) return false
  return true
}

/** Unlike `Object.hasOwn`, V8 optimizes this away inside a for-in loop. */
const { hasOwnProperty: hasKey } = Object.prototype

const hasKeys = (object: object, keys: readonly string[]): boolean => {
  let count = 0
  for (const key in object) if (key !== keys[count++]) return false
  return count === keys.length
}

const hasSortedKeys = (object: object): boolean => {
  let previous = ''
  for (const key in object) {
    if (key < previous) return false
    previous = key
  }
  return true
}

/** Stands for the order of a value that has no object with several keys. Unlike {@link SORTED}, it fits every pick. */
export const ANY_ORDER = undefined

/** The order inside a field or item. */
export type InnerOrder = KeyOrder | typeof ANY_ORDER

/** Returns the order that shows an object's keys as they are given. @param inner one entry for each key */
export const orderOfFields = (keys: readonly string[], inner: readonly InnerOrder[]): KeyOrder => {
  const recent = recentFields.get(keys[0])
  if (recent && sameKeys(recent.keys, keys) && inner.every((order, at) => order === recent.inner[at]))
    return recent.order
  const order = encodeFields(keys, inner)
  if (recentFields.size === MAX_SHARED_ORDERS) recentFields.clear()
  if (isShort(keys) && order.text.length <= MAX_SHARED_BYTES) recentFields.set(keys[0], { keys, inner, order })
  return order
}

/** The last result of {@link orderOfFields} for each first key, because most new sessions look like the one before. */
const recentFields = new Map<
  string | undefined,
  { readonly keys: readonly string[]; readonly inner: readonly InnerOrder[]; readonly order: KeyOrder }
>()

const encodeFields = (keys: readonly string[], inner: readonly InnerOrder[]): KeyOrder => {
  const leading = leadingIndexes(keys)
  const isLeading = new Set(leading)
  const indexes = [...leading, ...sortedIndexes(keys).filter((index) => !isLeading.has(index))]
  const { shapes, picks } = shapesOf(indexes.map((index) => inner[index]))
  // A key needs a name if it is out of the sorted order, or if the last pick is not its own.
  const namedCount = Math.max(leading.length, picks.length - 1)
  const names = namedCount === 0 ? [] : namesOf(keys)
  return encodeNode(
    indexes.slice(0, namedCount).map((index) => names[index]!),
    shapes,
    picks,
  )
}

/** Returns the order of an array whose items have these orders. */
export const orderOfItems = (inner: readonly InnerOrder[]): KeyOrder => {
  const { shapes, picks } = shapesOf(inner)
  return encodeNode([], shapes, picks)
}

const arrangementOf = (
  keys: readonly string[],
  indexes: readonly number[],
  inner: readonly KeyOrder[],
): Arrangement => {
  let previous = -1
  for (const index of indexes) {
    if (isArrayIndex(keys[index]!)) continue
    if (index < previous) return { indexes, inner, isAsGiven: false }
    previous = index
  }
  return { indexes, inner, isAsGiven: true }
}

export const sameKeys = (a: readonly string[], b: readonly string[]): boolean => {
  if (a.length !== b.length) return false
  for (let at = 0; at < a.length; at++) if (a[at] !== b[at]) return false
  return true
}

/**
 * Counts the first keys of `next` that are in the order of `base`. The others are new, or were deleted and set again.
 * @example countUnmoved(['a', 'b', 'c'], ['a', 'c', 'b', 'd']) // 2
 */
export const countUnmoved = (base: readonly string[], next: readonly string[]): number => {
  let from = 0
  for (let count = 0; count < next.length; count++) {
    if (isArrayIndex(next[count]!)) continue
    from = base.indexOf(next[count]!, from) + 1
    if (from === 0) return count
  }
  return next.length
}

const MAX_ARRAY_INDEX = 2 ** 32 - 2

/** True for keys such as `'7'`. JavaScript lists them first and by their number, so they need no stored order. */
const isArrayIndex = (key: string): boolean =>
  key.charCodeAt(0) <= 0x39 && /^(?:0|[1-9]\d*)$/.test(key) && Number(key) <= MAX_ARRAY_INDEX

/** Returns the indexes of the keys that come before the longest sorted run at the end. */
const leadingIndexes = (keys: readonly string[]): number[] => {
  const indexes: number[] = []
  for (let index = 0; index < keys.length; index++) if (!isArrayIndex(keys[index]!)) indexes.push(index)
  let count = indexes.length - 1
  while (count > 0 && keys[indexes[count - 1]!]! < keys[indexes[count]!]!) count--
  return indexes.slice(0, count)
}

/** Up to this many keys are sorted by insertion, which is several times faster than a call of `sort`. */
const MAX_INSERTION_SORT = 16

const sortedIndexes = (keys: readonly string[]): number[] => {
  if (keys.length > MAX_INSERTION_SORT) return [...keys.keys()].sort((a, b) => (keys[a]! < keys[b]! ? -1 : 1))
  const indexes = new Array<number>(keys.length)
  for (let index = 0; index < keys.length; index++) {
    let at = index
    for (; at > 0 && keys[indexes[at - 1]!]! > keys[index]!; at--) indexes[at] = indexes[at - 1]!
    indexes[at] = index
  }
  return indexes
}

/** Returns an object's keys as {@link SORTED} shows them: array indexes first, as in any object, and the rest sorted. */
export const sortedKeysOf = (object: object): string[] => {
  const keys = Object.keys(object)
  const names = keys.filter((key) => !isArrayIndex(key))
  let at = keys.length - names.length
  for (const index of sortedIndexes(names)) keys[at++] = names[index]!
  return keys
}

/** The number of different hashes. A name below it takes two bytes. */
const HASHES = 2 ** 14

/** FNV-1a over the key's UTF-16 code units, folded to 14 bits. */
const hashOf = (key: string): number => {
  let hash = 0x811c9dc5
  for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193)
  return (hash ^ (hash >>> 14)) & (HASHES - 1)
}

/** Returns a distinct number for each key: its hash, plus {@link HASHES} for each smaller key with the same hash. */
const namesOf = (keys: readonly string[]): number[] => {
  const names = keys.map(hashOf)
  if (keys.length <= MAX_INSERTION_SORT && names.every((name, index) => names.indexOf(name) === index)) return names
  const counts = new Map<number, number>()
  for (const index of sortedIndexes(keys)) {
    const count = counts.get(names[index]!) ?? 0
    counts.set(names[index]!, count + 1)
    names[index]! += count * HASHES
  }
  return names
}

/** Returns the texts of the distinct orders, and the picks up to their last change. */
const shapesOf = (inner: readonly InnerOrder[]): { readonly shapes: string[]; readonly picks: number[] } => {
  const pickByText = new Map<string, number>()
  const picks: number[] = []
  let pick = 0
  let pickCount = 0
  for (const order of inner) {
    if (order && !pickByText.has(order.text)) pickByText.set(order.text, pickByText.size)
    const previous = pick
    if (order) pick = pickByText.get(order.text)!
    picks.push(pick)
    if (pick !== previous) pickCount = picks.length
  }
  const isSorted = pickByText.size === 1 && pickByText.has(SORTED.text)
  return { shapes: isSorted ? [] : [...pickByText.keys()], picks: picks.slice(0, pickCount) }
}

const uintText = (value: number): string =>
  value < 0x80 ? String.fromCharCode(value) : String.fromCharCode((value & 0x7f) | 0x80) + uintText(value >>> 7)

const encodeNode = (names: readonly number[], shapes: readonly string[], picks: readonly number[]): KeyOrder => {
  if (names.length === 0 && shapes.length === 0) return SORTED
  let text = uintText(names.length)
  for (const name of names) text += uintText(name)
  if (shapes.length > 0) text += uintText(shapes.length)
  for (const shape of shapes) text += uintText(shape.length) + shape
  for (const pick of picks) text += uintText(pick)
  return keyOrderOf(text)
}

/** The bits of the longest `uint` in an order. */
const MAX_UINT_BITS = 35

/** Reads one node, and leaves its shapes encoded. It stops where the text ends, and never throws. */
const parseNode = (text: string): OrderNode => {
  let at = 0
  const uint = (): number => {
    let value = 0
    for (let bits = 0; at < text.length && bits < MAX_UINT_BITS; bits += 7) {
      const byte = text.charCodeAt(at++)
      value += (byte & 0x7f) * 2 ** bits
      if (byte < 0x80) break
    }
    return value
  }
  const positions = new Map<number, number>()
  for (let count = uint(); count > 0 && at < text.length; count--) positions.set(uint(), positions.size)
  const shapes: KeyOrder[] = []
  for (let count = uint(); count > 0 && at < text.length; count--) {
    const length = uint()
    const shape = text.slice(at, at + length)
    // A slice keeps its whole text in memory, so that of a long text is not shared.
    shapes.push(text.length > MAX_SHARED_BYTES ? new KeyOrder(shape) : keyOrderOf(shape))
    at += length
  }
  const picks: number[] = []
  while (at < text.length) picks.push(uint())
  return { positions, shapes, picks }
}

/** Recent orders, by their text. Most sessions have one of a few, and so share its parsed form and arrangements. */
const sharedOrders = new Map<string, KeyOrder>()
const MAX_SHARED_ORDERS = 512
const MAX_SHARED_BYTES = 256

/** Returns the order with this text. */
export const keyOrderOf = (text: string): KeyOrder => {
  if (text === '') return SORTED
  if (text.length > MAX_SHARED_BYTES) return new KeyOrder(text)
  const shared = sharedOrders.get(text)
  if (shared) return shared
  if (sharedOrders.size === MAX_SHARED_ORDERS) sharedOrders.clear()
  const order = new KeyOrder(text)
  sharedOrders.set(text, order)
  return order
}
