/**
 * Finds the read on which a save builds, so that `SojournStore` can save only the difference.
 *
 * The store's `set` receives just an id and an object, which is often the middleware's copy of the one that `get`
 * returned. So this file links each returned object, and its copies, to a `RequestRead`: the record of that `get`.
 */

import { ReturnedObject, type Session } from '@sojourn/core/internal'
import type { Snapshot } from '@sojourn/middleware'
import type { StoreSettings } from '../options.js'
import { PendingIds } from './id-changes.js'
import { type ReadOwner, RequestRead } from './request-read.js'
import { requestOf } from './requests.js'

/** Attaches a read to any object, as a private field. A WeakMap would keep requests in memory for longer (ADR 80). */
class ReadField extends ReturnedObject {
  #read: RequestRead

  private constructor(object: object, read: RequestRead) {
    super(object)
    this.#read = read
  }

  static readOf(object: object): RequestRead | undefined {
    return #read in object ? object.#read : undefined
  }

  static attach(object: object, read: RequestRead): void {
    if (#read in object) object.#read = read
    else new ReadField(object, read)
  }
}

/** Returns the read on which the next save of a session object builds, whichever store made it. */
export const attachedRead = (session: object): RequestRead | undefined => ReadField.readOf(session)

/**
 * The prototype of the objects that `get` returns. @fastify/session and koa-session copy a session together with its
 * inherited enumerable keys, and immediately call the copy's `toJSON` to detect later changes. So the copy inherits
 * this `toJSON`, which links it to the read and then removes itself.
 */
const RESULT_PROTOTYPE: object = Object.create(Object.prototype, {
  toJSON: {
    enumerable: true,
    get(this: object) {
      const read = ReadField.readOf(this)
      return read && createLinkingToJson(this, read)
    },
    set(this: object, value: unknown) {
      Object.defineProperty(this, 'toJSON', { value, configurable: true, enumerable: true, writable: true })
    },
  },
})

/** Returns the temporary `toJSON` that links a copy of `result` to the read when the middleware first calls it. */
const createLinkingToJson = (result: object, read: RequestRead) =>
  function toJSON(this: { toJSON?: () => object }): object {
    if (this === result) return this
    Reflect.deleteProperty(this, 'toJSON')
    read.owner.link(this, read)
    const classToJson = this.toJSON
    if (classToJson === undefined) return this
    // koa-session saves this result instead of the session.
    const value = () => {
      const json = classToJson.call(this)
      read.owner.link(json, read)
      return json
    }
    Object.defineProperty(this, 'toJSON', { value, configurable: true, writable: true })
    return value()
  }

/** Returns an empty object for the store to fill and return. */
export const newResultObject = (): Record<string, unknown> => Object.create(RESULT_PROTOTYPE)

/**
 * One store's registry of reads. It finds the read that a save builds on by the saved object, by the context of a
 * koa-session request, or by the session's cookie object (which a shallow copy shares). The id must match too, because
 * a regenerated session may carry objects of the previous one.
 */
export class RequestReads implements ReadOwner {
  readonly settings: StoreSettings
  readonly pendingIds = new PendingIds()
  /** The fallback for objects that already carry another store's read, or are not extensible. */
  readonly #byObject = new WeakMap<object, RequestRead>()
  readonly #byKoaContext = new WeakMap<object, Map<string, RequestRead>>()
  readonly #foundByRequest = new WeakMap<object, Session | undefined>()

  constructor(settings: StoreSettings) {
    this.settings = settings
  }

  /** Remembers the session that a request came with. A login after `regenerate` may need the `sid` of its provider. */
  rememberFound(request: object, found: Session | undefined): void {
    if (this.settings.auth) this.#foundByRequest.set(request, found)
  }

  foundSessionOf(session: object): Session | undefined {
    return this.#foundByRequest.get(requestOf(session)!)
  }

  /** Links a result of `get`, or a session object, to its read. Its copies and proxies are found by its cookie. */
  linkResult(data: object, read: RequestRead, koaContext?: object): void {
    this.#linkWithContext(data, read, koaContext)
    const { cookie } = data as { cookie?: unknown }
    if (typeof cookie === 'object' && cookie !== null) this.link(cookie, read)
  }

  /** Returns the request's read, or starts an empty one if the request has not read the session. */
  findOrCreate(sid: string, data: object, koaContext?: object): RequestRead {
    const existing = this.find(sid, data, koaContext)
    if (existing) return existing
    const created = new RequestRead(this, sid)
    this.#linkWithContext(data, created, koaContext)
    return created
  }

  /** Returns the read that a save of this object builds on, if there is one. */
  find(sid: string, data: object, koaContext?: object): RequestRead | undefined {
    const attached = this.#readOf(data)
    if (attached?.sid === sid) return attached
    const byContext = koaContext && this.#byKoaContext.get(koaContext)?.get(sid)
    if (byContext) return byContext
    const { cookie } = data as { cookie?: unknown }
    const byCookie = typeof cookie === 'object' && cookie !== null ? this.#readOf(cookie) : undefined
    return byCookie?.sid === sid ? byCookie : undefined
  }

  /**
   * Links the session object that the middleware has built from a result of `get` to the same state. Keys that the
   * middleware left out are removed from the base, so that the next save does not delete them.
   */
  transferRead(result: object, sessionObject: object): void {
    const read = this.#readOf(result)
    if (!read) return
    const own = new RequestRead(this, read.sid, restrictTo(read.saver.base, sessionObject), read.saver.live)
    this.linkResult(sessionObject, own)
  }

  link(object: object, read: RequestRead): void {
    const attached = ReadField.readOf(object)
    if (attached ? attached.owner === this : Object.isExtensible(object)) ReadField.attach(object, read)
    else this.#byObject.set(object, read)
  }

  #readOf(object: object): RequestRead | undefined {
    const attached = ReadField.readOf(object)
    return attached?.owner === this ? attached : this.#byObject.get(object)
  }

  #linkWithContext(data: object, read: RequestRead, koaContext?: object): void {
    this.link(data, read)
    if (koaContext === undefined) return
    const reads = this.#byKoaContext.get(koaContext) ?? new Map<string, RequestRead>()
    this.#byKoaContext.set(koaContext, reads.set(read.sid, read))
  }
}

/** Restricts a base to the keys that the object has. Returns the base itself if none is missing. */
const restrictTo = (base: Snapshot, sessionObject: object): Snapshot =>
  Object.keys(base.data).every((key) => Object.hasOwn(sessionObject, key))
    ? base
    : {
        ...base,
        data: Object.fromEntries(Object.entries(base.data).filter(([key]) => Object.hasOwn(sessionObject, key))),
      }
