/**
 * Compatibility with express-session for Sojourn's own Express middleware: `session.cookie`, `touch`,
 * `request.sessionID` and other members that existing apps and libraries use.
 */
import type { IncomingMessage } from 'node:http'
import { types } from 'node:util'
import { type Data, formatValue, isPlainObject, refuseOption } from '@sojourn/core/internal'
import { answer, BaseSession, type SessionOwner } from '@sojourn/middleware'

/** The attributes of the cookie that an app can read in a request, but not change. */
const ATTRIBUTES = ['domain', 'path', 'httpOnly', 'secure', 'sameSite', 'partitioned'] as const

/** Emulates `session.cookie`. `maxAge` is the session's idle timeout, and a date in `expires` is its deadline. */
class Cookie {
  readonly #owner: SessionOwner

  constructor(owner: SessionOwner) {
    this.#owner = owner
  }

  get maxAge(): number | null {
    return this.#owner.endsWithBrowser ? null : (this.#owner.idleTimeoutMs ?? null)
  }

  /** Sets the idle timeout. With `null` or `false`, the cookie ends with the browser. A past time ends the session. */
  set maxAge(lifetime: unknown) {
    const ms = types.isDate(lifetime) ? lifetime.getTime() - this.#owner.settings.clock.now() : lifetime
    if (typeof ms === 'number' && ms < 1) answer(this.#owner.destroy(), undefined)
    else if (types.isDate(lifetime) && !Number.isNaN(ms)) this.#owner.endAt(lifetime.getTime())
    else this.#owner.remember((ms ?? false) as number | false)
  }

  get originalMaxAge(): number | null {
    return this.maxAge
  }

  set originalMaxAge(lifetime: unknown) {
    this.maxAge = lifetime
  }

  get expires(): Date | null {
    const { maxAge } = this
    return maxAge === null ? null : new Date(this.#owner.deadline ?? this.#owner.settings.clock.now() + maxAge)
  }

  set expires(expiry: unknown) {
    this.maxAge = expiry || null
  }

  toJSON(): object {
    const { originalMaxAge, expires } = this
    const { maxAge: _, ...attributes } = this.#attributes
    return { originalMaxAge, expires, ...attributes }
  }

  get #attributes() {
    return this.#owner.settings.cookie.attributes(null).options
  }

  static {
    for (const name of ATTRIBUTES)
      Object.defineProperty(Cookie.prototype, name, {
        get(this: Cookie) {
          return this.#attributes[name]
        },
        set(this: Cookie, value: unknown) {
          if (value !== this.#attributes[name])
            refuseOption(
              `cookie.${name}`,
              `a request sets it to ${formatValue(value)}, but it is the same for all sessions. Give it to session({ cookie })`,
            )
        },
      })
  }
}

const ownerOf = (session: object) => BaseSession.ownerOf(session)!

/** The session object of Sojourn's middleware in Express. It adds the members of express-session's. */
export class ExpressSession extends BaseSession {
  /** Hides the express-session cookie that `SojournStore` and `sojourn import` keep in the data. */
  static override visible(data: Data): Data {
    if (!isPlainObject(data.cookie) || !('originalMaxAge' in data.cookie)) return data
    const { cookie: _, ...appData } = data
    return appData
  }

  static override readonly adoptsFlash = true

  /** Detects connect-flash and express-flash by the name of the function that they add to the request. */
  static override hasFlashField({ flash }: { readonly flash?: { readonly name: string } }): boolean {
    return flash?.name === '_flash'
  }

  static override takeBack(owner: SessionOwner, key: string, value: unknown): boolean {
    return key === 'cookie' ? value instanceof Cookie : BaseSession.takeBack(owner, key, value)
  }

  get cookie(): Cookie {
    return new Cookie(ownerOf(this))
  }

  /** Renews the session. Only a socket needs this, because every request does it anyway. */
  touch(): this {
    ownerOf(this).touch()
    return this
  }

  resetMaxAge(): this {
    return this
  }
}

const ID_SOURCE = Symbol('sojourn.ids')

type IdSource = Pick<SessionOwner, 'lastingId'>

/** The property `request.sessionID`. All requests share its descriptor, so that they keep a common V8 hidden class. */
const SESSION_ID: PropertyDescriptor & ThisType<{ readonly [ID_SOURCE]: IdSource }> = {
  configurable: true,
  get() {
    return this[ID_SOURCE].lastingId()
  },
  set(value: unknown) {
    Object.defineProperty(this, 'sessionID', { value, configurable: true, writable: true })
  },
}

/** Defines `request.sessionID` as a getter, which generates an id when it is first read. */
export const defineSessionId = (request: IncomingMessage, idSource: IdSource): void => {
  ;(request as { [ID_SOURCE]?: IdSource })[ID_SOURCE] = idSource
  Object.defineProperty(request, 'sessionID', SESSION_ID)
}
