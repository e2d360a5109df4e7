/**
 * Rejects a write that is far too large while its data is still being traversed, because encoding all of it would block
 * the process for seconds. An `Allowance` is a budget of bytes, from which the traversal pays for each field.
 */
import { SojournError } from '../errors/errors.js'

/** The minimum overhead of a field in a record. */
export const FIELD_BYTES = 5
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

  /** @throws SESSION_TOO_LARGE */
  spend(bytes: number): void {
    this.#spentBytes += bytes
    if (this.#spentBytes <= this.#limitBytes) return
    this.#limitBytes = MARGIN_FACTOR * Math.max(this.#maxBytes, this.#measureBaseBytes())
    if (this.#spentBytes <= this.#limitBytes) return
    throw new SojournError(
      'SESSION_TOO_LARGE',
      `the data has more than ${this.#limitBytes} bytes, and limits.maxSessionBytes is ${this.#maxBytes}. Keep large values elsewhere`,
      { limit: this.#maxBytes },
    )
  }
}
