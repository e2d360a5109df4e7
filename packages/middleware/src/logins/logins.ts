/**
 * The decisions of a login (ADR 90), which `login-writes.ts` carries out:
 * 1. Who is logged in, according to the app's functions `subject` and `auth` ({@link subjectIn})?
 * 2. Has that changed ({@link loginChangeBetween})?
 * 3. Which write saves the data: a change, a new session, a login or a logout ({@link chooseWrite})?
 * 4. Which id does the session get ({@link NewIds})?
 *
 * The choice of the write is one pure table, for Sojourn's middleware and for `SojournStore`. Three facts select a
 * cell: the session's state and the change of its user select the row, and the possible change of id selects the
 * column.
 */

import { isUtf8 } from 'node:buffer'
import type { AnyData } from '@sojourn/core'
import {
  type Clock,
  type CreateOptions,
  type Data,
  fieldsOf,
  formatValue,
  isSojournError,
  isThenable,
  type LazySession,
  MAX_AMR,
  MAX_SID_CHARS,
  type MaybePromise,
  newSessionId,
  type Random,
  refuseOption,
  resolveId,
  type Session,
  type SessionApi,
  SojournError,
  slotsOf,
  systemClock,
  warnOnce,
  withNewSecret,
  withTruncatedLabels,
} from '@sojourn/core/internal'
import { fieldOf, NO_DATA, type Snapshot } from '../drafts/snapshot.js'
import { withStatus } from '../error-status.js'
import type { RequestSessionState } from '../request/session-state.js'
import { RecentIds } from '../source/recent-ids.js'

/** The way in which the session can get a new id, if this save needs one. These are the columns of the table. */
export type IdChange =
  /** The session can keep its handle, and only the secret half of its id is replaced. */
  | 'new secret'
  /** The data must move to a new session, for example because the new id has already been given out. */
  | 'new session'
  /** The headers have been sent, so no new id can reach the browser. */
  | 'too late'
  /** The caller insists on the present id, as koa-session and @fastify/session do. */
  | 'same id'
  /** The same, but this request has created the session, so nobody else can have planted or learned its id. */
  | 'own id'

export type SessionWrite =
  /** Writes the differences. */
  | 'change'
  /** Stores a new session. */
  | 'create'
  /** Logs in to the existing session: gives it a user and a new secret, and then writes the differences. */
  | 'elevate'
  /** Logs in to the existing session under its present id, and then writes the differences. */
  | 'bind'
  /** Starts a new session with a copy of the data, and then ends the previous session. */
  | 'copy'
  /** Ends the session, and keeps the remaining data in an anonymous one. */
  | 'log out'
  /** Discards the changes, because the session has ended or the store is unreachable. */
  | 'drop'
  /** Discards the changes, because they would need a new cookie after the headers were sent. */
  | 'drop late'
  /** Fails a login that would keep its id. Anyone who knew that id beforehand would be logged in, too. */
  | 'refuse'

type Row = readonly [
  newSecret: SessionWrite,
  newSession: SessionWrite,
  tooLate: SessionWrite,
  sameId: SessionWrite,
  ownId: SessionWrite,
]

const COLUMN = { 'new secret': 0, 'new session': 1, 'too late': 2, 'same id': 3, 'own id': 4 } as const

// biome-ignore format: the columns are aligned.
const IN_LIVE_SESSION: Record<LoginChange, Row> = {
  //          new secret  new session  too late     same id   own id
  none:      ['change',   'change',    'change',    'change', 'change'],
  login:     ['elevate',  'copy',      'drop late', 'refuse', 'bind'],
  'step-up': ['elevate',  'copy',      'change',    'change', 'change'],
  // Another user inherits the data, but not the handle or the lifetime. If it is too late, the first one still leaves.
  switch:    ['copy',     'copy',      'log out',   'refuse', 'bind'],
  logout:    ['log out',  'log out',   'log out',   'change', 'change'],
}

/** Without a session, any data starts one. */
const FIRST_WRITE: Row = ['create', 'create', 'drop late', 'create', 'create']
/** The session has ended since it was read, but a login can start a new one. */
const LOGIN_AFTER_END: Row = ['create', 'create', 'drop late', 'refuse', 'refuse']
/** The browser's session could not be read, but a login must still end it. */
const LOGIN_WHILE_AWAY: Row = ['copy', 'copy', 'drop late', 'refuse', 'refuse']
/** No other write may bring a session back, or replace one that could not be read. */
const DROPPED: Row = ['drop', 'drop', 'drop', 'drop', 'drop']

