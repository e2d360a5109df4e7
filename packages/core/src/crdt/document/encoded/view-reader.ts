/**
 * The fast path for reads: builds a session's *view*, the frozen data that callers see, directly from the bytes of its
 * document (layout.ts).
 *
 * The general path (codec.ts, view.ts) builds every operation in memory, and then the view from those. But most
 * requests use only one or two fields. So top-level scalars are read at once, and each top-level object or array only
 * at its first use. A field with concurrent values takes the general path, which gives the same result.
 *
 * A client gets the bytes from a socket, so malformed ones must fail quickly. Any failure here leads to the general
 * path, which validates the bytes and names the fault.
 */
import { asBuffer, ByteReader, textAt, textOfBytes } from '../../../base/encoding/bytes.js'
import type { ErrorCode } from '../../../base/errors/errors.js'
import { isConversion, isConvertedList } from '../arrays/conversion.js'
import { compareElements, POSITION, VALUE } from '../arrays/list.js'
import { ACTOR_BYTES, type ActorId, type OpId } from '../automerge/op.js'
import { DeferredValue, dataOfSlots, slotsOf, type ValueSource } from '../deferred.js'
import type { FoldedDocument } from '../fold.js'
import { freezeWithIdentity, identifyElements, setIdentity } from '../identity.js'
import { type Register, singleValueIn } from '../live.js'
import { type KeyOrder, keyOrderOf, SORTED } from '../order/key-order.js'
import { inOrder } from '../order/shown-order.js'
import { segmentFault } from '../pointer.js'
import { type Data, fromScalar, isArrayScalar, parseScalar, TAG_CONVERTED, TAG_LIST, type Value } from '../value.js'
import { materialize, View, valueIn } from '../view.js'
import { readDocument } from './codec.js'
import { DocumentCursor, NOT_IN_PLACE, orGiveUp } from './cursor.js'
import { HASH_BYTES, TYPE_CODE } from './layout.js'
import { keyEquals } from './splice.js'

/**
 * A cache of recent keys, by a hash of their bytes. Most sessions have the same keys. Reusing the string saves decoding
 * it, and saves V8 from looking a new string up when it is used as a property's name.
 */
const recentKeys = new Array<string>(1_024).fill('')
const MAX_RECENT_KEY_BYTES = 32

/**
 * `freezeWithIdentity` makes objects that are faster to create, but slower to copy. Each request copies the objects
 * that it uses, so it would slow down a cached session that has hundreds of them.
 */
const MAX_SMALL_DOCUMENT_BYTES = 8_192

/**
 * Returns the view of an encoded document. The view keeps a reference to the bytes.
 * @param code the code of the error for malformed bytes
 * @param order the order of its keys. By default, it is read from the bytes after the document, as in an answer to a
 *   client
 * @throws `code`, also at the first use of a field
 */
export const readView = (bytes: Uint8Array, code: ErrorCode, order?: KeyOrder): View =>
  new ViewReader(bytes, code).view(order)

/**
 * A cheaper `deriveView` for the first edit of a top-level array, which converts it to a list. That list can share no
 * item with the previous view, so it is read from the new bytes at its first use. All unchanged fields stay shared.
 * @param view the view of `before`, whose order of keys must also be that of `after`
 * @param bytes the encoding of `after`
 * @returns undefined for any other kind of change
 */
export const viewAfterConversion = (
  view: View,
  { registers: before }: FoldedDocument,
  { registers: after }: FoldedDocument,
  bytes: Uint8Array,
): View | undefined => {
  if (before.size !== after.size || singleValueIn(before)) return undefined
  const keys = [...after.keys()].filter((key) => before.get(key) !== after.get(key))
  const isConverted = (key: string) => isPlainArray(before.get(key)) && after.get(key)!.some(isConvertedList)
  if (keys.length === 0 || !keys.every(isConverted)) return undefined
  const shared = slotsOf(view.fields)
  const slots: Record<string, unknown> = {}
  for (const key of Object.keys(shared))
    slots[key] = keys.includes(key) ? deferredField(bytes, key, view.order) : shared[key]
  return new View(Object.freeze(dataOfSlots(slots)), view.order)
}

