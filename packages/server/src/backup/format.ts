/** The file format of backups. */
import { createHash } from 'node:crypto'
import { ByteWriter, type Row, SojournError, VERSION } from '@sojourn/core/internal'
import { jsonIn } from '@sojourn/net'
import { rowsIn } from '@sojourn/region/admin'
import { ENCRYPTION_OVERHEAD_BYTES, type Encryption } from '@sojourn/store/keys'
import { BackupCipher, type BackupIdentity, type EncryptionHeader } from './cipher.js'

/**
 * A line with the version, a line of JSON about the source, and chunks of rows, each after its length (4 bytes, big
 * endian). A length of 0 ends them, followed by the number of rows (8 bytes) and SHA-256 over everything before.
 * Version 2 is sealed: the JSON names the key, each chunk is sealed for its position, and a final empty chunk is sealed
 * with the number of rows.
 */
const MAGIC = { clear: Buffer.from('sojourn-backup 1\n'), sealed: Buffer.from('sojourn-backup 2\n') } as const
const MAX_HEADER_BYTES = 4_096
/** A chunk ends when it reaches this size. */
const TARGET_CHUNK_BYTES = 1024 * 1024
/** Chunks can be longer, because a single row can be large: see limits.maxRecordBytes. */
const MAX_CHUNK_BYTES = 256 * 1024 * 1024
const DIGEST_BYTES = 32

export interface BackupAbout extends BackupIdentity {
  /** The number of shards, whose rows follow each other. Default: 1. */
  readonly shards?: number | undefined
}

export interface BackupHeader extends BackupAbout {
  /** Set for a sealed backup. */
  readonly sealed?: EncryptionHeader | undefined
}

const isHeader = (value: unknown): value is BackupHeader => {
  const { region, takenAt, version, shards, sealed } = (value ?? {}) as {
    readonly [name in keyof BackupHeader]: unknown
  }
  const { key, wrapped } = (sealed ?? {}) as { readonly [name in keyof EncryptionHeader]: unknown }
  const isSealSound = sealed === undefined || (typeof key === 'string' && typeof wrapped === 'string')
  return (
    typeof region === 'string' &&
    typeof takenAt === 'number' &&
    typeof version === 'string' &&
    (shards === undefined || Number.isInteger(shards)) &&
    isSealSound
  )
}

const be = (bytes: 4 | 8, value: number): Buffer => {
  const out = Buffer.alloc(bytes)
  if (bytes === 4) out.writeUInt32BE(value)
  else out.writeBigUInt64BE(BigInt(value))
  return out
}

/** @param seal undefined for a backup without encryption */
export const encodeBackup = async function* (
  head: BackupAbout,
  rows: AsyncIterable<readonly Row[]>,
  seal?: BackupCipher,
): AsyncGenerator<Buffer> {
  const sum = createHash('sha256')
  const out = (bytes: Buffer): Buffer => {
    sum.update(bytes)
    return bytes
  }
  const about: BackupHeader = { ...head, ...(seal && { sealed: seal.header }) }
  yield out(Buffer.concat([seal ? MAGIC.sealed : MAGIC.clear, Buffer.from(`${JSON.stringify(about)}\n`)]))
  let count = 0
  let chunk = new ByteWriter()
  let bytes = 0
  const flush = (): Buffer => {
    const payload = seal ? seal.encrypt(chunk.finish()) : chunk.finish()
    chunk = new ByteWriter()
    bytes = 0
    return out(Buffer.concat([be(4, payload.length), payload]))
  }
  for await (const some of rows)
    for (const [key, value] of some) {
      chunk.bytes(key).bytes(value)
      bytes += key.length + value.length
      count++
      if (bytes >= TARGET_CHUNK_BYTES) yield flush()
    }
  if (bytes > 0) yield flush()
  yield out(Buffer.concat([be(4, 0), be(8, count), ...(seal ? [seal.end(count)] : [])]))
  yield sum.digest()
}

const damaged = (why: string): never => {
  throw new SojournError('STORE_CORRUPT', `the backup is damaged: ${why}`)
}

