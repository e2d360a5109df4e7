/**
 * The bookkeeping of the *log of bodies*: which positions are in use, and how many of their bytes are *live*, that is,
 * named by a head. The other bytes are *dead*.
 *
 *     oldest ──── older cohort ────────▶ boundary ──── newer cohort ────────▶ next
 *
 * The bytes decide when to sweep, and nothing else depends on them. They can be wrong, because a failed write may have
 * been stored, and a damaged head hides its body. So they are counted in two cohorts. When the sweep has passed the
 * older one, its count is dropped, and with it every error in it.
 */
import { ByteReader, ByteWriter, type RowWrite } from '@sojourn/core/internal'
import { BODY_LOG_KEY, checkedWrite, verifyChecksum } from '../records/row.js'

/** A body takes a position for each of these units, so that a range of positions bounds the bytes in it. */
export const POSITION_BYTES = 8 * 1024

interface Cohort {
  bytes: number
  liveBytes: number
}

const emptyCohort = (): Cohort => ({ bytes: 0, liveBytes: 0 })

export class BodyLog {
  /** The position at which the sweep continues. */
  oldest = 0
  /** The position of the next body. No position is used twice. */
  next = 0
  #boundary = 0
  #older = emptyCohort()
  #newer = emptyCohort()

  /** Returns undefined if the log's row is missing or corrupt. */
  static decode(row: Uint8Array | undefined): BodyLog | undefined {
    const content = verifyChecksum(BODY_LOG_KEY, row)
    if (content === undefined) return undefined
    const reader = new ByteReader(content, 'STORE_CORRUPT')
    const log = new BodyLog()
    log.oldest = reader.uint()
    log.#boundary = reader.uint()
    log.next = reader.uint()
    log.#older = { bytes: reader.uint(), liveBytes: reader.uint() }
    log.#newer = { bytes: reader.uint(), liveBytes: reader.uint() }
    return log
  }

  toWrite(): RowWrite {
    const writer = new ByteWriter(64).uint(this.oldest).uint(this.#boundary).uint(this.next)
    for (const { bytes, liveBytes } of [this.#older, this.#newer]) writer.uint(bytes).uint(liveBytes)
    return checkedWrite(BODY_LOG_KEY, writer.finish())
  }

  clone(): BodyLog {
    const log = new BodyLog()
    log.oldest = this.oldest
    log.#boundary = this.#boundary
    log.next = this.next
    log.#older = { ...this.#older }
    log.#newer = { ...this.#newer }
    return log
  }

  get liveBytes(): number {
    return this.#older.liveBytes + this.#newer.liveBytes
  }

  get deadBytes(): number {
    return Math.max(0, this.#older.bytes + this.#newer.bytes - this.liveBytes)
  }

  /** Adds a live body, and returns its position. */
  append(bytes: number): number {
    const position = this.next
    this.next += Math.ceil(bytes / POSITION_BYTES)
    this.#newer.bytes += bytes
    this.#newer.liveBytes += bytes
    return position
  }

  /** Counts a body as dead, because its head is replaced. */
  release(position: number, bytes: number): void {
    if (position < this.oldest) return
    const cohort = this.#cohortOf(position)
    cohort.liveBytes = Math.max(0, cohort.liveBytes - bytes)
  }

  /** Takes a deleted body out of the count. */
  remove(position: number, bytes: number): void {
    const cohort = this.#cohortOf(position)
    cohort.bytes = Math.max(0, cohort.bytes - bytes)
  }

  #cohortOf(position: number): Cohort {
    return position < this.#boundary ? this.#older : this.#newer
  }

  /** Records that the sweep has passed all positions before this one. */
  advance(position: number): void {
    this.oldest = position
    if (position < this.#boundary) return
    this.#older = position < this.next ? this.#newer : emptyCohort()
    this.#newer = emptyCohort()
    this.#boundary = this.next
  }

  /** Makes all bodies the older cohort, so that the count is exact once the sweep has passed them. */
  beginLap(): void {
    this.#older = { bytes: this.#older.bytes + this.#newer.bytes, liveBytes: this.liveBytes }
    this.#newer = emptyCohort()
    this.#boundary = this.next
  }
}
