/**
 * Ends the bodies in each of LevelDB's write buffers with *padding*: a dead body of the size of a table.
 *
 * LevelDB moves a table to the next level without rewriting it, unless a table there overlaps it. A table that has
 * both the newest bodies and the first other rows overlaps all future bodies, so each of those would be written once or
 * twice more. LevelDB ends a table only when it is full, and the padding fills it right after the last body.
 */
import type { LocalRows, RowWrite } from '@sojourn/core/internal'
import { bodyKey, isBodyKey, putOf } from '../records/row.js'
import type { BodyLog } from './body-log.js'
import { rowBytesIn } from './head.js'

/** Padding is itself written three times, so it pays only after the bodies of this many tables. */
const MIN_TABLES = 4
/** Padding needs this much free space, as a share of the live bytes. With less, the sweep must leave few dead ones. */
const MIN_FREE_SHARE = 1 / 2

export class Padding {
  readonly #local: LocalRows
  /** The bytes of the bodies in the write buffer. */
  #bodyBytes = 0

  constructor(local: LocalRows) {
    this.#local = local
  }

  /** Counts the bodies of a batch. Returns true if it should be the last one in the write buffer. */
  add(batch: readonly RowWrite[]): boolean {
    for (const write of batch) if (write.type === 'put' && isBodyKey(write.key)) this.#bodyBytes += write.value.length
    return this.#local.buffer?.isNearlyFullWith(batch) ?? false
  }

  /** Returns the write that ends the buffer, and counts it in `log`. Returns none if padding would not pay. */
  finish(log: BodyLog): RowWrite[] {
    const { buffer, freeBytes } = this.#local
    const bodyBytes = this.#bodyBytes
    this.#bodyBytes = 0
    if (buffer === undefined || bodyBytes < MIN_TABLES * buffer.tableBytes) return []
    if ((freeBytes(0) ?? 0) <= log.liveBytes * MIN_FREE_SHARE) return []
    // Its zeros are not the key of a record, so the sweep deletes it.
    const body = new Uint8Array(buffer.tableBytes)
    const position = log.append(rowBytesIn(body))
    log.release(position, rowBytesIn(body))
    return [putOf([bodyKey(position), body])]
  }
}
