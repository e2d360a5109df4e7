/**
 * The session API that applications call, and the types of its results. Embedded regions and network clients both
 * implement it, so adapters work with either.
 */

import type { Data } from '../crdt/document/value.js'
import type { Lifetimes } from '../crdt/record/lifetime.js'
import type { SessionKey } from '../crdt/record/session-id.js'
import type {
  CreateOptions,
  ElevateOptions,
  EndHandleOptions,
  EndOptions,
  EndSubjectOptions,
  ReadOptions,
  ReplaceOptions,
  RotateOptions,
  TouchOptions,
  UpdateHandleOptions,
  UpdateOptions,
} from './options.generated.js'

/** Data without a declared type. */
// biome-ignore lint/suspicious/noExplicitAny: only the caller knows what it put in; `unknown` would make every read a cast.
export type AnyData = any

/** An immutable snapshot of a session. */
export interface Session<T extends object = Data> {
  /** The bearer secret that opens the session. */
  readonly id: string
  /** The session's public name (see `sessionKey`): 32 hex digits that never change, safe for logs and tokens. */
  readonly handle: SessionKey
  /** Deep-frozen, with sorted keys, and the same in every region. */
  readonly data: Readonly<T>
  /** Milliseconds since the epoch. */
  readonly createdAt: number
  /** The first millisecond at which the session is expired, unless it is renewed. */
  readonly expiresAt: number
  /** The last recorded use, in milliseconds since the epoch. Uses within `session.touchGranularity` are skipped. */
  readonly lastUsedAt: number
  /** The user who logged in, if any. */
  readonly subject?: string
  /** The device of the login. */
  readonly device?: string
  /** The time and method of the login. */
  readonly auth?: Authenticated
  /** A token for the last write, safe for cookies. Pass it as `after` to `get` to read that write in any region. */
  readonly written?: string | undefined
  /**
   * Milliseconds until `expiresAt` by the store's clock, which may differ from this machine's. Use it as the life of a
   * cookie. Undefined if the store does not report it.
   */
  readonly livesForMs?: number | undefined
}

/** The time and method of a login. */
export interface Authenticated {
  /** Milliseconds since the epoch. */
  readonly time: number
  /** The authentication context class, as in OpenID Connect. */
  readonly acr?: string
  /** The authentication methods, as in RFC 8176. */
  readonly amr?: readonly string[]
}

/** A session as shown to the user's other devices, without id and data. */
export interface SubjectSession {
  readonly handle: SessionKey
  readonly device?: string
  readonly createdAt: number
  readonly lastUsedAt: number
  readonly expiresAt: number
  readonly auth?: Authenticated
  /** The time of the login, milliseconds since the epoch. */
  readonly loggedInAt?: number
  /** The region of the login. */
  readonly region?: string
  /** If a step-up has copied the session: the handle of the session with which this device logged in. */
  readonly firstHandle?: SessionKey
}

/** The result of ending other sessions. */
export interface EndReceipt {
  /** Live sessions in this region that were ended. */
  readonly ended: number
  /** The regions that have stored the end, and those that will receive it later, for example after a partition. */
  readonly regions: { readonly [region: string]: 'held' | 'pending' }
}

/** A session without its id, which is not stored. */
export interface StoredSession {
  /** The session's public name. */
  readonly handle: SessionKey
  readonly data: Data
  readonly createdAt: number
  readonly expiresAt: number
}

/** A function that changes a draft, or returns the new data. */
// biome-ignore lint/suspicious/noConfusingVoidType: a draft function without a return statement is the usual case.
type DraftFunction<T> = (draft: T) => T | undefined | void

/** A function that changes a draft or returns the new data, or a JSON merge patch (RFC 7396). */
export type Update<T extends object> = DraftFunction<T> | { readonly [key: string]: unknown }

/** A JSON merge patch of `T`. Objects are patched by field, and `null` deletes an optional field. */
export type MergePatch<T> = {
  readonly [K in keyof T]?: FieldPatch<T[K]> | (Record<never, never> extends Pick<T, K> ? null : never)
}

type FieldPatch<T> = T extends readonly unknown[] | Date | Uint8Array ? T : T extends object ? MergePatch<T> : T

/**
 * The type of a store's data, from the type argument of `openRegion` or `connect`. That argument has no constraint,
 * because `ReturnType<typeof openRegion>` would put the constraint in its place, and must stay an untyped store.
 */
export type DeclaredData<D> = [D] extends [object] ? D : AnyData

