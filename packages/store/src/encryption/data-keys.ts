/**
 * The *data keys* of an open store, which encrypt its rows and journal entries. They are stored *wrapped* (encrypted)
 * by a key of the operator's key ring.
 *
 * AES-GCM is safe only for a limited number of *uses* (encryptions) per key, so a key is replaced before that limit.
 * Storing the count at every use would be slow, so uses are reserved in blocks: store a higher count, then encrypt.
 */
import { createSecretKey } from 'node:crypto'
import type { Random, Rows } from '@sojourn/core/internal'
import { SerialQueue, SojournError } from '@sojourn/core/internal'
import { decryptBytes, encryptBytes, KEY_BYTES, NONCE_BYTES } from './aes-gcm.js'
import { type DataKey, dataKeyWrites, encodeKeys, unwrapDataKey, type WrappedKey, wrapDataKey } from './data-key-row.js'
import type { Ring } from './key-ring.js'

/**
 * The limit for random 96-bit nonces: the chance that two of 2^31 are equal is 2^-35, and NIST SP 800-38D (8.3) allows
 * 2^-32. A counter would be unsafe, because a clone of the directory would repeat it under the same key.
 */
const MAX_USES = 2 ** 31

/**
 * The size of a reservation. Each opening forfeits the rest of one, so a data key lasts for at most 512 openings. At
 * 10,000 encryptions a second, reserving takes one write every seven minutes.
 */
const USES_PER_RESERVATION = 2 ** 22

/** Random bytes are drawn for this many nonces at once. Nonces are not secret, so they may share a buffer. */
const NONCES_PER_BATCH = 256

/** Each encrypted value starts with the number of its data key, big endian. */
const KEY_NUMBER_BYTES = 4

/** Limits for the use of data keys, which tests can lower. */
export interface KeyUseLimits {
  /** The number of rows and entries that one data key may encrypt. Default: 2^31. */
  readonly maxUses?: number | undefined
  /** The number of uses that are reserved at a time. Default: 2^22. */
  readonly reservedUses?: number | undefined
}

export interface DataKeysOptions extends KeyUseLimits {
  readonly rows: Rows
  readonly random: Random
}

/** The keys that a store uses, as its status shows them. */
export interface KeysInUse {
  /** The id of the ring's key that wraps the current data key. */
  readonly active: string
  /** The ids of the ring's keys that are needed to open the store. */
  readonly ringKeys: readonly string[]
  readonly dataKeys: number
}

export class DataKeys {
  readonly #rows: Rows
  readonly #random: Random
  readonly #maxUses: number
  readonly #usesPerReservation: number
  #ring: Ring
  /** The data keys, oldest first. The last one is current. */
  #keys: readonly DataKey[] = []
  readonly #byNumber = new Map<number, DataKey>()
  /** The encoded number of the current data key, which precedes every value that it encrypts. */
  #prefix = Buffer.alloc(KEY_NUMBER_BYTES)
  #nonces: Uint8Array = new Uint8Array(0)
  #nonceOffset = 0
  #remainingUses = 0
  /** When fewer uses than this are left, more are reserved in the background. */
  #refillThreshold: number
  /** The changes of the stored keys, which must run one at a time. */
  readonly #changes = new SerialQueue()
  #reserving: Promise<void> | undefined

  private constructor(ring: Ring, keys: readonly DataKey[], options: DataKeysOptions) {
    const { rows, random, maxUses = MAX_USES, reservedUses = USES_PER_RESERVATION } = options
    this.#rows = rows
    this.#random = random
    this.#maxUses = maxUses
    this.#usesPerReservation = reservedUses
    this.#refillThreshold = reservedUses / 2
    this.#ring = ring
    this.#useKeys(keys)
  }

  /**
   * Unwraps the keys. It writes nothing, because rows must be scanned before the first write; {@link reserveUses} makes
   * the first reservation.
   * @param storedKeys the result of {@link readDataKeys}; empty for a new store
   * @throws ENCRYPTION_KEY
   */
  static async open(ring: Ring, storedKeys: readonly WrappedKey[], options: DataKeysOptions): Promise<DataKeys> {
    // Checked for a new store, too, so that a missing active key is reported at opening.
    await ring.key(ring.active)
    const keys: DataKey[] = []
    for (const storedKey of storedKeys) keys.push(await unwrapDataKey(ring, storedKey))
    return new DataKeys(ring, keys, options)
  }

  /**
   * Reserves uses for `count` values. Returns undefined if they may be encrypted now, and otherwise a promise.
   * @throws STORE_FAILED
   */
  reserveUses(count: number): Promise<void> | undefined {
    if (this.#remainingUses < count) return this.#reserve(count)
    if (this.#remainingUses < this.#refillThreshold && this.#reserving === undefined)
      this.#reserve(count).catch(() => {
        // Retry after another sixteenth of a reservation, instead of at every call.
        this.#refillThreshold = this.#remainingUses - this.#usesPerReservation / 16
      })
    return undefined
  }

  #reserve(count: number): Promise<void> {
    this.#reserving ??= this.#changes
      .run(() => this.#extendReservation(Math.max(count, this.#usesPerReservation)))
      .finally(() => {
        this.#reserving = undefined
      })
    return this.#reserving
  }

