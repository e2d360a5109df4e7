/**
 * The *data keys* of an open store, which encrypt its rows and journal entries. AES-GCM is safe only for a limited
 * number of encryptions per key, so this file counts them and replaces a key before it reaches the limit.
 */
import { createSecretKey } from 'node:crypto'
import type { Random, Rows } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'
import { decryptBytes, encryptBytes, KEY_BYTES, NONCE_BYTES } from './aes-gcm.js'
import { type DataKey, dataKeyWrites, unwrapDataKey, type WrappedKey, wrapDataKey } from './data-key-row.js'
import type { Ring } from './key-ring.js'

/**
 * Nonces are 96 random bits, not a counter, because a restored or copied directory continues with the same data key and
 * would repeat the numbers. The chance that two of 2^31 are equal is 2^-35; NIST allows 2^-32 (SP 800-38D, 8.3).
 */
const MAX_USES = 2 ** 31

/**
 * Uses are reserved in advance, so that a crash can never make the stored count too low. Each opening forfeits the rest
 * of a reservation, so a data key lasts for 512 openings. At 10,000 encryptions a second, reserving takes one write
 * every seven minutes.
 */
const RESERVED_USES = 2 ** 22

/** Nonces are drawn in batches. They are not secret, so views are sufficient. */
const NONCES_PER_BATCH = 256

/** Each encrypted value starts with the number of its data key, big endian. */
const NUMBER_BYTES = 4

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
  /** The number of data keys. */
  readonly dataKeys: number
}

export class DataKeys {
  readonly #rows: Rows
  readonly #random: Random
  readonly #maxUses: number
  readonly #reservedUses: number
  #ring: Ring
  /** The data keys, oldest first. The last one is current. */
  #keys: readonly DataKey[]
  readonly #byNumber = new Map<number, DataKey>()
  /** The encoded number of the current data key, which precedes every value that it encrypts. */
  #prefix = Buffer.alloc(NUMBER_BYTES)
  #nonces: Uint8Array = new Uint8Array(0)
  #noncesUsed = 0
  /** The reserved uses that are left. */
  #remainingUses = 0
  /** When fewer uses than this are left, more are reserved in the background. */
  #refillThreshold: number
  /** The latest change of the stored keys. Changes are chained, so that they run one at a time. */
  #changing: Promise<void> = Promise.resolve()
  #reserving: Promise<void> | undefined

