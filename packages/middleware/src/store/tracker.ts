/**
 * Finds the data that a request has read, so that `SojournStore` can save only the difference.
 *
 * The store's `set` receives just an id and an object, which is often the copy that express-session or its like has
 * made of the result of `get`. So this file links each result, and its copies, to the `StoreCarrier` of that `get`.
 */

import { ReturnedObject, type Session } from '@sojourn/core/internal'
import { StoreCarrier, type Tracker } from '../carriers/store-carrier.js'
import { ordinaryField, SessionWatcher } from '../drafts/watched-fields.js'
import { PendingIds } from './id-changes.js'
import type { StoreSettings } from './options.js'
import { requestOf } from './requests.js'

/**
 * Attaches a carrier to any object, as a private field. A WeakMap would keep requests in memory for longer (ADR
 * 80).
 */
class CarrierField extends ReturnedObject {
  #carrier: StoreCarrier

  private constructor(object: object, carrier: StoreCarrier) {
    super(object)
    this.#carrier = carrier
  }

  static carrierOf(object: object): StoreCarrier | undefined {
    return #carrier in object ? object.#carrier : undefined
  }

  static attach(object: object, carrier: StoreCarrier): void {
    if (#carrier in object) object.#carrier = carrier
    else new CarrierField(object, carrier)
  }
}

/** Returns the carrier that is attached to a session object, whichever store made it. */
export const storeCarrierOf = (session: object): StoreCarrier | undefined => CarrierField.carrierOf(session)

/**
 * The prototype of the objects that `get` returns. @fastify/session and koa-session copy a session together with its
 * inherited enumerable keys, and immediately call the copy's `toJSON` to detect later changes. So the copy inherits
 * this `toJSON`, which links it to the carrier and then removes itself.
 */
const RESULT_PROTOTYPE: object = Object.create(Object.prototype, {
  toJSON: {
    enumerable: true,
    get(this: object) {
      const carrier = CarrierField.carrierOf(this)
      return carrier && createLinkingToJson(this, carrier)
    },
    set(this: object, value: unknown) {
      Object.defineProperty(this, 'toJSON', ordinaryField(value))
    },
  },
})

/** Returns the temporary `toJSON` that links a copy of `result` to the carrier at its first call. */
const createLinkingToJson = (result: object, carrier: StoreCarrier) =>
  function toJSON(this: { toJSON?: () => object }): object {
    if (this === result) return this
    Reflect.deleteProperty(this, 'toJSON')
    carrier.owner.link(this, carrier)
    carrier.watch(this)
    const classToJson = this.toJSON
    if (classToJson === undefined) return this
    // koa-session saves this result instead of the session.
    const value = () => {
      const json = classToJson.call(this)
      carrier.owner.link(json, carrier)
      return json
    }
    Object.defineProperty(this, 'toJSON', { value, configurable: true, writable: true })
    return value()
  }

/** Returns an empty object for the store to fill and return. */
export const newResultObject = (): Record<string, unknown> => Object.create(RESULT_PROTOTYPE)

/**
 * Keeps the carriers of one store, and finds the request to which a save belongs. It tries three links in
 * order: the saved object itself, the context of a koa-session request, and the session's `cookie` object, which a
 * shallow copy shares. The id must match too, because a regenerated session may carry objects of the previous one.
 */
export class RequestTracker implements Tracker {
  readonly settings: StoreSettings
  readonly pendingIds = new PendingIds()
  /** The fallback for objects that already carry another store's carrier, or are not extensible. */
  readonly #byObject = new WeakMap<object, StoreCarrier>()
  readonly #byKoaContext = new WeakMap<object, Map<string, StoreCarrier>>()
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
   * Links a result of `get`, or a session object, to its carrier. Copies and proxies are found by its cookie.
   */
  linkResult(data: object, carrier: StoreCarrier, koaContext?: object): void {
    this.#linkWithContext(data, carrier, koaContext)
    const { cookie } = data as { cookie?: unknown }
    if (typeof cookie === 'object' && cookie !== null) this.link(cookie, carrier)
  }

  /** Like {@link find}, but starts an empty carrier if the session has not been read. */
  findOrCreate(sid: string, data: object, koaContext?: object): StoreCarrier {
    const existing = this.find(sid, data, koaContext)
    if (existing) return existing
    const created = new StoreCarrier(this, sid)
    this.#linkWithContext(data, created, koaContext)
    return created
  }

  /** Returns the carrier that a save of this object builds on, if there is one. */
  find(id: string, data: object, koaContext?: object): StoreCarrier | undefined {
    const sid = this.pendingIds.presentIdOf(id)
    const attached = this.#carrierOf(data)
    if (attached?.sid === sid) return attached
    const byContext = koaContext && this.#byKoaContext.get(koaContext)?.get(sid)
    if (byContext) return byContext
    const { cookie } = data as { cookie?: unknown }
    const byCookie = typeof cookie === 'object' && cookie !== null ? this.#carrierOf(cookie) : undefined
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
    const own = this.#carrierOf(result)?.forCopy(fields)
    if (!own) return
    watcher?.reportTo(own.sessionRequest.draft.uses)
    this.linkResult(sessionObject, own)
  }

  link(object: object, carrier: StoreCarrier): void {
    const attached = CarrierField.carrierOf(object)
    const canAttach = attached ? attached.owner === this : Object.isExtensible(object)
    if (canAttach) CarrierField.attach(object, carrier)
    else this.#byObject.set(object, carrier)
  }

  #carrierOf(object: object): StoreCarrier | undefined {
    const attached = CarrierField.carrierOf(object)
    return attached?.owner === this ? attached : this.#byObject.get(object)
  }

  #linkWithContext(data: object, carrier: StoreCarrier, koaContext?: object): void {
    this.link(data, carrier)
    if (koaContext === undefined) return
    carrier.koaContext = koaContext
    this.#byKoaContext.getOrInsertComputed(koaContext, () => new Map()).set(carrier.sid, carrier)
  }
}
