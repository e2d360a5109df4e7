/** Calls an app's previous store for `adoptFrom` and `syncWith`, within a time limit, and counts the failures. */
import { types } from 'node:util'
import {
  type AnyData,
  type Clock,
  type Data,
  deferred,
  refuseOption,
  type SessionApi,
  SojournError,
  warnOnce,
} from '@sojourn/core/internal'
import { bareCookieOf, type EntryTag, tagFor } from './sync-markers.js'
import {
  describeTypedValue,
  foreignTypeOf,
  nonJsonTypeOf,
  type TypedValue,
  typedValuesIn,
  withTypesRestored,
} from './typed-values.js'

/**
 * True for a native promise, and for one of the library that has replaced the global `Promise`. `isThenable` would
 * also accept a query builder that a store returns by accident, whose `then` runs the query a second time.
 */
const isRealPromise = (value: unknown): value is Promise<unknown> =>
  // biome-ignore lint/plugin: the value is the app's
  types.isPromise(value) || value instanceof Promise

/** Any store for express-session, @fastify/session or koa-session. Only `get` is called, and `clear` by `store.clear()`. */
export interface LegacyStore {
  /** Delivers the session by callback or as a promise. */
  get(sid: string, callback: (error: unknown, session?: object | null) => void): unknown
}

type Done = (error?: unknown, result?: AnyData) => void

/** Any store for express-session. */
export interface SyncedStore {
  get(sid: string, callback: Done): unknown
  set(sid: string, session: AnyData, callback: Done): unknown
  destroy(sid: string, callback: Done): unknown
  touch?(sid: string, session: AnyData, callback: Done): unknown
  clear?(callback: Done): unknown
}

/** The members that tell where a store keeps its sessions: those of connect-redis, connect-pg-simple and connect-mongo. */
interface StoreNames {
  readonly prefix?: unknown
  quotedTable?(): unknown
  readonly options?: { readonly collectionName?: unknown }
}

/** The most fields that a warning names. */
const MAX_NAMED_FIELDS = 10

const ADVICE = {
  adoptFrom: 'If you have switched it off, remove it from the options',
  syncWith: 'Both stores must be up until you remove syncWith',
}

export class PreviousStore {
  readonly #option: keyof typeof ADVICE
  readonly #store: Partial<SyncedStore> & StoreNames
  readonly #clock: Clock
  readonly #timeoutMs: number
  readonly #counts: { failed: number }
  #isAnnounced = false

  constructor(
    option: keyof typeof ADVICE,
    store: LegacyStore,
    clock: Clock,
    timeoutMs: number,
    counts: { failed: number },
  ) {
    this.#option = option
    this.#store = store
    this.#clock = clock
    this.#timeoutMs = timeoutMs
    this.#counts = counts
  }

  /** The store's prefix, table or collection, if it shows one. */
  get name(): string | undefined {
    const name = this.#store.prefix ?? this.#store.quotedTable?.() ?? this.#store.options?.collectionName
    return typeof name === 'string' ? name : undefined
  }

