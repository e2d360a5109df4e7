/**
 * A key-value store on top of sessions, behind the adapters for unstorage and Better Auth. It applies their options,
 * and turns times to live into the lifetimes of sessions. `key-sessions.ts` says how a key finds its sessions.
 */
import {
  awaitOwnWrite,
  isSojournError,
  KEY_EXPIRY_FIELD,
  longestLifetimeMs,
  refuseOption,
  SojournError,
  type StoredSession,
  unitWarning,
} from '@sojourn/core/internal'
import { type KeyValueOptions, readKeyValueOptions } from '../options.js'
import { SessionsSource } from '../source/opening.js'
import { mayHavePeers, type Sessions } from '../source/store-calls.js'
import { type Entries, ExpiryList, type IsRemoved } from './expiry-list.js'
import { currentTime, MAX_PARALLEL_CALLS, SessionsOfKey } from './key-sessions.js'
import { type KeyContent, KeyValue, type OnMiss } from './key-value.js'
import { asFields, asText, decodeValue, type ValueSession, type ValueSessionData } from './stored-value.js'

const MAX_LISTED_KEYS = 10_000

/**
 * Returns the life of a value in milliseconds.
 * @param ttl in seconds. Without one, the value expires like an unused session
 * @throws INVALID_OPTION if no session can last that long
 */
const lifeMsOf = (sessions: Sessions, ttl: number | undefined): number => {
  const lifetimes = sessions.lifetimes()
  if (ttl === undefined) return Math.min(lifetimes.idleTimeoutMs, lifetimes.maxLifetimeMs)
  if (!(ttl > 0)) refuseOption('ttl', `is ${ttl}. Give a positive number of seconds`)
  const askedMs = Math.ceil(ttl * 1_000)
  const longestMs = longestLifetimeMs(lifetimes)
  if (askedMs <= longestMs) return askedMs
  return refuseOption(
    'ttl',
    `is ${ttl} seconds, and no value lasts longer than ${longestMs / 1_000}. Give less, set a longer session.maxLifetime in the region, or keep the value in your database`,
  )
}

/** The keys of one adapter. */
export class KeyValues {
  readonly #settings
  readonly source: SessionsSource

  /**
   * @param defaultBase the namespace of all keys, unless the option `base` names one
   * @throws INVALID_OPTION
   */
  constructor(options: KeyValueOptions, defaultBase: string) {
    const settings = readKeyValueOptions(options)
    // `ttl` is in seconds, which invites that unit here, too.
    const unitMistake = unitWarning('deletedFor', options.deletedFor)
    if (unitMistake) throw new SojournError('INVALID_OPTION', unitMistake)
    this.#settings = { ...settings, base: settings.base ?? defaultBase }
    this.source = SessionsSource.of(this.#settings.sessions)
  }

  /** True if the option `deletedFor` is set. */
  get guardsDeletions(): boolean {
    return this.#settings.deletedFor > 0
  }

  /** Returns the longest time to live that a value can have, in seconds. */
  async longestTtl(): Promise<number> {
    return Math.floor(longestLifetimeMs((await this.source.get()).lifetimes()) / 1_000)
  }

  /** Returns the key in its namespace. */
  #nameOf(key: string): string {
    return `${this.#settings.base}:${key}`
  }

