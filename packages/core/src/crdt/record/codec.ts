/**
 * Encodes and decodes records, which hold everything that a region stores about one session. Disk and network use the
 * same format (formats.md).
 *
 * In memory, a live record usually stays in that form, as a {@link CompactRecord}.
 */
import {
  afterUint,
  ByteReader,
  ByteWriter,
  textOfBytes,
  uintAt,
  WORD_DIGITS,
  wordOf,
} from '../../base/encoding/bytes.js'
import type { ErrorCode } from '../../base/errors/errors.js'
import {
  checkDocument,
  decodeDocument,
  decodeFrontier,
  forEachHeadWord,
  readDocument,
  writeDocument,
} from '../document/encoded/codec.js'
import type { FoldedDocument, Frontier } from '../document/fold.js'
import { type KeyOrder, keyOrderOf, SORTED } from '../document/order/key-order.js'
import { MAX_TIME, readTimestamp, writeTimestamp } from './clocks.js'
import { type Cutoff, readCutoff, writeCutoff } from './cutoff.js'
import {
  type Authentication,
  type Credentials,
  combineCredentials,
  credentialsFault,
  type Identity,
  readAuthentication,
  splitCredentials,
  writeAuthentication,
} from './identity.js'
import { END_REASONS, type End, type IdleDeadline, type LifetimeLimit } from './lifetime.js'
import {
  type LiveRecord,
  liveRecord,
  type RecordParts,
  type SessionRecord,
  type UnknownParts,
  withPart,
} from './record.js'

const KIND = { ended: 0, live: 1 } as const
/** A record is a kind byte, then its parts in the order of these tags, each with its length. Unknown parts are kept. */
const PART = { idle: 1, limit: 2, document: 3, end: 4, authentication: 5, credentials: 6, cutoff: 7 } as const
/** The tag for the older credentials, if there are more than fit into the part `credentials`. */
const EARLIER_CREDENTIALS_TAG = 10

const writer = new ByteWriter(4096)

/**
 * Encodes a record into a new buffer.
 * @param document the encoded document, if it is known. Most writes change only the idle deadline, and reuse it
 */
export const encodeRecord = (record: SessionRecord, document?: Uint8Array): Uint8Array =>
  encodeIntoWriter(record, document).finish()

/** Writes a record with a length prefix, and returns the length. */
export const writeRecord = (out: ByteWriter, record: SessionRecord, document?: Uint8Array): number => {
  const { length } = encodeIntoWriter(record, document)
  out.nested(writer)
  return length
}

const encodeIntoWriter = (record: SessionRecord, document: Uint8Array | undefined): ByteWriter => {
  // A failed call may have left partial output.
  writer.clear()
  partWriter.clear()
  if (record.kind === 'ended') {
    writer.u8(KIND.ended).uint(PART.end).nested(writeEnd(partWriter, record.end))
    if (record.cutoff) writer.uint(PART.cutoff).nested(writeCutoff(partWriter, record.cutoff))
  } else {
    const { idle, limit, identity } = record
    writer.u8(KIND.live).uint(PART.idle).nested(writeIdleDeadline(partWriter, idle))
    partWriter.uint(limit.createdAt).uint(limit.deadline).uint(limit.retainUntil)
    writer.uint(PART.limit).nested(partWriter).uint(PART.document)
    if (document) writer.bytes(document)
    else writer.nested(writeDocument(partWriter, record.document))
    if (identity?.authentication)
      writer.uint(PART.authentication).nested(writeAuthentication(partWriter, identity.authentication))
    if (identity?.credentials) writer.uint(PART.credentials).bytes(splitCredentials(identity.credentials).latest)
  }
  for (const [tag, bytes] of otherPartsToWrite(record) ?? []) writer.uint(tag).bytes(bytes)
  return writer
}

/** Returns views of the document and of the credentials, if any, inside an encoded live record. */
export const sliceEncodedParts = (
  encoded: Uint8Array,
): { readonly document: Uint8Array; readonly credentials: Credentials | undefined } => {
  let document: Uint8Array | undefined
  let credentials: Credentials | undefined
  // The first byte is the kind.
  for (let at = 1; at < encoded.length && credentials === undefined;) {
    const tag = uintAt(encoded, at)
    const lengthAt = afterUint(encoded, at)
    const start = afterUint(encoded, lengthAt)
    at = start + uintAt(encoded, lengthAt)
    if (tag === PART.document) document = encoded.subarray(start, at)
    else if (tag === PART.credentials) credentials = encoded.subarray(start, at)
  }
  return { document: document!, credentials }
}

const partWriter = new ByteWriter(1024)

