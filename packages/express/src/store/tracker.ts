/**
 * Finds the data that a request has read, so that `SojournStore` can save only the difference.
 *
 * The store's `set` receives just an id and an object, which is often the copy that express-session or its like has
 * made of the result of `get`. So this file links each result, and its copies, to the `TrackedRequest` of that `get`.
 */

import { ReturnedObject, type Session } from '@sojourn/core/internal'
import { SessionWatcher } from '@sojourn/middleware'
import type { StoreSettings } from '../options.js'
import { PendingIds } from './id-changes.js'
import { requestOf } from './requests.js'
import { TrackedRequest, type Tracker } from './tracked-request.js'

/**
 * Attaches a tracked request to any object, as a private field. A WeakMap would keep requests in memory for longer (ADR
 * 80).
 */
class TrackedField extends ReturnedObject {
  #tracked: TrackedRequest

  private constructor(object: object, tracked: TrackedRequest) {
    super(object)
    this.#tracked = tracked
  }

  static trackedOf(object: object): TrackedRequest | undefined {
    return #tracked in object ? object.#tracked : undefined
  }

  static attach(object: object, tracked: TrackedRequest): void {
    if (#tracked in object) object.#tracked = tracked
    else new TrackedField(object, tracked)
  }
}

/** Returns the tracked request that is attached to a session object, whichever store made it. */
export const trackedRequestOf = (session: object): TrackedRequest | undefined => TrackedField.trackedOf(session)

/**
 * The prototype of the objects that `get` returns. @fastify/session and koa-session copy a session together with its
 * inherited enumerable keys, and immediately call the copy's `toJSON` to detect later changes. So the copy inherits
 * this `toJSON`, which links it to the tracked request and then removes itself.
 */
const RESULT_PROTOTYPE: object = Object.create(Object.prototype, {
  toJSON: {
    enumerable: true,
    get(this: object) {
      const tracked = TrackedField.trackedOf(this)
      return tracked && createLinkingToJson(this, tracked)
    },
    set(this: object, value: unknown) {
      Object.defineProperty(this, 'toJSON', { value, configurable: true, enumerable: true, writable: true })
    },
  },
})

/** Returns the temporary `toJSON` that links a copy of `result` to the tracked request at its first call. */
const createLinkingToJson = (result: object, tracked: TrackedRequest) =>
  function toJSON(this: { toJSON?: () => object }): object {
    if (this === result) return this
    Reflect.deleteProperty(this, 'toJSON')
    tracked.owner.link(this, tracked)
    tracked.watch(this)
    const classToJson = this.toJSON
    if (classToJson === undefined) return this
    // koa-session saves this result instead of the session.
    const value = () => {
      const json = classToJson.call(this)
      tracked.owner.link(json, tracked)
      return json
    }
    Object.defineProperty(this, 'toJSON', { value, configurable: true, writable: true })
    return value()
  }

/** Returns an empty object for the store to fill and return. */
export const newResultObject = (): Record<string, unknown> => Object.create(RESULT_PROTOTYPE)

/**
 * Keeps the tracked requests of one store, and finds the request to which a save belongs. It tries three links in
 * order: the saved object itself, the context of a koa-session request, and the session's `cookie` object, which a
 * shallow copy shares. The id must match too, because a regenerated session may carry objects of the previous one.
 */
export class RequestTracker implements Tracker {
  readonly settings: StoreSettings
  readonly pendingIds = new PendingIds()
  /** The fallback for objects that already carry another store's tracked request, or are not extensible. */
  readonly #byObject = new WeakMap<object, TrackedRequest>()
  readonly #byKoaContext = new WeakMap<object, Map<string, TrackedRequest>>()
  readonly #foundByRequest = new WeakMap<object, Session | undefined>()

  constructor(settings: StoreSettings) {
    this.settings = settings
  }

  /**
   * Remembers the session that a request came with. A login after `regenerate` may need its `sid` claim, which
   * identifies the user's session at the identity provider, and `syncWith` needs its typed values.
   */
  rememberFound(request: object, found: Session | undefined): void {
    if (this.settings.auth || this.settings.sync) this.#foundByRequest.set(request, found)
  }

  /** Remembers the session that `regenerate` ends, so that a login can say which id it has replaced. */
  rememberRegenerated(request: object, ended: Session): void {
    if (this.#foundByRequest.get(request) === undefined) this.#foundByRequest.set(request, ended)
  }

  foundSessionOf(session: object): Session | undefined {
    return this.#foundByRequest.get(requestOf(session)!)
  }

  /**
   * Links a result of `get`, or a session object, to its tracked request. Copies and proxies are found by its cookie.
   */
  linkResult(data: object, tracked: TrackedRequest, koaContext?: object): void {
    this.#linkWithContext(data, tracked, koaContext)
    const { cookie } = data as { cookie?: unknown }
    if (typeof cookie === 'object' && cookie !== null) this.link(cookie, tracked)
  }

  /** Like {@link find}, but starts an empty tracked request if the session has not been read. */
  findOrCreate(sid: string, data: object, koaContext?: object): TrackedRequest {
    const existing = this.find(sid, data, koaContext)
    if (existing) return existing
    const created = new TrackedRequest(this, sid)
    this.#linkWithContext(data, created, koaContext)
    return created
  }

  /** Returns the tracked request that a save of this object builds on, if there is one. */
  find(id: string, data: object, koaContext?: object): TrackedRequest | undefined {
    const sid = this.pendingIds.presentIdOf(id)
    const attached = this.#trackedOf(data)
    if (attached?.sid === sid) return attached
    const byContext = koaContext && this.#byKoaContext.get(koaContext)?.get(sid)
    if (byContext) return byContext
    const { cookie } = data as { cookie?: unknown }
    const byCookie = typeof cookie === 'object' && cookie !== null ? this.#trackedOf(cookie) : undefined
    return byCookie?.sid === sid ? byCookie : undefined
  }

  /**
   * Fills and tracks a request's session object. Keys that express-session has left out are removed from the base (the
   * data that a save is compared with), so that the next save does not delete them.
   * @param fields express-session's copy of a result of `get`
   */
  transfer(result: object, fields: object, sessionObject: object): void {
    const watcher = SessionWatcher.of(sessionObject)
    Object.assign(watcher?.fields ?? sessionObject, fields)
    const own = this.#trackedOf(result)?.forCopy(fields)
    if (!own) return
    watcher?.reportTo(own.saver.uses)
    this.linkResult(sessionObject, own)
  }

  link(object: object, tracked: TrackedRequest): void {
    const attached = TrackedField.trackedOf(object)
    const canAttach = attached ? attached.owner === this : Object.isExtensible(object)
    if (canAttach) TrackedField.attach(object, tracked)
    else this.#byObject.set(object, tracked)
  }

  #trackedOf(object: object): TrackedRequest | undefined {
    const attached = TrackedField.trackedOf(object)
    return attached?.owner === this ? attached : this.#byObject.get(object)
  }

  #linkWithContext(data: object, tracked: TrackedRequest, koaContext?: object): void {
    this.link(data, tracked)
    if (koaContext === undefined) return
    tracked.koaContext = koaContext
    const byId = this.#byKoaContext.get(koaContext) ?? new Map<string, TrackedRequest>()
    this.#byKoaContext.set(koaContext, byId.set(tracked.sid, tracked))
  }
}
