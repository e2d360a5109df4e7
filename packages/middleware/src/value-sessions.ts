/**
 * The sessions that hold the value of one key. The key is their subject. It cannot be their id, because no session can
 * use the id of an ended one again.
 */
import { type Data, isSojournError, type Session, systemClock, systemRandom } from '@sojourn/core/internal'
import type { SessionCalls } from './sessions.js'

const ID_BYTES = 16
/** How often a read begins, if holders end while it runs. */
const MAX_READS = 3

/** The data of a holder. */
export interface ValueSessionData {
  /** A value that is a JSON object, so that regions keep each other's changes to different fields. */
  readonly fields?: Data
  readonly text?: string
  /** True if the value has a time to live, which uses do not extend. */
  readonly isTimed?: boolean
  readonly key?: string
  /** Instead of a value: the key refuses values until then, in milliseconds since the epoch. */
  readonly deletedUntil?: number
}

export type ValueSession = Session<ValueSessionData>

interface KeyState {
  /** The newest last, in the same order for every reader. */
  readonly values: readonly ValueSession[]
  readonly isDeleted: boolean
}

/** By the clock that ends sessions. */
export const timeOf = (sessions: SessionCalls): number => sessions.now?.() ?? systemClock.now()

const unlessGone = (error: unknown): undefined => {
  if (!isSojournError(error, 'SESSION_NOT_FOUND')) throw error
}

export class ValueSessions {
  readonly sessions: SessionCalls
  readonly #subject: string

  constructor(sessions: SessionCalls, subject: string) {
    this.sessions = sessions
    this.#subject = subject
  }

  async read(reads = 1): Promise<KeyState> {
    const ids: string[] = []
    for await (const { device } of this.sessions.sessionsOf(this.#subject)) ids.push(`${this.#subject}:${device}`)
    const values: ValueSession[] = []
    let isDeleted = false
    for (const id of ids) {
      const holder = await this.sessions.get<ValueSessionData>(id)
      // Its successor may be newer than the list.
      if (holder === undefined && reads < MAX_READS) return this.read(reads + 1)
      const { deletedUntil } = holder?.data ?? {}
      if (deletedUntil !== undefined) isDeleted ||= timeOf(this.sessions) < deletedUntil
      else if (holder) values.push(holder)
    }
    return { values, isDeleted }
  }

  #idleTimeoutMs(ttl: number | undefined): number {
    const { idleTimeoutMs, maxLifetimeMs } = this.sessions.lifetimes()
    return Math.min(ttl === undefined ? idleTimeoutMs : Math.round(ttl * 1_000), maxLifetimeMs)
  }

  /** @param ttl in seconds */
  async create(held: ValueSessionData, ttl: number | undefined): Promise<void> {
    const subject = this.#subject
    const device = Buffer.from(systemRandom.bytes(ID_BYTES)).toString('base64url')
    const idleTimeout = this.#idleTimeoutMs(ttl)
    await this.sessions.create(held, { id: `${subject}:${device}`, subject, device, idleTimeout })
  }

  /**
   * Returns false if the holder does not live long enough for the value. One that was deleted meanwhile stays so.
   * @param ttl in seconds
   */
  async replace(
    { id, createdAt, expiresAt }: ValueSession,
    held: ValueSessionData,
    ttl: number | undefined,
  ): Promise<boolean> {
    const { sessions } = this
    const idleTimeout = this.#idleTimeoutMs(ttl)
    if (timeOf(sessions) + idleTimeout > createdAt + sessions.lifetimes().maxLifetimeMs) return false
    const written = await sessions.replace(id, held, { idleTimeout }).catch(unlessGone)
    return written !== undefined || timeOf(sessions) < expiresAt
  }

  /** Removes all but these fields, and leaves the holder's life as it is. */
  async reduce({ id, data }: ValueSession, fields: Data): Promise<void> {
    await this.sessions.replace(id, { ...data, fields }, { base: data, touch: false }).catch(unlessGone)
  }

  /** The oldest first, so that no reader sees an earlier value meanwhile. */
  async end(holders: readonly ValueSession[]): Promise<void> {
    for (const { id } of holders) await this.sessions.end(id)
  }

  /** Leaves the newest value, or none if the key is deleted. Of two writers that create holders, the later sees both. */
  async settle(): Promise<void> {
    const { values, isDeleted } = await this.read()
    await this.end(isDeleted ? values : values.slice(0, -1))
  }
}