const rowOf = (state: RequestSessionState['name'], change: LoginChange): Row => {
  const hasNewUser = change === 'login' || change === 'switch'
  switch (state) {
    case 'live':
      return IN_LIVE_SESSION[change]
    case 'guest':
    case 'ended':
      return FIRST_WRITE
    case 'displaced':
      return hasNewUser ? LOGIN_AFTER_END : DROPPED
    case 'away':
      return hasNewUser ? LOGIN_WHILE_AWAY : DROPPED
  }
}

export const chooseWrite = (state: RequestSessionState, change: LoginChange, idChange: IdChange): SessionWrite =>
  rowOf(state.name, change)[COLUMN[idChange]]

// Detects logins in a session's data, through the app's functions `subject` (who is logged in) and `auth` (how), and
// keeps the stored login in line with them, because logouts find a session by its stored login.
//
// The two drift apart when the app changes `subject`, or an ID token lacks a claim. A correction keeps the id, and gets
// a timestamp just after that of the stored login. So a logout under the new name covers the session, and a real login
// in another region wins.

/** Returns the user's id or an object that has it as `id`, or undefined, null, false or '' if nobody is logged in. */
export type SubjectOf = (
  session: AnyData,
) => string | number | { readonly id: string | number } | false | null | undefined

/**
 * Returns the `id` of a user object, such as the `{ id, username }` that Passport's example stores, or the `_id` of a
 * MongoDB document. Returns any other value as it is.
 */
export const userIdOf = (user: unknown): unknown => {
  if (typeof user !== 'object' || user === null) return user
  const { id, _id } = user as { readonly id?: unknown; readonly _id?: unknown }
  return [id, _id].find((value) => (typeof value === 'string' && value !== '') || typeof value === 'number') ?? user
}

/** Passport stores its user as `passport.user`, and @fastify/passport as `passport`. */
const hasPassportLogin = ({ passport }: Data): boolean =>
  typeof passport === 'object' ? Boolean(Object(passport).user) || userIdOf(passport) !== passport : Boolean(passport)

/**
 * Refuses a login of Passport that `subject` does not find, because no logout everywhere would end it. An app that means
 * this, as before a second factor, returns null or false. Sessions that have such a login already stay usable.
 * @throws INVALID_OPTION
 */
export const refuseMissedLogin = (next: Data, base: Data, { subject }: LoginOptions): void => {
  if (!subject || !Object.hasOwn(next, 'passport') || !hasPassportLogin(next) || hasPassportLogin(base)) return
  if (subject(next) !== undefined) return
  const message =
    'subject: the function returned undefined for a login of Passport, so endSubject would miss it. Return session.passport?.user, or with @fastify/passport session.passport. If your app sets its user later, as after a second factor, return null until then, as in session.user ?? null'
  throw withStatus(new SojournError('INVALID_OPTION', message, { option: 'subject' }), 500)
}

/** Returns the user in the data. @throws INVALID_OPTION if the function returns something that names no user */
export const subjectIn = (data: Data, subjectOf: SubjectOf | undefined): string | undefined => {
  const subject = userIdOf(subjectOf?.(data))
  if (subject === undefined || subject === null || subject === false || subject === '') return undefined
  if (typeof subject === 'string' || typeof subject === 'number') return String(subject)
  const message = `subject: the function returned ${formatValue(subject)}; return the id of the user, as a string or a number, or an object with such an \`id\``
  throw withStatus(new SojournError('INVALID_OPTION', message, { option: 'subject' }), 500)
}

/** Returns the ID token claims of the login at an identity provider. Only `sid`, `acr`, `amr` and `iat` are used. */
export type AuthOf = (session: AnyData) => Claims | null | undefined

interface Claims {
  readonly sid?: string | null | undefined
  readonly acr?: string | number | null | undefined
  readonly amr?: string | readonly string[] | null | undefined
  readonly iat?: number | null | undefined
}