  /** Tells a region once that the app is moving, because its warnings depend on that. A client has no such method. */
  announceTo(sessions: SessionApi & { onMigration?(syncsWithRedis: boolean): Promise<void> }): void {
    if (this.#isAnnounced) return
    this.#isAnnounced = true
    const isRedis = 'client' in this.#store && 'prefix' in this.#store
    // If the storage fails, the app's own calls report it.
    sessions.onMigration?.(this.#option === 'syncWith' && isRedis).catch(() => {})
  }

  /**
   * Reads an entry, and warns if it has values whose type the app will not get.
   * @param isJson true for `SojournStore`, where that includes dates and bytes
   */
  async get(
    sid: string,
    isJson = true,
  ): Promise<{ readonly stored: object | undefined; readonly typedValues: TypedValue[] }> {
    const stored = (await this.#call('get', sid)) || undefined
    const typedValues = stored ? typedValuesIn(stored, isJson ? nonJsonTypeOf : foreignTypeOf) : []
    // `lastModified` is a field of connect-mongo.
    const ofApp = typedValues.filter(({ pointer }) => pointer !== '/lastModified')
    const fields = [...new Set(ofApp.map(describeTypedValue))].slice(0, MAX_NAMED_FIELDS)
    if (fields.length > 0)
      warnOnce(
        'SOJOURN_TYPE_CHANGED',
        `the store in ${this.#option} has values that Sojourn returns in their JSON form, so queries with them may find nothing: ${fields.join(', ')}. Convert them where you read them, as in new ObjectId(req.session.userId)`,
      )
    return { stored, typedValues }
  }

  async set(sid: string, data: Data, tag: EntryTag, typedValues: readonly TypedValue[]): Promise<void> {
    await this.#call('set', sid, toEntry(data, tag, typedValues, this.#clock.now()))
  }

  async touch(sid: string, data: Data, typedValues: readonly TypedValue[]): Promise<void> {
    if (this.#store.touch) await this.#call('touch', sid, toEntry(data, 'save', typedValues, this.#clock.now()))
  }

  async destroy(sid: string): Promise<void> {
    await this.#call('destroy', sid)
  }

  /** Deletes all entries. @throws INVALID_OPTION if the store has no such method */
  async clear(): Promise<void> {
    if (!this.#store.clear)
      refuseOption(
        this.#option,
        'its store has no method `clear`, so the sessions that only it has stay valid. Delete them there, and then call endAll of the region',
      )
    await this.#call('clear')
  }

  /** Counts an entry that is damaged, or that Sojourn cannot store. Its request goes on without it. */
  skip(error: unknown): undefined {
    this.#counts.failed++
    warnOnce(
      'SOJOURN_NOT_ADOPTED',
      `a session of ${this.#option} could not be taken over (${reasonOf(error)}), and its request went on without it, so its user must log in again. If it is too large, raise limits.maxSessionBytes. \`failed\` counts these`,
    )
  }

  /**
   * Calls a method as express-session does, with a callback. `adoptFrom` also accepts a promised result, as koa-session
   * does, and skips invalid JSON. `syncWith` does neither, because there, a missing entry logs its user out.
   * @throws UNAVAILABLE
   */
  async #call(method: keyof SyncedStore, ...args: unknown[]): Promise<AnyData> {
    const isAdopting = this.#option === 'adoptFrom'
    const { promise, resolve, reject } = deferred<unknown>()
    let onTimeout = () => reject(new SojournError('TIMEOUT', `no answer within ${this.#timeoutMs} ms`))
    const timer = this.#clock.after(this.#timeoutMs, () => onTimeout())
    timer.hold()
    const onPromised = (result: unknown) => {
      // An async `get` that takes a callback may resolve to undefined, and call back later.
      if (result === undefined && this.#store.get!.length !== 1) onTimeout = () => resolve(undefined)
      else resolve(result)
    }
    try {
      const done: Done = (error, result) => (error ? reject(error) : resolve(result))
      const returned: unknown = Reflect.apply(this.#store[method]!, this.#store, [...args, done])
      if (isRealPromise(returned)) returned.then(isAdopting ? onPromised : undefined, reject)
      return await promise
    } catch (cause) {
      const reason = reasonOf(cause)
      // File-based stores report a missing session as ENOENT. From `connect`, that code means that the server's Unix
      // socket is missing, which is a real failure.
      if (reason === 'ENOENT' && (cause as NodeJS.ErrnoException).syscall !== 'connect' && method !== 'set')
        return undefined
      if (reason === 'SyntaxError' && isAdopting) return this.skip(cause)
      this.#counts.failed++
      const message = `${this.#option}: \`${method}\` of the previous store has failed (${reason}). ${ADVICE[this.#option]}`
      throw new SojournError('UNAVAILABLE', message, { cause })
    } finally {
      timer.cancel()
    }
  }
}

/** Returns an error's code or name, but not its message, which may quote session data. */
const reasonOf = (error: unknown): unknown => {
  const { code, name } = Object(error) as { readonly code?: unknown; readonly name?: unknown }
  return code ?? name
}

/** Builds the session that express-session would pass. Stores take its lifetime from `expires` or from `maxAge`. */
const toEntry = (data: Data, tag: EntryTag, typedValues: readonly TypedValue[], now: number): object => {
  const attributes = bareCookieOf(data)
  const { originalMaxAge = null, expires: fixedEnd } = attributes
  const end = typeof originalMaxAge === 'number' ? now + originalMaxAge : (fixedEnd as string | Date | undefined)
  const expires = end ? new Date(end) : null
  const cookie = { ...attributes, originalMaxAge, expires, ...tagFor(data, tag) }
  Object.defineProperty(cookie, 'maxAge', { value: expires && expires.getTime() - now })
  return { ...withTypesRestored(data, typedValues), cookie }
}