  /** Reserves more uses of the current key. Creates a new key at the limit, or if the active ring key has changed. */
  async #extendReservation(extraUses: number): Promise<void> {
    const currentKey = this.#keys.at(-1)
    const needsNewKey =
      currentKey === undefined ||
      currentKey.ringKeyId !== this.#ring.active ||
      currentKey.reservedUses + extraUses > this.#maxUses
    if (needsNewKey) return this.#createKey(this.#keys, extraUses)
    const extendedKey = await this.#rewrap(currentKey, currentKey.reservedUses + extraUses)
    await this.#persist([...this.#keys.slice(0, -1), extendedKey], () => this.#remainingUses + extraUses)
    this.#refillThreshold = this.#usesPerReservation / 2
  }

  /** Creates a data key, and makes it the current one. */
  async #createKey(olderKeys: readonly DataKey[], reservedUses: number): Promise<void> {
    const key = createSecretKey(this.#random.bytes(KEY_BYTES))
    const metadata = { number: (olderKeys.at(-1)?.number ?? 0) + 1, reservedUses }
    await this.#persist([...olderKeys, await wrapDataKey(this.#ring, this.#random, metadata, key)], () => reservedUses)
    this.#refillThreshold = this.#usesPerReservation / 2
  }

  #rewrap({ number, key }: DataKey, reservedUses: number): Promise<DataKey> {
    return wrapDataKey(this.#ring, this.#random, { number, reservedUses }, key)
  }

  /**
   * Stores the keys, and then starts using them.
   * @param remainingUses a function, because other values may be encrypted with the previous key during the write
   */
  async #persist(keys: readonly DataKey[], remainingUses = () => this.#remainingUses): Promise<void> {
    await this.#rows.write(dataKeyWrites(keys), true)
    this.#remainingUses = remainingUses()
    this.#useKeys(keys)
  }

  #useKeys(keys: readonly DataKey[]): void {
    this.#keys = keys
    this.#byNumber.clear()
    for (const key of keys) this.#byNumber.set(key.number, key)
    this.#prefix = Buffer.alloc(KEY_NUMBER_BYTES)
    this.#prefix.writeUInt32BE(this.current)
  }

  /** The number of the current data key. */
  get current(): number {
    return this.#keys.at(-1)?.number ?? 0
  }

  /** Encrypts a value with the current data key. Call {@link reserveUses} first. */
  encrypt(associatedData: Uint8Array, body: Uint8Array): Buffer {
    const currentKey = this.#keys.at(-1)
    if (currentKey === undefined || this.#remainingUses < 1)
      throw new SojournError('STORE_FAILED', 'the store could not record the use of its data key. Is its disk full?')
    this.#remainingUses--
    return encryptBytes(currentKey.key, this.#nextNonce(), associatedData, body, this.#prefix)
  }

  #nextNonce(): Uint8Array {
    if (this.#nonceOffset === this.#nonces.length) {
      this.#nonces = this.#random.bytes(NONCES_PER_BATCH * NONCE_BYTES)
      this.#nonceOffset = 0
    }
    const start = this.#nonceOffset
    this.#nonceOffset += NONCE_BYTES
    return this.#nonces.subarray(start, this.#nonceOffset)
  }

  /** Decrypts a value. Returns undefined if it was altered, or was encrypted with different associated data. */
  decrypt(associatedData: Uint8Array, encrypted: Uint8Array): Buffer | undefined {
    if (encrypted.length < KEY_NUMBER_BYTES) return undefined
    const key = this.#byNumber.get(keyNumberOf(encrypted))
    return key && decryptBytes(key.key, associatedData, encrypted.subarray(KEY_NUMBER_BYTES))
  }

  /** Returns true if the bytes were encrypted with the current data key. */
  isCurrent(encrypted: Uint8Array): boolean {
    return encrypted.length >= KEY_NUMBER_BYTES && keyNumberOf(encrypted) === this.current
  }

  /** True if other data keys or ring keys are still needed besides the current ones. */
  get hasOldKeys(): boolean {
    return this.#keys.length > 1 || (this.#keys.length === 1 && this.#keys[0]!.ringKeyId !== this.#ring.active)
  }

  /** The keys as they are stored: wrapped, and so no secret. */
  get encoded(): Uint8Array {
    return encodeKeys(this.#keys)
  }

  get inUse(): KeysInUse {
    const ringKeys = [...new Set(this.#keys.map(({ ringKeyId }) => ringKeyId))]
    return { active: this.#ring.active, ringKeys, dataKeys: this.#keys.length }
  }

  /**
   * Wraps all data keys with the ring's active key, which is then the only one needed, and starts a new data key.
   * @param ring the new ring; default: the current one
   * @throws ENCRYPTION_KEY, STORE_FAILED; the keys are unchanged then
   */
  rotate(ring?: Ring): Promise<void> {
    return this.#changes.run(async () => {
      const previousRing = this.#ring
      this.#ring = ring ?? previousRing
      try {
        const oldKeys: DataKey[] = []
        for (const key of this.#keys) oldKeys.push(await this.#rewrap(key, key.reservedUses))
        await this.#createKey(oldKeys, this.#usesPerReservation)
      } catch (error) {
        this.#ring = previousRing
        throw error
      }
    })
  }

  /** Deletes the data keys below a number. Call it once no needed data is encrypted with them. @throws STORE_FAILED */
  deleteKeysBefore(number: number): Promise<void> {
    return this.#changes.run(() => this.#persist(this.#keys.filter((key) => key.number >= number)))
  }

  /** Resolves when no change is in progress. */
  idle(): Promise<unknown> {
    return this.#changes.idle()
  }
}

const keyNumberOf = (encrypted: Uint8Array): number =>
  ((encrypted[0]! << 24) | (encrypted[1]! << 16) | (encrypted[2]! << 8) | encrypted[3]!) >>> 0