/** The options that read a login from the data. */
export interface LoginOptions {
  readonly subject?: SubjectOf | undefined
  readonly auth?: AuthOf | undefined
  readonly clock?: Pick<Clock, 'now'> | undefined
}

/** Checks that `auth` comes with `subject`. @throws INVALID_OPTION */
export const checkLogins = ({ subject, auth }: LoginOptions): void => {
  if (auth && !subject) refuseOption('auth', 'describes the login of a user. Give `subject`, too')
}

/** The lowest `iat` that is taken for the time of a login, in seconds since the epoch. This one is in 1973. */
const MIN_ISSUED_AT = 1e8

/** Returns a claim as text, or undefined if it is empty or of another type. */
const labelOf = (claim: unknown): string | undefined =>
  (typeof claim === 'string' && claim !== '') || typeof claim === 'number' ? String(claim) : undefined

/**
 * Reads the claims as the store would keep them. A claim that it would refuse counts as missing. `sid` identifies the
 * session at the provider, `acr` and `amr` are the level and the methods of the login, and `iat` is its time.
 * @throws INVALID_OPTION
 */
const claimsIn = (data: Data, authOf: AuthOf) => {
  const claims = authOf(data) ?? {}
  if (typeof claims !== 'object' || isThenable(claims))
    refuseOption(
      'auth',
      `the function returned a ${isThenable(claims) ? 'promise' : typeof claims}; return { sid, acr, amr }`,
    )
  const methods = [claims.amr].flat().flatMap((method) => labelOf(method) ?? [])
  const { acr, amr } = withTruncatedLabels({ auth: { acr: labelOf(claims.acr), amr: methods.slice(0, MAX_AMR) } }).auth
  return { sid: sidOf(claims), acr, amr, iat: claims.iat }
}

/** Returns the id of the provider's session, if the store would accept it. */
const sidOf = (claims: Claims | null | undefined): string | undefined => {
  const sid = labelOf(claims?.sid)
  return sid !== undefined && sid.length <= MAX_SID_CHARS && sid.isWellFormed() ? sid : undefined
}

const storedSidOf = (stored: Session | undefined): string | undefined => (stored as LazySession<Data> | undefined)?.sid

/**
 * Returns the options of `create` and `elevate` for the user in the data, or undefined if nobody is logged in.
 * @param previous the request's session before this login. The same user keeps its `sid`, unless the data has one
 */
export const loginIn = (
  data: Data,
  { subject: subjectOf, auth, clock = systemClock }: LoginOptions,
  previous?: Session,
): (Pick<CreateOptions, 'auth'> & { subject: string }) | undefined => {
  const subject = subjectIn(data, subjectOf)
  if (subject === undefined) return undefined
  if (!auth) return { subject }
  const { sid, acr, amr, iat } = claimsIn(data, auth)
  const earlier =
    previous && subjectIn(fieldsOf(previous), subjectOf) === subject ? claimsIn(fieldsOf(previous), auth) : undefined
  // A new ID token gives the login its time. The store then refuses the login if the provider has logged the user out
  // since, and that logout arrived first.
  const isNewToken = typeof iat === 'number' && iat >= MIN_ISSUED_AT && iat !== earlier?.iat
  const time = isNewToken && iat * 1_000 <= clock.now() ? Math.floor(iat * 1_000) : undefined
  return { subject, auth: { sid: sid ?? (earlier && (earlier.sid ?? storedSidOf(previous))), acr, amr, time } }
}

/**
 * Returns true if the same user has logged in again, or with an additional method: a claim has a value that neither the
 * stored login nor the earlier data has. The ID token of a refresh may lack a claim, and the next may have it again.
 */
export const isReauthenticated = (
  next: Data,
  base: Data,
  { subject, auth }: LoginOptions,
  stored?: Session,
): boolean => {
  const user = auth && subjectIn(next, subject)
  if (!auth || user === undefined || user !== subjectIn(base, subject)) return false
  const current = claimsIn(next, auth)
  const earlier = claimsIn(base, auth)
  const login = { ...stored?.auth, sid: storedSidOf(stored) }
  const hasNewValue = (name: 'sid' | 'acr' | 'amr') =>
    [current[name] ?? []].flat().some((value) => ![earlier[name], login[name]].flat().includes(value))
  return hasNewValue('sid') || hasNewValue('acr') || hasNewValue('amr')
}

