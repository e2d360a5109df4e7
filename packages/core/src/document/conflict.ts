/** Finds edits that a concurrent write has overwritten or dropped. */
import type { Pointer } from './pointer.js'

/** A lost edit. It never has a value. */
export interface Conflict {
  /** The field, with `*` for each element of an array. Its keys may be personal data. */
  readonly pointer: Pointer
  /** `overwritten`: another value has won. `dropped`: its object, array or element was replaced or removed. */
  readonly kind: 'overwritten' | 'dropped'
}
