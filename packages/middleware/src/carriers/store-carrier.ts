/**
 * The carrier of `SojournStore` (`carrier.ts`). Here, express-session or its like chooses the id and writes the cookie, so
 * each save tells the `SessionRequest` which id the session must have.
 */

import {
  callAsPromise,
  type Data,
  isThenable,
  type Lifetimes,
  type MaybePromise,
  rejectOnThrow,
  type Session,
  SojournError,
} from '@sojourn/core/internal'
import type { SessionFormat } from '../drafts/draft.js'
import { NO_DATA, type Snapshot } from '../drafts/snapshot.js'
import { inspecting } from '../drafts/watched-fields.js'
import { isReauthenticated } from '../logins/logins.js'
import { SaveQueue } from '../request/save-queue.js'
import { SessionRequest } from '../request/session-request.js'
import { type RequestSessionState, VISITOR } from '../request/session-state.js'
import { omitCookie } from '../store/cookie-hooks.js'
import { changeRequestId, generateId, type NewRequestId, type PendingIds } from '../store/id-changes.js'
import { knownLifetimes } from '../store/lifetimes.js'
import type { StoreSettings } from '../store/options.js'
import { requestOf, userAgentOf } from '../store/requests.js'
import { watchCopy } from '../store/watched-copies.js'
import type { Carrier } from './carrier.js'

/** The store's `RequestTracker`, to which a carrier belongs. An app may save one object in several stores. */
export interface Tracker {
  readonly settings: StoreSettings
  readonly pendingIds: PendingIds
  /** Links an object to a carrier, on which its next save will build. */
  link(object: object, carrier: StoreCarrier): void
  /** Returns the session that the request of this session object came with, if that is known. */
  foundSessionOf(session: object): Session | undefined
}

export class StoreCarrier implements Carrier {
  readonly owner: Tracker
  readonly settings: StoreSettings
  /** The id that the request shows. A login changes it before it is stored. */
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
  /** The refusal of that save. */
  refusal: SojournError | undefined
  /** The renewal with which the request has begun, if it has not finished at once. It never fails. */
  renewal: Promise<unknown> | undefined
  /** The latest change of id, until it is stored or reverted. */
  #newId: NewRequestId | undefined
  /** The id that the app has read for a login that is not saved yet. */
  #promisedId: string | undefined
  /** True while {@link promiseId} runs. It calls `subject` and `genid`, which may read the id, too. */
  #isPromising = false
  #device: string | undefined
  readonly #read: Snapshot
  readonly #stored: Session | undefined
  /** Made at its first use, because express-session only copies a result of `get`, and saves the copy. */
  #sessionRequest: SessionRequest | undefined

  /** @param stored the session that the request has read, if any, with its data in `base` */
  constructor(owner: Tracker, sid: string, base = NO_DATA, stored?: Session) {
    this.owner = owner
    this.settings = owner.settings
    this.#read = base
    this.#stored = stored
    this.sid = sid
  }

