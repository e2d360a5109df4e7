/**
 * Encodes and decodes records, which hold everything that a region stores about one session. Disk and network use the
 * same format (SPEC.md).
 */

import type { ActorId } from '../document/automerge/op.js'
import { readDocument, writeDocument } from '../document/encoded/codec.js'
import { afterUint, ByteReader, ByteWriter, uintAt } from '../encoding/bytes.js'
import type { ErrorCode } from '../errors/errors.js'
import { type Credentials, credentialsFault, partsOfCredentials, wholeCredentials } from '../logins/credentials.js'
import { type Cutoff, readCutoff, writeCutoff } from '../logins/cutoff.js'
import { type Authentication, type Identity, readAuthentication, writeAuthentication } from '../logins/identity.js'
import type { Limits } from '../options/limits.js'
import type { End, IdleDeadline, Limit } from './lifetime.js'
import { END_REASONS } from './lifetime.js'
import type { OtherParts, SessionRecord } from './record.js'
import { MAX_STAMP_COUNT, type Stamp } from './stamp.js'

const KIND = { ended: 0, live: 1 } as const
/** A record is a kind byte and then parts, each with a tag and a length, ordered by tag. Unknown parts are kept. */
const PART = { lease: 1, limit: 2, document: 3, end: 4, authentication: 5, credentials: 6, cutoff: 7 } as const
/** The tag for the credentials beyond those that earlier versions accept. Those versions keep it in `others`. */
const EARLIER_CREDENTIALS = 10

export type RecordLimits = Pick<Limits, 'maxRecordBytes' | 'maxKeyBytes'>

/** No limits for a store's own data, so that accepted records stay readable after limits are lowered. */
export const OWN_LIMITS: RecordLimits = {
  maxRecordBytes: Number.POSITIVE_INFINITY,
  maxKeyBytes: Number.POSITIVE_INFINITY,
}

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
  part.clear()
  if (record.kind === 'ended') {
    writeEnd(part, record.end)
    writer.u8(KIND.ended).uint(PART.end).nested(part)
    if (record.cutoff) {
      writeCutoff(part, record.cutoff, writeStamp)
      writer.uint(PART.cutoff).nested(part)
    }
  } else {
    const { lease, limit } = record
    writeLease(part, lease)
    writer.u8(KIND.live).uint(PART.lease).nested(part)
    part.uint(limit.createdAt).uint(limit.deadline).uint(limit.horizon)
    writer.uint(PART.limit).nested(part).uint(PART.document)
    if (document) writer.bytes(document)
    else {
      writeDocument(part, record.document)
      writer.nested(part)
    }
    if (record.identity) writeIdentity(writer, record.identity)
  }
  writeOthers(writer, othersOf(record))
  return writer
}

/** Returns views of the document and of the credentials, if any, inside an encoded live record. */
export const restIn = (
  encoded: Uint8Array,
): { readonly document: Uint8Array; readonly credentials: Credentials | undefined } => {
  let document: Uint8Array | undefined
  let credentials: Credentials | undefined
  // The first byte is the kind.
  for (let at = 1; at < encoded.length && credentials === undefined; ) {
    const tag = uintAt(encoded, at)
    const lengthAt = afterUint(encoded, at)
    const from = afterUint(encoded, lengthAt)
    at = from + uintAt(encoded, lengthAt)
    if (tag === PART.document) document = encoded.subarray(from, at)
    else if (tag === PART.credentials) credentials = encoded.subarray(from, at)
  }
  return { document: document!, credentials }
}

const part = new ByteWriter(1024)

const othersOf = (record: SessionRecord): OtherParts | undefined => {
  const credentials = record.kind === 'live' ? record.identity?.credentials : undefined
  const earlier = credentials && partsOfCredentials(credentials).earlier
  if (earlier === undefined) return record.others
  return new Map([...(record.others ?? []), [EARLIER_CREDENTIALS, earlier] as const].sort(([a], [b]) => a - b))
}

const writeOthers = (out: ByteWriter, others: OtherParts | undefined): void => {
  for (const [tag, bytes] of others ?? []) out.uint(tag).bytes(bytes)
}

/** True for the bytes of a tombstone. */
export const isEndedRecord = (bytes: Uint8Array): boolean => bytes[0] === KIND.ended

/** @throws only `code` (default: RECORD_INVALID), for invalid bytes or exceeded limits */
export const decodeRecord = (
  bytes: Uint8Array,
  limits: RecordLimits,
  code: ErrorCode = 'RECORD_INVALID',
): SessionRecord => {
  const reader = new ByteReader(bytes, code)
  if (bytes.length > limits.maxRecordBytes) reader.fail(`a record exceeds ${limits.maxRecordBytes} bytes`)
  const kind = reader.u8()
  let record: SessionRecord
  if (kind === KIND.ended)
    record = { kind: 'ended', end: readPart(reader, PART.end, code, readEnd), ...readTail(reader, code, ENDED_TAIL) }
  else if (kind === KIND.live) {
    const lease = readPart(reader, PART.lease, code, readLease)
    const limit = readPart(reader, PART.limit, code, readLimit)
    const document = readPart(reader, PART.document, code, (from) => readDocument(from, limits))
    record = { kind: 'live', lease, limit, document, ...identityIn(readTail(reader, code, LIVE_TAIL)) }
  } else return reader.fail('a record has an unknown kind')
  return record
}

