/**
 * The session of one request in `SojournStore`: it remembers what the request has read, and queues its saves. It is
 * what `RequestSession` is to Sojourn's own middleware. It saves through the same `Saver`, and so merges, logs in and
 * logs out in the same way (ADR 90).
 *
 * The one difference is the id. Here, express-session or its like chooses it and writes the cookie, so the saver is
 * told with each save which id the session must have.
 */

import {
  callAsPromise,
  type Data,
  type Lifetimes,
  type MaybePromise,
  type Session,
  SojournError,
  sameValue,
} from '@sojourn/core/internal'
import {
  inspecting,
  isReauthenticated,
  isUnchanged,
  NO_DATA,
  type OpenSessions,
  SaveQueue,
  Saver,
  type SaverContext,
  SessionWatcher,
  type Snapshot,
  VISITOR,
} from '@sojourn/middleware'
import type { SessionData } from 'express-session'
import type { StoreSettings } from '../options.js'
import { omitCookie } from './cookie-hooks.js'
import { changeRequestId, generateId, type NewRequestId, type PendingIds } from './id-changes.js'
import { knownLifetimes } from './lifetimes.js'
import { requestOf, userAgentOf } from './requests.js'
import { snapshotOf, withoutCookie } from './snapshot.js'
import { watchCopy } from './watched-copies.js'

/** The store's `RequestTracker`, to which a tracked request belongs. An app may save one object in several stores. */
export interface Tracker {
  readonly settings: StoreSettings
  readonly pendingIds: PendingIds
  /** Links an object to a tracked request, on which its next save will build. */
  link(object: object, tracked: TrackedRequest): void
  /** Returns the session that the request of this session object came with, if that is known. */
  foundSessionOf(session: object): Session | undefined
}

export class TrackedRequest implements SaverContext {
  readonly owner: Tracker
  readonly settings: StoreSettings
  /** The id that the request shows. A login changes it before the saver has stored it. */
  sid: string
  found: Session | undefined
  /** The context of a request of koa-session. */
  koaContext: object | undefined
  /** True once the request has failed because its changes could not be saved. Another save could send a new id. */
  isAbandoned = false
  /** True once the response has begun to wait for the save. No id is promised after that. */
  isSettling = false
  isFollowed = false
  method: string | undefined
  unknownId: string | undefined
  /** When the request with that id has arrived, in milliseconds since the epoch. */
  arrivedAt = 0
  /** The data of the latest save, which may still be queued. */
  latestSaveData: Data | undefined
  /** The latest change of id, until it is stored or reverted. */
  #newId: NewRequestId | undefined
  /** The id that the app has read for a login that is not saved yet. */
  #promisedId: string | undefined
  #device: string | undefined
  readonly #read: Snapshot
  readonly #stored: Session | undefined
  /** Both are made at their first use, because express-session only copies a result of `get`, and saves the copy. */
  #saver: Saver | undefined
  #queue: SaveQueue | undefined

  /** @param stored the session that the request has read, if any, with its data in `base` */
  constructor(owner: Tracker, sid: string, base = NO_DATA, stored?: Session) {
    this.owner = owner
    this.settings = owner.settings
    this.#read = base
    this.#stored = stored
    this.sid = sid
  }

