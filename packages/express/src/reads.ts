/**
 * Remembers the state in which each request read its session, so that `SojournStore` can save only the difference.
 *
 * The store's `set` receives just an id and an object, which is often the middleware's copy of the one that `get`
 * returned. So this file links each returned object, and its copies, to a `RequestRead`: the record of that `get`.
 */

import { type Data, LazySession, ReturnedObject, type Session } from '@sojourn/core/internal'
import { NO_DATA, type SaveOrder, type Snapshot, type Tracked, type Watchable } from '@sojourn/middleware'

/** The state of one session as one request has read or written it. */
export class RequestRead implements SaveOrder, Tracked {
  /** The registry of the store that made this read. An app may save one session object in several stores. */
  readonly owner: RequestReads
  readonly sid: string
  /** The data that the request read or last wrote. A save writes the differences from it. */
  base: Snapshot
  /** The session as the store last reported it. Undefined until it is created. */
  storedSession: Session | undefined
  saving: Promise<void> | undefined
  /** True once a save has found that the session has ended. */
  hasEnded = false
  /** True once a login has failed the response. Saving it again would send a new id. */
  isAbandoned = false
  /** The data of the latest save, which may still be queued. */
  latestSaveData: Data | undefined
  /** The read of the previous session, if a login or logout has moved the request to this one. */
  replaced: RequestRead | undefined

  constructor(owner: RequestReads, sid: string, base = NO_DATA, found?: Session) {
    this.owner = owner
    this.sid = sid
    this.base = base
    this.storedSession = found
  }

  /** The data that the request read or last wrote; undefined for a new session. */
  get data(): Data | undefined {
    return this.base === NO_DATA ? undefined : this.base.data
  }

  /** Records the result of a write or reload. */
  stored(session: Session): void {
    this.storedSession = session
  }
}

/** Returns true if the session was renewed so recently that a touch would write nothing, which is the usual case. */
export const isRenewed = (found: Session | undefined, idleTimeoutMs?: number): boolean =>
  found instanceof LazySession && found.isRenewed(idleTimeoutMs)

/** Attaches a read to any object. */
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
export class RequestReads {
  /** The store and clock with which `endSignal` watches these sessions. */
  readonly source: Pick<Watchable, 'sessions' | 'clock'>
  /** The fallback for objects that already carry another store's read, or are not extensible. */
  readonly #byObject = new WeakMap<object, RequestRead>()
  readonly #byContext = new WeakMap<object, Map<string, RequestRead>>()

  constructor(source: RequestReads['source']) {
    this.source = source
  }

  /** Links a result of `get`, or a session object, to its read. Its copies and proxies are found by its cookie. */
  linkResult(data: object, read: RequestRead, context?: object): void {
    this.#linkWithContext(data, read, context)
    const { cookie } = data as { cookie?: unknown }
    if (typeof cookie === 'object' && cookie !== null) this.link(cookie, read)
  }

  /** Returns the request's read, or starts an empty one if the request has not read the session. */
  findOrCreate(sid: string, data: object, context?: object): RequestRead {
    const existing = this.find(sid, data, context)
    if (existing) return existing
    const created = new RequestRead(this, sid)
    this.#linkWithContext(data, created, context)
    return created
  }

  find(sid: string, data: object, context?: object): RequestRead | undefined {
    const attached = this.#readOf(data)
    if (attached?.sid === sid) return attached
    const byContext = context && this.#byContext.get(context)?.get(sid)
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
    const own = new RequestRead(this, read.sid, restrictTo(read.base, sessionObject), read.storedSession)
    this.linkResult(sessionObject, own)
  }

  /** Links an object to a read, on which its next save will build. */
  link(object: object, read: RequestRead): void {
    const attached = ReadField.readOf(object)
    if (attached ? attached.owner === this : Object.isExtensible(object)) ReadField.attach(object, read)
    else this.#byObject.set(object, read)
  }

  #readOf(object: object): RequestRead | undefined {
    const attached = ReadField.readOf(object)
    return attached?.owner === this ? attached : this.#byObject.get(object)
  }

  #linkWithContext(data: object, read: RequestRead, context?: object): void {
    this.link(data, read)
    if (context === undefined) return
    const reads = this.#byContext.get(context) ?? new Map<string, RequestRead>()
    this.#byContext.set(context, reads.set(read.sid, read))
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