  #valueOf(sessions: Sessions, key: string, atomic?: readonly string[]): KeyValue {
    return new KeyValue(new SessionsOfKey(sessions, this.#nameOf(key)), atomic)
  }

  /** Returns a key's value, or null. A read renews a value that has no time to live. */
  async get(key: string, onMiss: OnMiss = 'accept'): Promise<string | null> {
    return (await this.getContent(key, onMiss)).text
  }

  /** Like {@link get}, but also returns the fields of an object, which saves parsing it. */
  async getContent(key: string, onMiss: OnMiss): Promise<KeyContent> {
    return this.#valueOf(await this.source.get(), key).use(onMiss)
  }

  /** Stores a value as {@link store} does, and waits for the linked regions. */
  async set(key: string, value: string, ttl?: number, atomic?: readonly string[]): Promise<void> {
    await this.awaitLinks(await this.store(key, value, ttl, atomic))
  }

  /** Waits until the linked regions have the result of {@link store}. */
  async awaitLinks(written: ValueSession | undefined): Promise<void> {
    const sessions = await this.source.get()
    if (written && mayHavePeers(sessions)) await awaitOwnWrite(sessions, written)
  }

  /**
   * Replaces a key's whole value in this region. Only concurrent writes in different regions merge by field.
   *
   * It writes nothing, and reports no error, while the key rejects new values after a {@link delete}, or if a
   * concurrent call deletes the value. So a slow request cannot undo a logout.
   * @param ttl in seconds. 0 means none
   * @param atomic JSON pointers of objects in the value that do not merge by field. `''` is the whole value
   * @returns the session that has changed, if any
   */
  async store(key: string, value: string, ttl = this.#settings.ttl, atomic?: readonly string[]) {
    const sessions = await this.source.get()
    const lifeMs = lifeMsOf(sessions, ttl || undefined)
    const labels = {
      ...(this.#settings.listed && { key: this.#nameOf(key) }),
      base: this.#settings.base,
      isTimed: Boolean(ttl),
      [KEY_EXPIRY_FIELD]: ttl ? currentTime(sessions) + lifeMs : null,
    }
    const write = (data: ValueSessionData) => this.#valueOf(sessions, key, atomic).set({ ...data, ...labels }, lifeMs)
    const fields = atomic?.includes('') ? undefined : asFields(value)
    if (fields === undefined) return write(asText(value))
    return write(fields).catch((error: unknown) => {
      // Sessions refuse some JSON, such as very deep objects and reserved or long keys.
      if (!isSojournError(error, 'INVALID_DATA') && !isSojournError(error, 'SESSION_TOO_LARGE')) throw error
      return write(asText(value))
    })
  }

  /**
   * Deletes a key's value, even if it has not reached this region yet.
   * @param deletedFor how long the key rejects new values, in milliseconds, and at most for `session.maxLifetime`
   */
  async delete(key: string, deletedFor = this.#settings.deletedFor): Promise<void> {
    const sessions = await this.source.get()
    const deletedForMs = Math.min(deletedFor, sessions.lifetimes().maxLifetimeMs)
    return this.#valueOf(sessions, key).delete(deletedForMs, lifeMsOf(sessions, this.#settings.ttl))
  }

  /** Returns true while a deleted key rejects new values. */
  async isDeleted(key: string): Promise<boolean> {
    return (await this.#valueOf(await this.source.get(), key).find()).isDeleted
  }

  /**
   * Returns a value and deletes it. Of several concurrent callers in one region, only one gets it. Callers in different
   * regions can each get it, until the deletion has been replicated.
   */
  async take(key: string, onMiss: OnMiss = 'accept'): Promise<string | null> {
    return this.#valueOf(await this.source.get(), key).take(onMiss)
  }

  /** Reads a key that has a list instead of a value. */
  async list(key: string): Promise<ExpiryList> {
    const sessionsOfKey = new SessionsOfKey(await this.source.get(), this.#nameOf(key))
    return new ExpiryList(sessionsOfKey, await sessionsOfKey.list())
  }

  /** Returns the entries of a list that have not expired. */
  async entries(key: string): Promise<Entries> {
    return (await this.list(key)).entries
  }

  async removeEntries(key: string, isRemoved: IsRemoved): Promise<void> {
    await (await this.list(key)).change(new Map(), isRemoved)
  }

  /**
   * Adds to a key's value, and returns the result. The increments of all regions add up.
   * @param ttl in seconds. It counts only if the key has no value yet
   */
  async increment(key: string, ttl: number, by = 1): Promise<number> {
    const sessions = await this.source.get()
    return this.#valueOf(sessions, key).increment(lifeMsOf(sessions, ttl), by)
  }

  /** Deletes all values that this region has. It reads every session, and needs no names of keys. */
  async clear(): Promise<void> {
    const sessions = await this.source.get()
    const found: StoredSession[] = []
    const remove = ({ handle, data }: StoredSession) => {
      // Only a key's name lets it reject new values, with `deletedFor`.
      const { key } = data as ValueSessionData
      return key === undefined ? sessions.endHandle(handle) : this.delete(key.slice(this.#nameOf('').length))
    }
    const removeFound = () => Promise.all(found.splice(0).map(remove))
    for await (const session of sessions.sessions()) {
      const { base, key } = session.data as ValueSessionData
      const isOwn =
        base === undefined ? typeof key === 'string' && key.startsWith(this.#nameOf('')) : base === this.#settings.base
      if (isOwn && KEY_EXPIRY_FIELD in session.data) found.push(session)
      if (found.length === MAX_PARALLEL_CALLS) await removeFound()
    }
    await removeFound()
  }

  /** Lists keys by prefix. @throws INVALID_OPTION if key names are not stored, OVERLOADED if there are over 10,000 */
  async keys(prefix = ''): Promise<string[]> {
    if (!this.#settings.listed)
      throw new SojournError('INVALID_OPTION', 'listed: names of keys are not stored; set it to list them')
    const keys = new Set<string>()
    const sessions = await this.source.get()
    for await (const { data } of sessions.sessions()) {
      const { key } = data as ValueSessionData
      if (key?.startsWith(this.#nameOf(prefix)) && decodeValue(data, currentTime(sessions)) !== null)
        keys.add(key.slice(this.#nameOf('').length))
      if (keys.size > MAX_LISTED_KEYS)
        throw new SojournError('OVERLOADED', `there are more than ${MAX_LISTED_KEYS} keys; list those of a longer base`)
    }
    return [...keys]
  }
}

/** Refuses a value that its library expects to last, because it would be lost in silence. @throws INVALID_OPTION */
export const refuseUntimedValue = (adapter: string): never =>
  refuseOption(
    'ttl',
    `a value has none, but every value in Sojourn expires. Keep lasting data, such as users, accounts and API keys, in a database. For other values, give ${adapter} the option ttl, in seconds`,
  )
