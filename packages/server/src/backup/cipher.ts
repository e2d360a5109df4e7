/**
 * Encrypts and decrypts the chunks of a backup. Each backup has its own random key, which the header stores wrapped
 * (encrypted) by the active key of the key ring. A chunk's index is authenticated with it, so chunks cannot be
 * reordered, repeated or dropped unnoticed.
 */
import { createSecretKey } from 'node:crypto'
import { type Random, SojournError } from '@sojourn/core/internal'
import {
  decryptBytes,
  type Encryption,
  encryptBytes,
  KEY_BYTES,
  keyRefused,
  NONCE_BYTES,
  Ring,
} from '@sojourn/store/keys'

/** The part of a backup's header that is needed to decrypt it. */
export interface EncryptionHeader {
  /** The id of the ring's key that wraps the backup's key. */
  readonly key: string
  /** The wrapped key in base64url. */
  readonly wrapped: string
}

/** Describes a backup. These fields are authenticated with the wrapped key, so the header cannot be edited. */
export interface BackupIdentity {
  readonly region: string
  readonly takenAt: number
  readonly version: string
}

const AAD_BYTES = 17

/** The additional authenticated data (AAD): "c" or "e" (1 byte), the index (8) and, at the end, the row count (8). */
const chunkAad = (kind: 'chunk' | 'end', index: number, rowCount = 0): Buffer => {
  const aad = Buffer.alloc(AAD_BYTES)
  aad[0] = kind === 'chunk' ? 0x63 : 0x65
  aad.writeBigUInt64BE(BigInt(index), 1)
  aad.writeBigUInt64BE(BigInt(rowCount), 9)
  return aad
}

const headerAad = (keyId: string, { region, takenAt, version }: BackupIdentity): Buffer =>
  Buffer.from(JSON.stringify(['sojourn backup', 2, region, takenAt, version, keyId]))

const EMPTY = Buffer.alloc(0)

/** Encrypts or decrypts the chunks of one backup, in order. */
export class BackupCipher {
  readonly header: EncryptionHeader
  readonly #key: ReturnType<typeof createSecretKey>
  /** The index of the next chunk. It is safe as a nonce, because no other backup uses this key. */
  #chunkIndex = 0

  private constructor(header: EncryptionHeader, key: Uint8Array) {
    this.header = header
    this.#key = createSecretKey(key)
  }

  /** Generates and wraps the key of a new backup. @throws ENCRYPTION_KEY */
  static async create(encryption: Encryption, random: Random, identity: BackupIdentity): Promise<BackupCipher> {
    const ring = new Ring(encryption)
    const key = random.bytes(KEY_BYTES)
    const aad = headerAad(ring.active, identity)
    const wrapped = encryptBytes(await ring.key(ring.active), random.bytes(NONCE_BYTES), aad, key)
    return new BackupCipher({ key: ring.active, wrapped: wrapped.toString('base64url') }, key)
  }

  /** Unwraps the key of an existing backup. @throws ENCRYPTION_KEY */
  static async open(
    encryption: Encryption | undefined,
    header: EncryptionHeader,
    identity: BackupIdentity,
  ): Promise<BackupCipher> {
    const id = JSON.stringify(header.key)
    if (encryption === undefined)
      throw keyRefused(`the backup is encrypted, and no key ring was given. Give the encryption key ${id}`)
    const wrapped = Buffer.from(header.wrapped, 'base64url')
    const key = decryptBytes(await new Ring(encryption).key(header.key), headerAad(header.key, identity), wrapped)
    if (key?.length !== KEY_BYTES)
      throw keyRefused(
        `key ${id} of the key ring is not the one that the backup was encrypted with, or its header was altered`,
      )
    return new BackupCipher(header, key)
  }

  #nonce(): Buffer {
    const nonce = Buffer.alloc(NONCE_BYTES)
    nonce.writeUIntBE(this.#chunkIndex, NONCE_BYTES - 6, 6)
    return nonce
  }

  encrypt(chunk: Uint8Array): Buffer {
    const encrypted = encryptBytes(this.#key, this.#nonce(), chunkAad('chunk', this.#chunkIndex), chunk)
    this.#chunkIndex++
    return encrypted
  }

  /** Decrypts the next chunk. @throws STORE_CORRUPT if it was altered or belongs at another index */
  decrypt(chunk: Uint8Array): Buffer {
    return decryptBytes(this.#key, chunkAad('chunk', this.#chunkIndex++), chunk) ?? throwAltered()
  }

  /** Returns the trailer that authenticates the number of chunks and rows. */
  createTrailer(rowCount: number): Buffer {
    return encryptBytes(this.#key, this.#nonce(), chunkAad('end', this.#chunkIndex, rowCount), EMPTY)
  }

  /** Verifies the trailer. @throws STORE_CORRUPT if chunks are missing */
  verifyTrailer(rowCount: number, trailer: Uint8Array): void {
    if (decryptBytes(this.#key, chunkAad('end', this.#chunkIndex, rowCount), trailer) === undefined) throwAltered()
  }
}

const throwAltered = (): never => {
  throw new SojournError('STORE_CORRUPT', 'the backup is damaged: a part of it was altered, moved or cut off')
}