/** Reads pieces of known length from a stream. */
class Taker {
  readonly #stream: AsyncIterator<Uint8Array>
  readonly #sum = createHash('sha256')
  #rest = Buffer.alloc(0)

  constructor(stream: AsyncIterable<Uint8Array>) {
    this.#stream = stream[Symbol.asyncIterator]()
  }

  async take(count: number): Promise<Buffer> {
    const parts = [this.#rest]
    let have = this.#rest.length
    while (have < count) {
      const next = await this.#stream.next()
      if (next.done) damaged('it is truncated')
      parts.push(Buffer.from(next.value))
      have += next.value.length
    }
    const all = Buffer.concat(parts)
    this.#rest = all.subarray(count)
    const taken = all.subarray(0, count)
    this.#sum.update(taken)
    return taken
  }

  async line(maxBytes: number): Promise<string> {
    const bytes: number[] = []
    for (;;) {
      const [byte] = await this.take(1)
      if (byte === 0x0a) return Buffer.from(bytes).toString('utf8')
      bytes.push(byte!)
      if (bytes.length > maxBytes) damaged('its header is too long')
    }
  }

  digest(): Buffer {
    return this.#sum.copy().digest()
  }

  /** True if the stream has ended. */
  async isAtEnd(): Promise<boolean> {
    return this.#rest.length === 0 && (await this.#stream.next()).done === true
  }
}

/**
 * Reads a backup. The rows are valid only if the iteration ends without an error, because the checksum comes last.
 * @param encryption the key ring of a sealed backup; `'closed'` reads it without opening it, and yields no rows
 * @throws STORE_CORRUPT, STORE_FORMAT, ENCRYPTION_KEY
 */
export const decodeBackup = async (
  stream: AsyncIterable<Uint8Array>,
  encryption?: Encryption | 'closed',
): Promise<{ readonly header: BackupHeader; readonly rows: AsyncGenerator<Row[], number> }> => {
  const taker = new Taker(stream)
  const magic = await taker.take(MAGIC.clear.length)
  const isSealed = magic.equals(MAGIC.sealed)
  if (!isSealed && !magic.equals(MAGIC.clear))
    throw new SojournError(
      'STORE_FORMAT',
      `the file is not a Sojourn backup, or a newer build wrote it than this one (${VERSION})`,
    )
  const about = jsonIn(await taker.line(MAX_HEADER_BYTES))
  if (!isHeader(about)) return damaged('its header is malformed')
  const { sealed } = about
  if ((sealed !== undefined) !== isSealed) damaged('its header does not fit its version')
  if (sealed === undefined) return { header: about, rows: rowsOf(taker) }
  const seal = encryption === 'closed' ? encryption : await BackupCipher.open(encryption, sealed, about)
  return { header: about, rows: rowsOf(taker, seal) }
}

/** @returns the number of rows */
const rowsOf = async function* (taker: Taker, seal?: BackupCipher | 'closed'): AsyncGenerator<Row[], number> {
  const opener = seal === 'closed' ? undefined : seal
  let count = 0
  for (;;) {
    const length = (await taker.take(4)).readUInt32BE()
    if (length === 0) break
    if (length > MAX_CHUNK_BYTES) damaged('a chunk is too long')
    const chunk = await taker.take(length)
    if (seal === 'closed') continue
    const rows = rowsIn(opener ? opener.decrypt(chunk) : chunk)
    count += rows.length
    yield rows
  }
  const stated = Number((await taker.take(8)).readBigUInt64BE())
  if (seal !== 'closed' && stated !== count) damaged('rows are missing')
  const end = seal && (await taker.take(ENCRYPTION_OVERHEAD_BYTES))
  if (end) opener?.checkEnd(stated, end)
  await checkSum(taker)
  return stated
}

const checkSum = async (taker: Taker): Promise<void> => {
  const sum = taker.digest()
  if (!(await taker.take(DIGEST_BYTES)).equals(sum)) damaged('checksum mismatch')
  if (!(await taker.isAtEnd())) damaged('bytes follow its end')
}

/**
 * Reads and verifies a whole backup. @param encryption as in {@link decodeBackup} @throws STORE_CORRUPT, STORE_FORMAT,
 * ENCRYPTION_KEY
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
