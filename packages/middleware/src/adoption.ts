/** Takes over sessions that only a previous store has, when a request first asks for them. */
import { types } from 'node:util'
import {
  type Clock,
  type Data,
  isSojournError,
  type MaybePromise,
  type RequestHeaders,
  type Session,
  type SessionApi,
  SojournError,
  warnOnce,
} from '@sojourn/core/internal'
import { type LoginOptions, loginIn } from './subject.js'
import { endTracked } from './tracking.js'

/** Any store for express-session, @fastify/session or koa-session. Only `get` is called. */
export interface LegacyStore {
  /** Answers by callback, or with a promise. */
  get(sid: string, callback: (error: unknown, session?: object | null) => void): unknown
}

/** Sessions of other middleware, which the cookies of requests name. */
export interface FormerSessions {
  /** Sessions taken over. */
  readonly adopted: number
  /** Reads of the previous store that failed, and sessions that do not fit into Sojourn. */
  readonly failed: number
  /** @internal The previous store, for `request.sessionStore`. */
  readonly from: LegacyStore | undefined
  /** @internal How long a request waits for it. */
  readonly timeoutMs: number
  /** @internal Returns the id that the cookie of a request names. */
  idIn(headers: RequestHeaders): string | undefined
  /** @internal Returns the session of that id, from Sojourn or from the previous store. */
  find(id: string, adopter: Adopter): MaybePromise<Session | undefined>
}

/** Where the sessions go. */
export interface Adopter extends LoginOptions {
  readonly sessions: SessionApi
  readonly clock: Clock
  /** Gives the data of a legacy session the form that the adapter stores. */
  readonly dataOf: (legacy: object) => Data
}

/** Faults of one session, which must not fail every request of its user. */
const UNFIT = ['SESSION_TOO_LARGE', 'INVALID_DATA', 'SUBJECT_LIMIT'] as const

export class Adoption {
  /** @internal */
  readonly from: LegacyStore | undefined
  /** @internal */
  readonly timeoutMs: number
  /** By id, so that concurrent requests ask once. */
  readonly #underWay = new Map<string, Promise<Session | undefined>>()
  /** Sessions taken over. */
  adopted = 0
  /** Reads of the previous store that failed, and sessions that do not fit into Sojourn. */
  failed = 0

  /** @param timeoutMs how long a request waits for the store */
  constructor(from: LegacyStore | undefined, timeoutMs: number) {
    this.from = from
    this.timeoutMs = timeoutMs
  }

  /**
   * Returns the session if the previous store has it, and it has neither ended nor expired here.
   * @throws UNAVAILABLE if that store fails. A request that went on as a guest would replace the user's cookie
   */
  take(sid: string, adopter: Adopter): MaybePromise<Session | undefined> {
    const known = this.#underWay.get(sid)
    if (known || !this.from) return known
    const taken = this.#take(sid, this.from, adopter).finally(() => this.#underWay.delete(sid))
    this.#underWay.set(sid, taken)
    return taken
  }

  /**
   * Ends a session, also if it has not moved yet, so that no request or import can bring it. Sojourn remembers the end
   * only of a session that it has, so an empty one takes the id first.
   */
  async end(sid: string, sessions: SessionApi): Promise<void> {
    await endTracked(sessions, sid, 'logout')
    if (!this.from) return
    try {
      await sessions.create({}, { id: sid, write: 'local' })
    } catch (error) {
      if (!isSojournError(error, 'SESSION_EXISTS')) throw error
      // If it is live, a request has just taken it over.
      if (error.state !== 'live') return
    }
    await endTracked(sessions, sid, 'logout')
  }

