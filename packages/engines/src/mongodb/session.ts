/**
 * Wraps the MongoDB driver for the engine. Reads go to the primary, writes wait until a majority has them on disk, and
 * driver errors become STORE_FAILED, marked as transient if a retry can succeed.
 */
import { type Clock, isSojournError, type SojournError } from '@sojourn/core/internal'
import { sharedLookup } from '@sojourn/net'
import type { Collection, Db, MongoBulkWriteError, MongoClient } from 'mongodb'
import { locationError } from '../shared/address.js'
import { TIMED_OUT, withTimeout } from '../shared/deadline.js'
import { codeOf, isTransientFailure, NETWORK_ERROR, storeError, throwMissingDriver } from '../shared/failure.js'
import type { DatabaseSession, DriverOptions } from '../shared/reconnecting-connection.js'
import type { MongoLocation } from './location.js'

export type MongoDriver = typeof MongoClient

/** Imports the optional driver. @throws INVALID_OPTION if it is not installed */
export const loadDriver = async (): Promise<MongoDriver> =>
  (await import('mongodb').catch(throwMissingDriver('mongodb', 'mongodb', '6, 7 or 8'))).MongoClient

type CollectionName = 'notes' | 'heartbeats' | 'logs' | 'rows' | 'pieces'

const DUPLICATE_KEY = 11_000
const WRONG_PASSWORD = 18
const MAX_CONNECTIONS = 8

/** Errors that mean the server is unreachable, is shutting down, or is no longer the primary. */
const TRANSIENT_CODES: readonly unknown[] = [
  6, 7, 43, 64, 89, 91, 133, 175, 189, 262, 9001, 10_107, 11_600, 11_602, 13_435, 13_436,
]
const TRANSIENT_NAMES = /Network|ServerSelection|Pool|Closed|NotConnected|ExpiredSession/
/** The label of a command that an overloaded server has rejected without running it. */
const RETRYABLE = 'RetryableError'

const ADVICE: Readonly<Record<string, string>> = {
  13: 'the user lacks a right. Grant the role readWrite on the database',
  [WRONG_PASSWORD]:
    'the password is wrong, or the user belongs to another database. Check the location, and its ?authSource=',
}

export class MongoSession implements DatabaseSession {
  isOpen = true
  readonly #client: MongoClient
  readonly #database: Db
  readonly #location: MongoLocation
  readonly #clock: Clock
  /** The timeout of a first attempt. It is shorter than the call's, to leave time for a retry. */
  readonly #attemptMs: number

  /** @throws INVALID_OPTION */
  constructor({ driver: Client, location, limits, clock }: DriverOptions<MongoDriver, MongoLocation>) {
    const { connectTimeoutMs, timeoutMs } = limits
    this.#clock = clock
    this.#attemptMs = Math.min(connectTimeoutMs, Math.ceil(timeoutMs / 2))
    this.#location = location
    try {
      this.#client = new Client(location.urlFor(location), {
        // The engine retries by itself, because it must know about every attempt.
        ...{ retryWrites: false, retryReads: false },
        ...{ connectTimeoutMS: connectTimeoutMs, socketTimeoutMS: timeoutMs },
        serverSelectionTimeoutMS: this.#attemptMs,
        lookup: sharedLookup,
        ...{ maxPoolSize: MAX_CONNECTIONS, promoteBuffers: true, readConcernLevel: 'local' },
      })
      this.#database = this.#client.db(location.database, {
        writeConcern: { w: 'majority', journal: true },
        readPreference: 'primary',
      })
    } catch (error) {
      throw locationError((error as Error).message.replace(/mongodb(\+srv)?:\/\/\S+/g, 'the address'))
    }
  }

  async connect(): Promise<this> {
    try {
      await this.#client.connect()
      return this
    } catch (error) {
      this.abort()
      throw this.#translateError(error)
    }
  }

  /**
   * Awaits a driver call, and converts its errors to STORE_FAILED. A first attempt times out early, because the driver
   * hangs forever if a socket closes just before it writes.
   */
  async awaitCall<T>(pending: Promise<T>, isRetry: boolean): Promise<T> {
    try {
      const result = await (isRetry ? pending : withTimeout(this.#clock, this.#attemptMs, pending))
      if (result === TIMED_OUT) throw storeError(this.#location.name, 'no answer', true)
      return result
    } catch (error) {
      // The driver keeps using the password that it was created with. A new client gets the current one.
      if ((error as MongoBulkWriteError).code === WRONG_PASSWORD) this.abort()
      const failure = this.#translateError(error)
      if (isTransientFailure(failure)) this.abort()
      throw failure
    }
  }

  #translateError(error: unknown): SojournError {
    if (isSojournError(error)) return error
    const { name, message, code, errorResponse, errorLabels } = error as MongoBulkWriteError
    // A bulk write wraps the connection's error in its own.
    const isConnectionLost =
      !this.isOpen || TRANSIENT_NAMES.test(`${name} ${errorResponse?.name}`) || NETWORK_ERROR.test(codeOf(error))
    const isTransient = isConnectionLost || TRANSIENT_CODES.includes(code) || errorLabels?.includes(RETRYABLE) === true
    return storeError(this.#location.name, message, isTransient, ADVICE[`${code}`])
  }

  collection<D extends { readonly _id: string }>(name: CollectionName): Collection<D> {
    // Without this check, the driver would silently reconnect.
    if (!this.isOpen) throw storeError(this.#location.name, 'the connection is closed', true)
    return this.#database.collection(this.#location.prefix + name)
  }

  /** Inserts the documents whose ids are unused, and returns the ids that already existed. */
  async insert<D extends { readonly _id: string }>(
    name: CollectionName,
    documents: readonly D[],
  ): Promise<Set<string>> {
    try {
      if (documents.length > 0) await this.collection(name).insertMany(documents, { ordered: false })
      return new Set()
    } catch (error) {
      const { code, writeErrors = [], result } = error as Partial<MongoBulkWriteError>
      if (code !== DUPLICATE_KEY) throw error
      const errors = [writeErrors].flat()
      const otherError = result?.getWriteConcernError() ?? errors.find((cause) => cause.code !== DUPLICATE_KEY)
      if (otherError) throw Object.assign(new Error(otherError.errmsg), { code: otherError.code })
      return new Set(errors.map(({ index }) => documents[index]!._id))
    }
  }

  /** Identifies the server process, so it changes with each restart and failover. Undefined if not reported. */
  async readStorageId(): Promise<string | undefined> {
    const { topologyVersion } = await this.#database.command({ isMaster: 1 })
    return topologyVersion && `${topologyVersion.processId} ${this.#location.database} ${this.#location.prefix}`
  }

  async end(): Promise<void> {
    this.isOpen = false
    await this.#client.close().catch(() => {})
  }

  abort(): void {
    if (this.isOpen) void this.end()
  }
}