/** A function of its own, because a closure in its caller would keep both decoded documents in memory. */
const deferredField = (bytes: Uint8Array, key: string, order: KeyOrder): DeferredValue =>
  new DeferredValue({ decode: () => readView(bytes, 'STORE_CORRUPT', order).fields[key]! })

const isPlainArray = (register: Register | undefined): boolean =>
  register?.length === 1 && isArrayScalar(register[0]!.value)

/** A top-level object or array, which is read at its first use. */
class StoredField implements ValueSource {
  readonly #reader: ViewReader
  readonly #key: string
  readonly #at: number
  readonly #order: KeyOrder

  constructor(reader: ViewReader, key: string, at: number, order: KeyOrder) {
    this.#reader = reader
    this.#key = key
    this.#at = at
    this.#order = order
  }

  decode(): Value {
    return this.#reader.decodeField(this.#key, this.#at, this.#order)
  }

  parse(containers: object[]) {
    return this.#reader.parseField(this.#at, this.#order, containers)
  }
}

/** Each private method reads one part of the layout at the cursor, and throws if that part needs the general path. */
class ViewReader extends DocumentCursor {
  readonly #buffer: Buffer
  readonly #code: ErrorCode
  /** The ids of the actors, read at the first use of an object or array. */
  #actors: ActorId[] | undefined
  /** The document as the general path has decoded it, once that was needed. */
  #document: FoldedDocument | undefined
  /** The offset after the document, once the general path has read it. */
  #documentEnd = 0

  constructor(bytes: Uint8Array, code: ErrorCode) {
    super(bytes)
    this.#buffer = asBuffer(bytes)
    this.#code = code
  }

  view(order: KeyOrder | undefined): View {
    try {
      this.#readActors(undefined)
      // Skip the heads.
      for (let heads = this.count(); heads > 0; heads--) {
        this.uint()
        this.uint()
        this.at += HASH_BYTES
      }
      return this.#root(order)
    } catch {
      return materialize(this.#decoded(), order ?? this.#orderAt(this.#documentEnd))
    }
  }

  #orderAt(at: number): KeyOrder {
    return keyOrderOf(textOfBytes(this.bytes, at))
  }

  /** Decodes and validates the whole document by the general path, once. */
  #decoded(): FoldedDocument {
    if (this.#document) return this.#document
    const reader = new ByteReader(this.bytes, this.#code)
    this.#document = readDocument(reader)
    this.#documentEnd = reader.offset
    return this.#document
  }

  /**
   * Moves past the table of actors.
   * @param ids receives the actors' ids, if given
   */
  #readActors(ids: ActorId[] | undefined): ActorId[] | undefined {
    this.at = 0
    for (let count = this.count(); count > 0; count--) {
      if (ids) ids.push(this.hex(ACTOR_BYTES))
      else this.at += ACTOR_BYTES
      this.uint()
      this.uint()
    }
    return ids
  }

