/** Reads and writes the entries of the express-session store in `syncWith`, each call within a time limit. */
import { types } from 'node:util'
import { type AnyData, type Clock, type Data, SojournError } from '@sojourn/core/internal'
import { bareCookieOf, type EntryTag, reasonOf, tagFor } from '@sojourn/middleware'
import type { SessionData } from 'express-session'
import { snapshotOf } from './snapshot.js'

type Done = (error?: unknown, result?: AnyData) => void

/** Any store for express-session. */
export interface SyncedStore {
  get(sid: string, callback: Done): unknown
  set(sid: string, session: AnyData, callback: Done): unknown
  destroy(sid: string, callback: Done): unknown
  touch?(sid: string, session: AnyData, callback: Done): unknown
  clear?(callback: Done): unknown
}

export class PreviousStore {
  /** The store's prefix or table, if it shows one. */
  readonly name: string | undefined
  readonly #store: SyncedStore
  readonly #clock: Clock
  readonly #timeoutMs: number
  readonly #onFailure: () => void

  constructor(store: SyncedStore, clock: Clock, timeoutMs: number, onFailure: () => void) {
    this.name = nameOf(store)
    this.#store = store
    this.#clock = clock
    this.#timeoutMs = timeoutMs
    this.#onFailure = onFailure
  }

  /** Returns an entry in the form of stored data. Only an answer counts as "none", because that ends the session. */
  async get(sid: string): Promise<Data | undefined> {
    const entry = await this.#call('get', sid)
    return entry ? snapshotOf(entry as SessionData).data : undefined
  }

  async set(sid: string, data: Data, tag: EntryTag): Promise<void> {
    await this.#call('set', sid, toEntry(data, tag, this.#clock.now()))
  }

  async touch(sid: string, data: Data): Promise<void> {
    if (this.#store.touch) await this.#call('touch', sid, toEntry(data, 'save', this.#clock.now()))
  }

  async destroy(sid: string): Promise<void> {
    await this.#call('destroy', sid)
  }

  /** Deletes all entries. Returns false if the store has no such method. */
  async clear(): Promise<boolean> {
    if (this.#store.clear) await this.#call('clear')
    return this.#store.clear !== undefined
  }

  /** Calls a method as express-session does, with a callback. @throws UNAVAILABLE */
  async #call(method: keyof SyncedStore, ...args: unknown[]): Promise<unknown> {
    let cancelTimer = () => {}
    try {
      return await new Promise((resolve, reject) => {
        const timer = this.#clock.after(this.#timeoutMs, () =>
          reject(new SojournError('TIMEOUT', `no answer within the adoptTimeout of ${this.#timeoutMs} ms`)),
        )
        timer.hold()
        cancelTimer = () => timer.cancel()
        const done: Done = (error, result) => (error ? reject(error) : resolve(result))
        const returned: unknown = Reflect.apply(this.#store[method]!, this.#store, [...args, done])
        if (types.isPromise(returned)) returned.catch(reject)
      })
    } catch (cause) {
      // File-based stores report a missing session as ENOENT. A driver says the same of a server's missing socket.
      const isMissing = reasonOf(cause) === 'ENOENT' && (cause as NodeJS.ErrnoException).syscall !== 'connect'
      if (isMissing && method !== 'set') return undefined
      this.#onFailure()
      const message = `syncWith: \`${method}\` of the previous store has failed (${reasonOf(cause)}). Both stores must be up until you remove syncWith`
      throw new SojournError('UNAVAILABLE', message, { cause })
    } finally {
      cancelTimer()
    }
  }
}

/** Returns the prefix of a store such as connect-redis, or the table of connect-pg-simple. */
const nameOf = (store: SyncedStore & { readonly prefix?: unknown; quotedTable?(): unknown }): string | undefined => {
  const name = store.prefix ?? store.quotedTable?.()
  return typeof name === 'string' ? name : undefined
}

/** Copies stored data for a store, which may change its argument. Bytes become the `Buffer` that the app has set. */
const copyForStore = (value: unknown): unknown => {
  if (typeof value !== 'object' || value === null) return value
  if (types.isUint8Array(value)) return Buffer.from(value)
  if (types.isDate(value)) return new Date(value)
  if (Array.isArray(value)) return value.map(copyForStore)
  return Object.fromEntries(Object.entries(value).map(([key, field]) => [key, copyForStore(field)]))
}

/** Builds the session that express-session would pass. Stores take its lifetime from `expires` or from `maxAge`. */
const toEntry = (data: Data, tag: EntryTag, now: number): object => {
  const attributes = bareCookieOf(data)
  const { originalMaxAge = null, expires: fixedEnd } = attributes
  const end = typeof originalMaxAge === 'number' ? now + originalMaxAge : (fixedEnd as string | Date | undefined)
  const expires = end ? new Date(end) : null
  const cookie = { ...attributes, originalMaxAge, expires, ...tagFor(data, tag) }
  Object.defineProperty(cookie, 'maxAge', { value: expires && expires.getTime() - now })
  return { ...(copyForStore(data) as object), cookie }
}
