/**
 * Encodes and decodes changes as Automerge's change chunks, the form in which regions exchange writes.
 *
 * The format (https://automerge.org/automerge-binary-format-spec/#change-chunks) is used uncompressed, for the subset
 * in op.ts. The output must match Automerge's byte for byte: Automerge recomputes hashes when it loads a document, so
 * an equivalent encoding would count as a different change.
 */
import { hash as digest } from 'node:crypto'
import { BLOCK_BYTES, ByteReader, ByteWriter } from '../../../base/encoding/bytes.js'
import { wordOf } from '../../../base/encoding/hex.js'
import { ACTOR_BYTES, type ActorId, type Change, type ChangeHash, type ChangeLimits, NO_TIME } from './op.js'
import { otherActors, readOps, writeOps } from './operations.js'

export interface EncodedChange {
  readonly bytes: Uint8Array
  readonly hash: ChangeHash
}

const MAGIC = [0x85, 0x6f, 0x4a, 0x83] as const
const CHUNK_CHANGE = 1
const CHUNK_DEFLATED = 2
/** The length of the magic bytes and the checksum, which the hash does not cover. */
const UNHASHED_BYTES = 8
/** The start of a change chunk. The checksum replaces the zeros. */
const CHUNK_HEADER = Uint8Array.of(...MAGIC, 0, 0, 0, 0, CHUNK_CHANGE)

const hashOf = (bytes: Uint8Array): ChangeHash => digest('sha256', bytes.subarray(UNHASHED_BYTES), 'hex')

/** The checksum of a chunk is the first four bytes of its hash. */
const checksumOf = (hash: ChangeHash): number => wordOf(hash, 0) >>> 0

// Shared by all calls, because encoding is synchronous.
const contentWriter = new ByteWriter()
const columnWriter = new ByteWriter()
const chunkWriter = new ByteWriter(BLOCK_BYTES)

/**
 * Encodes a change as an uncompressed chunk without a message, and computes its hash. An operation's predecessors may
 * be in any order; `deps` must be sorted. The caller must keep to the subset in op.ts and to the limits, which only
 * {@link decodeChange} checks. A lone surrogate is written as U+FFFD.
 * @throws SojournError CHANGE_INVALID if an increment is not a safe integer or a date is invalid
 */
export const encodeChange = (change: Change): EncodedChange => {
  const { actor, seq, startOp, deps, time = NO_TIME } = change
  const others = otherActors(change)
  // A failed call may have left partial output.
  contentWriter.clear()
  columnWriter.clear()
  contentWriter.uint(deps.length)
  for (const dep of deps) contentWriter.hex(dep)
  contentWriter.u8(ACTOR_BYTES).hex(actor).uint(seq).uint(startOp)
  // The message is empty.
  contentWriter.int(time).u8(0)
  contentWriter.uint(others.length)
  for (const other of others) contentWriter.u8(ACTOR_BYTES).hex(other)
  writeOps(contentWriter, columnWriter, change, others)
  chunkWriter.raw(CHUNK_HEADER).uint(contentWriter.length + columnWriter.length)
  chunkWriter.append(contentWriter).append(columnWriter)
  const bytes = chunkWriter.take()
  const hash = hashOf(bytes)
  const checksum = checksumOf(hash)
  bytes[4] = checksum >>> 24
  bytes[5] = checksum >>> 16
  bytes[6] = checksum >>> 8
  bytes[7] = checksum
  return { bytes, hash }
}

const readActor = (reader: ByteReader): ActorId => {
  if (reader.uint() !== ACTOR_BYTES) reader.fail(`an actor is not ${ACTOR_BYTES} bytes long`)
  return reader.hex(ACTOR_BYTES)
}

/**
 * Decodes a change from untrusted bytes. {@link encodeChange} turns an accepted change into the same bytes. The work is
 * limited by the length of the input and by `limits`.
 *
 * @throws SojournError CHANGE_INVALID if the input is not a complete, uncompressed chunk with a valid checksum, in
 * Automerge's encoding, of the subset in op.ts, and within `limits`
 */
export const decodeChange = (
  bytes: Uint8Array,
  limits: ChangeLimits,
): { readonly change: Change; readonly hash: ChangeHash } => {
  const reader = new ByteReader(bytes, 'CHANGE_INVALID')
  for (const byte of MAGIC) if (reader.u8() !== byte) reader.fail('the bytes are not an Automerge chunk')
  const checksum = reader.u8() * 2 ** 24 + reader.u8() * 2 ** 16 + reader.u8() * 2 ** 8 + reader.u8()
  const type = reader.u8()
  if (type === CHUNK_DEFLATED) reader.fail('the change is compressed')
  if (type !== CHUNK_CHANGE) reader.fail(`the chunk is of type ${type}, not a change`)
  const declaredLength = reader.uint()
  if (declaredLength !== reader.left) reader.fail(`${declaredLength} bytes are announced, ${reader.left} are left`)
  const hash = hashOf(bytes)
  if (checksumOf(hash) !== checksum) reader.fail('the checksum is wrong')

  const deps: ChangeHash[] = []
  for (let remaining = reader.uint(limits.maxDeps); remaining > 0; remaining--) {
    const dep = reader.hex(32)
    if (deps.length > 0 && dep <= deps[deps.length - 1]!) reader.fail('the dependencies are not in order')
    deps.push(dep)
  }
  const actor = readActor(reader)
  const seq = reader.uint()
  const startOp = reader.uint()
  if (seq < 1 || startOp < 1) reader.fail('a sequence number is 0')
  const time = reader.int()
  if (time < 0 || reader.uint() !== 0) reader.fail('the change has a negative time or a message')
  const actors: ActorId[] = [actor]
  for (let remaining = reader.uint(limits.maxPreds); remaining > 0; remaining--) {
    const other = readActor(reader)
    if (other === actor || (actors.length > 1 && other <= actors[actors.length - 1]!))
      reader.fail('the actors are not in order')
    actors.push(other)
  }
  const ops = readOps(reader, startOp, actors, limits)
  return { change: { actor, seq, startOp, deps, ops, ...(time > 0 && { time }) }, hash }
}
