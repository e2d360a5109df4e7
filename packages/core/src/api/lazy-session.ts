/** The session object that callers receive from a replica or a client. It decodes data and login on first access. */

import { recognizeAcrossReloads } from '../base/ports/hot-reload.js'
import { type SessionKey, sessionKey } from '../crdt/record/session-id.js'
import type { Authenticated, Session } from './session.js'

/** The method that `util.inspect` of Node.js calls, by its global symbol. */
const INSPECT = Symbol.for('nodejs.util.inspect.custom')

/** The login of a session, as callers see it. */
export interface LoginInfo {
  readonly subject: string | undefined
  readonly device: string | undefined
  readonly auth: Authenticated | undefined
  readonly sid?: string | undefined
  readonly firstHandle?: SessionKey | undefined
}

/** Supplies a session's values: the cheap ones directly, and the expensive ones through functions. */
export interface SessionSource {
  readonly id: string
  /** If undefined, it is computed on first access. */
  readonly handle: SessionKey | undefined
  readonly createdAt: number
  readonly expiresAt: number
  readonly lastUsedAt: number
  /** True if the session has login details: a user has logged in, or a device label was given. */
  readonly isNamed: boolean
  /** Called until it succeeds, then never again. */
  data(): unknown
  /** See {@link fieldsOf}. */
  fields?(): unknown
  /** See {@link LazySession.document}. */
  document?(): Uint8Array | undefined
  /** Called once, and only if {@link isNamed}. */
  identity(): LoginInfo
  written(): string | undefined
  /** The time by the store's clock, if it is known. */
  now?(): number | undefined
  /** See {@link LazySession.opensUntil}. */
  opensUntil(): number | undefined
  idleTimeoutMs?(): number | undefined
  /** See {@link LazySession.isAsSaved}. */
  readonly isAsSaved?: boolean
}

/**
 * A session whose data is decoded on first access, because many callers of a write never read it. To users it looks
 * like a plain object.
 *
 * All instances share the same getter functions. Otherwise each instance would get its own V8 hidden class, which is
 * larger than the session and delays its garbage collection.
 */
export class LazySession<T extends object> implements Session<T> {
  declare readonly id: string
  declare readonly handle: SessionKey
  declare readonly data: Readonly<T>
  declare readonly createdAt: number
  declare readonly expiresAt: number
  declare readonly lastUsedAt: number
  declare readonly subject?: string
  declare readonly device?: string
  declare readonly auth?: Authenticated
  readonly #source: SessionSource
  #handle: SessionKey | undefined
  /** Undefined until the first access. */
  #data: unknown
  #cachedLogin: LoginInfo | undefined

  static {
    recognizeAcrossReloads('LazySession', LazySession)
  }

  constructor(source: SessionSource) {
    this.#source = source
    this.id = source.id
    const { handle } = source
    if (handle === undefined) Object.defineProperty(this, 'handle', LazySession.#handleProperty)
    else this.handle = handle
    Object.defineProperty(this, 'data', LazySession.#dataProperty)
    this.createdAt = source.createdAt
    this.expiresAt = source.expiresAt
    this.lastUsedAt = source.lastUsedAt
    if (!source.isNamed) return
    // `defineProperties` takes twice as long.
    const { subject, device, auth } = LazySession.#loginProperties
    Object.defineProperty(this, 'subject', subject!)
    Object.defineProperty(this, 'device', device!)
    Object.defineProperty(this, 'auth', auth!)
  }

  /** Not enumerable, because it is replication metadata. */
  get written(): string | undefined {
    return this.#source.written()
  }

  /** Not enumerable, because it changes all the time. */
  get livesForMs(): number | undefined {
    const now = this.#source.now?.()
    return now === undefined ? undefined : this.expiresAt - now
  }

  /**
   * @internal If a rotation has replaced this id: the end of its grace period, in milliseconds since the epoch. Caches
   * must not return the session for this id after that time.
   */
  get opensUntil(): number | undefined {
    return this.#source.opensUntil()
  }

  /** @internal See {@link fieldsOf}. */
  get fields(): Readonly<T> {
    return (this.#source.fields?.() as T | undefined) ?? this.data
  }

  /** @internal The encoded document, if this process has it. */
  get document(): Uint8Array | undefined {
    return this.#source.document?.()
  }

  /** @internal For the result of a `save`: true if its request has exactly this data, so that the answer needs none. */
  get isAsSaved(): boolean {
    return this.#source.isAsSaved === true
  }

  /** @internal The login's session at its identity provider; undefined if the record has only its hash. */
  get sid(): string | undefined {
    return this.#source.isNamed ? this.#login.sid : undefined
  }

  /** @internal If a step-up has copied the session: the handle of its device's first one (first-handle.ts). */
  get firstHandle(): SessionKey | undefined {
    return this.#source.isNamed ? this.#login.firstHandle : undefined
  }

  /** @internal The idle timeout in milliseconds; undefined if it is not known. */
  get idleTimeoutMs(): number | undefined {
    return this.#source.idleTimeoutMs?.()
  }

  /**
   * @internal True if a touch would write nothing, because the deadline is still a whole idle timeout away.
   * @param idleTimeoutMs the idle timeout that the touch asks for. Default: the current one
   */
  isRenewed(idleTimeoutMs = this.idleTimeoutMs): boolean {
    const now = this.#source.now?.()
    if (idleTimeoutMs === undefined || now === undefined || idleTimeoutMs !== this.idleTimeoutMs) return false
    const remainingMs = this.expiresAt - Math.max(now, this.lastUsedAt)
    // No renewal lasts longer than twice the timeout. A later deadline comes from a wrong clock, and a touch fixes it.
    return remainingMs >= idleTimeoutMs && remainingMs <= 2 * idleTimeoutMs
  }

  get #login(): LoginInfo {
    this.#cachedLogin ??= this.#source.identity()
    return this.#cachedLogin
  }

  /** Shows the data in `console.log`, instead of a getter. */
  [INSPECT](depth: number, options: object, inspect: (value: unknown, options: object) => string): string {
    return inspect({ ...this }, { ...options, depth })
  }

  static readonly #dataProperty: PropertyDescriptor & ThisType<LazySession<object>> = {
    enumerable: true,
    get() {
      this.#data ??= this.#source.data()
      return this.#data
    },
  }

  static readonly #handleProperty: PropertyDescriptor & ThisType<LazySession<object>> = {
    enumerable: true,
    get() {
      this.#handle ??= sessionKey(this.id)
      return this.#handle
    },
  }

  static readonly #loginProperties: PropertyDescriptorMap & ThisType<LazySession<object>> = {
    subject: {
      enumerable: true,
      get() {
        return this.#login.subject
      },
    },
    device: {
      enumerable: true,
      get() {
        return this.#login.device
      },
    },
    auth: {
      enumerable: true,
      get() {
        return this.#login.auth
      },
    },
  }
}

/** Returns a session's data without decoding the fields that are not used. Its dates and bytes must not be changed. */
export const fieldsOf = <T extends object>(session: Session<T>): Readonly<T> =>
  session instanceof LazySession ? session.fields : session.data