  async #take(sid: string, from: LegacyStore, adopter: Adopter): Promise<Session | undefined> {
    const legacy = await this.#read(sid, from, adopter.clock).catch((error: unknown) => this.#unread(error))
    if (!legacy) return undefined
    try {
      // Another region may have taken or ended it a moment ago.
      const known = await elsewhere(sid, adopter.sessions)
      if (known) return known
      const session = await create(sid, legacy, adopter)
      if (session) this.adopted++
      return session
    } catch (error) {
      // Another process has just taken it, or it has ended since.
      if (isSojournError(error, 'SESSION_EXISTS')) return error.state === 'live' ? adopter.sessions.get(sid) : undefined
      if (UNFIT.some((code) => isSojournError(error, code))) return this.#leaveBehind(error)
      throw error
    }
  }

  #unread(cause: unknown): undefined {
    const reason = reasonOf(cause)
    // express-session takes this code for a missing session, and stores in files rely on that.
    if (reason === 'ENOENT') return
    if (reason === 'SyntaxError') return this.#leaveBehind(cause)
    this.failed++
    throw new SojournError(
      'UNAVAILABLE',
      `adoptFrom: the previous store cannot be read (${reason}). If you have switched it off, remove it from the options`,
      { cause },
    )
  }

  #leaveBehind(error: unknown): undefined {
    this.failed++
    warnOnce(
      'SOJOURN_NOT_ADOPTED',
      `a session of adoptFrom could not be taken over (${reasonOf(error)}), and its request went on without it. \`failed\` counts these`,
    )
  }

  #read(sid: string, from: LegacyStore, clock: Clock): Promise<object | null | undefined> {
    return new Promise((resolve, reject) => {
      let isPromisedNothing = false
      const timer = clock.after(this.timeoutMs, () => {
        if (isPromisedNothing) resolve(undefined)
        else reject(new SojournError('TIMEOUT', `the previous store did not answer within ${this.timeoutMs} ms`))
      })
      timer.hold()
      const answer = (error: unknown, session?: unknown) => {
        timer.cancel()
        if (error) reject(error)
        else resolve(session as object | null | undefined)
      }
      try {
        const promised = from.get(sid, answer)
        if (!types.isPromise(promised)) return
        promised.then((session) => {
          // A store that takes a callback may return a promise of nothing, and call back later.
          if (session !== undefined || from.get.length === 1) answer(null, session)
          else isPromisedNothing = true
        }, answer)
      } catch (error) {
        answer(error)
      }
    })
  }
}

/** Without the message, which may repeat data of the session. */
const reasonOf = (error: unknown): unknown => {
  const { code, name } = Object(error) as { readonly code?: unknown; readonly name?: unknown }
  return code ?? name
}

/** Asks all regions for a session. Undefined if it has ended, or if some cannot be reached. */
const elsewhere = (id: string, sessions: SessionApi): Promise<Session | undefined> =>
  sessions.get(id, { read: 'all' }).catch((error: unknown) => {
    if (isSojournError(error, 'QUORUM_UNMET')) return undefined
    throw error
  })

/** Returns undefined for a session that is over. @throws SESSION_EXISTS, SESSION_TOO_LARGE, INVALID_DATA */
const create = async (
  id: string,
  legacy: object,
  { sessions, clock, dataOf, ...logins }: Adopter,
): Promise<Session | undefined> => {
  const idleTimeout = idleTimeoutOf(legacy, clock.now())
  if (idleTimeout !== undefined && idleTimeout <= 0) return undefined
  const data = dataOf(legacy)
  return sessions.create(data, {
    id,
    idleTimeout,
    ...loginIn(data, logins),
    // Before every logout of the user that Sojourn knows.
    loggedInAt: 0,
    // No other region has to confirm what the previous store still has.
    write: 'local',
  })
}

/**
 * The previous store has extended its own deadline at each use, but not that of the stored cookie. This request is a
 * use, too, so the session gets its whole idle timeout. Only a cookie without one has a fixed end.
 */
export const idleTimeoutOf = (legacy: object, now: number): number | undefined => {
  const { cookie, _maxAge } = legacy as { cookie?: { originalMaxAge?: unknown; expires?: unknown }; _maxAge?: unknown }
  const idleMs = cookie?.originalMaxAge ?? _maxAge
  if (typeof idleMs === 'number') return Math.ceil(idleMs)
  const end = cookie?.expires ? new Date(cookie.expires as string | Date).getTime() : Number.NaN
  return Number.isNaN(end) ? undefined : end - now
}
