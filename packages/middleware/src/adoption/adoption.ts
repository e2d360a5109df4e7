/**
 * Migrates sessions from an app's previous store (the option `adoptFrom`), so that switching stores logs nobody out.
 * When a request names a session that Sojourn lacks, the session is "adopted": read from that store, and copied here.
 */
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
  withContext,
} from '@sojourn/core/internal'
import { type LoginOptions, loginIn } from '../saving/subject.js'
import { type DeviceLogin, endDevice, endSession, ignoring } from '../store/store-calls.js'
import { type FormerSession, formerKeyOf, formerSessionOf } from './former-entry.js'
import { warnOfDefaultTimeout } from './shorter-timeout.js'

/** Any store for express-session, @fastify/session or koa-session. Only `get` is called. */
export interface LegacyStore {
  /** Delivers the session by callback or as a promise. */
  get(sid: string, callback: (error: unknown, session?: object | null) => void): unknown
}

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
  readonly sessions: SessionApi
  readonly clock: Clock
  /** Converts a session of the previous store to the form that the adapter stores. */
  readonly dataOf: (legacy: object) => Data
}

/** Returns true if Sojourn has refused this one session. A request or an import then continues without it. */
export const isUnstorable = (error: unknown): error is SojournError =>
  isSojournError(error) && ['SESSION_TOO_LARGE', 'INVALID_DATA', 'SUBJECT_LIMIT'].includes(error.code)

/** Adopts sessions from the previous store on demand, and counts the results. */
export class Adoption {
  /** @internal */
  readonly from: LegacyStore | undefined
  /** @internal */
  readonly timeoutMs: number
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

  /**
   * Adopts and returns a session of the previous store, unless it has ended or expired in Sojourn.
   * @throws UNAVAILABLE if that store fails, because continuing as a visitor would overwrite the user's cookie
   */
  take(sid: string, adopter: Adopter): MaybePromise<Session | undefined> {
    const inProgress = this.#inProgress.get(sid)
    if (inProgress || !this.from) return inProgress
    const adoption = this.#adopt(sid, this.from, adopter).finally(() => this.#inProgress.delete(sid))
    this.#inProgress.set(sid, adoption)
    return adoption
  }

  /**
   * Ends a session even if it has not been adopted yet, so that no later request or import can revive it. Sojourn only
   * records the end of a session that it has, so an empty session is created with the id first.
   * @param login the session as a request has read it. The logout then follows it through a step-up
   */
  async end(sid: string, sessions: SessionApi, login?: DeviceLogin): Promise<void> {
    const wasLive = await endSession(sessions, sid, 'logout')
    if (!wasLive && login) await endDevice(sessions, login)
    if (!this.from) return
    try {
      await sessions.create({}, { id: sid, write: 'local' })
    } catch (error) {
      if (!isSojournError(error, 'SESSION_EXISTS')) throw error
      // If the session is live, a request has just adopted it, and it must still be ended.
      if (error.state !== 'live') return
    }
    await endSession(sessions, sid, 'logout')
  }

  /** Reads a session from the previous store, and stores it here unless another process or region already has. */
  async #adopt(sid: string, from: LegacyStore, adopter: Adopter): Promise<Session | undefined> {
    const key = formerKeyOf(sid)
    const stored = await this.#readLegacy(key, from, adopter.clock).catch((error: unknown) => this.#onReadError(error))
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
      if (isUnstorable(error)) return this.#skipSession(error)
      throw error
    }
  }

  /** Handles a failed read of the previous store. @throws UNAVAILABLE unless only this session is affected */
  #onReadError(cause: unknown): undefined {
    const reason = reasonOf(cause)
    // express-session treats ENOENT as a missing session, and file-based stores rely on that.
    if (reason === 'ENOENT') return
    // The entry is not valid JSON.
    if (reason === 'SyntaxError') return this.#skipSession(cause)
    this.failed++
    throw new SojournError(
      'UNAVAILABLE',
      `adoptFrom: the previous store cannot be read (${reason}). If you have switched it off, remove it from the options`,
      { cause },
    )
  }

  /** Counts a session that cannot be adopted. Its request goes on without it. */
  #skipSession(error: unknown): undefined {
    this.failed++
    warnOnce(
      'SOJOURN_NOT_ADOPTED',
      `a session of adoptFrom could not be taken over (${reasonOf(error)}), and its request went on without it. \`failed\` counts these`,
    )
  }

  /** Calls the previous store's `get`, which may use a callback or a promise. @throws TIMEOUT */
  #readLegacy(sid: string, from: LegacyStore, clock: Clock): Promise<object | null | undefined> {
    return new Promise((resolve, reject) => {
      let hasResolvedEmpty = false
      const timer = clock.after(this.timeoutMs, () => {
        if (hasResolvedEmpty) resolve(undefined)
        else reject(new SojournError('TIMEOUT', `the previous store did not answer within ${this.timeoutMs} ms`))
      })
      timer.hold()
      const onResult = (error: unknown, session?: unknown) => {
        timer.cancel()
        if (error) reject(error)
        else resolve(session as object | null | undefined)
      }
      try {
        const result = from.get(sid, onResult)
        if (!types.isPromise(result)) return
        result.then((session) => {
          // An async `get` that takes a callback may resolve to undefined, and call back later.
          const takesCallback = from.get.length !== 1
          if (session !== undefined || !takesCallback) onResult(null, session)
          else hasResolvedEmpty = true
        }, onResult)
      } catch (error) {
        onResult(error)
      }
    })
  }
}

/** Returns an error's code or name, but not its message, which may quote session data. */
export const reasonOf = (error: unknown): unknown => {
  const { code, name } = Object(error) as { readonly code?: unknown; readonly name?: unknown }
  return code ?? name
}

/** Stores an adopted session, unless it has expired. @throws SESSION_EXISTS, SESSION_TOO_LARGE, INVALID_DATA */
const storeAdopted = async (
  former: FormerSession,
  { sessions, clock, dataOf, ...loginOptions }: Adopter,
): Promise<Session | undefined> => {
  const idleTimeout = idleTimeoutOf(former, clock.now())
  if (idleTimeout !== undefined && idleTimeout <= 0) return undefined
  if (idleTimeout === undefined) warnOfDefaultTimeout(sessions.lifetimes?.())
  const data = dataOf(former.data)
  const options = {
    id: former.id,
    idleTimeout,
    ...loginIn(data, { ...loginOptions, clock }),
    // The login time is unknown, so it counts as earlier than any logout of this user that Sojourn has recorded.
    loggedInAt: 0,
    // No other region has to confirm the write, because the previous store still has the session.
    write: 'local' as const,
  }
  // The entry stays as it is now, for a time that only its store knows. It must not be adopted a second time.
  const keptForMs = Math.max(idleTimeout ?? 0, sessions.lifetimes?.().maxLifetimeMs ?? 0)
  return sessions.create(data, withContext(options, { keptForMs }))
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
