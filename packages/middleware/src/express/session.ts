/** Sojourn's own session middleware for Express, Connect and plain Node.js servers. It needs no express-session. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { types } from 'node:util'
import {
  type AnyData,
  type Data,
  formatValue,
  isPlainObject,
  isThenable,
  refuseOption,
  rejectOnThrow,
  SojournError,
} from '@sojourn/core/internal'
import type { MiddlewareCarrier } from '../carriers/middleware-carrier.js'
import { isUpgrade, SessionMiddleware } from '../middleware.js'
import type { MiddlewareOptions } from '../options.js'
import { holdResponse } from '../responses/held-response.js'
import { answer, BaseSession, ownerOf, type SessionOwner } from '../session-object/app-session.js'
import type { SojournStoreOptions } from '../store/options.js'
import { SojournStore } from '../store/sojourn-store.js'
import { isAnsweredPoll, isHandshake, isSocket, sendByStub } from './handshake.js'

type Next = (error?: unknown) => void

const READ = Symbol.for('sojourn.read')

interface HandledRequest extends IncomingMessage {
  /**
   * The read of the session, until it has succeeded. Sockets run the middleware on one handshake for each namespace or
   * subscription, so a further call can arrive during the read, or after its failure.
   */
  [READ]?: Promise<unknown> | 'failed' | undefined
  session?: unknown
  sessionStore?: unknown
}

type ExpressRequest = Parameters<SojournStore['createSession']>[0]

/** `request.sessionStore`, with which apps read or end other sessions by their ids. */
class StoreOfMiddleware extends SojournStore {
  static override readonly isOfMiddleware = true

  constructor(options: SojournStoreOptions) {
    super(options)
    Object.defineProperty(this, 'generate', { value: (request: ExpressRequest) => void this.regenerate(request) })
  }

  override regenerate(request: ExpressRequest, callback?: (error?: unknown) => void): this {
    request.session.regenerate(callback!)
    return this
  }

  /**
   * Builds the result of `load`. It refuses a real request, because the middleware would save that as a second login.
   */
  override createSession(...[request, data]: Parameters<SojournStore['createSession']>) {
    if ('headers' in request)
      throw new SojournError(
        'INVALID_OPTION',
        "createSession cannot change a request's session. Send its cookie, or call sessionStore.load",
      )
    return super.createSession(request, data)
  }
}

const createSessionStore = (middleware: SessionMiddleware, options: MiddlewareOptions): StoreOfMiddleware => {
  const { counters, atomic, merge, subject, auth, clock, adoptFrom } = options
  const adoptionOptions = { adoptFrom: adoptFrom?.from, adoptTimeout: adoptFrom?.timeoutMs }
  return new StoreOfMiddleware({
    sessions: middleware.source.get,
    counters,
    atomic,
    merge,
    subject,
    auth,
    clock,
    ...adoptionOptions,
  })
}

/**
 * Middleware that gives each request its session as `request.session`, and saves the changes before the response.
 *
 * @example app.use(session({ sessions: await openRegion({ region: 'eu', location: './data/eu' }) }))
 * @throws INVALID_OPTION
 */
export const session = <T extends object = AnyData>(options: MiddlewareOptions<NoInfer<T>>) => {
  const middleware = new SessionMiddleware(options, ExpressSession)
  const sessionStore = createSessionStore(middleware, options)
  return middleware.source.handOut((request: IncomingMessage, response: ServerResponse, next: Next): void => {
    if (typeof next !== 'function')
      refuseOption(
        'session',
        "is middleware for Express, and got no `next`. Import your framework's, such as sojourn/koa",
      )
    const sessionRequest: HandledRequest = request
    const read = sessionRequest[READ]
    const isRetry = read === 'failed' && isSocket(request, response)
    if (!middleware.tagOnce(request) && !isRetry) {
      if (isThenable(read)) read.then(() => next(), next)
      else next()
      return
    }
    if (sessionRequest.sessionStore !== undefined)
      refuseOption(
        'adoptFrom',
        'express-session has already given this request a session. Remove it, and take its sessions over with this option',
      )
    const isStub = isHandshake(request, response)
    const onOpened = (carrier: MiddlewareCarrier) => {
      sessionRequest[READ] &&= undefined
      sessionRequest.sessionStore = sessionStore
      defineSessionId(request, carrier)
      const save = (isLate: boolean) => carrier.close((sessionRequest.session ?? null) as object | null, isLate)
      if (isStub || isUpgrade(request)) carrier.withoutResponse()
      else if (isAnsweredPoll(request, response)) carrier.pinId()
      if (!isStub)
        holdResponse(response, save, next, () => carrier.failureCookies(), console.error, middleware.cacheControl)
      next()
    }
    const setSession = (session: unknown) => {
      sessionRequest.session = session
    }
    const opened = rejectOnThrow(() =>
      middleware.open(request, setSession, isStub ? sendByStub(response) : undefined, isSocket(request, response)),
    )
    if (isThenable(opened)) {
      sessionRequest[READ] = opened
      opened.then(onOpened, (error: unknown) => {
        sessionRequest[READ] = 'failed'
        next(error)
      })
    } else onOpened(opened)
  })
}

// Compatibility with express-session for Sojourn's own Express middleware: `session.cookie`, `touch`,
// `request.sessionID` and other members that existing apps and libraries use.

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

/** The session object of Sojourn's middleware in Express. It adds the members of express-session's. */
class ExpressSession extends BaseSession {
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
const defineSessionId = (request: IncomingMessage, idSource: IdSource): void => {
  ;(request as { [ID_SOURCE]?: IdSource })[ID_SOURCE] = idSource
  Object.defineProperty(request, 'sessionID', SESSION_ID)
}
