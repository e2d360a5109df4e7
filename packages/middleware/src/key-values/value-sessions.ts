/**
 * The sessions that store the value of one key for `KeyValues`. The key is their subject, not their id, because a key
 * can be set again after it was deleted, while the id of an ended session cannot be reused.
 */
import { type Data, type Session, systemClock, systemRandom, warnOnce } from '@sojourn/core/internal'
import { ignoring, type ResilientSessions } from '../store/store-calls.js'

const ID_BYTES = 16
/** The most attempts at a read, which starts over if one of the key's sessions ends meanwhile. */
const MAX_READS = 3

/** The data of a session that stores a value. */
export interface ValueSessionData {
  /** A value that is a JSON object is stored as fields, so that changes to different fields merge between regions. */
  readonly fields?: Data
  readonly text?: string
  /** True if the value has a time to live, which reads do not extend. */
  readonly isTimed?: boolean
  /** The key's name, which is stored only with the option `listed`. */
  readonly key?: string
  /** Set instead of a value: the key rejects new values until this time, in milliseconds since the epoch. */
  readonly deletedUntil?: number
}

export type ValueSession = Session<ValueSessionData>

interface KeyState {
  /** The sessions with a value, newest last. That is the order of `sessionsOf`, so every reader sees the same one. */
  readonly values: readonly ValueSession[]
  /** True while the key rejects new values: one of its sessions has a `deletedUntil` in the future. */
  readonly isDeleted: boolean
}

/** Returns the time on the clock by which sessions expire. */
export const currentTime = (sessions: ResilientSessions): number => sessions.now?.() ?? systemClock.now()

/** Returns a time to live in milliseconds, and warns if no session can last that long. @param ttl in seconds */
export const lifetimeFor = (sessions: ResilientSessions, ttl: number): number => {
  const askedMs = Math.round(ttl * 1_000)
  const { maxLifetimeMs } = sessions.lifetimes()
  if (askedMs <= maxLifetimeMs) return askedMs
  const hasTtl = Number.isFinite(ttl)
  const asked = hasTtl ? `has a ttl of ${ttl} seconds` : 'such as an API key has no ttl'
  warnOnce(
    hasTtl ? 'SOJOURN_TTL' : 'SOJOURN_NO_TTL',
    `a stored value ${asked}, but expires after the region's session.maxLifetime of ${maxLifetimeMs / 1_000} seconds. Raise that, or keep such values in your database`,
  )
  return maxLifetimeMs
}

export class ValueSessions {
  readonly sessions: ResilientSessions
  readonly #subject: string

  constructor(sessions: ResilientSessions, subject: string) {
    this.sessions = sessions
    this.#subject = subject
  }

  /** Loads all sessions of the key. A session's id is its subject plus its `device` field (see {@link create}). */
  async read(attempt = 1): Promise<KeyState> {
    const ids: string[] = []
    for await (const { device } of this.sessions.sessionsOf(this.#subject)) ids.push(`${this.#subject}:${device}`)
    const values: ValueSession[] = []
    let isDeleted = false
    for (const id of ids) {
      const session = await this.sessions.get<ValueSessionData>(id)
      // This session has ended, and its successor may be missing from the list, so start over.
      if (session === undefined && attempt < MAX_READS) return this.read(attempt + 1)
      const { deletedUntil } = session?.data ?? {}
      if (deletedUntil !== undefined) isDeleted ||= currentTime(this.sessions) < deletedUntil
      else if (session) values.push(session)
    }
    return { values, isDeleted }
  }

  #idleTimeoutMs(ttl: number | undefined): number {
    const { idleTimeoutMs, maxLifetimeMs } = this.sessions.lifetimes()
    return ttl === undefined ? Math.min(idleTimeoutMs, maxLifetimeMs) : lifetimeFor(this.sessions, ttl)
  }

  /** Stores a value in a new session of the key. @param ttl in seconds */
  async create(value: ValueSessionData, ttl: number | undefined): Promise<void> {
    const subject = this.#subject
    // The random part of the id is stored as `device`, because `sessionsOf` lists devices but no ids.
    const device = Buffer.from(systemRandom.bytes(ID_BYTES)).toString('base64url')
    const idleTimeout = this.#idleTimeoutMs(ttl)
    await this.sessions.create(value, { id: `${subject}:${device}`, subject, device, idleTimeout })
  }

  /**
   * Writes a value to an existing session.
   * @param ttl in seconds
   * @returns false if the caller must store the value in a new session, because this one has expired or cannot live
   * long enough. True if the value is written, and also if a concurrent call has deleted the session: that deletion
   * wins
   */
  async replace(
    { id, createdAt, expiresAt }: ValueSession,
    value: ValueSessionData,
    ttl: number | undefined,
  ): Promise<boolean> {
    const { sessions } = this
    const idleTimeout = this.#idleTimeoutMs(ttl)
    if (currentTime(sessions) + idleTimeout > createdAt + sessions.lifetimes().maxLifetimeMs) return false
    const written = await sessions.replace(id, value, { idleTimeout }).catch(ignoring('SESSION_NOT_FOUND'))
    if (written !== undefined) return true
    // A session that is gone before its deadline has not expired.
    const wasDeleted = currentTime(sessions) < expiresAt
    return wasDeleted
  }

  /** Removes all but these fields, without renewing the session. */
  async keepFields({ id, data }: ValueSession, fields: Data): Promise<void> {
    await this.sessions
      .replace(id, { ...data, fields }, { base: data, touch: false })
      .catch(ignoring('SESSION_NOT_FOUND'))
  }

  /** Ends sessions oldest first, so that no reader sees an earlier value meanwhile. */
  async end(valueSessions: readonly ValueSession[]): Promise<void> {
    for (const { id } of valueSessions) await this.sessions.end(id)
  }

  /**
   * Ends all sessions with a value but the newest, or all of them if the key is deleted. A writer calls it after
   * creating its session, so of two racing writers, at least one sees both sessions and ends the older.
   */
  async endSuperseded(): Promise<void> {
    const { values, isDeleted } = await this.read()
    await this.end(isDeleted ? values : values.slice(0, -1))
  }
}
