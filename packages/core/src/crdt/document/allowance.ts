/**
 * Rejects a write that is far too large while its data is still being traversed, because encoding all of it would block
 * the process for seconds. An `Allowance` is a budget of bytes, from which the traversal pays for each field.
 */
import { SojournError } from '../../base/errors/errors.js'
import { formatValue } from '../../base/errors/wording.js'
import type { Pointer } from './pointer.js'

/** The minimum overhead of a field in a record. */
export const FIELD_BYTES = 5
/** The minimum size of an array's item in JSON: a digit and a comma. */
export const ITEM_BYTES = 2
/**
 * Leaves a margin, because the estimate may exceed the encoded size. Data that is only slightly too large is refused
 * later, with an error that names its largest fields.
 */
const MARGIN_FACTOR = 2

export class Allowance {
  readonly #maxBytes: number
  readonly #measureBaseBytes: () => number
  #limitBytes: number
  #spentBytes = 0

  /**
   * @param measureBaseBytes returns the size of the data before the write, because a write that does not grow the data
   * is always accepted. It is called only when the limit is exceeded
   */
  constructor(maxBytes: number, measureBaseBytes: () => number) {
    this.#maxBytes = maxBytes
    this.#measureBaseBytes = measureBaseBytes
    this.#limitBytes = MARGIN_FACTOR * maxBytes
  }

  /**
   * @param path the array that takes these bytes. The error names it if it is too large by itself
   * @throws SESSION_TOO_LARGE
   */
  spend(bytes: number, path?: Pointer): void {
    this.#spentBytes += bytes
    if (this.#spentBytes <= this.#limitBytes) return
    this.#limitBytes = MARGIN_FACTOR * Math.max(this.#maxBytes, this.#measureBaseBytes())
    if (this.#spentBytes <= this.#limitBytes) return
    const isCause = path !== undefined && bytes > this.#maxBytes
    const remedy = isCause ? `Keep large values such as ${formatValue(path)} elsewhere` : 'Keep large values elsewhere'
    throw new SojournError(
      'SESSION_TOO_LARGE',
      `the data has more than ${this.#limitBytes} bytes, and limits.maxSessionBytes is ${this.#maxBytes}. ${remedy}`,
      { limit: this.#maxBytes, ...(isCause && { path }) },
    )
  }
}