/** The data that a call takes. An untyped store infers `T` from it, while a store of type `D` checks it. */
export type DataArgument<D, T> = unknown extends D ? T : NoInfer<T>

/** The change that `update` takes. Only a store of type `D` checks the fields of a patch. */
export type UpdateArgument<D, T extends object> = unknown extends D
  ? Update<T>
  : NoInfer<DraftFunction<T> | MergePatch<T>>

/** The merge patch that `updateHandle` takes. Only a store of type `D` checks its fields. */
export type PatchArgument<D> = unknown extends D ? { readonly [key: string]: unknown } : MergePatch<D>

/** A listed session of a store of type `D`. */
export type StoredSessionOf<D> = unknown extends D ? StoredSession : StoredSession & { readonly data: Readonly<D> }

/**
 * The interface for applications and adapters. Embedded replicas and network clients both implement it. `D` is the
 * type of the sessions' data, which a call can override with its own type argument.
 *
 * All methods reject with a SojournError. Common codes are REPLICA_CLOSED, INVALID_OPTION, QUORUM_UNMET (for levels
 * above `local`), OVERLOADED and STORE_FAILED; for a client also CLIENT_CLOSED, UNAVAILABLE, CONNECTION_LOST, TIMEOUT,
 * TOKEN_REFUSED, SCOPE_REFUSED, LINK_VERSION and FRAME_UNEXPECTED.
 */
