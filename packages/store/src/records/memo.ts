/**
 * A *memo* is a row of opaque bytes, in which a part of the replica keeps its state across restarts and moves. Backups
 * leave memos out, so a memo may be missing or outdated.
 */
import type { Rows, RowWrite } from '@sojourn/core/internal'
import { checkedWrite, verifyChecksum } from './row.js'

export class Memo {
  /** The content when the store was opened. Empty if the row was missing or corrupt. */
  readonly stored: Uint8Array
  /** Returns the current content. The memo's owner replaces this function. */
  encode = (): Uint8Array => this.stored
  readonly #rows: Rows
  readonly #key: Uint8Array
  #mayHaveRow: boolean

  private constructor(rows: Rows, key: Uint8Array, row: Uint8Array | undefined) {
    this.#rows = rows
    this.#key = key
    this.#mayHaveRow = row !== undefined
    this.stored = new Uint8Array(verifyChecksum(key, row) ?? [])
  }

  /** @throws STORE_FAILED */
  static async load(rows: Rows, key: Uint8Array): Promise<Memo> {
    return new Memo(rows, key, await rows.get(key))
  }

  /** Returns the writes that store the current content. An empty memo has no row. */
  writes(): RowWrite[] {
    const content = this.encode()
    if (content.length === 0) return this.#mayHaveRow ? [{ type: 'del', key: this.#key }] : []
    this.#mayHaveRow = true
    return [checkedWrite(this.#key, content)]
  }

  /** @throws STORE_FAILED, STORE_FENCED */
  async save(): Promise<void> {
    await this.#rows.write(this.writes(), true)
  }
}
