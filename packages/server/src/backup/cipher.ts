/** Seals the chunks of a backup with its own key, which is wrapped by the ring's active key. */
import { createSecretKey } from 'node:crypto'
import { type Random, SojournError } from '@sojourn/core/internal'
import { type Encryption, encryptBytes, KEY_BYTES, keyRefused, NONCE_BYTES, openBytes, Ring } from '@sojourn/store/keys'

/** The unencrypted information about a backup's seal. */
export interface EncryptionHeader {
  /** The id of the ring's key that wraps the backup's key. */
  readonly key: string
  /** The wrapped key in base64url. */
  readonly wrapped: string
}

/** Bound to the wrapped key, so that the header cannot be combined with the chunks of another backup. */
export interface BackupIdentity {
  readonly region: string
  readonly takenAt: number
  readonly version: string
}

const PLACE_BYTES = 17

/** The position that a chunk is sealed for. The end includes the number of rows. */
const placeOf = (what: 'chunk' | 'end', index: number, rows = 0): Buffer => {
  const place = Buffer.alloc(PLACE_BYTES)
  place[0] = what === 'chunk' ? 0x63 : 0x65
  place.writeBigUInt64BE(BigInt(index), 1)
  place.writeBigUInt64BE(BigInt(rows), 9)
  return place
}

const headerPlace = (key: string, { region, takenAt, version }: BackupIdentity): Buffer =>
  Buffer.from(JSON.stringify(['sojourn backup', 2, region, takenAt, version, key]))

const EMPTY = Buffer.alloc(0)

/** Seals or opens the chunks of one backup, in order. */
export class BackupCipher {
  readonly header: EncryptionHeader
  readonly #key: ReturnType<typeof createSecretKey>
  /** The number of chunks so far, used as the next nonce. The key is used for this backup only. */
  #index = 0

  private constructor(header: EncryptionHeader, key: Uint8Array) {
    this.header = header
    this.#key = createSecretKey(key)
  }

  /** Creates the seal of a new backup. @throws ENCRYPTION_KEY */
  static async begin(encryption: Encryption, random: Random, about: BackupIdentity): Promise<BackupCipher> {
    const ring = new Ring(encryption)
    const key = random.bytes(KEY_BYTES)
    const place = headerPlace(ring.active, about)
    const wrapped = encryptBytes(await ring.key(ring.active), random.bytes(NONCE_BYTES), place, key)
    return new BackupCipher({ key: ring.active, wrapped: wrapped.toString('base64url') }, key)
  }

  /** Opens the seal of an existing backup. @throws ENCRYPTION_KEY */
  static async open(
    encryption: Encryption | undefined,
    header: EncryptionHeader,
    about: BackupIdentity,
  ): Promise<BackupCipher> {
    const id = JSON.stringify(header.key)
    if (encryption === undefined)
      throw keyRefused(`the backup is encrypted, and no key ring was given. Give the encryption key ${id}`)
    const wrapped = Buffer.from(header.wrapped, 'base64url')
    const key = openBytes(await new Ring(encryption).key(header.key), headerPlace(header.key, about), wrapped)
    if (key?.length !== KEY_BYTES)
      throw keyRefused(
        `key ${id} of the key ring is not the one that the backup was sealed with, or its header was altered`,
      )
    return new BackupCipher(header, key)
  }

  #nonce(): Buffer {
    const nonce = Buffer.alloc(NONCE_BYTES)
    nonce.writeUIntBE(this.#index, NONCE_BYTES - 6, 6)
    return nonce
  }

  encrypt(chunk: Uint8Array): Buffer {
    const sealed = encryptBytes(this.#key, this.#nonce(), placeOf('chunk', this.#index), chunk)
    this.#index++
    return sealed
  }

  /** @throws STORE_CORRUPT if the chunk was not sealed for this position */
  decrypt(chunk: Uint8Array): Buffer {
    return openBytes(this.#key, placeOf('chunk', this.#index++), chunk) ?? altered()
  }

  /** The sealed end after the last chunk. */
  end(rows: number): Buffer {
    return encryptBytes(this.#key, this.#nonce(), placeOf('end', this.#index, rows), EMPTY)
  }

  /** @throws STORE_CORRUPT if chunks are missing */
  checkEnd(rows: number, end: Uint8Array): void {
    if (openBytes(this.#key, placeOf('end', this.#index, rows), end) === undefined) altered()
  }
}

const altered = (): never => {
  throw new SojournError('STORE_CORRUPT', 'the backup is damaged: a part of it was altered, moved or cut off')
}
