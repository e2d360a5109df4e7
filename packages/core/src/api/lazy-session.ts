/** The session object that callers receive. Its data and identity are created on first access. */

import type { Authenticated, Session } from './session.js'
import { type SessionKey, sessionKey } from './session-id.js'

/** The method that `util.inspect` of Node.js calls, by its global symbol. */
const INSPECT = Symbol.for('nodejs.util.inspect.custom')

/** The visible login of a session. */
export interface ShownIdentity {
  readonly subject: string | undefined
  readonly device: string | undefined
  readonly auth: Authenticated | undefined
}

/** The values of a session, and functions for those that are created on demand. */
export interface SessionSource {
  readonly id: string
  /** If undefined, it is computed on first access. */
  readonly handle: SessionKey | undefined
  readonly createdAt: number
  readonly expiresAt: number
  readonly lastUsedAt: number
  /** True if somebody logged in, or the device was named. */
  readonly isNamed: boolean
  /** Called until it succeeds, then never again. */
  data(): unknown
  /** Called once, and only if {@link isNamed}. */
  identity(): ShownIdentity
  written(): string | undefined
  /** The time by the store's clock, if it is known. */
  now?(): number | undefined
  /** See {@link LazySession.opensUntil}. */
  opensUntil(): number | undefined
  /** In milliseconds, if it is known. */
  idleTimeoutMs?(): number | undefined
}

/**
 * A session whose data is created on first access, because many callers of a write never read it. To users it looks
 * like a plain object.
 *
 * All sessions share their getters. With its own getters, each would get its own hidden class, which costs more than
 * the session and delays its garbage collection.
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
  #identity: ShownIdentity | undefined

  constructor(source: SessionSource) {
    this.#source = source
    this.id = source.id
    const { handle } = source
    if (handle === undefined) Object.defineProperty(this, 'handle', LazySession.#named)
    else this.handle = handle
    Object.defineProperty(this, 'data', LazySession.#shared)
    this.createdAt = source.createdAt
    this.expiresAt = source.expiresAt
    this.lastUsedAt = source.lastUsedAt
    if (source.isNamed) Object.defineProperties(this, LazySession.#identified)
  }

  /** Not enumerable, because it says nothing about the session. */
  get written(): string | undefined {
    return this.#source.written()
  }

  /** Not enumerable, because it changes all the time. */
  get livesForMs(): number | undefined {
    const now = this.#source.now?.()
    return now === undefined ? undefined : this.expiresAt - now
  }

  /**
   * @internal The time from which the id no longer opens the session, milliseconds since the epoch; undefined if it is
   * not superseded. Caches must not return the session for this id after it.
   */
  get opensUntil(): number | undefined {
    return this.#source.opensUntil()
  }

  /** @internal The idle timeout in milliseconds; undefined if it is not known. */
  get idleTimeoutMs(): number | undefined {
    return this.#source.idleTimeoutMs?.()
  }

  /**
   * @internal True if a touch would write nothing, because the last renewal lasts long enough: see `renewLease`.
   * @param idleTimeoutMs the idle timeout that the touch asks for. Default: the current one
   */
  isRenewed(idleTimeoutMs = this.idleTimeoutMs): boolean {
    const now = this.#source.now?.()
    if (idleTimeoutMs === undefined || now === undefined || idleTimeoutMs !== this.idleTimeoutMs) return false
    const leftMs = this.expiresAt - Math.max(now, this.lastUsedAt)
    // No renewal lasts longer than twice the timeout. Such a deadline is from a wrong clock, and a touch corrects it.
    return leftMs >= idleTimeoutMs && leftMs <= 2 * idleTimeoutMs
  }

  get #who(): ShownIdentity {
    this.#identity ??= this.#source.identity()
    return this.#identity
  }

  /** Shows the data in `console.log`, instead of a getter. */
  [INSPECT](depth: number, options: object, inspect: (value: unknown, options: object) => string): string {
    return inspect({ ...this }, { ...options, depth })
  }

  static readonly #shared: PropertyDescriptor & ThisType<LazySession<object>> = {
    enumerable: true,
    get() {
      this.#data ??= this.#source.data()
      return this.#data
    },
  }

  static readonly #named: PropertyDescriptor & ThisType<LazySession<object>> = {
    enumerable: true,
    get() {
      this.#handle ??= sessionKey(this.id)
      return this.#handle
    },
  }

  static readonly #identified: PropertyDescriptorMap & ThisType<LazySession<object>> = {
    subject: {
      enumerable: true,
      get() {
        return this.#who.subject
      },
    },
    device: {
      enumerable: true,
      get() {
        return this.#who.device
      },
    },
    auth: {
      enumerable: true,
      get() {
        return this.#who.auth
      },
    },
  }
}
