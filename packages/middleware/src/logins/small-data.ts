/**
 * Estimates whether a store will accept a login's data. `elevate` changes the id before the data is written, so a login
 * whose data might be refused copies the session instead (ADR 90).
 */
import type { Data } from '@sojourn/core/internal'

const SMALL_BYTES = 8_192
const SMALL_DEPTH = 8
/** The bytes that a field is charged in addition to its key and its value. */
const FIELD_BYTES = 16

/** Returns true if the data is far within the usual limits of size and depth. */
export const isSmall = (data: Data): boolean => remainingBytes(data, SMALL_BYTES, 0) >= 0

/** Returns the budget that is left after a value. It is negative if the value is too large, too deep or cyclic. */
const remainingBytes = (value: unknown, budget: number, depth: number): number => {
  if (typeof value === 'string') return budget - Buffer.byteLength(value)
  if (typeof value !== 'object' || value === null) return budget
  if (ArrayBuffer.isView(value)) return budget - 2 * value.byteLength
  if (depth > SMALL_DEPTH) return -1
  let remaining = budget
  for (const [key, item] of Object.entries(value)) {
    if (remaining < 0) break
    remaining = remainingBytes(item, remaining - FIELD_BYTES - Buffer.byteLength(key), depth + 1)
  }
  return remaining
}