const otherPartsToWrite = (record: SessionRecord): UnknownParts | undefined => {
  const credentials = record.kind === 'live' ? record.identity?.credentials : undefined
  const earlier = credentials && splitCredentials(credentials).earlier
  return earlier ? withPart(record.others, EARLIER_CREDENTIALS_TAG, earlier) : record.others
}

/** True for the bytes of a tombstone. */
export const isEndedRecord = (bytes: Uint8Array): boolean => bytes[0] === KIND.ended

/** @throws only `code` (default: RECORD_INVALID), for invalid bytes */
export const decodeRecord = (bytes: Uint8Array, code: ErrorCode = 'RECORD_INVALID'): SessionRecord =>
  decodeParts(bytes, code, readDocument, liveRecord)

/** Like {@link decodeRecord}, with a choice of how the document is read and kept. */
const decodeParts = <Document>(
  bytes: Uint8Array,
  code: ErrorCode,
  documentIn: (reader: ByteReader) => Document,
  liveRecordOf: (document: Document, parts: RecordParts) => LiveRecord,
): SessionRecord => {
  const reader = new ByteReader(bytes, code)
  const kind = reader.u8()
  if (kind === KIND.ended)
    return { kind: 'ended', end: readPart(reader, PART.end, readEnd), ...readOptionalParts(reader, kind) }
  if (kind !== KIND.live) reader.fail('a record has an unknown kind')
  const idle = readPart(reader, PART.idle, readIdleDeadline)
  const limit = readPart(reader, PART.limit, readLimit)
  const document = readPart(reader, PART.document, documentIn)
  const { authentication, credentials, others } = readOptionalParts(reader, kind)
  const identity = (authentication || credentials) && { authentication, credentials }
  return liveRecordOf(document, { idle, limit, identity, others })
}

const readLimit = (reader: ByteReader): LifetimeLimit => ({
  createdAt: reader.uint(MAX_TIME),
  deadline: reader.uint(MAX_TIME),
  retainUntil: reader.uint(MAX_TIME),
})

const readPart = <T>(reader: ByteReader, tag: number, read: (reader: ByteReader) => T): T => {
  if (reader.uint() !== tag) reader.fail('a part is missing, or out of order')
  return reader.part(read)
}

interface OptionalParts {
  authentication?: Authentication
  credentials?: Credentials
  cutoff?: Cutoff
  /** Parts of a newer version. */
  others?: UnknownParts
}

const readOptionalParts = (reader: ByteReader, kind: number): OptionalParts => {
  const parts: OptionalParts = {}
  let others: Map<number, Uint8Array> | undefined
  for (let previousTag: number = PART.end; reader.left > 0;) {
    const tag = reader.uint(MAX_TAG)
    if (tag <= previousTag) reader.fail('a part is out of order')
    previousTag = tag
    if (tag > PART.cutoff) others = (others ?? new Map()).set(tag, new Uint8Array(reader.bytes(reader.left)))
    else if (kind === KIND.ended && tag === PART.cutoff) parts.cutoff = reader.part(readCutoff)
    else if (kind === KIND.live && tag === PART.authentication) parts.authentication = reader.part(readAuthentication)
    else if (kind === KIND.live && tag === PART.credentials) parts.credentials = reader.part(readCredentials)
    else reader.fail('a part belongs to another kind of record')
  }
  if (others && parts.credentials) parts.credentials = withEarlierCredentials(parts.credentials, others)
  if (others?.size) parts.others = others
  return parts
}

const readCredentials = (reader: ByteReader): Credentials => {
  const credentials = reader.raw(reader.left)
  const fault = credentialsFault(credentials)
  // Copied, so that the part does not keep the whole frame in memory. The check comes first, because it asks for the
  // `buffer` of its bytes, which makes V8 allocate one for a small copy.
  return fault ? reader.fail(fault) : new Uint8Array(credentials)
}

/** Moves the part with the older credentials, if there is a valid one, from the unknown parts into `credentials`. */
const withEarlierCredentials = (credentials: Credentials, others: Map<number, Uint8Array>): Credentials => {
  const earlier = others.get(EARLIER_CREDENTIALS_TAG)
  if (earlier === undefined || credentialsFault(earlier) !== undefined) return credentials
  others.delete(EARLIER_CREDENTIALS_TAG)
  return combineCredentials(credentials, earlier)
}

const MAX_TAG = 255

export const writeIdleDeadline = (out: ByteWriter, idle: IdleDeadline): ByteWriter =>
  writeTimestamp(out, idle.timestamp)
    .uint(idle.idleTimeoutMs)
    .uint(idle.deadline)
    .uint(idle.retainUntil - idle.deadline)