  /** Reads the top-level fields: the value of each scalar, and a deferred value for everything else. */
  #root(givenOrder: KeyOrder | undefined): View {
    const count = this.count()
    const keys = new Array<string>(count)
    const offsets = new Array<number>(count)
    const scalars = new Array<Value | undefined>(count)
    for (let index = 0; index < count; index++) {
      keys[index] = this.#key()
      offsets[index] = this.at
      scalars[index] = this.#scalarOrSkip()
    }
    const order = givenOrder ?? this.#orderAt(this.at)
    const { indexes, inner } = order.arrange(keys)
    const slots: Record<string, unknown> = {}
    for (const index of indexes) {
      const key = keys[index]!
      const scalar = scalars[index]
      slots[key] =
        scalar === undefined
          ? new DeferredValue(new StoredField(this, key, offsets[index]!, inner[index] ?? SORTED))
          : scalar
    }
    return new View(Object.freeze(dataOfSlots(slots)), order)
  }

  /**
   * Reads the fields of a nested object.
   * @param order the order of its own keys
   * @param inner the order of the keys inside its values
   */
  #fields(count: number, order: KeyOrder, inner: KeyOrder): Record<string, unknown> {
    const keys = new Array<string>(count)
    const values = new Array<unknown>(count)
    for (let index = 0; index < count; index++) {
      keys[index] = this.#key()
      values[index] = this.#register(inner)
    }
    const fields: Record<string, unknown> = {}
    for (const index of order.arrange(keys).indexes) fields[keys[index]!] = values[index]
    return fields
  }

  /** Reads a key, from {@link recentKeys} if possible. Gives up on the empty key, which marks a list. */
  #key(): string {
    const { bytes } = this
    const length = this.skipBytes()
    const at = this.at - length
    orGiveUp(length > 0)
    let hash = length
    for (let index = Math.min(length, MAX_RECENT_KEY_BYTES); index-- > 0;) hash = (hash * 31 + bytes[at + index]!) | 0
    hash &= recentKeys.length - 1
    if (keyEquals(bytes, at, length, recentKeys[hash]!)) return recentKeys[hash]!
    const key = textAt(this.#buffer, at, length)
    orGiveUp(segmentFault(key) === undefined)
    // Cache only ASCII, which `keyEquals` needs. It has as many characters as bytes, but so has invalid UTF-8.
    if (key.length === length && length <= MAX_RECENT_KEY_BYTES && !key.includes('\ufffd')) recentKeys[hash] = key
    return key
  }

  /** Reads a top-level field with one operation and a simple value. Skips a map, bytes, and concurrent values. */
  #scalarOrSkip(): Value | undefined {
    const { at } = this
    if (this.uint() === 1) {
      const type = this.enterOp()
      if (type !== TYPE_CODE.map && type !== TYPE_CODE.bytes) return this.#scalar(type)
    }
    this.at = at
    this.skipOps()
    return undefined
  }

  /** Reads the top-level field at offset `at`. */
  decodeField(key: string, at: number, order: KeyOrder): Value {
    try {
      this.#actors ??= this.#readActors([])
      this.at = at
      return this.#register(order)
    } catch {
      return inOrder(valueIn([this.#decoded().registers], key) ?? null, order)
    }
  }

  /** Parses that field, if it is stored as one JSON text. */
  parseField(at: number, order: KeyOrder, containers: object[]): ReturnType<typeof parseScalar> {
    try {
      this.at = at
      const isScalar = this.uint() === 1 && this.enterOp() === TYPE_CODE.bytes
      return isScalar ? parseScalar(this.#bytesValue(), order, containers) : undefined
    } catch {
      return undefined
    }
  }

  /**
   * Reads the value of a field that has one operation. It also reads an array that was converted to a list,
   * which has two: the array's own, and then the list's.
   */
  #register(order: KeyOrder): Value {
    const count = this.uint()
    const id = this.#opId()
    const type = this.type()
    if (count === 1 && type === TYPE_CODE.map) return this.#map(id, order)
    if (count === 1) return type === TYPE_CODE.bytes ? this.#tagged(id, order) : this.#scalar(type)
    orGiveUp(count === 2 && type === TYPE_CODE.bytes && this.skipTagged() === TAG_CONVERTED)
    const list = this.#opId()
    orGiveUp(isConversion(list) && list.counter === id.counter + 1 && this.type() === TYPE_CODE.map)
    const array = this.#map(id, order)
    return orGiveUp(Array.isArray(array) && array)
  }

  #opId(): OpId {
    const actor = orGiveUp(this.#actors![this.uint()])
    return { counter: this.uint(), actor }
  }

  /** Reads a map: as an array if its first key is the tag of a list, and otherwise as an object. */
  #map(id: OpId, order: KeyOrder): Value {
    this.enterMap()
    const count = this.count()
    // A field begins with the length of its key, and only the tag of a list has the empty key (`TAG_KEY`).
    const isList = count > 0 && this.bytes[this.at] === 0
    // `common` is the order of keys that all values of this map share. Without one, a value's order depends on its
    // place in the map, which is known only after all keys or positions are read. The order is then applied afterwards.
    const { common } = order
    const inner = common ?? SORTED
    const value = (isList ? this.#list(count - 1, inner) : this.#fields(count, order, inner)) as Data
    if (this.bytes.length <= MAX_SMALL_DOCUMENT_BYTES) freezeWithIdentity(value, id)
    else setIdentity(Object.freeze(value), [id])
    return common ? value : inOrder(value, order)
  }

  /** Reads the tag and the `count` elements of a list (arrays/list.ts), and sorts them by their positions. */
  #list(count: number, inner: KeyOrder): Value[] {
    // The tag's key is empty, so its count of operations directly follows the key's length.
    const tagOpCount = this.bytes[this.at + 1]
    orGiveUp(tagOpCount === 1 && this.skipToValue() === TYPE_CODE.bytes && this.skipTagged() === TAG_LIST)
    const elements = new Array<{ id: string; position: string; value: Value }>(count)
    let isSorted = true
    for (let index = 0; index < count; index++) {
      // An element's key is its id. It has one operation: a map of two fields, the position and then the value.
      const id = orGiveUp(this.#text() || undefined)
      orGiveUp(this.uint() === 1 && this.enterOp() === TYPE_CODE.map)
      this.enterMap()
      orGiveUp(this.uint() === 2 && this.isAtSingleOpField(POSITION) && this.skipToValue() === TYPE_CODE.text)
      const position = this.#text()
      orGiveUp(this.#key() === VALUE)
      elements[index] = { id, position, value: this.#register(inner) }
      isSorted &&= index === 0 || compareElements(elements[index - 1]!, elements[index]!) < 0
    }
    if (!isSorted) elements.sort(compareElements)
    const array = elements.map(({ value }) => value)
    const ids = elements.map(({ id }) => id)
    identifyElements(array, ids)
    return array
  }

  /** Reads a value of the type `bytes`. By its tag, it is binary data, or an array or object that is stored whole. */
  #tagged(id: OpId, order: KeyOrder): Value {
    const value = fromScalar(this.#bytesValue(), order)
    if (Array.isArray(value)) setIdentity(value, [id])
    return value
  }

  #bytesValue(): Uint8Array {
    const length = this.skipBytes()
    return new Uint8Array(this.bytes.buffer, this.bytes.byteOffset + this.at - length, length)
  }

  #text(): string {
    const length = this.skipBytes()
    return textAt(this.#buffer, this.at - length, length)
  }

  #scalar(type: number): Value {
    switch (type) {
      case TYPE_CODE.text:
        return this.#text()
      case TYPE_CODE.integer:
        return this.#integer()
      case TYPE_CODE.null:
        return null
      case TYPE_CODE.false:
      case TYPE_CODE.true:
        return type === TYPE_CODE.true
      case TYPE_CODE.date:
        return new Date(this.int())
      case TYPE_CODE.float:
        this.skipContent(type)
        return this.#buffer.readDoubleLE(this.at - Float64Array.BYTES_PER_ELEMENT)
      default:
        throw NOT_IN_PLACE
    }
  }

  /** Reads an integer, and adds all actors' increments to it. */
  #integer(): number {
    let sum = this.int()
    for (let increments = this.count(); increments > 0; increments--) {
      this.uint()
      sum += this.int()
      orGiveUp(Number.isSafeInteger(sum))
    }
    return sum
  }
}
