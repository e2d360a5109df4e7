/**
 * A resting record is a live record whose document stays encoded until it is needed. In a cache, it takes an eighth of
 * the memory of a decoded one.
 */

import { decodeDocument, eachHeadWord, frontierIn } from '../document/encoded/codec.js'
import type { Fold } from '../document/fold.js'
import type { Identity } from '../logins/identity.js'
import { restIn } from './codec.js'
import type { IdleDeadline, Limit } from './lifetime.js'
import type { Frontier, LiveRecord, OtherParts, SessionRecord } from './record.js'

/** Caches the last decoded document, because a transaction reads it several times. */
let last: { readonly bytes: Uint8Array; readonly document: Fold } | undefined

/** The parts of a record besides its document. */
export interface RecordParts {
  readonly lease: IdleDeadline
  readonly limit: Limit
  readonly identity?: Identity | undefined
  readonly others?: OtherParts | undefined
}

export class RestingRecord implements LiveRecord {
  readonly kind = 'live'
  readonly lease: IdleDeadline
  readonly limit: Limit
  declare readonly identity?: Identity
  declare readonly others?: OtherParts
  /** The encoded document, which was validated before. */
  readonly bytes: Uint8Array

  constructor(bytes: Uint8Array, { lease, limit, identity, others }: RecordParts) {
    this.bytes = bytes
    this.lease = lease
    this.limit = limit
    if (identity) this.identity = identity
    if (others) this.others = others
  }

  /** Decoded at each access. */
  get frontier(): Frontier {
    return frontierIn(this.bytes)
  }

  /** Decoded at each access, unless it is the most recently decoded document. */
  get document(): Fold {
    if (last?.bytes !== this.bytes) last = { bytes: this.bytes, document: decodeDocument(this.bytes) }
    return last.document
  }
}

/** Converts a record to its compact form for caches. @param encoded the record's bytes, which the result retains */
export const resting = (record: SessionRecord, encoded: Uint8Array): SessionRecord => {
  if (record.kind === 'ended') return record
  const { document: bytes, credentials } = restIn(encoded)
  if (!(record instanceof RestingRecord)) last = { bytes, document: record.document }
  else if (last?.bytes === record.bytes) last = { bytes, document: last.document }
  const { lease, limit, others } = record
  // Use a view of the record's bytes, because a separate buffer's overhead exceeds the size of the credentials.
  const isWhole = credentials !== undefined && credentials.length === record.identity?.credentials?.length
  const identity = isWhole ? { authentication: record.identity?.authentication, credentials } : record.identity
  return new RestingRecord(bytes, { lease, limit, identity, others })
}

export const liveRecord = (document: Fold, { lease, limit, identity, others }: RecordParts): LiveRecord => ({
  kind: 'live',
  document,
  lease,
  limit,
  ...(identity && { identity }),
  ...(others && { others }),
})

/** Returns a record with the same document and different parts. */
export const withParts = (record: LiveRecord, parts: RecordParts): LiveRecord =>
  record instanceof RestingRecord ? new RestingRecord(record.bytes, parts) : liveRecord(record.document, parts)

/** Returns the same record with a different idle deadline. */
export const withLease = (record: LiveRecord, lease: IdleDeadline): LiveRecord =>
  record.lease === lease
    ? record
    : withParts(record, { lease, limit: record.limit, identity: record.identity, others: record.others })

/** True if two records share one document object, so that their content need not be compared. */
export const sharesDocument = (a: LiveRecord, b: LiveRecord): boolean =>
  a instanceof RestingRecord && b instanceof RestingRecord ? a.bytes === b.bytes : a.document === b.document

const HEAD_DIGITS = 16
const headBytes = Buffer.alloc(HEAD_DIGITS / 2)

/** Returns the first two 32-bit words of each head's hash. */
const headWords = (record: LiveRecord): number[] => {
  if (!(record instanceof RestingRecord))
    return record.document.heads.flatMap(({ hash }) =>
      [0, 8].map((at) => Number.parseInt(hash.slice(at, at + 8), 16) | 0),
    )
  const words: number[] = []
  eachHeadWord(record.bytes, (word) => words.push(word))
  return words
}

/** Returns the heads of `after` that `before` does not have, each as the first 16 hex digits of its hash. */
export const newHeads = (after: LiveRecord, before: LiveRecord): string[] => {
  const [words, known] = [headWords(after), headWords(before)]
  const heads: string[] = []
  for (let at = 0; at < words.length; at += 2) {
    const found = known.indexOf(words[at]!)
    if (found >= 0 && known[found + 1] === words[at + 1]) continue
    headBytes.writeInt32BE(words[at]!, 0)
    headBytes.writeInt32BE(words[at + 1]!, 4)
    heads.push(headBytes.toString('hex'))
  }
  return heads
}
