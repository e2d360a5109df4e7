/** Values by key, for frameworks that choose the keys, and that set a deleted key again. */
import { type Data, isPlainObject, isSojournError, SojournError } from '@sojourn/core/internal'
import { openOnce } from './opening.js'
import { type KeyValueOptions, readKeyValueOptions } from './options.js'
import { timeOf, type ValueSession, type ValueSessionData, ValueSessions } from './value-sessions.js'

const MAX_LISTED = 10_000

/** Numbers by name, such as the expiry of each of a user's logins. */
export type Entries = ReadonlyMap<string, number>

const heldIn = (text: string): ValueSessionData => {
  try {
    const fields: unknown = JSON.parse(text)
    if (isPlainObject(fields)) return { fields: fields as Data }
  } catch {}
  return { text }
}

const textOf = ({ data }: ValueSession): string | null =>
  data.fields ? JSON.stringify(data.fields) : (data.text ?? null)

/**
 * Writers that both find no value each create a session for it. The newest holds the value, and each write ends the
 * others, so that none of them comes back.
 */
export class KeyValues {
  readonly #settings
  readonly #open

  /**
   * @param base goes before each key, if the options give none
   * @throws INVALID_OPTION
   */
  constructor(options: KeyValueOptions, base: string) {
    const settings = readKeyValueOptions(options)
    this.#settings = { ...settings, base: settings.base ?? base }
    this.#open = openOnce(this.#settings.sessions)
  }

  #subjectOf(key: string): string {
    return `${this.#settings.base}:${key}`
  }

  async #holdersOf(key: string): Promise<ValueSessions> {
    return new ValueSessions(await this.#open(), this.#subjectOf(key))
  }

  async get(key: string): Promise<string | null> {
    const holders = await this.#holdersOf(key)
    const { values, isDeleted } = await holders.read()
    const found = values.at(-1)
    if (found === undefined || isDeleted) return null
    if (!found.data.isTimed) await holders.sessions.touch(found.id)
    return textOf(found)
  }

  /**
   * Replaces the whole value. Only other regions keep their concurrent changes to other fields.
   * @param ttl in seconds
   */
  async set(key: string, value: string, ttl = this.#settings.ttl): Promise<void> {
    const holders = await this.#holdersOf(key)
    const { values, isDeleted } = await holders.read()
    if (isDeleted) return
    const name = this.#settings.listed && { key: this.#subjectOf(key) }
    const next: ValueSessionData = { ...heldIn(value), ...name, ...(ttl !== undefined && { isTimed: true }) }
    const found = values.at(-1)
    if (found && (await holders.replace(found, next, ttl))) return holders.end(values.slice(0, -1))
    await holders.create(next, ttl)
    await holders.end(values)
    await holders.settle()
  }

  /** @param deletedFor how long the key refuses new values, in milliseconds */
  async delete(key: string, deletedFor = this.#settings.deletedFor): Promise<void> {
    const holders = await this.#holdersOf(key)
    const { values } = await holders.read()
    await holders.end(values)
    if (deletedFor === 0 || values.length === 0) return
    await holders.create({ deletedUntil: timeOf(holders.sessions) + deletedFor }, deletedFor / 1_000)
    await holders.settle()
  }

  /** True while a deleted key refuses new values. */
  async isDeleted(key: string): Promise<boolean> {
    return (await (await this.#holdersOf(key)).read()).isDeleted
  }

  /** Returns a value and deletes it. Of several callers, one gets it. */
  async take(key: string): Promise<string | null> {
    const holders = await this.#holdersOf(key)
    const { values, isDeleted } = await holders.read()
    const found = values.at(-1)
    if (found === undefined || isDeleted) return null
    await holders.end(values.slice(0, -1))
    return (await holders.sessions.end(found.id)) ? textOf(found) : null
  }

  /** Reads a key that holds entries instead of a value. If a name was added twice, the larger number counts. */
  async entries(key: string): Promise<Entries> {
    const entries = new Map<string, number>()
    for (const { data } of (await (await this.#holdersOf(key)).read()).values)
      for (const [name, number] of Object.entries(data.fields ?? {}) as [string, number][])
        entries.set(name, Math.max(number, entries.get(name) ?? number))
    return entries
  }

  /**
   * Adds entries, or raises their numbers. They get a session of their own, so that no concurrent write of any region
   * can drop them or shorten their life.
   * @param ttl in seconds
   */
  async addEntries(key: string, added: Entries, ttl = this.#settings.ttl): Promise<void> {
    if (added.size === 0) return
    await (await this.#holdersOf(key)).create({ fields: Object.fromEntries(added) }, ttl)
  }

  /** @param isRemoved chooses the entries */
  async removeEntries(key: string, isRemoved: (name: string, number: number) => boolean): Promise<void> {
    const holders = await this.#holdersOf(key)
    for (const holder of (await holders.read()).values) {
      const entries = Object.entries(holder.data.fields ?? {}) as [string, number][]
      const kept = entries.filter((entry) => !isRemoved(...entry))
      if (kept.length === 0) await holders.end([holder])
      else if (kept.length < entries.length) await holders.reduce(holder, Object.fromEntries(kept))
    }
  }

  /**
   * Counts up, and returns the count of this window of time. The increments of all regions add up.
   * @param ttl the length of the window, in seconds
   */
  async increment(key: string, ttl: number): Promise<number> {
    const sessions = await this.#open()
    const now = timeOf(sessions)
    const id = `${this.#subjectOf(key)}:${Math.floor(now / (ttl * 1_000))}`
    const add = async () => (await sessions.increment<{ count: number }>(id, '/count', 1, { touch: false })).data.count
    try {
      return await add()
    } catch (error) {
      if (!isSojournError(error, 'SESSION_NOT_FOUND')) throw error
    }
    await sessions.create({}, { id, idleTimeout: ttl * 1_000 }).catch((error: unknown) => {
      if (!isSojournError(error, 'SESSION_EXISTS')) throw error
    })
    return add()
  }

  /** @throws INVALID_OPTION if names are not stored, OVERLOADED if there are more than 10,000 */
  async keys(base = ''): Promise<string[]> {
    if (!this.#settings.listed)
      throw new SojournError('INVALID_OPTION', 'listed: names of keys are not stored; set it to list them')
    const keys = new Set<string>()
    for await (const { data } of (await this.#open()).sessions()) {
      const { key } = data as ValueSessionData
      if (key?.startsWith(this.#subjectOf(base))) keys.add(key.slice(this.#subjectOf('').length))
      if (keys.size > MAX_LISTED)
        throw new SojournError('OVERLOADED', `there are more than ${MAX_LISTED} keys; list those of a longer base`)
    }
    return [...keys]
  }
}
