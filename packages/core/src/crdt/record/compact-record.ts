/**
 * A compact record is a live session's record whose document (the session's data) stays encoded until it is needed. In
 * a cache, it takes an eighth of the memory of a decoded one.
 */

import { type ByteReader, WORD_DIGITS, wordOf } from '../../base/encoding/bytes.js'
import { checkDocument, decodeDocument, decodeFrontier, forEachHeadWord } from '../document/encoded/codec.js'
import type { FoldedDocument, Frontier } from '../document/fold.js'
import { decodeParts, sliceEncodedParts } from './codec.js'
import type { Identity } from './identity.js'
import type { IdleDeadline, LifetimeLimit } from './lifetime.js'
import { joinOrderPart, sharedParts } from './order-part.js'
import { type LiveRecord, liveRecord, type RecordParts, type SessionRecord, type UnknownParts } from './record.js'

/** Caches the last decoded document, because a transaction reads it several times. */
let lastDecoded: { readonly bytes: Uint8Array; readonly document: FoldedDocument } | undefined

export class CompactRecord implements LiveRecord {
  readonly kind = 'live'
  readonly idle: IdleDeadline
  readonly limit: LifetimeLimit
  declare readonly identity?: Identity
  declare readonly others?: UnknownParts
  /** The encoded document, which was validated before. */
  readonly bytes: Uint8Array

  constructor(bytes: Uint8Array, { idle, limit, identity, others }: RecordParts) {
    this.bytes = bytes
    this.idle = idle
    this.limit = limit
    if (identity) this.identity = identity
    if (others) this.others = sharedParts(others)!
  }

  /** Decoded at each access. */
  get frontier(): Frontier {
    return decodeFrontier(this.bytes)
  }

  /** Decoded at each access, unless it is the most recently decoded document. */
  get document(): FoldedDocument {
    if (lastDecoded?.bytes !== this.bytes) lastDecoded = { bytes: this.bytes, document: decodeDocument(this.bytes) }
    return lastDecoded.document
  }
}

/** Converts a record to its compact form for caches. @param encoded the record's bytes, which the result retains */
export const compactRecordOf = (record: SessionRecord, encoded: Uint8Array): SessionRecord => {
  if (record.kind === 'ended') return record
  const { document: bytes, credentials } = sliceEncodedParts(encoded)
  // If the document is already decoded, keep it in the one-entry cache under its new bytes.
  if (!(record instanceof CompactRecord)) lastDecoded = { bytes, document: record.document }
  else if (lastDecoded?.bytes === record.bytes) lastDecoded = { bytes, document: lastDecoded.document }
  const { idle, limit, others } = record
  // Use a view of the record's bytes, because a separate buffer's overhead exceeds the size of the credentials.
  const hasAllCredentials = credentials !== undefined && credentials.length === record.identity?.credentials?.length
  const identity = hasAllCredentials
    ? { authentication: record.identity?.authentication, credentials }
    : record.identity
  return new CompactRecord(bytes, { idle, limit, identity, others })
}

/** Decodes a record that was validated before, and leaves its document encoded. @throws STORE_CORRUPT */
export const decodeTrustedRecord = (encoded: Uint8Array): SessionRecord =>
  decodeParts(encoded, 'STORE_CORRUPT', rawDocument, compactRecord)

/** Validates a record from a peer, and leaves its document encoded, as a view of the bytes. @throws RECORD_INVALID */
export const decodeCompactRecord = (encoded: Uint8Array): SessionRecord =>
  decodeParts(encoded, 'RECORD_INVALID', checkDocument, compactRecord)

const rawDocument = (reader: ByteReader): Uint8Array => reader.raw(reader.left)
const compactRecord = (document: Uint8Array, parts: RecordParts): LiveRecord => new CompactRecord(document, parts)

/** Returns the encoded document of a record, if it is available without encoding. */
export const documentOf = (record: SessionRecord): Uint8Array | undefined =>
  record instanceof CompactRecord ? record.bytes : undefined

/** Returns a record with the same document and different parts. */
export const withParts = (record: LiveRecord, parts: RecordParts): LiveRecord =>
  record instanceof CompactRecord ? new CompactRecord(record.bytes, parts) : liveRecord(record.document, parts)

export const withIdleDeadline = (record: LiveRecord, idle: IdleDeadline): LiveRecord =>
  record.idle === idle
    ? record
    : withParts(record, { idle, limit: record.limit, identity: record.identity, others: record.others })

/** Merges the order of keys of a write into a record. Returns the same record if that has a later order. */
export const withOrderPart = (record: LiveRecord, part: Uint8Array | undefined): LiveRecord => {
  const others = part ? joinOrderPart(record.others, part) : record.others
  const { idle, limit, identity } = record
  return others === record.others ? record : withParts(record, { idle, limit, identity, others })
}

/** True if two records share one document object, so that their content need not be compared. */
export const sharesDocument = (a: LiveRecord, b: LiveRecord): boolean =>
  a instanceof CompactRecord && b instanceof CompactRecord ? a.bytes === b.bytes : a.document === b.document

const HEAD_DIGITS = 16
const headBytes = Buffer.alloc(HEAD_DIGITS / 2)

/** Visits the first two 32-bit words of each head's hash. It leaves an encoded document undecoded. */
export const visitHeadWords = (record: LiveRecord, visit: (word: number) => void): void => {
  if (record instanceof CompactRecord) forEachHeadWord(record.bytes, visit)
  else
    for (const { hash } of record.document.heads) {
      visit(wordOf(hash, 0))
      visit(wordOf(hash, WORD_DIGITS))
    }
}

const headWords = (record: LiveRecord): number[] => {
  const words: number[] = []
  visitHeadWords(record, (word) => words.push(word))
  return words
}

/** Returns the heads (latest changes) that `after` has and `before` lacks, as the first 16 hex digits of each hash. */
export const newHeads = (after: LiveRecord, before: LiveRecord): string[] => {
  const words = headWords(after)
  const previousWords = headWords(before)
  const heads: string[] = []
  for (let at = 0; at < words.length; at += 2) {
    const found = previousWords.indexOf(words[at]!)
    if (found >= 0 && previousWords[found + 1] === words[at + 1]) continue
    headBytes.writeInt32BE(words[at]!, 0)
    headBytes.writeInt32BE(words[at + 1]!, 4)
    heads.push(headBytes.toString('hex'))
  }
  return heads
}