  get sessionRequest(): SessionRequest {
    if (this.#sessionRequest) return this.#sessionRequest
    const state: RequestSessionState = this.#stored ? { name: 'live', stored: this.#stored } : VISITOR
    this.#sessionRequest = new SessionRequest(this, state, new SaveQueue(this.settings.source.get))
    this.#sessionRequest.draft.startFrom(this.#read, this.#stored)
    // Unless its object is watched, a save counts as having read only the fields that it changes, as in the session API.
    this.#sessionRequest.draft.uses.isWatched = this.#stored !== undefined
    return this.#sessionRequest
  }

  /** Returns the carrier for a copy of the session that has these fields. A save of it deletes no other field. */
  forCopy(fields: object): StoreCarrier {
    const sessionRequest = this.#sessionRequest
    const base = restrictTo(sessionRequest?.draft.base ?? this.#read, fields)
    return new StoreCarrier(this.owner, this.sid, base, sessionRequest ? sessionRequest.live : this.#stored)
  }

  get format(): SessionFormat {
    return this.settings.format
  }

  get lifetimes(): Lifetimes | undefined {
    return knownLifetimes(this.settings)
  }

  /** The data that the request has read or last written. Undefined while the session is not stored. */
  get data(): Data | undefined {
    return this.sessionRequest.draft.base === NO_DATA ? undefined : this.sessionRequest.draft.base.data
  }

  /** True once a save has found that the session has ended. */
  get hasEnded(): boolean {
    return this.sessionRequest.state.name === 'displaced'
  }

  /**
   * Renews the session if that is due, so that it outlasts a slow request. Saves do not wait for that, because the store's
   * `get` and `destroy` would then overtake them. The renewal at the end of the request reports a failure.
   */
  renewAtStart(): void {
    if (this.sessionRequest.live === undefined || this.sessionRequest.isRenewed) return
    const renewal = rejectOnThrow(() => this.sessionRequest.renewBesideSaves())
    if (isThenable(renewal)) this.renewal = renewal.catch(() => {})
  }

  /** Returns true if the app's fields differ from those that the request has read, or has last tried to save. */
  hasUnsavedChanges(session: object): boolean {
    return this.sessionRequest.draft.hasChanges(session, this.latestSaveData)
  }

  /**
   * Fails the response if the latest save was refused, and no other will follow. No store can tell whether the app
   * has seen that error: it may get lost in a promise's `resolve`.
   * @throws SESSION_CONFLICT
   */
  checkLatestSave(session: object): void {
    if (this.refusal === undefined || this.hasUnsavedChanges(session)) return
    this.isAbandoned = true
    throw this.refusal
  }

  /** Begins the wait of the response. express-session then hashes the session several times, which is no use by the app. */
  beginSettling(): void {
    this.isSettling = true
    this.sessionRequest.draft.uses.ignoreSerializations()
  }

  /** Makes the copy that the app will use report its uses. If that fails, its request counts as reading every field. */
  watch(copy: object): void {
    this.sessionRequest.draft.startFrom(this.sessionRequest.draft.base, this.sessionRequest.live)
    this.method = methodOf(copy, this.koaContext)
    const shown = watchCopy(copy, this.sessionRequest.draft.uses, this.koaContext)
    if (shown) this.owner.link(shown, this)
  }

  device(): string | undefined {
    return this.#device
  }

  onIdInUse(error: SojournError): void {
    const { state = 'ended' } = error
    // If the id belongs to a live session, the save replaces that session's data, as other stores do.
    if (state === 'live') return
    const message = `the session of this id has ${state}, and no session can use its id again. Make genid return a new id each time. If a library deletes a key and writes it again, as express-openid-connect does for back-channel logouts, give it sojournDriver of sojourn/unstorage`
    throw new SojournError('SESSION_EXISTS', message, { state, cause: error })
  }

  /** Returns the id that the session will get, if an unsaved login changes its id (`lasting-id.ts`). */
  promiseId(session: object): string | undefined {
    if (this.isSettling || this.#isPromising || this.isAbandoned || this.#hasUnusedId) return undefined
    this.#isPromising = true
    try {
      if (!this.#hasUnsavedLogin(session)) return undefined
      this.#promisedId ??= generateId(session)
    } finally {
      this.#isPromising = false
    }
    if (this.#promisedId !== undefined) this.owner.pendingIds.promised.set(this.#promisedId, this.sid)
    return this.#promisedId
  }

  /** A login can keep the id of a session that is not stored yet: the id is fresh, so nobody else can know it. */
  get #hasUnusedId(): boolean {
    return this.sessionRequest.state.name === 'guest' && !this.sessionRequest.ids.hasReserved
  }

  /** A logout does not count, because an app then reads the id to forget it. */
  #hasUnsavedLogin(session: object): boolean {
    const { sessionRequest, settings } = this
    const saved = this.latestSaveData ?? sessionRequest.draft.base.data
    const isLogin = (data: Data) => {
      const user = sessionRequest.userIn(data)
      return (
        user !== undefined &&
        (user !== sessionRequest.userIn(saved) || isReauthenticated(data, saved, settings, sessionRequest.live))
      )
    }
    try {
      // Most requests keep their user, and need no snapshot.
      if (!inspecting(() => isLogin(session as Data))) return false
      const { data } = sessionRequest.draft.snapshotOf(session)
      return isLogin(data) && sessionRequest.ids.needsNewId(data)
    } catch {
      // If a function of the app throws, the save reports that.
      return false
    }
  }

  /**
   * Queues a save of a session object. If its data has a login or a logout, the request gets a new id first.
   * @param write makes the write, with the id that the session must have
   */
  save(
    session: object,
    data: Data,
    koaContext: object | undefined,
    write: (id: string) => MaybePromise<void>,
  ): MaybePromise<void> {
    if (this.sessionRequest.ids.needsNewId(data)) this.#reserveId(session, data, koaContext)
    this.latestSaveData = data
    this.refusal = undefined
    this.method = methodOf(session, koaContext) ?? this.method
    const id = this.sid
    const save = () => this.sessionRequest.queue.write(() => write(id))
    const newId = this.#newId
    if (newId === undefined) return save()
    const saved = callAsPromise(save).finally(() => {
      // A later save that is already queued may still store the id.
      if (this.latestSaveData === data) this.#settleId(session, newId)
    })
    const storedId = () => this.sessionRequest.live?.id ?? newId.previousId
    this.owner.pendingIds.add(id, saved.then(storedId, storedId))
    return saved
  }

  /**
   * Reserves the id for a new session, a login or a logout. If the request's id cannot change, none is reserved,
   * and a login is refused.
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
    this.sessionRequest.ids.reserve(this.sid, data)
  }

  /** Ends a change of id after its save. Unless the new id is stored, the request gets back the one that it had. */
  #settleId(session: object, newId: NewRequestId): void {
    const earlierId = this.sessionRequest.live?.id ?? newId.previousId
    if (earlierId === newId.id) this.#newId = undefined
    else if (newId.revert(earlierId)) {
      this.#newId = undefined
      this.sid = earlierId
      this.sessionRequest.ids.release(newId.id)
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