export const readIdleDeadline = (reader: ByteReader): IdleDeadline => {
  const timestamp = readTimestamp(reader)
  const idleTimeoutMs = reader.uint(MAX_TIME)
  const deadline = reader.uint(MAX_TIME)
  const retainUntil = deadline + reader.uint(MAX_TIME)
  // Checked here, because a merge with a later deadline must still give a valid record.
  if (retainUntil > MAX_TIME) reader.fail('a lease is remembered for too long')
  // Created field by field, because a spread would give each object its own hidden class, which is larger than it.
  return { timestamp, idleTimeoutMs, deadline, retainUntil }
}

export const writeEnd = (out: ByteWriter, end: End): ByteWriter =>
  writeTimestamp(out.u8(END_REASONS.indexOf(end.reason)), end.timestamp).uint(end.retainUntil)
export const readEnd = (reader: ByteReader): End => {
  const reason = END_REASONS[reader.u8()] ?? reader.fail('an end has an unknown reason')
  return { reason, timestamp: readTimestamp(reader), retainUntil: reader.uint(MAX_TIME) }
}

/** Caches the last decoded document, because a transaction reads it several times. */
let lastDecoded: { readonly bytes: Uint8Array; readonly document: FoldedDocument } | undefined

/**
 * A compact record is a live session's record whose document (the session's data) stays encoded until it is needed. In
 * a cache, it takes an eighth of the memory of a decoded one.
 */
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

// The part of a record that holds the order of its keys (document/order): the time of the write that last changed the
// order, and then the order. The time is big endian and comes first. So the later write has the larger bytes, and wins
// like any other optional part.

const ORDER_TAG = 12
const TIME_BYTES = 6
type Parts = Pick<RecordParts, 'others'>

export const orderPartOf = ({ others }: Parts): Uint8Array | undefined => others?.get(ORDER_TAG)

/** Returns the order of a record's keys. Without this part, they are sorted. */
export const orderOf = (record: Parts): KeyOrder => {
  const part = orderPartOf(record)
  if (part === undefined) return SORTED
  return ordersByParts.get(record.others!) ?? keyOrderOf(textOfBytes(part, TIME_BYTES))
}

/** The parts that {@link partsOfCreation} has made. They live as long as their order is in use. */
const partsByOrder = new WeakMap<KeyOrder, UnknownParts>()
const ordersByParts = new WeakMap<UnknownParts, KeyOrder>()

/**
 * Returns the optional parts of a new session. Their time is 0, so that the order of any write wins, also over a
 * creation in another region. All sessions with this order can therefore share them, in memory and in caches of hashes.
 */
export const partsOfCreation = (order: KeyOrder): UnknownParts => {
  const shared = partsByOrder.get(order)
  if (shared) return shared
  const parts = withPart(undefined, ORDER_TAG, orderPartAfter(undefined, order, 0))
  partsByOrder.set(order, parts)
  ordersByParts.set(parts, order)
  return parts
}

/** Replaces decoded parts with the equal ones that sessions share, if there are such. */
const sharedParts = (others: UnknownParts | undefined): UnknownParts | undefined => {
  const part = others?.size === 1 && !ordersByParts.has(others) ? others.get(ORDER_TAG) : undefined
  return part && part.length > TIME_BYTES && timeIn(part) === 0 ? partsOfCreation(orderOf({ others })) : others
}

const timeIn = (part: Uint8Array): number => {
  let time = 0
  for (let at = 0; at < TIME_BYTES; at++) time = time * 256 + (part[at] ?? 0)
  return time
}

/** Encodes an order that is written at `now`, and that wins over the part `previous` even if this clock is slow. */
export const orderPartAfter = (previous: Uint8Array | undefined, { text }: KeyOrder, now: number): Uint8Array => {
  const part = new Uint8Array(TIME_BYTES + text.length)
  let time = Math.min(MAX_ORDER_TIME, Math.max(Math.floor(now), previous ? timeIn(previous) + 1 : 0))
  for (let at = TIME_BYTES - 1; at >= 0; at--) {
    part[at] = time % 256
    time = Math.floor(time / 256)
  }
  for (let at = 0; at < text.length; at++) part[TIME_BYTES + at] = text.charCodeAt(at)
  return part
}

/** Merges an order into a record's parts. Returns the same parts if theirs is the later one. */
const joinOrderPart = (others: UnknownParts | undefined, part: Uint8Array): UnknownParts => {
  const existing = others?.get(ORDER_TAG)
  return existing && Buffer.compare(existing, part) >= 0 ? others! : withPart(others, ORDER_TAG, part)
}

/** Returns the bytes from which a client reads a session's data: the document, and then its order, without the time. */
export const documentWithOrder = (document: Uint8Array, record: Parts): Uint8Array => {
  const part = orderPartOf(record)
  return part ? Buffer.concat([document, part.subarray(TIME_BYTES)]) : document
}

const MAX_ORDER_TIME = 2 ** (8 * TIME_BYTES) - 1
