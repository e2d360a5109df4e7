/**
 * The *data keys* of an open store, which encrypt its rows and journal entries. AES-GCM is safe only for a limited
 * number of encryptions per key, so this file counts them and replaces a key before it reaches the limit.
 */
import { createSecretKey } from 'node:crypto'
import type { Random, Rows } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'
import { decryptBytes, encryptBytes, KEY_BYTES, NONCE_BYTES } from './aes-gcm.js'
import { type DataKey, dataKeyWrites, unwrap, type WrappedKey, wrap } from './data-key-row.js'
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

/** The keys in use. */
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
  #left = 0
  /** When fewer uses than this are left, more are reserved in the background. */
  #lowWater: number
  /** The latest change of the stored keys. Changes are chained, so that they run one at a time. */
  #changing: Promise<void> = Promise.resolve()
  #reserving: Promise<void> | undefined

  private constructor(ring: Ring, keys: readonly DataKey[], options: DataKeysOptions) {
    const { rows, random, maxUses = MAX_USES, reservedUses = RESERVED_USES } = options
    this.#rows = rows
    this.#random = random
    this.#maxUses = maxUses
    this.#reservedUses = reservedUses
    this.#lowWater = reservedUses / 2
    this.#ring = ring
    this.#keys = keys
    this.#adopt(keys)
  }

  /**
   * Unwraps the keys. It writes nothing, because rows must be scanned before the first write; {@link ready} makes the
   * first reservation.
   * @param held the result of {@link readDataKeys}; empty for a new store
   * @throws ENCRYPTION_KEY
   */
  static async open(ring: Ring, held: readonly WrappedKey[], options: DataKeysOptions): Promise<DataKeys> {
    // Checked for a new store, too, so that a missing active key is reported at opening.
    await ring.key(ring.active)
    const keys: DataKey[] = []
    for (const each of held) keys.push(await unwrap(ring, each))
    return new DataKeys(ring, keys, options)
  }

  /**
   * Reserves uses for `count` values. Returns undefined if they may be encrypted now, and otherwise a promise.
   * @throws STORE_FAILED
   */
  ready(count: number): Promise<void> | undefined {
    if (this.#left < count) return this.#reserve(count)
    if (this.#left < this.#lowWater && this.#reserving === undefined)
      this.#reserve(count).catch(() => {
        // Lower the mark, so that another attempt follows before the rest is used up.
        this.#lowWater = this.#left - this.#reservedUses / 16
      })
    return undefined
  }

  #reserve(count: number): Promise<void> {
    this.#reserving ??= this.#change(() => this.#extendReservation(Math.max(count, this.#reservedUses))).finally(() => {
      this.#reserving = undefined
    })
    return this.#reserving
  }

  async #extendReservation(more: number): Promise<void> {
    const last = this.#keys.at(-1)
    const isSpent = last === undefined || last.ring !== this.#ring.active || last.reserved + more > this.#maxUses
    if (isSpent) return this.#createKey(this.#keys, more)
    const reserved = last.reserved + more
    await this.#persist([...this.#keys.slice(0, -1), await this.#wrapped(last, reserved)], () => this.#left + more)
    this.#lowWater = this.#reservedUses / 2
  }

  /** Creates a data key, and makes it the current one. */
  async #createKey(others: readonly DataKey[], reserved: number): Promise<void> {
    const key = createSecretKey(this.#random.bytes(KEY_BYTES))
    const about = { number: (others.at(-1)?.number ?? 0) + 1, reserved }
    await this.#persist([...others, await wrap(this.#ring, this.#random, about, key)], () => reserved)
    this.#lowWater = this.#reservedUses / 2
  }

  #wrapped({ number, key }: DataKey, reserved: number): Promise<DataKey> {
    return wrap(this.#ring, this.#random, { number, reserved }, key)
  }

  /**
   * Stores the keys, and then starts using them.
   * @param left returns the remaining uses of the last key, which must change in the same tick as the key
   */
  async #persist(keys: readonly DataKey[], left = () => this.#left): Promise<void> {
    await this.#rows.write(dataKeyWrites(keys), true)
    this.#left = left()
    this.#adopt(keys)
  }

  #adopt(keys: readonly DataKey[]): void {
    this.#keys = keys
    this.#byNumber.clear()
    for (const each of keys) this.#byNumber.set(each.number, each)
    this.#prefix = Buffer.alloc(NUMBER_BYTES)
    this.#prefix.writeUInt32BE(this.#number)
  }

  #change(change: () => Promise<void>): Promise<void> {
    const changing = this.#changing.then(change)
    this.#changing = changing.catch(() => {})
    return changing
  }

  get #number(): number {
    return this.#keys.at(-1)?.number ?? 0
  }

  /** Encrypts a value with the current data key. Call {@link ready} first. */
  encrypt(associatedData: Uint8Array, body: Uint8Array): Buffer {
    const last = this.#keys.at(-1)
    if (last === undefined || this.#left < 1)
      throw new SojournError('STORE_FAILED', 'the store could not record the use of its data key. Is its disk full?')
    this.#left--
    return encryptBytes(last.key, this.#nonce(), associatedData, body, this.#prefix)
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
  open(associatedData: Uint8Array, encrypted: Uint8Array): Buffer | undefined {
    if (encrypted.length < NUMBER_BYTES) return undefined
    const key = this.#byNumber.get(numberOf(encrypted))
    return key && decryptBytes(key.key, associatedData, encrypted.subarray(NUMBER_BYTES))
  }

  /** Returns true if the bytes were encrypted with the current data key. */
  isCurrent(encrypted: Uint8Array): boolean {
    return encrypted.length >= NUMBER_BYTES && numberOf(encrypted) === this.#number
  }

  /** True if other data keys or ring keys are still needed besides the current ones. */
  get hasOld(): boolean {
    return this.#keys.length > 1 || (this.#keys.length === 1 && this.#keys[0]!.ring !== this.#ring.active)
  }

  get inUse(): KeysInUse {
    const ringKeys = [...new Set(this.#keys.map(({ ring }) => ring))]
    return { active: this.#ring.active, ringKeys, dataKeys: this.#keys.length }
  }

  /**
   * Wraps all data keys with the ring's active key, which is then the only one needed, and starts a new data key.
   * @param ring the new ring; default: the current one
   * @throws ENCRYPTION_KEY, STORE_FAILED; the keys are unchanged then
   */
  renew(ring?: Ring): Promise<void> {
    return this.#change(async () => {
      const before = this.#ring
      this.#ring = ring ?? before
      try {
        const old: DataKey[] = []
        for (const each of this.#keys) old.push(await this.#wrapped(each, each.reserved))
        await this.#createKey(old, this.#reservedUses)
      } catch (error) {
        this.#ring = before
        throw error
      }
    })
  }

  /** Deletes the data keys before a number. Call it once nothing that they encrypted is needed. @throws STORE_FAILED */
  forgetBefore(number: number): Promise<void> {
    return this.#change(() => this.#persist(this.#keys.filter((each) => each.number >= number)))
  }

  /** Resolves when no change is in progress. */
  idle(): Promise<void> {
    return this.#changing
  }

  /** The number of the current data key. */
  get current(): number {
    return this.#number
  }
}

const numberOf = (encrypted: Uint8Array): number =>
  ((encrypted[0]! << 24) | (encrypted[1]! << 16) | (encrypted[2]! << 8) | encrypted[3]!) >>> 0
