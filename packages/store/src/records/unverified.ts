/**
 * Tracks *unverified* records: they were corrupt, and the peer that repaired them may itself have lacked acknowledged
 * writes. So they count for no quorum until all peers have been asked. Their keys are stored before a checkpoint
 * replaces the corrupt rows; until then, a recovery finds the repairs in the journal.
 */
import { ByteReader, ByteWriter, KEY_BYTES, type Rows, type SessionKey } from '@sojourn/core/internal'
import { checkedWrite, UNVERIFIED_KEY, verifyChecksum } from './row.js'

/** The maximum number of keys that are stored. Further ones are forgotten when the store closes. */
const MAX_STORED_KEYS = 16_384

export class UnverifiedRecords {
  readonly #rows: Rows
  /** Each *finding* (a detected corruption) has a number, so that answers about an earlier one cannot clear it. */
  readonly #findings = new Map<SessionKey, number>()
  /** Counts additions and removals, to number findings and to detect unsaved changes. */
  #changeCount = 0
  #savedChangeCount = 0

  constructor(rows: Rows) {
    this.#rows = rows
  }

  /** Loads the stored keys. @throws STORE_FAILED */
  async load(): Promise<void> {
    const row = await this.#rows.get(UNVERIFIED_KEY)
    const reader = new ByteReader(verifyChecksum(UNVERIFIED_KEY, row) ?? new Uint8Array(0), 'STORE_CORRUPT')
    while (reader.left > 0) this.add(reader.hex(KEY_BYTES))
    this.#savedChangeCount = this.#changeCount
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
    this.#findings.set(key, ++this.#changeCount)
  }

  /**
   * Marks a record as verified, unless it was found corrupt again after `finding`.
   * @param finding defaults to the latest one
   */
  remove(key: SessionKey, finding = this.#findings.get(key)): void {
    if (finding === this.#findings.get(key) && this.#findings.delete(key)) this.#changeCount++
  }

  /** Stores the keys. Returns undefined if nothing has changed. @throws STORE_FAILED, STORE_FENCED */
  save(): Promise<void> | undefined {
    return this.#savedChangeCount === this.#changeCount ? undefined : this.#write()
  }

  async #write(): Promise<void> {
    const changeCount = this.#changeCount
    const writer = new ByteWriter()
    for (const key of [...this.keys()].slice(0, MAX_STORED_KEYS)) writer.hex(key)
    const write = checkedWrite(UNVERIFIED_KEY, writer.finish())
    await this.#rows.write([this.size > 0 ? write : { type: 'del', key: UNVERIFIED_KEY }], true)
    this.#savedChangeCount = changeCount
  }
}
