/** Edits: what a write does, independent of the current document. */

import type { Scalar } from './automerge/op.js'
import type { ObjectIdentity } from './identity.js'
import type { Pointer } from './pointer.js'
import { asScalar, type Content, type Value } from './value.js'

export type Edit = SetEdit | DeleteEdit | Increment | ListEdit | WholeEdit

interface Placed {
  /** Below an array, it has the element's index in the new data. */
  readonly path: Pointer
  /**
   * The object that contained the field when it was read. If it has been replaced or deleted since, the edit is
   * dropped.
   */
  readonly within?: ObjectIdentity | undefined
  /** The value that was read, which shows if the edit overwrites a concurrent one. */
  readonly was?: unknown
  /** True if it follows the other edits in a second change, so that it is no part of its new object's making. */
  readonly isLate?: boolean
}

export interface SetEdit extends Placed {
  readonly kind: 'set'
  readonly value: Content
  /** True if the field did not exist when it was read. */
  readonly isNew?: boolean | undefined
  /** Returns true for the arrays in the value that join concurrently created ones. */
  readonly joins?: ((path: Pointer) => boolean) | undefined
}

interface DeleteEdit extends Placed {
  readonly kind: 'delete'
}

export interface Increment extends Placed {
  readonly kind: 'increment'
  readonly by: number
}

/** Changes an array by element. */
export interface ListEdit extends Placed {
  readonly kind: 'list'
  /** The new array, for when it cannot be a list. */
  readonly next: readonly Value[]
  /** The array that was read, if the caller knows its identity. In another one, elements are found by value. */
  readonly list: ObjectIdentity | undefined
  /** The new array in order. Elements that were read and are not named here are removed. */
  readonly elements: readonly ElementEdit[]
  /** True if the option `merge` names the array. */
  readonly isDeclared: boolean
}

/** An element that was read at an index, or a new one. */
export type ElementEdit =
  | { readonly from: number; readonly edits: readonly Edit[] }
  | { readonly from: undefined; readonly value: Content }

/** Replaces all data with one value. */
export interface WholeEdit extends Placed {
  readonly kind: 'whole'
  /** An object that is one register. */
  readonly value: Scalar
}

/** The edit that writes the array as one value. */
export const asOneValue = ({ path, within, was, next }: ListEdit): SetEdit => ({
  kind: 'set',
  path,
  value: asScalar(next),
  within,
  was,
  isNew: was === undefined,
})

const BOOKKEEPING = /^\/(?:cookie|_expire|_maxAge|_flash)(?:\/|$)/

/** True for the fields that session middleware writes by itself. They never depend on the app's data. */
export const isBookkeeping = (path: Pointer): boolean => BOOKKEEPING.test(path)