const readLimit = (from: ByteReader): Limit => ({
  createdAt: from.uint(MAX_TIME),
  deadline: from.uint(MAX_TIME),
  horizon: from.uint(MAX_TIME),
})

const readPart = <T>(from: ByteReader, tag: number, code: ErrorCode, read: (from: ByteReader) => T): T => {
  if (from.uint() !== tag) from.fail('a part is missing, or out of order')
  const inner = new ByteReader(from.bytes(from.left), code)
  const value = read(inner)
  inner.end()
  return value
}

/** The optional parts of a record. */
interface Tail {
  authentication?: Authentication
  credentials?: Credentials
  cutoff?: Cutoff
  /** Parts of a newer version. */
  others?: OtherParts
}

type ReadTail = { readonly [tag: number]: (from: ByteReader) => Tail }

const ENDED_TAIL: ReadTail = { [PART.cutoff]: (from) => ({ cutoff: readCutoff(from, readStamp) }) }
const LIVE_TAIL: ReadTail = {
  [PART.authentication]: (from) => ({ authentication: readAuthentication(from, readStamp(from)) }),
  [PART.credentials]: (from) => {
    // Copied, so that the part does not keep the whole frame in memory.
    const credentials = new Uint8Array(from.raw(from.left))
    const fault = credentialsFault(credentials)
    return fault ? from.fail(fault) : { credentials }
  },
}

const readTail = (from: ByteReader, code: ErrorCode, known: ReadTail): Tail => {
  const tail: Tail = {}
  let others: Map<number, Uint8Array> | undefined
  for (let last: number = PART.end; from.left > 0; ) {
    const tag = from.uint(MAX_TAG)
    if (tag <= last) from.fail('a part is out of order')
    last = tag
    const bytes = from.bytes(from.left)
    if (tag > PART.cutoff) others = (others ?? new Map<number, Uint8Array>()).set(tag, new Uint8Array(bytes))
    else {
      const inner = new ByteReader(bytes, code)
      const read = known[tag] ?? from.fail('a part belongs to another kind of record')
      Object.assign(tail, read(inner))
      inner.end()
    }
  }
  if (others) tail.others = others
  return tail
}

const identityIn = (tail: Tail): Pick<Tail, 'others'> & { identity?: Identity } => {
  const { authentication, credentials, ...rest } = withEarlier(tail)
  return authentication || credentials ? { identity: { authentication, credentials }, ...rest } : rest
}

const withEarlier = (tail: Tail): Tail => {
  const { credentials, others } = tail
  const earlier = others?.get(EARLIER_CREDENTIALS)
  if (others === undefined || earlier === undefined || credentials === undefined) return tail
  if (credentialsFault(earlier) !== undefined) return tail
  const { others: _, ...rest } = tail
  const left = new Map([...others].filter(([tag]) => tag !== EARLIER_CREDENTIALS))
  return { ...rest, credentials: wholeCredentials(credentials, earlier), ...(left.size > 0 && { others: left }) }
}

const writeIdentity = (out: ByteWriter, { authentication, credentials }: Identity): void => {
  if (authentication) {
    writeAuthentication(writeStamp(part, authentication.stamp), authentication)
    out.uint(PART.authentication).nested(part)
  }
  if (credentials) out.uint(PART.credentials).bytes(partsOfCredentials(credentials).latest)
}

const MAX_TAG = 255

/** The limit for times. The sum of two of them is still exact. */
const MAX_TIME = 8.64e15 / 2

const writeStamp = (out: ByteWriter, stamp: Stamp): ByteWriter =>
  out.uint(stamp.time).uint(stamp.count).hex(stamp.actor)
const readStamp = (from: ByteReader): Stamp => ({
  time: from.uint(MAX_TIME),
  count: from.uint(MAX_STAMP_COUNT),
  actor: sharedActor(from.hex(16)),
})

/** The last actor that was read. Most records have one of a few actors, so they can share the string. */
let lastActor: ActorId = ''

const sharedActor = (actor: ActorId): ActorId => {
  if (actor !== lastActor) lastActor = actor
  return lastActor
}

export const writeLease = (out: ByteWriter, lease: IdleDeadline): ByteWriter =>
  writeStamp(out, lease.stamp)
    .uint(lease.idleTimeoutMs)
    .uint(lease.deadline)
    .uint(lease.horizon - lease.deadline)
export const readLease = (from: ByteReader): IdleDeadline => {
  const stamp = readStamp(from)
  const idleTimeoutMs = from.uint(MAX_TIME)
  const deadline = from.uint(MAX_TIME)
  const horizon = deadline + from.uint(MAX_TIME)
  // Checked here, because a merge with a later deadline must still give a valid record.
  if (horizon > MAX_TIME) from.fail('a lease is remembered for too long')
  // Created field by field, because a spread would give each object its own hidden class, which is larger than it.
  return { stamp, idleTimeoutMs, deadline, horizon }
}

export const writeEnd = (out: ByteWriter, end: End): ByteWriter =>
  writeStamp(out.u8(END_REASONS.indexOf(end.reason)), end.stamp).uint(end.horizon)
export const readEnd = (from: ByteReader): End => {
  const reason = END_REASONS[from.u8()] ?? from.fail('an end has an unknown reason')
  return { reason, stamp: readStamp(from), horizon: from.uint(MAX_TIME) }
}
