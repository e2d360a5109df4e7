/**
 * Divides the top-level fields of a request's session in two (ADR 143). A field that `merge` or `counters` names, or
 * leads into, always merges, and so do the fields of session middleware. All others are *ordered*: save-order.ts decides
 * whose value they get, and each is written as one value.
 */
import { MIDDLEWARE_KEYS } from './edit.js'
import { keysOf, type Pointer, type PointerSet } from './pointer.js'

export type IsOrdered = (key: string) => boolean

/** connect-flash keeps its messages here. They must merge, like those of Sojourn's own `flash`. */
const FLASH_FIELD = 'flash'

/** True for the fields that middleware maintains for the app, such as the cookie. */
export const isBookkeeping = (key: string): boolean => key === FLASH_FIELD || MIDDLEWARE_KEYS.includes(key)

const isAppField: IsOrdered = (key) => !isBookkeeping(key)

/** Returns the test for ordered fields. @param declared the pointers in `merge` and `counters` */
export const orderedFields = (declared: readonly Pointer[]): IsOrdered => {
  if (declared.length === 0) return isAppField
  const merging = declared.map((pointer) => keysOf(pointer)[0] ?? '*')
  return merging.includes('*') ? () => false : (key) => !merging.includes(key) && isAppField(key)
}

/** Adds the ordered fields to the atomic ones, so that each is one request's value even after a merge of regions. */
export const withOrderedFields = (atomic: PointerSet | undefined, isOrdered: IsOrdered): PointerSet => ({
  has: (pointer) => (pointer.lastIndexOf('/') === 0 && isOrdered(keysOf(pointer)[0]!)) || atomic?.has(pointer) === true,
})
