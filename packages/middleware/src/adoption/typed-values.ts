/**
 * Finds and restores *typed values*: instances of classes, such as MongoDB's `ObjectId`, that a previous store keeps as
 * they are. Sojourn stores their JSON form. An entry must not get that form back, because old instances still read it.
 *
 * The app gets the JSON form from the first step of its move. Otherwise, its queries would begin to miss only when it
 * removes `syncWith`, which is the one step without a rollback.
 */
import { types } from 'node:util'
import { childOf, isPlainObject } from '@sojourn/core/internal'
import { toPlain } from '../drafts/plain.js'

export interface TypedValue {
  /** Its JSON pointer, with `*` for an index, because a request may reorder an array. */
  readonly pointer: string
  readonly type: string
  readonly value: object
}

/** The depth at which a search stops. It is more than any valid session has. */
const MAX_DEPTH = 256

/** Returns the class of an object, unless `SojournStore` returns that object as it is. */
export const nonJsonTypeOf = (value: object): string | undefined =>
  isPlainObject(value) || Array.isArray(value) ? undefined : value.constructor?.name || 'object'

/** The same for the middleware, which keeps dates and bytes. */
export const foreignTypeOf = (value: object): string | undefined =>
  types.isDate(value) || types.isUint8Array(value) ? undefined : nonJsonTypeOf(value)

/** Returns the typed values in the app's fields of a session object or an entry. */
export const typedValuesIn = (session: object, typeOf = foreignTypeOf): TypedValue[] => {
  const found: TypedValue[] = []
  const search = (parent: object, parentPointer: string, ancestors: readonly object[]) => {
    if (types.isUint8Array(parent) || ancestors.includes(parent) || ancestors.length > MAX_DEPTH) return
    for (const [key, value] of Object.entries(parent)) {
      if (typeof value !== 'object' || value === null || (parent === session && key === 'cookie')) continue
      const pointer = childOf(parentPointer, Array.isArray(parent) ? '*' : key)
      const type = typeOf(value)
      if (type === undefined) search(value, pointer, [...ancestors, parent])
      else found.push({ pointer, type, value })
    }
  }
  search(session, '', [])
  return found
}

/** Names a typed value without showing it: `/cart/owner (ObjectId)`. */
export const describeTypedValue = ({ pointer, type }: TypedValue): string => `${pointer} (${type})`

/**
 * Copies stored data for a previous store, which may change its argument. A field that still has the JSON form of its
 * typed value gets that value back, and bytes become the `Buffer` that the app has set.
 */
export const withTypesRestored = (data: object, typedValues: readonly TypedValue[]): object => {
  const pointers = new Set(typedValues.map(({ pointer }) => pointer))
  const originals = new Map(
    typedValues.map(({ pointer, value }) => [JSON.stringify([pointer, toPlain(value, { isJson: true })]), value]),
  )
  const copy = (value: unknown, pointer: string): unknown => {
    const original = pointers.has(pointer) && originals.get(JSON.stringify([pointer, value]))
    if (original) return original
    if (typeof value !== 'object' || value === null) return value
    if (types.isUint8Array(value)) return Buffer.from(value)
    if (types.isDate(value)) return new Date(value)
    if (Array.isArray(value)) return value.map((item) => copy(item, childOf(pointer, '*')))
    return Object.fromEntries(Object.entries(value).map(([key, field]) => [key, copy(field, childOf(pointer, key))]))
  }
  return copy(data, '') as object
}