  get saver(): Saver {
    if (this.#saver) return this.#saver
    this.#saver = new Saver(this, this.#stored ? { name: 'live', stored: this.#stored } : VISITOR)
    this.#saver.startFrom(this.#read)
    // Unless its object is watched, a save counts as having read only the fields that it changes, as in the session API.
    this.#saver.uses.isWatched = this.#stored !== undefined
    return this.#saver
  }

  get queue(): SaveQueue {
    this.#queue ??= new SaveQueue(this.settings.source.get)
    return this.#queue
  }

  /** Returns the tracked request for a copy of the session that has these fields. A save of it deletes no other field. */
  forCopy(fields: object): TrackedRequest {
    const saver = this.#saver
    const base = restrictTo(saver?.base ?? this.#read, fields)
    return new TrackedRequest(this.owner, this.sid, base, saver ? saver.live : this.#stored)
  }

  get sessions(): OpenSessions {
    return this.queue.sessions
  }

  /** express-session builds a new `cookie` object for each request, which must not count as an assignment. */
  get rebuiltPointer(): string {
    return '/cookie'
  }

  /** koa-session uses the second one. */
  get expiryFields(): readonly string[] {
    return ['cookie', '_expire']
  }

  get isJson(): boolean {
    return !this.settings.isOfMiddleware
  }

  get lifetimes(): Lifetimes | undefined {
    return knownLifetimes(this.settings)
  }

  /** The data that the request has read or last written. Undefined while the session is not stored. */
  get data(): Data | undefined {
    return this.saver.base === NO_DATA ? undefined : this.saver.base.data
  }

  /** True once a save has found that the session has ended. */
  get hasEnded(): boolean {
    return this.saver.state.name === 'displaced'
  }

  /** Makes the copy that the app will use report its uses. If that fails, its request counts as reading every field. */
  watch(copy: object): void {
    this.saver.startFrom(this.saver.base)
    this.method = methodOf(copy, this.koaContext)
    const shown = watchCopy(copy, this.saver.uses, this.koaContext)
    if (shown) this.owner.link(shown, this)
  }

  device(): string | undefined {
    return this.#device
  }

  onIdInUse(error: SojournError): void {
    const { state = 'ended' } = error
    // If the id belongs to a live session, the saver replaces that session's data, as other stores do.
    if (state === 'live') return
    const message = `the session of this id has ${state}, and no session can use its id again. Make genid return a new id each time. If a library deletes a key and writes it again, as express-openid-connect does for back-channel logouts, give it sojournDriver of sojourn/unstorage`
    throw new SojournError('SESSION_EXISTS', message, { state, cause: error })
  }

  /** Returns the id that the session will get, if an unsaved login changes its id (`lasting-id.ts`). */
  promiseId(session: object): string | undefined {
    if (this.isAbandoned || this.#hasUnusedId || !this.#hasUnsavedLogin(session)) return undefined
    this.#promisedId ??= generateId(session)
    if (this.#promisedId !== undefined) this.owner.pendingIds.promised.set(this.#promisedId, this.sid)
    return this.#promisedId
  }

  /** A login can keep the id of a session that is not stored yet: the id is fresh, so nobody else can know it. */
  get #hasUnusedId(): boolean {
    return this.saver.state.name === 'guest' && !this.saver.ids.hasReserved
  }

  /** A logout does not count, because an app then reads the id to forget it. */
  #hasUnsavedLogin(session: object): boolean {
    const { saver, settings } = this
    const saved = this.latestSaveData ?? saver.base.data
    const isLogin = (data: Data) => {
      const user = saver.userIn(data)
      return (
        user !== undefined && (user !== saver.userIn(saved) || isReauthenticated(data, saved, settings, saver.live))
      )
    }
    try {
      // Most requests keep their user, and need no snapshot.
      if (!inspecting(() => isLogin(session as Data))) return false
      const { data } = snapshotOf(session as SessionData, saver.base, this.isJson)
      return isLogin(data) && saver.ids.needsNewId(data)
    } catch {
      // If a function of the app throws, the save reports that.
      return false
    }
  }

  /**
   * Queues a save of a session object. If its data has a login or a logout, the request gets a new id first.
   * @param write makes the saver's write, with the id that the session must have
   */
  save(
    session: object,
    data: Data,
    koaContext: object | undefined,
    write: (id: string) => MaybePromise<void>,
  ): MaybePromise<void> {
    if (this.saver.ids.needsNewId(data)) this.#reserveId(session, data, koaContext)
    this.latestSaveData = data
    this.method = methodOf(session, koaContext) ?? this.method
    const id = this.sid
    const save = () => this.queue.write(() => write(id))
    const newId = this.#newId
    if (newId === undefined) return save()
    const saved = callAsPromise(save).finally(() => {
      // A later save that is already queued may still store the id.
      if (this.latestSaveData === data) this.#settleId(session, newId)
    })
    const storedId = () => this.saver.live?.id ?? newId.previousId
    this.owner.pendingIds.add(id, saved.then(storedId, storedId))
    return saved
  }

  /**
   * Gives the saver the id for a new session, a login or a logout. If the request's id cannot change, none is reserved,
   * and the saver refuses a login.
   */
  #reserveId(session: object, data: Data, koaContext: object | undefined): void {
    if (this.settings.subject) {
      this.#device = userAgentOf(session, koaContext)
      this.found = this.owner.foundSessionOf(session)
    }
    if (!this.#hasUnusedId) {
      const newId = changeRequestId(session, this.sid, this.#promisedId)
      if (newId === undefined) return
      this.owner.pendingIds.promised.take(newId.id)
      this.#promisedId = undefined
      this.#newId = newId
      this.sid = newId.id
      this.owner.link(newId.session, this)
    }
    this.saver.ids.reserve(this.sid, data)
  }

  /** Ends a change of id after its save. Unless the new id is stored, the request gets back the one that it had. */
  #settleId(session: object, newId: NewRequestId): void {
    const earlierId = this.saver.live?.id ?? newId.previousId
    if (earlierId === newId.id) this.#newId = undefined
    else if (newId.revert(earlierId)) {
      this.#newId = undefined
      this.sid = earlierId
      this.saver.ids.release(newId.id)
    }
    if (this.hasEnded) omitCookie(requestOf(session), this.sid)
  }
}

/** Returns the method of a session's request. koa-session 5 shows its context only in the app's copy of the session. */
const methodOf = (session: { readonly _ctx?: object; readonly req?: object }, koaContext: object | undefined) =>
  ((koaContext ?? inspecting(() => session._ctx) ?? requestOf(session)) as { readonly method?: string } | undefined)
    ?.method

/** Restricts a base to the keys that the object has. Returns the base itself if none is missing. */
const restrictTo = (base: Snapshot, sessionObject: object): Snapshot =>
  Object.keys(base.data).every((key) => Object.hasOwn(sessionObject, key))
    ? base
    : {
        ...base,
        data: Object.fromEntries(Object.entries(base.data).filter(([key]) => Object.hasOwn(sessionObject, key))),
      }

/** Returns true if the app's fields differ from those that the request has read, or has last tried to save. */
export const hasUnsavedChanges = (session: object, tracked: TrackedRequest | undefined): boolean => {
  const saved = tracked?.latestSaveData ?? tracked?.data ?? {}
  const differs = inspecting(() => plainlyDiffers(session as Data, saved))
  if (differs !== undefined) return differs
  const { data } = snapshotOf(session as SessionData, tracked?.saver.base, /* isJson */ true)
  return !sameValue(withoutCookie(saved), withoutCookie(data))
}

/** Compares the app's fields without a copy. Returns undefined if only their JSON form can tell. */
const plainlyDiffers = (session: Data, saved: Data): boolean | undefined => {
  let count = Object.hasOwn(saved, 'cookie') ? 1 : 0
  const watcher = SessionWatcher.of(session)
  const fields = watcher?.fields ?? session
  for (const key of Object.keys(fields)) {
    if (key === 'cookie') continue
    const value = fields[key]
    count++
    if (typeof value === 'object' && watcher?.isUntouched(key)) continue
    const savedValue = saved[key]
    if (value === undefined || !isUnchanged(savedValue, value))
      return (typeof value === 'string' && typeof savedValue !== 'object') || undefined
  }
  return count !== Object.keys(saved).length
}
