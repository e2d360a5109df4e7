/**
 * Writes and reads backup files as streams. A file consists of:
 *
 * 1. a line with the format version
 * 2. a line of JSON that describes the source
 * 3. chunks of rows, each preceded by its length (4 bytes, big endian)
 * 4. a length of 0, and the number of rows (8 bytes)
 * 5. the SHA-256 checksum of everything before it
 *
 * Version 2 is encrypted. Its JSON names the key, each chunk is encrypted and bound to its index, and an encrypted
 * empty chunk before the checksum authenticates the number of rows.
 */
import { createHash } from 'node:crypto'
import { ByteWriter, type Row, SojournError, VERSION } from '@sojourn/core/internal'
import { tryParseJson } from '@sojourn/net'
import { decodeRows } from '@sojourn/region/admin'
import { ENCRYPTION_OVERHEAD_BYTES, type Encryption } from '@sojourn/store/keys'
import { BackupCipher, type BackupIdentity, type EncryptionHeader } from './cipher.js'

/** The first line of an unencrypted and of an encrypted backup. */
const MAGIC = { clear: Buffer.from('sojourn-backup 1\n'), encrypted: Buffer.from('sojourn-backup 2\n') } as const
const MAX_HEADER_BYTES = 4_096
/** A chunk ends when it reaches this size. */
const TARGET_CHUNK_BYTES = 1024 * 1024
/** A chunk can exceed the target size, because a single row can be large: see limits.maxRecordBytes. */
const MAX_CHUNK_BYTES = 256 * 1024 * 1024
const DIGEST_BYTES = 32

export interface BackupHeader extends BackupIdentity {
  /** The number of shards, whose rows are stored one shard after the other. Default: 1. */
  readonly shards?: number | undefined
  /** Set if the backup is encrypted. The name is part of the file format. */
  readonly sealed?: EncryptionHeader | undefined
}

const isHeader = (value: unknown): value is BackupHeader => {
  const { region, takenAt, version, shards, sealed } = (value ?? {}) as {
    readonly [name in keyof BackupHeader]: unknown
  }
  const { key, wrapped } = (sealed ?? {}) as { readonly [name in keyof EncryptionHeader]: unknown }
  const isKeyValid = sealed === undefined || (typeof key === 'string' && typeof wrapped === 'string')
  return (
    typeof region === 'string' &&
    typeof takenAt === 'number' &&
    typeof version === 'string' &&
    (shards === undefined || Number.isInteger(shards)) &&
    isKeyValid
  )
}

const bigEndian = (width: 4 | 8, value: number): Buffer => {
  const buffer = Buffer.alloc(width)
  if (width === 4) buffer.writeUInt32BE(value)
  else buffer.writeBigUInt64BE(BigInt(value))
  return buffer
}

/** Encodes rows as a backup file. Without a cipher, the backup is not encrypted. */
export const encodeBackup = async function* (
  source: Omit<BackupHeader, 'sealed'>,
  rows: AsyncIterable<readonly Row[]>,
  cipher?: BackupCipher,
): AsyncGenerator<Buffer> {
  const checksum = createHash('sha256')
  // Adds bytes to the checksum on their way out.
  const emit = (bytes: Buffer): Buffer => {
    checksum.update(bytes)
    return bytes
  }
  const header: BackupHeader = { ...source, ...(cipher && { sealed: cipher.header }) }
  yield emit(Buffer.concat([cipher ? MAGIC.encrypted : MAGIC.clear, Buffer.from(`${JSON.stringify(header)}\n`)]))
  let rowCount = 0
  let chunk = new ByteWriter()
  let chunkBytes = 0
  const finishChunk = (): Buffer => {
    const payload = cipher ? cipher.encrypt(chunk.finish()) : chunk.finish()
    chunk = new ByteWriter()
    chunkBytes = 0
    return emit(Buffer.concat([bigEndian(4, payload.length), payload]))
  }
  for await (const batch of rows)
    for (const [key, value] of batch) {
      chunk.bytes(key).bytes(value)
      chunkBytes += key.length + value.length
      rowCount++
      if (chunkBytes >= TARGET_CHUNK_BYTES) yield finishChunk()
    }
  if (chunkBytes > 0) yield finishChunk()
  yield emit(
    Buffer.concat([bigEndian(4, 0), bigEndian(8, rowCount), ...(cipher ? [cipher.createTrailer(rowCount)] : [])]),
  )
  yield checksum.digest()
}

const throwDamaged = (why: string): never => {
  throw new SojournError('STORE_CORRUPT', `the backup is damaged: ${why}`)
}

/** Reads pieces of known length from a stream, and keeps a checksum of the bytes read so far. */
class StreamReader {
  readonly #stream: AsyncIterator<Uint8Array>
  readonly #checksum = createHash('sha256')
  #buffered = Buffer.alloc(0)
  /** The number of bytes that have been taken. */
  offset = 0

