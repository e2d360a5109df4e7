/** Stops a far too large write early, because encoding it would block the process for seconds. */
import { SojournError } from '../errors/errors.js'

/** The smallest overhead of a field in a record. */
export const FIELD_BYTES = 5
/**
 * The estimate may exceed the encoded size. Data that is slightly too large is refused later, with the names of its
 * largest fields.
 */
const SLACK = 2

export class Allowance {
  readonly #maxBytes: number
  readonly #sizeBefore: () => number
  #limit: number
  #spent = 0

  /**
   * @param sizeBefore returns the size of the data that was read, because data that does not grow is accepted. Rarely
   * called
   */
  constructor(maxBytes: number, sizeBefore: () => number) {
    this.#maxBytes = maxBytes
    this.#sizeBefore = sizeBefore
    this.#limit = SLACK * maxBytes
  }

  /** @throws SESSION_TOO_LARGE */
  spend(bytes: number): void {
    this.#spent += bytes
    if (this.#spent <= this.#limit) return
    this.#limit = SLACK * Math.max(this.#maxBytes, this.#sizeBefore())
    if (this.#spent <= this.#limit) return
    throw new SojournError(
      'SESSION_TOO_LARGE',
      `the data has more than ${this.#limit} bytes, and limits.maxSessionBytes is ${this.#maxBytes}. Keep large values elsewhere`,
      { limit: this.#maxBytes },
    )
  }
}
