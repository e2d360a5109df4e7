/**
 * Lets a request pay only for the fields that it uses. The top level of a session's data may hold getters, which
 * decode an object or array at its first use. Such data reads like any other. The functions here copy and compare it by
 * its *slots*, and so decode nothing: a slot holds a field's value, or the {@link DeferredValue} behind its getter.
 *
 * Only the top level is deferred, because an edit of a cart uses all its lines anyway. Small fields are deferred, too,
 * so that tests with small data take the same path as large sessions.
 */
import { ReturnedObject } from '../../base/returned-object.js'
import type { Data, Value } from './data.js'

/** Where a {@link DeferredValue} comes from. */
export interface ValueSource {
  decode(): Value
  /** Implements {@link DeferredValue.parse}, and gives the text, too. */
  parse?(containers: object[]): { readonly value: object; readonly text: string } | undefined
}

/** A value that is decoded at its first use. */
export class DeferredValue {
  #source: ValueSource | undefined
  #value: Value | undefined
  #isParsed = false
  #text: string | undefined

  constructor(source: ValueSource) {
    this.#source = source
  }

  get value(): Value {
    if (this.#source) {
      this.#value = this.#source.decode()
      this.#source = undefined
      this.#text = undefined
    }
    return this.#value!
  }

  /** The value's JSON (json-text.ts), if it is known. It is dropped at the decoding, so that no cache holds both. */
  get text(): string | undefined {
    return this.#text
  }

  /**
   * Returns a mutable copy that comes directly from the stored JSON, and leaves the value undecoded. Returns undefined if
   * it is no ordinary JSON, and at any later call: a value that several requests use is faster to decode once, and copy.
   * @param containers receives the objects and arrays of the copy, as in `isOrdinaryJson`
   */
  parse(containers: object[]): object | undefined {
    if (this.#isParsed) return undefined
    this.#isParsed = true
    const parsed = this.#source?.parse?.(containers)
    this.#text = parsed?.text
    return parsed?.value
  }

  /** The value, if it has been decoded. */
  get decoded(): Value | undefined {
    return this.#value
  }
}

type Slots = Record<string, unknown>

class WithGetters extends ReturnedObject {
  readonly #slots: Slots

  constructor(data: object, slots: Slots) {
    super(data)
    this.#slots = slots
  }

  static slotsOf(data: object): Slots {
    return #slots in data ? data.#slots : (data as Slots)
  }
}

/** Returns the slots of data, which must not be changed. Data without getters is its own slots. */
export const slotsOf = WithGetters.slotsOf

/** One getter for each key. With its own functions, each object would get its own V8 hidden class. */
const getters = new Map<string, PropertyDescriptor>()
const MAX_GETTERS = 1_024

const getterOf = (key: string): PropertyDescriptor => {
  const shared = getters.get(key)
  if (shared) return shared
  if (getters.size === MAX_GETTERS) getters.clear()
  const get = function (this: object) {
    return (slotsOf(this)[key] as DeferredValue).value
  }
  return getters.set(key, { enumerable: true, get }).get(key)!
}

/** Returns the data of these slots, which it takes over. */
export const dataOfSlots = (slots: Slots): Data => {
  const keys = Object.keys(slots)
  if (!keys.some((key) => slots[key] instanceof DeferredValue)) return slots as Data
  const data = new WithGetters({}, slots) as object as Slots
  for (const key of keys)
    if (slots[key] instanceof DeferredValue) Object.defineProperty(data, key, getterOf(key))
    else data[key] = slots[key]
  return data as Data
}

/** Returns frozen data with all its fields decoded. */
export const withoutGetters = (data: Data): Data => {
  const slots = slotsOf(data)
  if (slots === data) return data
  const copy: Slots = {}
  for (const key of Object.keys(slots)) copy[key] = slots[key] instanceof DeferredValue ? slots[key].value : slots[key]
  return Object.freeze(copy as Data)
}

/** Returns a frozen copy with these fields set, or left out where the value is undefined. New keys come last. */
export const withFields = (data: object, changes: ReadonlyMap<string, unknown>): Data => {
  const old = slotsOf(data)
  const keys = Object.keys(old)
  for (const key of changes.keys()) if (!Object.hasOwn(old, key)) keys.push(key)
  // Copied field by field, because a spread can give each object its own hidden class, which is larger than the object.
  const slots: Slots = {}
  for (const key of keys) {
    const slot = changes.has(key) ? changes.get(key) : old[key]
    if (slot !== undefined) slots[key] = slot
  }
  return Object.freeze(old === data ? (slots as Data) : dataOfSlots(slots))
}

/**
 * Returns two states of the data without the deferred fields that they share, for a comparison.
 * @param differing fields that keep their slots, because they are known to differ. A slot differs from any other value
 */
export const unsharedParts = <T extends object>(
  base: T,
  next: T,
  differing?: ReadonlySet<string>,
): readonly [base: T, next: T] => {
  const old = slotsOf(base)
  const current = slotsOf(next)
  if (!differing?.size && (old === base || current === next)) return [base, next]
  const partOf = (data: T, slots: Slots, others: Slots) => {
    if (slots === data) return data
    const part: Slots = {}
    for (const key of Object.keys(slots)) {
      const slot = slots[key]
      if (!(slot instanceof DeferredValue) || differing?.has(key)) part[key] = slot
      else if (slot !== others[key]) part[key] = slot.value
    }
    return part as T
  }
  return [partOf(base, old, current), partOf(next, current, old)]
}