/**
 * Returns a session that a request has read, once its stored login has the user and the `sid` of its data. They differ
 * after the app has added or changed `subject` or `auth`. Returns undefined if that user has been logged out since.
 */
export const boundToUser = (
  stored: Session | undefined,
  sessions: Pick<SessionApi, 'elevate'>,
  options: LoginOptions,
): MaybePromise<Session | undefined> => {
  if (stored === undefined || options.subject === undefined) return stored
  try {
    const user = subjectIn(fieldsOf(stored), options.subject)
    const sid = user && sidOf(options.auth?.(fieldsOf(stored)))
    const isUserBound = user === stored.subject
    const isSidBound = sid === undefined || sid === storedSidOf(stored)
    if (user === undefined || (isUserBound && isSidBound)) return stored
    // `rebind` corrects the stored login without a new id.
    const { auth } = loginIn(fieldsOf(stored), options)!
    return sessions.elevate<Data>(stored.id, { subject: user, auth, rebind: true, write: 'local' }).catch((error) => {
      if (isSojournError(error, 'SESSION_NOT_FOUND')) return undefined
      // A later request tries again.
      if (!isUserBound) warnOnce('SOJOURN_NOT_BOUND', `${NOT_BOUND_TEXT}: ${error.message}`)
      return stored
    })
  } catch {
    // If a function of the app throws, the save reports that.
    return stored
  }
}

const NOT_BOUND_TEXT =
  'a session is not stored under the user that `subject` names, so endSubject misses it until its next request tries again'

/** Decodes a User-Agent header, which Node.js reads as Latin-1. */
export const decodeUserAgent = (userAgent: string | undefined): string | undefined => {
  const bytes = Buffer.from(userAgent ?? '', 'latin1')
  return isUtf8(bytes) ? bytes.toString() : userAgent
}

// Recognizes a login or a logout by comparing two states of a session's data. Apps make no call for either: they set or
// delete the field that their function `subject` reads.

/**
 * The effect of a save on the session's user. Everything but `none` calls for a new id. Where the session cannot get one,
 * {@link chooseWrite} decides whether the save keeps the id, is dropped, or fails.
 */
export type LoginChange =
  | 'none'
  /** A visitor logs in. */
  | 'login'
  /** The same user logs in again, or with an additional method. */
  | 'step-up'
  /** Another user logs in. */
  | 'switch'
  | 'logout'

/** Returns the user in the data. `NO_DATA`, the base of an unstored session, has none, so `subject` is not called. */
export const userIn = (data: Data, { subject }: LoginOptions): string | undefined =>
  data === NO_DATA.data ? undefined : subjectIn(data, subject)

/**
 * Returns what a change of the data from `before` to `after` does to the session's user.
 * @param stored the stored session, whose login may have claims that `before` lacks
 */
export const loginChangeBetween = (before: Data, after: Data, options: LoginOptions, stored?: Session): LoginChange => {
  const user = userIn(after, options)
  const previousUser = userIn(before, options)
  if (user === undefined) return previousUser === undefined ? 'none' : 'logout'
  if (previousUser === undefined) return 'login'
  if (user !== previousUser) return 'switch'
  return isReauthenticated(after, before, options, stored) ? 'step-up' : 'none'
}

/** The latest ids that logins in this process have replaced. `store.destroy` fails with one of them. */
export const idsBeforeLogin = new RecentIds<true>()

interface ReservedId {
  readonly id: string
  /** The data of the first save that has taken the id. A save with another login needs another id. */
  takenFor: Data | undefined
}

/** The session whose ids are chosen, as its `SessionRequest` knows it now. */
interface SavedSession {
  readonly state: RequestSessionState
  readonly draft: { readonly base: Snapshot }
}

type IdSettings = LoginOptions & { readonly random: Random }

/**
 * Chooses the new ids of a request's session, or records those that other middleware has chosen (ADR 90).
 *
 * A login's id is usually chosen here, and not by the region, for two reasons. The request can then repeat a login
 * whose answer was lost, and recognize its own session. And it can give out an id before that is stored: to an app that
 * reads `session.id`, or to a cookie that cannot wait for the save. Such an id is *reserved*, and the next save must
 * use it.
 *
 * An id has two parts. The first names the session, and decides its public *handle*. The second is a secret.
 *
 * These ids come from elsewhere:
 * - With `SojournStore`, express-session's `genid` makes the id, and the store hands it to {@link NewIds.reserve}.
 * - The region chooses the id of a visitor's session, unless one is reserved.
 * - The region chooses the id at a login to an adopted session (see {@link NewIds.forElevation}).
 */