  private constructor(ring: Ring, keys: readonly DataKey[], options: DataKeysOptions) {
    const { rows, random, maxUses = MAX_USES, reservedUses = RESERVED_USES } = options
    this.#rows = rows
    this.#random = random
    this.#maxUses = maxUses
    this.#reservedUses = reservedUses
    this.#refillThreshold = reservedUses / 2
    this.#ring = ring
    this.#keys = keys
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
    for (const each of storedKeys) keys.push(await unwrapDataKey(ring, each))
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
        // Lower the threshold, so that another attempt follows before the rest is used up.
        this.#refillThreshold = this.#remainingUses - this.#reservedUses / 16
      })
    return undefined
  }

  #reserve(count: number): Promise<void> {
    this.#reserving ??= this.#enqueueChange(() => this.#extendReservation(Math.max(count, this.#reservedUses))).finally(
      () => {
        this.#reserving = undefined
      },
    )
    return this.#reserving
  }

  async #extendReservation(extraUses: number): Promise<void> {
    const currentKey = this.#keys.at(-1)
    const needsNewKey =
      currentKey === undefined ||
      currentKey.ringKeyId !== this.#ring.active ||
      currentKey.reservedUses + extraUses > this.#maxUses
    if (needsNewKey) return this.#createKey(this.#keys, extraUses)
    const reservedUses = currentKey.reservedUses + extraUses
    await this.#persist(
      [...this.#keys.slice(0, -1), await this.#rewrap(currentKey, reservedUses)],
      () => this.#remainingUses + extraUses,
    )
    this.#refillThreshold = this.#reservedUses / 2
  }

  /** Creates a data key, and makes it the current one. */
  async #createKey(others: readonly DataKey[], reservedUses: number): Promise<void> {
    const key = createSecretKey(this.#random.bytes(KEY_BYTES))
    const metadata = { number: (others.at(-1)?.number ?? 0) + 1, reservedUses }
    await this.#persist([...others, await wrapDataKey(this.#ring, this.#random, metadata, key)], () => reservedUses)
    this.#refillThreshold = this.#reservedUses / 2
  }

  #rewrap({ number, key }: DataKey, reservedUses: number): Promise<DataKey> {
    return wrapDataKey(this.#ring, this.#random, { number, reservedUses }, key)
  }

  /**
   * Stores the keys, and then starts using them.
   * @param remainingUses returns the remaining uses of the last key, which must change in the same tick as the key
   */
  async #persist(keys: readonly DataKey[], remainingUses = () => this.#remainingUses): Promise<void> {
    await this.#rows.write(dataKeyWrites(keys), true)
    this.#remainingUses = remainingUses()
    this.#useKeys(keys)
  }

  #useKeys(keys: readonly DataKey[]): void {
    this.#keys = keys
    this.#byNumber.clear()
    for (const each of keys) this.#byNumber.set(each.number, each)
    this.#prefix = Buffer.alloc(NUMBER_BYTES)
    this.#prefix.writeUInt32BE(this.#currentNumber)
  }

  #enqueueChange(change: () => Promise<void>): Promise<void> {
    const changing = this.#changing.then(change)
    this.#changing = changing.catch(() => {})
    return changing
  }

  get #currentNumber(): number {
    return this.#keys.at(-1)?.number ?? 0
  }

  /** Encrypts a value with the current data key. Call {@link reserveUses} first. */
  encrypt(associatedData: Uint8Array, body: Uint8Array): Buffer {
    const currentKey = this.#keys.at(-1)
    if (currentKey === undefined || this.#remainingUses < 1)
      throw new SojournError('STORE_FAILED', 'the store could not record the use of its data key. Is its disk full?')
    this.#remainingUses--
    return encryptBytes(currentKey.key, this.#nonce(), associatedData, body, this.#prefix)
  }

  #nonce(): Uint8Array {
    if (this.#noncesUsed === this.#nonces.length) {
      this.#nonces = this.#random.bytes(NONCES_PER_BATCH * NONCE_BYTES)
      this.#noncesUsed = 0
    }
    const start = this.#noncesUsed
    this.#noncesUsed += NONCE_BYTES
    return this.#nonces.subarray(start, this.#noncesUsed)
  }

  /** Decrypts a value. Returns undefined if it was altered, or was encrypted with different associated data. */
  decrypt(associatedData: Uint8Array, encrypted: Uint8Array): Buffer | undefined {
    if (encrypted.length < NUMBER_BYTES) return undefined
    const key = this.#byNumber.get(keyNumberOf(encrypted))
    return key && decryptBytes(key.key, associatedData, encrypted.subarray(NUMBER_BYTES))
  }

  /** Returns true if the bytes were encrypted with the current data key. */
  isCurrent(encrypted: Uint8Array): boolean {
    return encrypted.length >= NUMBER_BYTES && keyNumberOf(encrypted) === this.#currentNumber
  }

  /** True if other data keys or ring keys are still needed besides the current ones. */
  get hasOldKeys(): boolean {
    return this.#keys.length > 1 || (this.#keys.length === 1 && this.#keys[0]!.ringKeyId !== this.#ring.active)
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
    return this.#enqueueChange(async () => {
      const previousRing = this.#ring
      this.#ring = ring ?? previousRing
      try {
        const old: DataKey[] = []
        for (const each of this.#keys) old.push(await this.#rewrap(each, each.reservedUses))
        await this.#createKey(old, this.#reservedUses)
      } catch (error) {
        this.#ring = previousRing
        throw error
      }
    })
  }

  /** Deletes the data keys before a number. Call it once nothing that they encrypted is needed. @throws STORE_FAILED */
  deleteKeysBefore(number: number): Promise<void> {
    return this.#enqueueChange(() => this.#persist(this.#keys.filter((each) => each.number >= number)))
  }

  /** Resolves when no change is in progress. */
  idle(): Promise<void> {
    return this.#changing
  }

  /** The number of the current data key. */
  get current(): number {
    return this.#currentNumber
  }
}

const keyNumberOf = (encrypted: Uint8Array): number =>
  ((encrypted[0]! << 24) | (encrypted[1]! << 16) | (encrypted[2]! << 8) | encrypted[3]!) >>> 0
