/**
 * Tracks *unverified* records: they were corrupt, and although a peer may have repaired them, they may still lack
 * acknowledged writes until all peers have been asked. Their keys are stored before a checkpoint replaces the corrupt
 * rows; until then, a recovery would find those rows again.
 */
import { ByteReader, ByteWriter, KEY_BYTES, type Rows, type SessionKey } from '@sojourn/core/internal'
import { UNVERIFIED_KEY, verifyChecksum, withChecksum } from './row.js'

/** The maximum number of keys that are stored. Further ones are forgotten when the store closes. */
const MAX_STORED_KEYS = 16_384

export class Unverified {
  readonly #rows: Rows
  /**
   * Each detected corruption (a finding) has a number, so that responses to an earlier one cannot clear a later one.
   */
  readonly #findings = new Map<SessionKey, number>()
  /** Counts additions and removals, to number findings and to detect unsaved changes. */
  #changes = 0
  #savedChanges = 0

  private constructor(rows: Rows) {
    this.#rows = rows
  }

  /** Loads the stored keys. @throws STORE_FAILED */
  static async open(rows: Rows): Promise<Unverified> {
    const unverified = new Unverified(rows)
    const row = await rows.get(UNVERIFIED_KEY)
    const from = new ByteReader((row && verifyChecksum(UNVERIFIED_KEY, row)) ?? new Uint8Array(0), 'STORE_CORRUPT')
    while (from.left > 0) unverified.add(from.hex(KEY_BYTES))
    unverified.#savedChanges = unverified.#changes
    return unverified
  }

  get size(): number {
    return this.#findings.size
  }

  keys(): Iterable<SessionKey> {
    return this.#findings.keys()
  }

  /** Returns the number of a record's latest finding, or undefined if the record is verified. */
  findingOf(key: SessionKey): number | undefined {
    return this.#findings.get(key)
  }

  add(key: SessionKey): void {
    this.#findings.set(key, ++this.#changes)
  }

  /**
   * Marks a record as verified, unless it was found corrupt again after `finding`.
   * @param finding defaults to the latest one
   */
  remove(key: SessionKey, finding = this.#findings.get(key)): void {
    if (finding === this.#findings.get(key) && this.#findings.delete(key)) this.#changes++
  }

  /** Stores the keys. Returns undefined if nothing has changed. @throws STORE_FAILED, STORE_FENCED */
  save(): Promise<void> | undefined {
    return this.#savedChanges === this.#changes ? undefined : this.#write()
  }

  async #write(): Promise<void> {
    const changes = this.#changes
    const out = new ByteWriter()
    for (const key of [...this.keys()].slice(0, MAX_STORED_KEYS)) out.hex(key)
    const value = withChecksum(UNVERIFIED_KEY, out.finish())
    await this.#rows.write(
      [this.size > 0 ? { type: 'put', key: UNVERIFIED_KEY, value } : { type: 'del', key: UNVERIFIED_KEY }],
      true,
    )
    this.#savedChanges = changes
  }
}
