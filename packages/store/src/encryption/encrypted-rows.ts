/**
 * Wraps an engine's rows with encryption. Each value is bound to its row key, so none can be swapped, moved or
 * altered unnoticed.
 */
import { isThenable, type LocalRows, type Row, type RowWrite, SerialQueue, SojournError } from '@sojourn/core/internal'
import type { CompleteStorage } from '../engines/complete.js'
import { isDataKeyRow, UNREADABLE_ROW } from '../records/row.js'
import type { DataKeys } from './data-keys.js'

/** The first byte of a row's associated data. Journal entries use a different one. */
const ROW_TAG = 0x72

let scratch = Buffer.of(ROW_TAG)

/** Returns the associated data for a row. It reuses a buffer, so the result is valid only until the next call. */
const associatedDataOf = (key: Uint8Array): Uint8Array => {
  if (scratch.length !== 1 + key.length) {
    scratch = Buffer.alloc(1 + key.length)
    scratch[0] = ROW_TAG
  }
  scratch.set(key, 1)
  return scratch
}

type Rows = CompleteStorage['rows']

export class EncryptedRows implements Rows {
  readonly local: LocalRows | undefined
  readonly #rows: Rows
  readonly #dataKeys: DataKeys
  /** Runs writes in call order, so that re-encryption cannot overwrite a newer value. */
  readonly #writes = new SerialQueue()

  constructor(rows: Rows, dataKeys: DataKeys) {
    this.#rows = rows
    this.#dataKeys = dataKeys
    const { local } = rows
    this.local = local && {
      ...local,
      getMany: async (keys) => (await local.getMany(keys)).map((value, index) => this.#decrypt(keys[index]!, value)),
    }
  }

  get(key: Uint8Array): Uint8Array | undefined | Promise<Uint8Array | undefined> {
    if (isDataKeyRow(key)) return undefined
    const value = this.#rows.get(key)
    return isThenable(value) ? value.then((stored) => this.#decrypt(key, stored)) : this.#decrypt(key, value)
  }

  #decrypt(key: Uint8Array, value: Uint8Array | undefined): Uint8Array | undefined {
    return value && (this.#dataKeys.decrypt(associatedDataOf(key), value) ?? UNREADABLE_ROW)
  }

  write(writes: readonly RowWrite[], sync: boolean): Promise<void> {
    return this.#writes.run(() => this.#encryptAndWrite(writes, sync))
  }

  async #encryptAndWrite(writes: readonly RowWrite[], sync: boolean): Promise<void> {
    const { length } = writes
    // A data key may encrypt only a limited number of values, so uses are reserved in advance. The journal may spend
    // them while we wait, so check again after each wait.
    for (let refill = this.#dataKeys.reserveUses(length); refill; refill = this.#dataKeys.reserveUses(length))
      await refill
    const encrypted = writes.map((write) => this.#encryptWrite(write))
    await this.#rows.write(encrypted, sync)
  }

  #encryptWrite(write: RowWrite): RowWrite {
    if (isDataKeyRow(write.key)) throw new SojournError('STORE_FAILED', 'the row of the data keys is not for others')
    if (write.type === 'del') return write
    return { type: 'put', key: write.key, value: this.#dataKeys.encrypt(associatedDataOf(write.key), write.value) }
  }

  async *scan(): AsyncIterable<readonly Row[]> {
    for await (const rows of this.#rows.scan()) {
      const decrypted = rows.flatMap(([key, value]): Row[] =>
        isDataKeyRow(key) ? [] : [[key, this.#decrypt(key, value) ?? UNREADABLE_ROW]],
      )
      if (decrypted.length > 0) yield decrypted
    }
  }

  /**
   * Re-encrypts the rows that use an older data key. Rows that cannot be decrypted are left unchanged.
   * @throws STORE_FAILED
   */
  reencrypt(rowKeys: readonly Uint8Array[]): Promise<void> {
    return this.#writes.run(async () => {
      const outdated: RowWrite[] = []
      for (const key of rowKeys) {
        const value = await this.#rows.get(key)
        const body = value && !this.#dataKeys.isCurrent(value) && this.#dataKeys.decrypt(associatedDataOf(key), value)
        if (body) outdated.push({ type: 'put', key, value: body })
      }
      if (outdated.length > 0) await this.#encryptAndWrite(outdated, false)
    })
  }

  compact(liveBytes?: number): Promise<void> {
    return this.#rows.compact(liveBytes)
  }

  freeBytes(): number | undefined {
    return this.#rows.freeBytes?.()
  }

  bufferBytes(): number {
    return this.#rows.bufferBytes?.() ?? 0
  }

  lendToBuffer(bytes: number): void {
    this.#rows.lendToBuffer?.(bytes)
  }

  limitBuffer(maxBytes: number): void {
    this.#rows.limitBuffer?.(maxBytes)
  }

  /** Resolves when no write is in progress. */
  idle(): Promise<unknown> {
    return this.#writes.idle()
  }
}
