/**
 * A key-value store on top of sessions, behind the adapters for unstorage and Better Auth. Those libraries choose their
 * own keys, and may set a key again after deleting it, which a session id does not allow (see `value-sessions.ts`).
 */
import { type Data, isPlainObject, SojournError, warnOnce } from '@sojourn/core/internal'
import { type KeyValueOptions, readKeyValueOptions } from '../options.js'
import { SessionsSource } from '../store/opening.js'
import { ignoring } from '../store/store-calls.js'
import { currentTime, lifetimeFor, type ValueSession, type ValueSessionData, ValueSessions } from './value-sessions.js'

const MAX_LISTED_KEYS = 10_000
/** How often a counter's session can be ended within one time window before `increment` fails. */
const MAX_COUNTER_RESTARTS = 32

/** A map of numbers that a key can have instead of a value, such as the expiry time of each of a user's logins. */
export type Entries = ReadonlyMap<string, number>

/** Converts a value to session data. A JSON object becomes fields, so that changes in different regions merge. */
const encodeValue = (text: string): ValueSessionData => {
  try {
    const fields: unknown = JSON.parse(text)
    // Fields cannot contain half of a surrogate pair, which JSON escapes.
    if (isPlainObject(fields) && !/\\ud[89a-f]/i.test(text)) return { fields: fields as Data }
  } catch {}
  return { text }
}

const decodeValue = ({ data }: ValueSession): string | null =>
  data.fields ? JSON.stringify(data.fields) : (data.text ?? null)

/**
 * Stores each key's value in a session. Concurrent writers that find no value each create such a session. The newest
 * one has the value, and each write ends the others, so that an older value never reappears.
 */
export class KeyValues {
  readonly #settings
  readonly source: SessionsSource

  /**
   * @param defaultBase the namespace of all keys, unless the option `base` names one
   * @throws INVALID_OPTION
   */
  constructor(options: KeyValueOptions, defaultBase: string) {
    const settings = readKeyValueOptions(options)
    this.#settings = { ...settings, base: settings.base ?? defaultBase }
    this.source = SessionsSource.of(this.#settings.sessions)
  }

  /** Returns the subject (usually a user's id) under which a key's sessions are listed: the key in its namespace. */
  #subjectOf(key: string): string {
    return `${this.#settings.base}:${key}`
  }

  async #sessionsOf(key: string): Promise<ValueSessions> {
    return new ValueSessions(await this.source.get(), this.#subjectOf(key))
  }

  /** Returns a key's value, or null. A read renews a value that has no time to live. */
  async get(key: string): Promise<string | null> {
    const valueSessions = await this.#sessionsOf(key)
    const { values, isDeleted } = await valueSessions.read()
    const newest = values.at(-1)
    if (newest === undefined || isDeleted) return null
    if (!newest.data.isTimed) await valueSessions.sessions.touch(newest.id)
    return decodeValue(newest)
  }

  /**
   * Replaces a key's whole value. Only concurrent writes in different regions merge by field.
   *
   * It writes nothing, and reports no error, while the key rejects new values after a {@link delete}, or if a
   * concurrent call deletes the value. So a slow request cannot undo a logout.
   * @param ttl in seconds
   */
  async set(key: string, value: string, ttl = this.#settings.ttl): Promise<void> {
    const valueSessions = await this.#sessionsOf(key)
    const { values, isDeleted } = await valueSessions.read()
    if (isDeleted) return
    const keyField = this.#settings.listed && { key: this.#subjectOf(key) }
    const data: ValueSessionData = { ...encodeValue(value), ...keyField, ...(ttl !== undefined && { isTimed: true }) }
    const newest = values.at(-1)
    if (newest && (await valueSessions.replace(newest, data, ttl))) return valueSessions.end(values.slice(0, -1))
    await valueSessions.create(data, ttl)
    await valueSessions.end(values)
    await valueSessions.endSuperseded()
  }

  /**
   * Deletes a key's value.
   * @param deletedFor how long the key rejects new values, in milliseconds. `Infinity` is for a key that is never used
   * again: it rejects values for as long as one can live, even if none has reached this region yet
   */
  async delete(key: string, deletedFor = this.#settings.deletedFor): Promise<void> {
    const valueSessions = await this.#sessionsOf(key)
    const { values } = await valueSessions.read()
    await valueSessions.end(values)
    const isFinal = deletedFor === Number.POSITIVE_INFINITY
    if (!isFinal && (deletedFor === 0 || values.length === 0)) return
    const { sessions } = valueSessions
    const durationMs = isFinal ? sessions.lifetimes().maxLifetimeMs : deletedFor
    await valueSessions.create({ deletedUntil: currentTime(sessions) + durationMs }, durationMs / 1_000)
    await valueSessions.endSuperseded()
  }

