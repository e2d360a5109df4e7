/**
 * Migrates sessions from an app's previous store (the option `adoptFrom`), so that switching stores logs nobody out.
 * When a request names a session that Sojourn lacks, the session is "adopted": read from that store, and copied here.
 *
 * The entry in that store is never changed. So the copy's record is kept until the entry has expired, or a later
 * request would adopt the outdated state again, with a removed login or a paid cart.
 */
import {
  type Clock,
  type Data,
  isSojournError,
  type MaybePromise,
  type Session,
  storeIdleTimeoutMs,
  withContext,
} from '@sojourn/core/internal'
import type { RequestHeaders } from '@sojourn/identity'
import { type Ending, endById } from '../logins/device-logout.js'
import { type LoginOptions, loginIn } from '../logins/logins.js'
import { ignoring, type Sessions } from '../source/store-calls.js'
import { createFromEntry, isUnstorable } from './entry-writes.js'
import { type FormerSession, formerKeyOf, formerSessionOf } from './former-entry.js'
import { type LegacyStore, PreviousStore } from './previous-store.js'

/** The sessions of an app's previous middleware, which requests identify by that middleware's cookie. */
export interface FormerSessions {
  /** The number of sessions that were copied from the previous store. */
  readonly adopted: number
  /** The number of failed reads of the previous store, and of sessions that Sojourn could not store. */
  readonly failed: number
  /** @internal The previous store, for `request.sessionStore`. */
  readonly from: LegacyStore | undefined
  /** @internal How long a request waits for the previous store. */
  readonly timeoutMs: number
  /** @internal Returns the session id in the request's previous cookie. */
  idIn(headers: RequestHeaders): string | undefined
  /** @internal Returns the session with that id, from Sojourn or from the previous store. */
  find(id: string, adopter: Adopter): MaybePromise<Session | undefined>
  /** @internal True if the former cookie of a session that `find` has just returned had no lifetime. */
  endsWithBrowser?(id: string): boolean
}

/** The Sojourn store that receives adopted sessions, and the functions that convert them. */
export interface Adopter extends LoginOptions {
  readonly sessions: Sessions
  readonly clock: Clock
  /** Converts a session of the previous store to the form that the adapter stores. */
  readonly dataOf: (legacy: object) => Data
  /** True if the app gets the JSON form of dates and bytes. */
  readonly isJson?: boolean
}

/** Adopts sessions from the previous store on demand, and counts the results. */
export class Adoption {
  /** @internal */
  readonly from: LegacyStore | undefined
  /** @internal */
  readonly timeoutMs: number
  #previous: PreviousStore | undefined
  /** The adoptions in progress by id, so that concurrent requests read the previous store once. */
  readonly #inProgress = new Map<string, Promise<Session | undefined>>()
  /** The number of sessions that were copied from the previous store. */
  adopted = 0
  /** The number of failed reads of the previous store, and of sessions that Sojourn could not store. */
  failed = 0

  /** @param timeoutMs how long a request waits for the previous store */
  constructor(from: LegacyStore | undefined, timeoutMs: number) {
    this.from = from
    this.timeoutMs = timeoutMs
  }

  /** @internal Returns the previous store, if there is one. */
  previous(clock: Clock): PreviousStore | undefined {
    this.#previous ??= this.from && new PreviousStore('adoptFrom', this.from, clock, this.timeoutMs, this)
    return this.#previous
  }

  /**
   * Adopts and returns a session of the previous store, unless it has ended or expired in Sojourn.
   * @throws UNAVAILABLE if that store fails, because continuing as a visitor would overwrite the user's cookie
   */
  take(sid: string, adopter: Adopter): MaybePromise<Session | undefined> {
    const inProgress = this.#inProgress.get(sid)
    const previous = this.previous(adopter.clock)
    if (inProgress || !previous) return inProgress
    const adoption = this.#adopt(sid, previous, adopter).finally(() => this.#inProgress.delete(sid))
    this.#inProgress.set(sid, adoption)
    return adoption
  }

  /**
   * Ends a session even if it has not been adopted yet, so that no later request or import can revive it. Sojourn only
   * records the end of a session that it has, so an empty session is created with the id first.
   */
  async end(sid: string, sessions: Sessions, ending?: Ending): Promise<void> {
    await endById(sessions, sid, ending)
    if (!this.from) return
    try {
      await sessions.create({}, { id: sid, write: 'local' })
    } catch (error) {
      if (!isSojournError(error, 'SESSION_EXISTS')) throw error
      // If the session is live, a request has just adopted it, and it must still be ended.
      if (error.state !== 'live') return
    }
    await endById(sessions, sid)
  }

  /** Reads a session from the previous store, and stores it here unless another process or region already has. */
  async #adopt(sid: string, previous: PreviousStore, adopter: Adopter): Promise<Session | undefined> {
    const key = formerKeyOf(sid)
    previous.announceTo(adopter.sessions)
    const { stored } = await previous.get(key, adopter.isJson === true)
    const former = stored ? formerSessionOf(key, stored) : undefined
    // The ids differ if a login under @fastify/session has given the session a new cookie (see `former-entry.ts`).
    if (former?.id !== sid) return undefined
    try {
      // Another region may have adopted or ended it a moment ago.
      const existing = await adopter.sessions.get(sid, { read: 'all' }).catch(ignoring('QUORUM_UNMET'))
      if (existing) return existing
      const session = await storeAdopted(former, adopter)
      if (session) this.adopted++
      return session
    } catch (error) {
      // Another process has just adopted it, or it has ended since.
      if (isSojournError(error, 'SESSION_EXISTS')) return error.state === 'live' ? adopter.sessions.get(sid) : undefined
      if (isUnstorable(error)) return previous.skip(error)
      throw error
    }
  }
}

/** Stores an adopted session, unless it has expired. @throws SESSION_EXISTS, SESSION_TOO_LARGE, INVALID_DATA */
const storeAdopted = async (
  former: FormerSession,
  { sessions, clock, dataOf, ...loginOptions }: Adopter,
): Promise<Session | undefined> => {
  const lifetimes = sessions.lifetimes()
  const untimedMs = lifetimes.hasDefaultIdleTimeout && storeIdleTimeoutMs(lifetimes)
  const idleTimeout = idleTimeoutOf(former, clock.now()) ?? untimedMs
  if (idleTimeout !== undefined && idleTimeout <= 0) return undefined
  const data = dataOf(former.data)
  const options = { id: former.id, idleTimeout, ...loginIn(data, { ...loginOptions, clock }) }
  // The entry stays in the previous store for an unknown time. Keep our record for at least the maximum lifetime, so
  // that the entry is not adopted again after the session has ended or expired here.
  const keptForMs = Math.max(idleTimeout ?? 0, lifetimes.maxLifetimeMs)
  return createFromEntry(sessions, data, withContext(options, { keptForMs }))
}

/**
 * Returns the idle timeout of an adopted session, in milliseconds. Adoption counts as a use, so a cookie with a
 * `maxAge` gets all of it again.
 */
export const idleTimeoutOf = ({ idleTimeoutMs, fixedEnd }: FormerSession, now: number): number | undefined => {
  if (fixedEnd === undefined) return idleTimeoutMs
  const expiresAt = new Date(fixedEnd as string | Date).getTime()
  return Number.isNaN(expiresAt) ? undefined : expiresAt - now
}
