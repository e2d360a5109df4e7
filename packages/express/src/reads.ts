/** Remembers the session state that each request has read, even if a framework copies the object. */

import { type Data, LazySession, type Session } from '@sojourn/core/internal'
import { NO_DATA, type SaveOrder, type Snapshot, type Tracked, type Watchable } from '@sojourn/middleware'

/** One request's knowledge of one session. */
export class RequestRead implements SaveOrder, Tracked {
  /** The store that created it: a session may be saved in several. */
  readonly owner: RequestReads
  readonly sid: string
  base: Snapshot
  /** The session as the store last reported it; undefined before it is created. */
  found: Session | undefined
  saving: Promise<void> | undefined
  /** The data of the last save, which may still wait. */
  latest: Data | undefined
  /** The session from before a login or logout, which this one replaces. */
  replaced: RequestRead | undefined

  constructor(owner: RequestReads, sid: string, base = NO_DATA, found?: Session) {
    this.owner = owner
    this.sid = sid
    this.base = base
    this.found = found
  }

  /** The data that the request read or last wrote; undefined for a new session. */
  get data(): Data | undefined {
    return this.base === NO_DATA ? undefined : this.base.data
  }

  stored(session: Session): void {
    this.found = session
  }
}

/** True if a touch would write nothing. Most requests come soon after the last renewal. */
export const isRenewed = (found: Session | undefined, idleTimeoutMs?: number): boolean =>
  found instanceof LazySession && found.isRenewed(idleTimeoutMs)

/** Its constructor returns the given object, so that subclasses can add private fields to it. */
class ReturnedObject {
  constructor(object: object) {
    // biome-ignore lint/correctness/noConstructorReturn: that is what it is for.
    return object
  }
}

/**
 * Keeps an object's read in a private field, which nobody else sees, prints or copies. A WeakMap would work too, but
 * its three entries per request burden the garbage collector.
 */
class Holder extends ReturnedObject {
  #read: RequestRead

  private constructor(object: object, read: RequestRead) {
    super(object)
    this.#read = read
  }

  static readOf(object: object): RequestRead | undefined {
    return #read in object ? object.#read : undefined
  }

  static give(object: object, read: RequestRead): void {
    if (#read in object) object.#read = read
    else new Holder(object, read)
  }
}

/** The read on which the next save of a session object builds, in whichever store. */
export const readIn = (session: object): RequestRead | undefined => Holder.readOf(session)

/**
 * The prototype of the objects that the store returns. @fastify/session and koa-session copy a session with its
 * inherited enumerable keys, and call the copy's `toJSON` at once to detect later changes. So the copy receives this
 * `toJSON`, which links it to the read and then removes itself.
 */
const GIVEN: object = Object.create(Object.prototype, {
  toJSON: {
    enumerable: true,
    get(this: object) {
      const read = Holder.readOf(this)
      return read && copyNoted(this, read)
    },
    set(this: object, value: unknown) {
      Object.defineProperty(this, 'toJSON', { value, configurable: true, enumerable: true, writable: true })
    },
  },
})

const copyNoted = (given: object, read: RequestRead) =>
  function toJSON(this: { toJSON?: () => object }): object {
    if (this === given) return this
    Reflect.deleteProperty(this, 'toJSON')
    read.owner.note(this, read)
    const ofClass = this.toJSON
    if (ofClass === undefined) return this
    // koa-session saves this result instead of the session.
    const value = () => {
      const json = ofClass.call(this)
      read.owner.note(json, read)
      return json
    }
    Object.defineProperty(this, 'toJSON', { value, configurable: true, writable: true })
    return value()
  }

/** Returns an empty object for the store to fill and return. */
export const newGiven = (): Record<string, unknown> => Object.create(GIVEN)

/**
 * Finds the read that a save builds on: by the saved object, by its cookie, which a spread copy shares, or by the
 * context of koa-session's request. It must match the id, because a regenerated session may carry objects of the
 * previous one.
 */
export class RequestReads {
  readonly source: Pick<Watchable, 'sessions' | 'clock'>
  /** For objects that hold another store's read, or are not extensible. */
  readonly #byHolder = new WeakMap<object, RequestRead>()
  readonly #byContext = new WeakMap<object, Map<string, RequestRead>>()

  constructor(source: RequestReads['source']) {
    this.source = source
  }

  /** @param data filled from {@link newGiven}, and not yet returned to anybody */
  given(data: object, read: RequestRead, context: object | undefined): void {
    this.#hold(data, read, context)
    const { cookie } = data as { cookie?: unknown }
    if (typeof cookie === 'object' && cookie !== null) this.note(cookie, read)
  }

  /** Finds the request's read, or starts a new one if it had not read the session. */
  of(sid: string, data: object, context: object | undefined): RequestRead {
    const known = this.find(sid, data, context)
    if (known) return known
    const begun = new RequestRead(this, sid)
    this.#hold(data, begun, context)
    return begun
  }

  find(sid: string, data: object, context: object | undefined): RequestRead | undefined {
    const held = this.#readOf(data)
    if (held?.sid === sid) return held
    const named = context && this.#byContext.get(context)?.get(sid)
    if (named) return named
    const { cookie } = data as { cookie?: unknown }
    const beside = typeof cookie === 'object' && cookie !== null ? this.#readOf(cookie) : undefined
    return beside?.sid === sid ? beside : undefined
  }

  /**
   * Called when middleware makes a session of the store's object. Keys that the middleware leaves out must not be
   * deleted by the next save.
   */
  taken(from: object, made: object): void {
    const read = this.#readOf(from)
    if (read) this.note(made, new RequestRead(this, read.sid, partOf(read.base, made), read.found))
  }

  /** Links an object to a read, on which its next save will build. */
  note(object: object, read: RequestRead): void {
    const held = Holder.readOf(object)
    if (held ? held.owner === this : Object.isExtensible(object)) Holder.give(object, read)
    else this.#byHolder.set(object, read)
  }

  #readOf(object: object): RequestRead | undefined {
    const held = Holder.readOf(object)
    return held?.owner === this ? held : this.#byHolder.get(object)
  }

  #hold(data: object, read: RequestRead, context: object | undefined): void {
    this.note(data, read)
    if (context === undefined) return
    const reads = this.#byContext.get(context) ?? new Map<string, RequestRead>()
    this.#byContext.set(context, reads.set(read.sid, read))
  }
}

/** The part of a base whose keys are also in the object made from it, or the base itself if that is all. */
const partOf = (base: Snapshot, made: object): Snapshot =>
  Object.keys(base.data).every((key) => Object.hasOwn(made, key))
    ? base
    : { ...base, data: Object.fromEntries(Object.entries(base.data).filter(([key]) => Object.hasOwn(made, key))) }