export interface SessionApi<D extends object = AnyData> {
  /**
   * The time limit, in milliseconds, of calls without their own `timeout`. Callers with a separate timeout should wait
   * longer, to receive the original error. It does not apply to `sessions` and `endAll`. Undefined if unknown.
   */
  readonly answersWithinMs?: number | undefined
  /**
   * The time of the clock by which sessions expire, in milliseconds since the epoch. A client returns its server's
   * time, or undefined until that is known.
   * @example
   * sessions.now() // 1798070400000
   */
  now(): number | undefined
  /**
   * Creates a session, and returns it with its id.
   * @throws SESSION_EXISTS, INVALID_DATA, SESSION_TOO_LARGE
   * @example
   * const { id } = await sessions.create({ user: 'ada', cart: {} }, { idleTimeout: '30m' })
   */
  create<T extends object = D>(data: DataArgument<D, T>, options?: CreateOptions): Promise<Session<T>>
  /**
   * Reads a session without renewing it. Returns undefined if there is no live session with this id.
   * @throws STORE_CORRUPT if the record is corrupt and no peer has it
   * @example
   * const session = await sessions.get(id, { read: 'majority' })
   * session?.data.user
   */
  get<T extends object = D>(id: string, options?: ReadOptions): Promise<Session<T> | undefined>
  /**
   * Changes a session's data with a draft function or a merge patch. Only the changed fields are written.
   * The function may run later, as after a quorum read, so give it a copy of any variable that you change meanwhile.
   * @throws SESSION_NOT_FOUND, INVALID_DATA, SESSION_TOO_LARGE
   * @example
   * await sessions.update(id, (draft) => { draft.cart.tea = 1 })
   * await sessions.update(id, { theme: 'dark', hint: null }) // a merge patch: null deletes
   */
  update<T extends object = D>(id: string, update: UpdateArgument<D, T>, options?: UpdateOptions): Promise<Session<T>>
  /**
   * Writes the differences between `base` and `next`. Without `base`, the session becomes `next`, and changes that
   * others made since the caller's read are lost.
   * @example
   * const { data } = await sessions.get(id)
   * await sessions.replace(id, { ...data, theme: 'dark' }, { base: data })
   * @throws as `update`
   */
  replace<T extends object = D>(id: string, next: DataArgument<D, T>, options?: ReplaceOptions): Promise<Session<T>>
  /**
   * Adds to a counter, and creates it if necessary. Concurrent increments in all regions add up. The largest visible
   * value is 2^53 - 1.
   *
   * @example await sessions.increment(id, '/views')
   * @param path a JSON pointer, such as `/views`
   * @throws as `update`; INVALID_DATA if the value is not an integer, if an enclosing value is not an object, or if the
   * result exceeds 2^53 (with `limit`)
   */
  increment<T extends object = D>(
    id: string,
    path: string,
    by?: number,
    options?: Omit<UpdateOptions, 'read'>,
  ): Promise<Session<T>>
  /**
   * Renews the idle timeout. Returns undefined if there is no live session.
   * @example
   * await sessions.touch(id)
   */
  touch<T extends object = D>(id: string, options?: TouchOptions): Promise<Session<T> | undefined>
  /**
   * Ends a session in every region, even if it has not arrived here yet. Returns true if it was live here.
   * @example
   * await sessions.end(id, { reason: 'logout', write: 'majority' })
   */
  end(id: string, options?: EndOptions): Promise<boolean>
  /**
   * Logs a user in: gives the session a subject, a new id and a new absolute lifetime in one commit. The old id becomes
   * invalid at once, even if another region rotates it at the same time. The data moves to a new session with another
   * handle if middleware chose the id, if another user was logged in, or if the new limit is more than
   * `session.maxLifetime` later than the one set at creation.
   * @example
   * const { id: newId } = await sessions.elevate(id, { subject: 'ada', device: 'Firefox on Linux', auth: { amr: ['pwd'] } })
   * @throws SESSION_NOT_FOUND, SUBJECT_LIMIT, INVALID_OPTION without a key for subjects
   */
  elevate<T extends object = D>(id: string, options: ElevateOptions): Promise<Session<T>>
  /**
   * Gives a session a new id. The old one stays valid for `grace`. If middleware chose the id, the data moves to a new
   * session with another handle, and the old one ends.
   * @example
   * const { id: newId } = await sessions.rotate(id, { grace: '10s' })
   * @throws SESSION_NOT_FOUND
   */
  rotate<T extends object = D>(id: string, options?: RotateOptions): Promise<Session<T>>
  /**
   * Lists the live sessions of a subject in this region, oldest login first, without ids.
   * @example
   * for await (const { handle, device, lastUsedAt } of sessions.sessionsOf('ada')) console.log(handle, device, lastUsedAt)
   */
  sessionsOf(subject: string | number): AsyncIterable<SubjectSession>
  /**
   * True if a session with this handle is live in this region. No other region is asked. Use it to check tokens for
   * revocation.
   * @example
   * await sessions.isLive(claims.sid)
   */
  isLive(handle: SessionKey): Promise<boolean>
  /**
   * Applies a merge patch to a session by its handle, as from a list. It renews the session only with `touch: true`.
   * Returns false, and writes nothing, if there is no such live session.
   * @example
   * for await (const { handle } of sessions.sessionsOf('ada')) await sessions.updateHandle(handle, { role: 'editor' })
   * @throws INVALID_DATA, SESSION_TOO_LARGE
   */
  updateHandle(handle: SessionKey, patch: PatchArgument<D>, options?: UpdateHandleOptions): Promise<boolean>
  /**
   * Ends a session by its handle, like `end`. Handles are public, so give `subject` if the handle comes from a user.
   * @example
   * await sessions.endHandle(handle, { subject: 'ada', reason: 'revoked' })
   */
  endHandle(handle: SessionKey, options?: EndHandleOptions): Promise<EndReceipt>
  /**
   * Ends all other sessions of the same subject, including those that have not arrived from other regions.
   * @example
   * const { ended } = await sessions.endOthers(id, { reason: 'revoked' })
   * @throws SESSION_NOT_FOUND, INVALID_OPTION if nobody is logged in to the session
   */
  endOthers(id: string, options?: EndOptions): Promise<EndReceipt>
  /**
   * Ends all sessions of a subject that were authenticated until now, in every region, including those that have not
   * arrived here. With `sid`, it performs a back-channel logout: see `logoutTokens`.
   * @example
   * const { ended, regions } = await sessions.endSubject('ada', { reason: 'revoked', write: 'majority' })
   */
  endSubject(subject: string | number | undefined, options?: EndSubjectOptions): Promise<EndReceipt>
  /**
   * Lists all live sessions in this region, ordered by key.
   * @example
   * for await (const { handle, expiresAt } of sessions.sessions()) console.log(handle, new Date(expiresAt))
   */
  sessions(): AsyncIterable<StoredSessionOf<D>>
  /**
   * Returns the store's defaults. A client returns those that its server reported when it connected.
   * @example
   * sessions.lifetimes().idleTimeoutMs // 1800000
   */
  lifetimes(): Lifetimes
  /**
   * The number of live sessions in this region.
   * @example
   * await sessions.count()
   */
  count(): Promise<number>
  /**
   * Ends all sessions in this region, many at a time, without a time limit as long as it makes progress. Returns the
   * number of live sessions that it ended.
   * @example
   * await sessions.endAll({ reason: 'revoked' })
   * @throws TIMEOUT if no session could be ended for a while; sessions that were already ended stay ended
   */
  endAll(options?: EndOptions): Promise<number>
}
