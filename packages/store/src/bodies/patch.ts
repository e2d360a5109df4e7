/**
 * A *patch* describes a row by its differences from an earlier row, its *base* (formats.md):
 *
 *     length of the row | pieces, each: new bytes, then the start and the length of a part of the base
 *
 * A write changes a few short stretches of a row, and may shift the bytes after them. So the search is greedy, and gives
 * up early: a patch that is not the shortest possible only costs a few bytes.
 */
import { asBuffer, ByteReader, type ByteWriter } from '@sojourn/core/internal'

/** A shorter match is not worth a piece, and may be a coincidence. */
const MIN_MATCH_BYTES = 12
/** How far a match is sought at the previous shift, before the base is searched. Most changes keep their length. */
const NEAR_BYTES = 24
/** A match of this length often lasts to the end of the row, which one native comparison confirms faster than a loop. */
const LONG_MATCH_BYTES = 256

const viewOf = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.length)

/** Finds the parts that a row has in common with its base, from the first to the last. */
class Matcher {
  /** The latest match: its start in the row, its start in the base, and its length. */
  at = 0
  from = 0
  length = 0
  readonly #base: Uint8Array
  readonly #row: Uint8Array
  readonly #baseView: DataView
  readonly #rowView: DataView

  constructor(base: Uint8Array, row: Uint8Array) {
    this.#base = base
    this.#row = row
    this.#baseView = viewOf(base)
    this.#rowView = viewOf(row)
  }

  /** Moves to the next match. Returns false if none begins within `maxGapBytes` after the previous one. */
  next(maxGapBytes: number): boolean {
    const start = this.at + this.length
    const shift = this.from - this.at
    const last = Math.min(start + maxGapBytes, this.#row.length - MIN_MATCH_BYTES)
    for (let at = start; at <= last; at++) {
      const isSearchDue = (at - start) % NEAR_BYTES === NEAR_BYTES - 1
      const from = isSearchDue ? this.#search(at, start + shift) : at + shift
      const length = from < 0 ? 0 : this.#commonLength(at, from)
      if (length < MIN_MATCH_BYTES) continue
      const earlier = this.#commonLengthBefore(at, from, at - start)
      this.at = at - earlier
      this.from = from - earlier
      this.length = length + earlier
      return true
    }
    return false
  }

  /** Returns where the base has the row's bytes at `at`, or -1. It prefers the first place from `expected` on. */
  #search(at: number, expected: number): number {
    const base = asBuffer(this.#base)
    const wanted = this.#row.subarray(at, at + MIN_MATCH_BYTES)
    const later = base.indexOf(wanted, expected)
    return later < 0 ? base.lastIndexOf(wanted, expected) : later
  }

  #commonLength(at: number, from: number): number {
    const most = Math.min(this.#row.length - at, this.#base.length - from)
    const rowView = this.#rowView
    const baseView = this.#baseView
    let length = 0
    while (length + 4 <= most && rowView.getInt32(at + length, true) === baseView.getInt32(from + length, true)) {
      length += 4
      if (length === LONG_MATCH_BYTES && this.#haveSameRest(at, from)) return most
    }
    while (length < most && this.#row[at + length] === this.#base[from + length]) length++
    return length
  }

  #haveSameRest(at: number, from: number): boolean {
    const isSameLength = this.#row.length - at === this.#base.length - from
    return isSameLength && Buffer.compare(this.#row.subarray(at), this.#base.subarray(from)) === 0
  }

  #commonLengthBefore(at: number, from: number, maxBytes: number): number {
    const most = Math.min(maxBytes, from)
    let length = 0
    while (length < most && this.#row[at - length - 1] === this.#base[from - length - 1]) length++
    return length
  }
}

/** Appends a patch to `writer`. Returns false if it takes more than `maxBytes`, and the writer then has a part of it. */
export const writePatch = (writer: ByteWriter, base: Uint8Array, row: Uint8Array, maxBytes: number): boolean => {
  const limit = writer.length + maxBytes
  const match = new Matcher(base, row)
  let done = 0
  writer.uint(row.length)
  while (match.next(limit - writer.length)) {
    writer.uint(match.at - done).copy(row, done, match.at)
    writer.uint(match.from).uint(match.length)
    done = match.at + match.length
  }
  const restBytes = row.length - done
  if (restBytes > limit - writer.length) return false
  if (restBytes > 0) writer.uint(restBytes).copy(row, done, row.length).uint(0).uint(0)
  return writer.length <= limit
}

/**
 * Returns the row that a patch describes. An empty patch stands for the base itself. With a wrong base, the result is
 * wrong, too, which the row's checksum reveals.
 */
export const applyPatch = (base: Uint8Array, patch: Uint8Array): Uint8Array => {
  if (patch.length === 0) return base
  const reader = new ByteReader(patch, 'STORE_CORRUPT')
  const row = Buffer.allocUnsafe(reader.uint())
  let at = 0
  while (reader.left > 0) {
    const added = reader.bytes(reader.left)
    const from = reader.uint()
    const kept = base.subarray(from, from + reader.uint())
    row.set(added, at)
    row.set(kept, at + added.length)
    at += added.length + kept.length
  }
  // A base that is too short must not leave the rest of the row uninitialized.
  return at === row.length ? row : row.fill(0, at)
}
