/**
 * The framing of journal entries in segment files: length, number, two checksums, and the entry's bytes (SPEC.md). The
 * reader skips damaged frames, so that one flipped bit loses only one entry.
 */
import { crc32 } from 'node:zlib'
import type { JournalEntry } from '@sojourn/core/internal'

// The offsets of a frame's fields. All integers are little endian.
const NUMBER_AT = 4
const BODY_CHECK_AT = 10
const HEADER_CHECK_AT = 14
export const FRAME_HEADER_BYTES = 18

const NUMBER_BYTES = BODY_CHECK_AT - NUMBER_AT

/** The most entries that a damaged stretch is assumed to contain, which bounds the search for the next header. */
const MAX_GAP = 2 ** 20

/** Writes an entry at `at`. The frame is {@link FRAME_HEADER_BYTES} longer than the entry. */
export const writeFrame = (out: Buffer, at: number, number: number, bytes: Uint8Array): void => {
  out.writeUInt32LE(bytes.length, at)
  out.writeUIntLE(number, at + NUMBER_AT, NUMBER_BYTES)
  out.writeUInt32LE(crc32(bytes), at + BODY_CHECK_AT)
  out.writeUInt32LE(crc32(out.subarray(at, at + HEADER_CHECK_AT)), at + HEADER_CHECK_AT)
  out.set(bytes, at + FRAME_HEADER_BYTES)
}

interface Header {
  readonly number: number
  readonly start: number
  readonly end: number
}

/** Reads a frame's header. It has its own checksum, so the end of an entry is known even if its body is damaged. */
const readHeader = (buffer: Buffer, at: number): Header | undefined => {
  const start = at + FRAME_HEADER_BYTES
  if (start > buffer.length) return undefined
  if (crc32(buffer.subarray(at, at + HEADER_CHECK_AT)) !== buffer.readUInt32LE(at + HEADER_CHECK_AT)) return undefined
  return { number: numberAt(buffer, at), start, end: start + buffer.readUInt32LE(at) }
}

const numberAt = (buffer: Buffer, at: number): number => buffer.readUIntLE(at + NUMBER_AT, NUMBER_BYTES)

export interface Frames {
  /** Complete entries, and damaged ones with a number but no bytes. */
  readonly entries: readonly JournalEntry[]
  /** The end of the last entry. An incomplete one may follow. */
  readonly end: number
}

/**
 * Reads the frames of a segment.
 * @param at the start of the first frame
 * @param first its expected number
 */
export const readFrames = (buffer: Buffer, at: number, first: number): Frames => {
  const entries: JournalEntry[] = []
  let end = at
  let expected = first
  for (;;) {
    const header = readHeader(buffer, end) ?? searchHeader(buffer, end + 1, expected)
    if (header === undefined || header.number < expected || header.end > buffer.length) return { entries, end }
    for (; expected < header.number; expected++) entries.push({ number: expected, bytes: undefined })
    const bytes = buffer.subarray(header.start, header.end)
    const isIntact = crc32(bytes) === buffer.readUInt32LE(header.start - FRAME_HEADER_BYTES + BODY_CHECK_AT)
    entries.push({ number: header.number, bytes: isIntact ? bytes : undefined })
    expected = header.number + 1
    end = header.end
  }
}

/** Finds the next valid header after a damaged one. */
const searchHeader = (buffer: Buffer, start: number, damagedNumber: number): Header | undefined => {
  for (let at = start; at + FRAME_HEADER_BYTES <= buffer.length; at++) {
    const number = numberAt(buffer, at)
    if (number <= damagedNumber || number > damagedNumber + MAX_GAP) continue
    const header = readHeader(buffer, at)
    if (header) return header
  }
  return undefined
}
