/**
 * The records that were corrupt, and may lack acknowledged writes although a peer has repaired them. They are noted
 * before a checkpoint replaces their rows; until then, a recovery finds the corrupt rows again.
 */
import { ByteReader, ByteWriter, KEY_BYTES, type Rows, type SessionKey } from '@sojourn/core/internal'
import { UNVERIFIED_KEY, verifyChecksum, withChecksum } from './row.js'

/** Further keys are forgotten when the store closes. */
const MAX_NOTED_KEYS = 16_384

export class Unverified {
  readonly #rows: Rows
  /** Each finding has its own number, so that an answer from before a second one does not count. */
  readonly #findings = new Map<SessionKey, number>()
  /** Counts findings and their ends. */
  #changes = 0
  #savedChanges = 0

  private constructor(rows: Rows) {
    this.#rows = rows
  }

  /** @throws STORE_FAILED */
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

  /** Undefined if the record is beyond doubt. */
  findingOf(key: SessionKey): number | undefined {
    return this.#findings.get(key)
  }

  add(key: SessionKey): void {
    this.#findings.set(key, ++this.#changes)
  }

  /** @param finding default: the last one */
  remove(key: SessionKey, finding = this.#findings.get(key)): void {
    if (finding === this.#findings.get(key) && this.#findings.delete(key)) this.#changes++
  }

  /** Undefined if nothing has changed. @throws STORE_FAILED, STORE_FENCED */
  save(): Promise<void> | undefined {
    return this.#savedChanges === this.#changes ? undefined : this.#write()
  }

  async #write(): Promise<void> {
    const changes = this.#changes
    const out = new ByteWriter()
    for (const key of [...this.keys()].slice(0, MAX_NOTED_KEYS)) out.hex(key)
    const value = withChecksum(UNVERIFIED_KEY, out.finish())
    await this.#rows.write(
      [this.size > 0 ? { type: 'put', key: UNVERIFIED_KEY, value } : { type: 'del', key: UNVERIFIED_KEY }],
      true,
    )
    this.#savedChanges = changes
  }
}
