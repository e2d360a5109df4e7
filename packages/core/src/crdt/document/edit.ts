/**
 * An edit describes one thing that a write does, such as "set `/cart/tea` to 2", independently of the stored document.
 * diff.ts computes edits from the caller's data, and mutate.ts turns them into an Automerge change.
 */

import type { Scalar } from './automerge/op.js'
import type { ObjectIdentity } from './identity.js'
import type { Pointer } from './pointer.js'
import { asScalar, type Content, type Value } from './value.js'

export type Edit = SetEdit | DeleteEdit | Increment | ListEdit | WholeEdit

interface EditBase {
  /** The field. Inside an array, the pointer has the element's index in the new data. */
  readonly path: Pointer
  /** Identifies the object that held the field when it was read. The edit is dropped if that object is gone. */
  readonly within?: ObjectIdentity | undefined
  /** The value that was read, used to detect that the edit overwrites a concurrent one. See `differing` in diff.ts. */
  readonly was?: unknown
  /** True if the field did not exist when it was read. For a field of a new object: if that object did not exist. */
  readonly isNew?: boolean | undefined
  /** True if the field belongs to an object that an earlier edit of the same write creates (see diff.ts). */
  readonly isInitial?: boolean
  /** True if the edit goes into a second change, so that it cannot keep a new object from merging (see diff.ts). */
  readonly isLate?: boolean
}

export interface SetEdit extends EditBase {
  readonly kind: 'set'
  readonly value: Content
  /** Returns true for the arrays in the value that merge with concurrently created ones. */
  readonly joins?: ((path: Pointer) => boolean) | undefined
}

interface DeleteEdit extends EditBase {
  readonly kind: 'delete'
}

export interface Increment extends EditBase {
  readonly kind: 'increment'
  readonly by: number
  /** The number that the caller has assigned, if any. It is written instead if the field no longer holds an integer. */
  readonly assigned?: number
}

/** Edits an array element by element. */
export interface ListEdit extends EditBase {
  readonly kind: 'list'
  /** The new array, used if it has to be written as one value. */
  readonly next: readonly Value[]
  /** The identity of the array that was read, if known. If the field has another array now, elements match by value. */
  readonly list: ObjectIdentity | undefined
  /** The new array in order. Elements that were read and are not named here are removed. */
  readonly elements: readonly ElementEdit[]
  /** True if the option `merge` names the array. */
  readonly isDeclared: boolean
}

/** The edits of the element that was read at index `from`, or a new element. */
export type ElementEdit =
  { readonly from: number; readonly edits: readonly Edit[] } | { readonly from: undefined; readonly value: Content }

/** Replaces all data with one value. */
export interface WholeEdit extends EditBase {
  readonly kind: 'whole'
  /** All data, encoded as an atomic object. */
  readonly value: Scalar
}

/** Converts the edit of an array by element into one that overwrites the whole array. */
export const asOneValue = ({ path, within, was, next }: ListEdit): SetEdit => ({
  kind: 'set',
  path,
  value: asScalar(next),
  within,
  was,
  isNew: was === undefined,
})

/** The top-level fields that session middleware maintains. They never depend on the app's data. */
export const MIDDLEWARE_KEYS: readonly string[] = ['cookie', '_expire', '_maxAge', '_flash']

const MIDDLEWARE_FIELDS = /* @__PURE__ */ new RegExp(`^/(?:${MIDDLEWARE_KEYS.join('|')})(?:/|$)`)

/** True for those fields, and for all inside them. */
export const isMiddlewareField = (path: Pointer): boolean => MIDDLEWARE_FIELDS.test(path)