export class NewIds {
  readonly #session: SavedSession
  readonly #settings: IdSettings
  #reserved: ReservedId | undefined
  /** Set after a login (`elevate`) whose answer never came. One of the two ids opens the session. */
  inDoubt: { readonly id: string; readonly nextId: string } | undefined

  constructor(session: SavedSession, settings: IdSettings) {
    this.#session = session
    this.#settings = settings
  }

  get hasReserved(): boolean {
    return this.#reserved !== undefined
  }

  /** Returns the id that the session will have once this data is saved. If that must be a new one, it is reserved. */
  idFor(data: Data): string {
    const knownId = this.#knownIdFor(data)
    if (knownId !== undefined) return knownId
    this.#reserved = { id: newSessionId(this.#settings.random), takenFor: undefined }
    return this.#reserved.id
  }

  /** Returns true if neither the session's id nor the reserved one will do for this data. */
  needsNewId(data: Data): boolean {
    return this.#knownIdFor(data) === undefined
  }

  /** Returns the session's id or the reserved one, whichever a save of this data can use. Undefined if neither. */
  #knownIdFor(data: Data): string | undefined {
    const reserved = this.#reserved
    if (reserved?.takenFor === undefined) return this.#keptIdFor(data) ?? reserved?.id
    // A queued save will store the reserved id, so compare with its data, and not with the base.
    return loginChangeBetween(reserved.takenFor, data, this.#settings) === 'none' ? reserved.id : undefined
  }

  /** Returns the present id, if the session keeps it with this data. */
  #keptIdFor(data: Data): string | undefined {
    const { state } = this.#session
    const { base } = this.#session.draft
    if (state.name === 'live') {
      const change = loginChangeBetween(base.data, data, this.#settings, state.stored)
      return change === 'none' ? state.stored.id : undefined
    }
    if (state.name !== 'displaced') return undefined
    // The session has ended. A step-up (the same user logs in again) is then dropped, so it needs no id either.
    const change = loginChangeBetween(base.data, data, this.#settings)
    return change === 'none' || change === 'step-up' ? state.id : undefined
  }

  /** Reserves an id that other middleware has made, for a save of this data. */
  reserve(id: string, data: Data): void {
    this.#reserved = { id, takenFor: data }
  }

  /** Returns the reserved id that a save of this data must use, if any. Call it when the save is queued. */
  takeReserved(data: Data): string | undefined {
    if (this.#reserved === undefined) return undefined
    const id = this.idFor(data)
    // The app may have undone the login for which it read an id.
    if (id !== this.#reserved.id) this.#reserved = undefined
    else this.#reserved.takenFor ??= data
    return this.#reserved?.id
  }

  /** Forgets a reserved id that the app turns out not to need, unless a save has taken it. */
  releaseUntaken(): void {
    if (this.#reserved?.takenFor === undefined) this.#reserved = undefined
  }

  /** Ends the reservation of this id, because it has been stored, or never will be. */
  release(id: string): void {
    if (id === this.#reserved?.id) this.#reserved = undefined
  }

  /**
   * Returns the id for a login to an existing session: the same handle with a new secret. A retry gets the same result.
   * @returns undefined for an adopted id, which has no secret. `elevate` then moves the data to a session of its choice
   */
  forElevation(id: string): string | undefined {
    if (resolveId(id).secret === undefined) return undefined
    return withNewSecret(id, this.#settings.random, this.inDoubt?.nextId)
  }
}

export const hasPassportUser = (data: Data): boolean => fieldOf(data.passport, 'user') !== undefined

/**
 * True if a save removes Passport's user. That is a logout even without `subject`, and so is never refused. Passport saves
 * before it ends the session, and would stop at the error.
 */
export const isPassportLogout = (base: Data, next: Data): boolean =>
  slotsOf(base).passport !== slotsOf(next).passport && hasPassportUser(base) && !hasPassportUser(next)
