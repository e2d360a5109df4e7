/**
 * Lets an object or array stay a JSON text on its way from the store to a handler and back (ADR 69).
 *
 * A field that no declaration names is stored as JSON, and is written whole. Decoding it into frozen data, copying that
 * for the app, and comparing, copying and validating it again at the save would walk it a dozen times. So the app gets
 * the result of `JSON.parse`, a save compares the result of `JSON.stringify` with the text that was read, and the owner
 * stores the new text. Each text is a slot (deferred.ts), which decodes its value for any code that needs more.
 *
 * This works only for values that JSON keeps as they are. Dates, bytes, `-0` and keys that begin with `$` have a special
 * stored form (value.ts), and so take the general way.
 */
import { DeferredValue } from './deferred.js'
import { segmentFault } from './pointer.js'

/** Deeper values take the general way, which also reports cycles. */
const MAX_DEPTH = 32
/** The depth of any other value. It is more than all real ones, and an integer, which V8 need not allocate. */
const NOT_JSON = MAX_DEPTH + 1

/** Unlike `Object.hasOwn`, V8 optimizes this away inside a for-in loop. */
const { hasOwnProperty: hasKey } = Object.prototype

/**
 * Returns the number of levels of objects and arrays in a value, or {@link NOT_JSON}. It allocates nothing.
 * @param containers receives those objects and arrays, each before the ones in it
 */
const depthOf = (value: unknown, maxDepth: number, containers: object[] | undefined): number => {
  if (typeof value === 'string') return value.isWellFormed() ? 0 : NOT_JSON
  if (typeof value === 'number') return Number.isFinite(value) && !Object.is(value, -0) ? 0 : NOT_JSON
  if (typeof value === 'boolean' || value === null) return 0
  if (typeof value !== 'object' || maxDepth === 0 || 'toJSON' in value) return NOT_JSON
  containers?.push(value)
  let depth = 0
  if (Array.isArray(value)) {
    for (let at = 0; at < value.length && depth !== NOT_JSON; at++)
      depth = Math.max(depth, depthOf(value[at], maxDepth - 1, containers))
    return Math.min(depth + 1, NOT_JSON)
  }
  if (Object.getPrototypeOf(value) !== Object.prototype) return NOT_JSON
  for (const key in value) {
    if (!hasKey.call(value, key)) continue
    if (key[0] === '$' || segmentFault(key)) return NOT_JSON
    depth = Math.max(depth, depthOf(value[key as never], maxDepth - 1, containers))
    if (depth === NOT_JSON) return NOT_JSON
  }
  return depth + 1
}

/**
 * True for a valid value whose stored form is its ordinary JSON.
 * @param containers receives its objects and arrays, in an order that is the same for all equal values
 */
export const isOrdinaryJson = (value: unknown, containers?: object[]): boolean =>
  depthOf(value, MAX_DEPTH, containers) !== NOT_JSON

/** The new value of a field: an object or array that has been validated, and is kept as its text. */
export class JsonText extends DeferredValue {
  readonly #text: string
  /** The number of levels of objects and arrays. */
  readonly depth: number

  private constructor(text: string, depth: number, value: object | undefined) {
    super({ decode: () => value ?? JSON.parse(text) })
    this.#text = text
    this.depth = depth
  }

  override get text(): string {
    return this.#text
  }

  /**
   * Returns the text of an app's object or array, which may change afterwards. Undefined unless it is ordinary JSON.
   * @param containers see {@link isOrdinaryJson}
   */
  static of(value: unknown, containers?: object[]): JsonText | undefined {
    const depth = depthOf(value, MAX_DEPTH, containers)
    return depth === 0 || depth === NOT_JSON ? undefined : new JsonText(JSON.stringify(value), depth, undefined)
  }

  /**
   * Checks a text from a socket. It is written anew, so that white space or a repeated key cannot reach the store.
   * Returns undefined unless it is an object or array of ordinary JSON.
   */
  static received(text: string): JsonText | undefined {
    try {
      const value: object = JSON.parse(text)
      const depth = depthOf(value, MAX_DEPTH, undefined)
      return depth === 0 || depth === NOT_JSON ? undefined : new JsonText(JSON.stringify(value), depth, value)
    } catch {
      return undefined
    }
  }
}

/** Returns the text of a slot, if that is known. */
export const textIn = (slot: unknown): string | undefined => (slot instanceof DeferredValue ? slot.text : undefined)

/** A checksum that ignores the order of the characters. */
const unorderedSumOf = (text: string): number => {
  let sum = 0
  for (let at = 0; at < text.length; at++) sum = (sum + Math.imul(text.charCodeAt(at), text.charCodeAt(at))) | 0
  return sum
}

/**
 * True if the texts of two slots show that they differ in more than the order of keys, which only rearranges the
 * characters. False says nothing.
 */
export const differInText = (a: unknown, b: unknown): boolean => {
  const first = textIn(a)
  const second = textIn(b)
  if (first === undefined || second === undefined) return false
  return first.length !== second.length || unorderedSumOf(first) !== unorderedSumOf(second)
}