  /** Returns true while a deleted key rejects new values. */
  async isDeleted(key: string): Promise<boolean> {
    return (await (await this.#sessionsOf(key)).read()).isDeleted
  }

  /**
   * Returns a value and deletes it. Of several concurrent callers in one region, only one gets it. Callers in different
   * regions can each get it, until the deletion has been replicated.
   */
  async take(key: string): Promise<string | null> {
    const valueSessions = await this.#sessionsOf(key)
    const { values, isDeleted } = await valueSessions.read()
    const newest = values.at(-1)
    if (newest === undefined || isDeleted) return null
    await valueSessions.end(values.slice(0, -1))
    return (await valueSessions.sessions.end(newest.id)) ? decodeValue(newest) : null
  }

  /** Reads a key that has entries instead of a value. If a name was added twice, the larger number wins. */
  async entries(key: string): Promise<Entries> {
    const entries = new Map<string, number>()
    for (const { data } of (await (await this.#sessionsOf(key)).read()).values)
      for (const [name, number] of Object.entries(data.fields ?? {}) as [string, number][])
        entries.set(name, Math.max(number, entries.get(name) ?? number))
    return entries
  }

  /**
   * Adds entries, or raises their numbers. They are stored in a new session, so that no concurrent write in any region
   * can drop them or shorten their lifetime.
   * @param ttl in seconds
   */
  async addEntries(key: string, added: Entries, ttl = this.#settings.ttl): Promise<void> {
    if (added.size === 0) return
    await (await this.#sessionsOf(key)).create({ fields: Object.fromEntries(added) }, ttl)
  }

  /** Removes the entries for which `isRemoved` returns true. */
  async removeEntries(key: string, isRemoved: (name: string, number: number) => boolean): Promise<void> {
    const valueSessions = await this.#sessionsOf(key)
    for (const session of (await valueSessions.read()).values) {
      const entries = Object.entries(session.data.fields ?? {}) as [string, number][]
      const remaining = entries.filter((entry) => !isRemoved(...entry))
      if (remaining.length === 0) await valueSessions.end([session])
      else if (remaining.length < entries.length) await valueSessions.keepFields(session, Object.fromEntries(remaining))
    }
  }

  /**
   * Increments a counter for the current time window, and returns it. The increments of all regions add up.
   * @param ttl the length of the window, in seconds
   */
  async increment(key: string, ttl: number): Promise<number> {
    const sessions = await this.source.get()
    const windowId = `${this.#subjectOf(key)}:${Math.floor(currentTime(sessions) / (ttl * 1_000))}`
    const incrementCount = (id: string) =>
      sessions.increment<{ count: number }>(id, '/count', 1, { touch: false }).catch(ignoring('SESSION_NOT_FOUND'))
    const create = (id: string) =>
      sessions.create({}, { id, idleTimeout: lifetimeFor(sessions, ttl) }).catch(ignoring('SESSION_EXISTS'))
    // An ended id cannot be used again, so after `endAll` the window starts over under the next one.
    for (let restarts = 0; restarts <= MAX_COUNTER_RESTARTS; restarts++) {
      const id = restarts === 0 ? windowId : `${windowId}#${restarts}`
      const counter = (await incrementCount(id)) ?? (await create(id).then(() => incrementCount(id)))
      if (counter) return counter.data.count
    }
    throw new SojournError('OVERLOADED', `a counter was ended over ${MAX_COUNTER_RESTARTS} times within its ttl`)
  }

  /** Lists keys by prefix. @throws INVALID_OPTION if key names are not stored, OVERLOADED if there are over 10,000 */
  async keys(prefix = ''): Promise<string[]> {
    if (!this.#settings.listed)
      throw new SojournError('INVALID_OPTION', 'listed: names of keys are not stored; set it to list them')
    const keys = new Set<string>()
    for await (const { data } of (await this.source.get()).sessions()) {
      const { key } = data as ValueSessionData
      if (key?.startsWith(this.#subjectOf(prefix))) keys.add(key.slice(this.#subjectOf('').length))
      if (keys.size > MAX_LISTED_KEYS)
        throw new SojournError('OVERLOADED', `there are more than ${MAX_LISTED_KEYS} keys; list those of a longer base`)
    }
    return [...keys]
  }
}

/** Tells a user of unstorage that a value will expire, although nobody has asked for that. */
export const warnOfUntimedValue = (): void =>
  warnOnce(
    'SOJOURN_VALUE_EXPIRES',
    'sojournDriver got a value without a ttl. Unlike in other drivers, it expires when it is unused for session.idleTimeout, and after session.maxLifetime at the latest. Keep lasting data, such as the users and accounts of Auth.js, in a database, and give other values a ttl',
  )
