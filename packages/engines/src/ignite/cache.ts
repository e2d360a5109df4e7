/**
 * The cache operations that the Ignite engine needs: creating the cache, reading keys, and changing keys in optimistic
 * transactions. Keys get the region's prefix here, and large values are split and rejoined (see `values.ts`).
 */
import { storeError } from '../shared/failure.js'
import { byte, byteArray, hashCode, int, long, type MessageParts, short, string, withLength } from './binary.js'
import { type IgniteConnection, isConflict } from './connection.js'
import type { IgniteLocation } from './location.js'
import { joinPieces, type ReadValues, splitLargeValues, type ValueChanges } from './values.js'

const OPERATIONS = {
  getAll: 1003,
  putAll: 1004,
  removeKeys: 1018,
  getOrCreate: 1054,
  getConfiguration: 1055,
  begin: 4000,
  end: 4001,
}
// Protocol codes: the properties of a cache, their values, the modes of a transaction, and a request flag.
const PROPERTIES = { name: 0, mode: 1, atomicity: 2, synchronization: 4, readFromBackup: 6 }
const REPLICATED = 1
const TRANSACTIONAL = 0
const FULL_SYNC = 0
const OPTIMISTIC = 0
const SERIALIZABLE = 2
const IN_TRANSACTION = 2
/**
 * A cache configuration has four strings between the two modes that `prepare` checks. These are the numbers of bytes to
 * skip before each string.
 */
const CONFIGURATION_GAPS = [9, 2, 16, 63]
/** Attempts of a transaction that conflicts with other transactions. They follow each other without a delay. */
const MAX_ATTEMPTS = 8

export type IgniteTransaction<T> = (read: ReadValues, changes: ValueChanges) => Promise<T>

export class IgniteCache {
  readonly #location: IgniteLocation
  readonly #id: Buffer
  readonly #timeoutMs: number
  /** The last queued transaction of each connection. They run in turn, because a node limits open transactions. */
  readonly #lastTransactions = new WeakMap<IgniteConnection, Promise<unknown>>()

  constructor(location: IgniteLocation, timeoutMs: number) {
    this.#location = location
    this.#id = int(hashCode(location.cache) || 1)
    this.#timeoutMs = Math.min(Math.ceil(timeoutMs), 2 ** 31 - 1)
  }

  /** Creates the cache if it is missing. @throws STORE_FAILED if an existing cache could lose confirmed writes */
  async prepare(connection: IgniteConnection): Promise<void> {
    const { cache } = this.#location
    const properties = [
      [short(PROPERTIES.name), ...string(cache)],
      [short(PROPERTIES.mode), int(REPLICATED)],
      [short(PROPERTIES.atomicity), int(TRANSACTIONAL)],
      [short(PROPERTIES.synchronization), int(FULL_SYNC)],
      [short(PROPERTIES.readFromBackup), byte(0)],
    ]
    await connection.request(OPERATIONS.getOrCreate, withLength([short(properties.length), ...properties.flat()]))
    const response = await connection.request(OPERATIONS.getConfiguration, [this.#id, byte(0)])
    // The configuration starts with its length, followed by the atomicity mode.
    const atomicity = response.raw(8).readInt32LE(4)
    for (const gap of CONFIGURATION_GAPS) {
      response.raw(gap)
      response.object()
    }
    if (atomicity !== TRANSACTIONAL || response.integer(4) !== FULL_SYNC)
      throw storeError(
        connection.name,
        `the cache ${cache} needs atomicityMode TRANSACTIONAL and writeSynchronizationMode FULL_SYNC`,
      )
  }

  async read(
    connection: IgniteConnection,
    keys: readonly string[],
    flags: MessageParts = [byte(0)],
  ): ReturnType<ReadValues> {
    if (keys.length === 0) return []
    const response = await this.#requestWithKeys(
      connection,
      OPERATIONS.getAll,
      flags,
      keys.map((key) => [key, undefined]),
    )
    const found = new Map<string, Buffer>()
    for (let count = response.integer(4); count > 0; count--) found.set(`${response.object()}`, response.object())
    const read: ReadValues = (pieceKeys) => this.read(connection, pieceKeys, flags)
    const values: (Buffer | undefined)[] = []
    for (const key of keys) values.push(await joinPieces(read, key, found.get(this.#location.prefix + key)))
    return values
  }

  #requestWithKeys(
    connection: IgniteConnection,
    operation: number,
    flags: MessageParts,
    entries: readonly (readonly [string, Uint8Array | undefined])[],
  ) {
    const parts = entries.flatMap(([key, value]) => [
      ...string(this.#location.prefix + key),
      ...(value ? byteArray(value) : []),
    ])
    return connection.request(operation, [this.#id, ...flags, int(entries.length), ...parts])
  }

  /**
   * Runs a transaction that commits only if the keys it has read are unchanged, and retries after a conflict. It holds
   * no locks, so a paused process cannot block the others.
   */
  transact<T>(connection: IgniteConnection, transaction: IgniteTransaction<T>): Promise<T> {
    const runWithRetries = async () => {
      for (let attempt = 1; ; attempt++)
        try {
          return await this.#attempt(connection, transaction)
        } catch (error) {
          if (isConflict(error) && attempt < MAX_ATTEMPTS) continue
          connection.abort()
          throw error
        }
    }
    const result = this.#lastTransactions.get(connection)?.then(runWithRetries, runWithRetries) ?? runWithRetries()
    this.#lastTransactions.set(connection, result)
    return result
  }

  async #attempt<T>(connection: IgniteConnection, transaction: IgniteTransaction<T>): Promise<T> {
    const settings = [byte(OPTIMISTIC), byte(SERIALIZABLE), long(this.#timeoutMs), ...string('sojourn')]
    const transactionId = (await connection.request(OPERATIONS.begin, settings)).raw(4)
    const flags = [byte(IN_TRANSACTION), transactionId]
    const changes: ValueChanges = new Map()
    const result = await transaction((keys) => this.read(connection, keys, flags), changes)
    splitLargeValues(changes)
    const puts = [...changes].filter(([, value]) => value !== undefined)
    const removals = [...changes].filter(([, value]) => value === undefined)
    if (puts.length > 0) await this.#requestWithKeys(connection, OPERATIONS.putAll, flags, puts)
    if (removals.length > 0) await this.#requestWithKeys(connection, OPERATIONS.removeKeys, flags, removals)
    // The byte 1 means commit.
    await connection.request(OPERATIONS.end, [transactionId, byte(1)])
    return result
  }
}
