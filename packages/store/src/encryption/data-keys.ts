/** The data keys of an open store. Counts their uses and creates new ones. */
import { createSecretKey } from 'node:crypto'
import type { Random, Rows } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'
import { encryptBytes, KEY_BYTES, NONCE_BYTES, openBytes } from './aes-gcm.js'
import { type DataKey, dataKeyWrites, unwrap, type WrappedKey, wrap } from './data-key-row.js'
import type { Ring } from './key-ring.js'

/**
 * Nonces are 96 random bits, not a counter, because a restored or copied directory continues with the same data key and
 * would repeat the numbers. The chance that two of 2^31 are equal is 2^-35; NIST allows 2^-32 (SP 800-38D, 8.3).
 */
const MAX_SEALS = 2 ** 31

/**
 * Uses are recorded in advance, so that a crash never leads to a count that is too low. It wastes the rest, so a data
 * key lasts for 512 openings. At 10,000 seals a second, this is one write in seven minutes.
 */
const RESERVED_SEALS = 2 ** 22

/** Nonces are drawn in batches. They are not secret, so views are sufficient. */
const NONCES_DRAWN = 256

/** The number of the data key before each value, big endian. */
const NUMBER_BYTES = 4

/** Limits for the use of data keys, which tests can lower. */
export interface KeyUseLimits {
  /** The number of rows and entries that one data key seals. Default: 2^31. */
  readonly maxUses?: number | undefined
  /** The number of uses that are recorded at a time. Default: 2^22. */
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
  readonly #maxSeals: number
  readonly #reservedSeals: number
  #ring: Ring
  /** As stored, or about to be. The last one is current. */
  #keys: readonly DataKey[]
  readonly #byNumber = new Map<number, DataKey>()
  /** The number of the current data key, which precedes everything that it seals. */
  #prefix = Buffer.alloc(NUMBER_BYTES)
  #nonces: Uint8Array = new Uint8Array(0)
  #noncesUsed = 0
  /** Recorded uses that are left. */
  #left = 0
  /** When fewer uses are left, more are recorded. */
  #lowWater: number
  /** The last change of the row. Changes are made one after the other. */
  #changing: Promise<void> = Promise.resolve()
  #reserving: Promise<void> | undefined

  private constructor(ring: Ring, keys: readonly DataKey[], options: DataKeysOptions) {
    const { rows, random, maxUses: maxSeals = MAX_SEALS, reservedUses: reservedSeals = RESERVED_SEALS } = options
    this.#rows = rows
    this.#random = random
    this.#maxSeals = maxSeals
    this.#reservedSeals = reservedSeals
    this.#lowWater = reservedSeals / 2
    this.#ring = ring
    this.#keys = keys
    this.#take(keys)
  }

  /**
   * Writes nothing, because rows are scanned before the first write. {@link ready} writes the data needed for the first
   * seal.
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

  /** Undefined if `count` values may be sealed now; otherwise resolves when they may. @throws STORE_FAILED */
  ready(count: number): Promise<void> | undefined {
    if (this.#left < count) return this.#reserve(count)
    if (this.#left < this.#lowWater && this.#reserving === undefined)
      this.#reserve(count).catch(() => {
        // Another attempt follows before the rest is used up.
        this.#lowWater = this.#left - this.#reservedSeals / 16
      })
    return undefined
  }

  #reserve(count: number): Promise<void> {
    this.#reserving ??= this.#change(() => this.#reserved(Math.max(count, this.#reservedSeals))).finally(() => {
      this.#reserving = undefined
    })
    return this.#reserving
  }

  async #reserved(more: number): Promise<void> {
    const last = this.#keys.at(-1)
    const isSpent = last === undefined || last.ring !== this.#ring.active || last.reserved + more > this.#maxSeals
    if (isSpent) return this.#begin(this.#keys, more)
    const reserved = last.reserved + more
    await this.#note([...this.#keys.slice(0, -1), await this.#wrapped(last, reserved)], () => this.#left + more)
    this.#lowWater = this.#reservedSeals / 2
  }

  /** Creates a data key after the others, and makes it current. */
  async #begin(others: readonly DataKey[], reserved: number): Promise<void> {
    const key = createSecretKey(this.#random.bytes(KEY_BYTES))
    const about = { number: (others.at(-1)?.number ?? 0) + 1, reserved }
    await this.#note([...others, await wrap(this.#ring, this.#random, about, key)], () => reserved)
    this.#lowWater = this.#reservedSeals / 2
  }

  #wrapped({ number, key }: DataKey, reserved: number): Promise<DataKey> {
    return wrap(this.#ring, this.#random, { number, reserved }, key)
  }

  /** @param left the remaining uses of the last key, set in the same turn as the key */
  async #note(keys: readonly DataKey[], left = () => this.#left): Promise<void> {
    await this.#rows.write(dataKeyWrites(keys), true)
    this.#left = left()
    this.#take(keys)
  }

  #take(keys: readonly DataKey[]): void {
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

  /** Call {@link ready} first. */
  encrypt(place: Uint8Array, body: Uint8Array): Buffer {
    const last = this.#keys.at(-1)
    if (last === undefined || this.#left < 1)
      throw new SojournError('STORE_FAILED', 'the store could not record the use of its data key. Is its disk full?')
    this.#left--
    return encryptBytes(last.key, this.#nonce(), place, body, this.#prefix)
  }

  #nonce(): Uint8Array {
    if (this.#noncesUsed === this.#nonces.length) {
      this.#nonces = this.#random.bytes(NONCES_DRAWN * NONCE_BYTES)
      this.#noncesUsed = 0
    }
    const start = this.#noncesUsed
    this.#noncesUsed += NONCE_BYTES
    return this.#nonces.subarray(start, this.#noncesUsed)
  }

  /** Undefined if it was not sealed for this place. */
  open(place: Uint8Array, sealed: Uint8Array): Buffer | undefined {
    if (sealed.length < NUMBER_BYTES) return undefined
    const key = this.#byNumber.get(numberOf(sealed))
    return key && openBytes(key.key, place, sealed.subarray(NUMBER_BYTES))
  }

  /** True if the bytes were sealed with the current data key. */
  isCurrent(sealed: Uint8Array): boolean {
    return sealed.length >= NUMBER_BYTES && numberOf(sealed) === this.#number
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
        await this.#begin(old, this.#reservedSeals)
      } catch (error) {
        this.#ring = before
        throw error
      }
    })
  }

  /** Deletes the data keys before a number, when nothing that they sealed is needed. @throws STORE_FAILED */
  forgetBefore(number: number): Promise<void> {
    return this.#change(() => this.#note(this.#keys.filter((each) => each.number >= number)))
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

const numberOf = (sealed: Uint8Array): number =>
  ((sealed[0]! << 24) | (sealed[1]! << 16) | (sealed[2]! << 8) | sealed[3]!) >>> 0
