/** Values by key, for frameworks that choose the keys, and that set a deleted key again. */
import {
  type Data,
  isPlainObject,
  isSojournError,
  type ReplaceOptions,
  type Session,
  SojournError,
  systemClock,
  systemRandom,
} from '@sojourn/core/internal'
import { openOnce } from './opening.js'
import { type KeyValueOptions, readKeyValueOptions } from './options.js'
import type { Sessions } from './sessions.js'

const MAX_LISTED = 10_000
const ID_BYTES = 16

/** The data of the session that holds a value. */
interface Held {
  /** A value that is a JSON object, so that concurrent changes of different fields merge. */
  readonly fields?: Data
  readonly text?: string
  /** True if the value has a time to live, which uses do not extend. */
  readonly isTimed?: boolean
  readonly key?: string
  /** Milliseconds since the epoch. */
  readonly deletedUntil?: number
}

type NextValue = (current: string | null) => Promise<string>

/** By the clock that ends sessions. */
const timeOf = (sessions: Sessions): number => sessions.now?.() ?? systemClock.now()

const heldIn = (text: string): Held => {
  try {
    const fields: unknown = JSON.parse(text)
    if (isPlainObject(fields)) return { fields: fields as Data }
  } catch {}
  return { text }
}

/**
 * Each value is in a session whose subject is the key. It cannot be the session's id, because no session can use the id
 * of an ended one again.
 */
export class KeyValues {
  readonly #settings
  readonly #open: () => Sessions | Promise<Sessions>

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

  /** The ids of a key's sessions, the newest last. There are several if regions set a new key at the same time. */
  async #idsOf(sessions: Sessions, key: string): Promise<string[]> {
    const subject = this.#subjectOf(key)
    const ids: string[] = []
    for await (const { device } of sessions.sessionsOf(subject)) ids.push(`${subject}:${device}`)
    return ids
  }

  async #find(sessions: Sessions, key: string): Promise<Session<Held> | undefined> {
    const id = (await this.#idsOf(sessions, key)).at(-1)
    return id === undefined ? undefined : sessions.get<Held>(id)
  }

  async get(key: string): Promise<string | null> {
    const sessions = await this.#open()
    const found = await this.#find(sessions, key)
    if (found && !found.data.isTimed) await sessions.touch(found.id)
    return textOf(found)
  }

  /**
   * Writes the difference to the current value, so that concurrent changes of other fields stay.
   * @param value the text, or a function that makes it from the current one
   * @param ttl in seconds
   */
  async set(key: string, value: string | NextValue, ttl = this.#settings.ttl): Promise<void> {
    const sessions = await this.#open()
    const found = await this.#find(sessions, key)
    const now = timeOf(sessions)
    if (now < (found?.data.deletedUntil ?? 0)) return
    const { idleTimeoutMs, maxLifetimeMs } = sessions.lifetimes()
    const idleTimeout = Math.min(ttl === undefined ? idleTimeoutMs : ttl * 1_000, maxLifetimeMs)
    const text = typeof value === 'string' ? value : await value(textOf(found))
    const name = this.#settings.listed && { key: this.#subjectOf(key) }
    const next: Held = { ...heldIn(text), ...name, ...(ttl !== undefined && { isTimed: true }) }
    if (found && now + idleTimeout <= found.createdAt + maxLifetimeMs)
      return this.#replace(sessions, found.id, next, { base: found.data, idleTimeout })
    const subject = this.#subjectOf(key)
    const device = Buffer.from(systemRandom.bytes(ID_BYTES)).toString('base64url')
    await sessions.create(next, { id: `${subject}:${device}`, subject, device, idleTimeout })
    if (found) await sessions.end(found.id)
  }

  async #replace(sessions: Sessions, id: string, next: Held, options: ReplaceOptions): Promise<void> {
    await sessions.replace(id, next, options).catch((error: unknown) => {
      // It was deleted meanwhile, and stays so.
      if (!isSojournError(error, 'SESSION_NOT_FOUND')) throw error
    })
  }

  /** @param deletedFor how long the key refuses new values, in milliseconds */
  async delete(key: string, deletedFor = this.#settings.deletedFor): Promise<void> {
    const sessions = await this.#open()
    const ids = await this.#idsOf(sessions, key)
    const last = deletedFor > 0 ? ids.pop() : undefined
    for (const id of ids) await sessions.end(id)
    const deletedUntil = timeOf(sessions) + deletedFor
    if (last !== undefined) await this.#replace(sessions, last, { deletedUntil }, { idleTimeout: deletedFor })
  }

  /** Returns a value and deletes it. Of several callers, one gets it. */
  async take(key: string): Promise<string | null> {
    const sessions = await this.#open()
    const found = await this.#find(sessions, key)
    return found && (await sessions.end(found.id)) ? textOf(found) : null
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
      const { key } = data as Held
      if (key?.startsWith(this.#subjectOf(base))) keys.add(key.slice(this.#subjectOf('').length))
      if (keys.size > MAX_LISTED)
        throw new SojournError('OVERLOADED', `there are more than ${MAX_LISTED} keys; list those of a longer base`)
    }
    return [...keys]
  }
}

const textOf = (session: Session<Held> | undefined): string | null => {
  const { fields, text = null, deletedUntil } = session?.data ?? {}
  if (deletedUntil !== undefined) return null
  return fields ? JSON.stringify(fields) : text
}