  constructor(stream: AsyncIterable<Uint8Array>) {
    this.#stream = stream[Symbol.asyncIterator]()
  }

  async take(byteCount: number): Promise<Buffer> {
    const parts = [this.#buffered]
    let length = this.#buffered.length
    while (length < byteCount) {
      const next = await this.#stream.next()
      if (next.done) throwDamaged('it is truncated')
      parts.push(Buffer.from(next.value))
      length += next.value.length
    }
    const joined = parts.length === 1 ? this.#buffered : Buffer.concat(parts)
    this.#buffered = joined.subarray(byteCount)
    const taken = joined.subarray(0, byteCount)
    this.#checksum.update(taken)
    this.offset += byteCount
    return taken
  }

  async line(maxBytes: number): Promise<string> {
    const bytes: number[] = []
    for (;;) {
      const [byte] = await this.take(1)
      if (byte === 0x0a) return Buffer.from(bytes).toString('utf8')
      bytes.push(byte!)
      if (bytes.length > maxBytes) throwDamaged('its header is too long')
    }
  }

  digest(): Buffer {
    return this.#checksum.copy().digest()
  }

  async isAtEnd(): Promise<boolean> {
    return this.#buffered.length === 0 && (await this.#stream.next()).done === true
  }
}

/**
 * Reads a backup. The rows are valid only if the iteration ends without an error, because the checksum comes last.
 * @param encryption the key ring of an encrypted backup; `'closed'` skips decryption, and yields no rows
 * @throws STORE_CORRUPT, STORE_FORMAT, ENCRYPTION_KEY
 */
export const decodeBackup = async (
  stream: AsyncIterable<Uint8Array>,
  encryption?: Encryption | 'closed',
): Promise<{ readonly header: BackupHeader; readonly rows: AsyncGenerator<Row[], number> }> => {
  const reader = new StreamReader(stream)
  const magic = await reader.take(MAGIC.clear.length)
  const isEncrypted = magic.equals(MAGIC.encrypted)
  if (!isEncrypted && !magic.equals(MAGIC.clear))
    throw new SojournError(
      'STORE_FORMAT',
      `the file is not a Sojourn backup, or a newer build wrote it than this one (${VERSION})`,
    )
  const header = tryParseJson(await reader.line(MAX_HEADER_BYTES))
  if (!isHeader(header)) return throwDamaged('its header is malformed')
  const { sealed } = header
  if ((sealed !== undefined) !== isEncrypted) throwDamaged('its header does not fit its version')
  if (sealed === undefined) return { header, rows: readRows(reader) }
  const cipher = encryption === 'closed' ? encryption : await BackupCipher.open(encryption, sealed, header)
  return { header, rows: readRows(reader, cipher) }
}

/** Yields the rows of each chunk, and then verifies the end of the file. @returns the number of rows */
const readRows = async function* (
  reader: StreamReader,
  cipher?: BackupCipher | 'closed',
): AsyncGenerator<Row[], number> {
  const decryptor = cipher === 'closed' ? undefined : cipher
  let rowCount = 0
  for (;;) {
    const length = (await reader.take(4)).readUInt32BE()
    if (length === 0) break
    if (length > MAX_CHUNK_BYTES) throwDamaged('a chunk is too long')
    const chunk = await reader.take(length)
    if (cipher === 'closed') continue
    const rows = decodeRows(decryptor ? decryptor.decrypt(chunk) : chunk)
    rowCount += rows.length
    yield rows
  }
  const declaredRowCount = Number((await reader.take(8)).readBigUInt64BE())
  if (cipher !== 'closed' && declaredRowCount !== rowCount) throwDamaged('rows are missing')
  const trailer = cipher && (await reader.take(ENCRYPTION_OVERHEAD_BYTES))
  if (trailer) decryptor?.verifyTrailer(declaredRowCount, trailer)
  const checksum = reader.digest()
  if (!(await reader.take(DIGEST_BYTES)).equals(checksum)) throwDamaged('checksum mismatch')
  if (!(await reader.isAtEnd()))
    throwDamaged(`bytes follow its end. If 2>&1 has appended a message, keep only the first ${reader.offset} bytes`)
  return declaredRowCount
}

/**
 * Reads and verifies a whole backup.
 * @param encryption as in {@link decodeBackup}
 * @throws STORE_CORRUPT, STORE_FORMAT, ENCRYPTION_KEY
 */
export const checkBackup = async (
  stream: AsyncIterable<Uint8Array>,
  encryption?: Encryption | 'closed',
): Promise<{ readonly header: BackupHeader; readonly rows: number }> => {
  const { header, rows } = await decodeBackup(stream, encryption)
  for (;;) {
    const next = await rows.next()
    if (next.done) return { header, rows: next.value }
  }
}
