/**
 * Saves one request's data to its session, and follows that session through logins and logouts (ADR 90).
 *
 * Sojourn's middleware and `SojournStore` both save through this class, so a login is carried out only here:
 * 1. `logins.ts` tells whether the data has a new user, picks the write, and chooses the id.
 * 2. `#elevate` gives the session that id, or `#copy` moves the data to a new session under it. If the id
 *    cannot change, but is new anyway, `#bind` logs in under it.
 * 3. `#logIn` tells the requests that still have the previous id, which go on in `#precedeLogin` or `#repeatLogin`.
 */
import {
  addContext,
  andThen,
  asOwnWrite,
  type Clock,
  changedFields,
  type Data,
  deviceHandleOf,
  fieldsOf,
  isSojournError,
  isThenable,
  LazySession,
  type Lifetimes,
  type MaybePromise,
  needsLongerLife,
  orderedFields,
  type Random,
  type Session,
  SojournError,
  sameInOrder,
  sameValue,
  withContext,
  withHttpStatus,
} from '@sojourn/core/internal'
import { withStatus } from '../error-status.js'
import { isFlashMessages } from '../request/flash.js'
import { refreshFields } from '../snapshots/refresh.js'
import { fieldOf, NO_DATA, type Snapshot } from '../snapshots/snapshot.js'
import { type Fields, inspecting, RequestUses, type SaveRank, SessionWatcher } from '../snapshots/watched-fields.js'
import {
  getSession,
  mayHavePeers,
  type OpenSessions,
  type ResilientSessions,
  renewLocally,
  retryIfResponseLost,
  touchSession,
} from '../store/store-calls.js'
import { beforeLogin, fieldsOfLogin, insteadOfLogin, isIncidental, overtakenError, type Save } from './beside-login.js'
import { type DropReason, reportDrop } from './drops.js'
import {
  chooseWrite,
  type IdChange,
  idsBeforeLogin,
  type LoginChange,
  type LoginOptions,
  loginChangeBetween,
  loginIn,
  NewIds,
  refuseMissedLogin,
  userIn,
} from './logins.js'
import { claimId, isUnused, type Replacement, releaseId, replacementOf } from './replacements.js'
import type { SaveQueue } from './save-queue.js'
import { ENDED, idIn, type RequestSessionState } from './session-state.js'
import { isSmall } from './small-data.js'
import { ownSuccessor, successorOf } from './successor.js'
import {
  changeSuccessor,
  changeTracked,
  createTracked,
  settleBase,
  type Tracked,
  writeTracked,
} from './tracked-writes.js'

/** A request that has renewed its session does not renew it again within this time. */
const JUST_RENEWED_MS = 1_000

const LOCAL_READ = { read: 'local' } as const

/** The options that Sojourn's middleware and `SojournStore` have in common. */
export interface SaverSettings extends LoginOptions {
  readonly counters: readonly string[]
  readonly atomic: readonly string[]
  readonly merge: readonly string[]
  readonly onDropped?: ((reason: DropReason) => void) | undefined
  readonly clock: Clock
  readonly random: Random
}

/** The request that a saver works for. After `destroy` or `regenerate`, its next saver gets the same one. */
export interface SaverContext {
  readonly settings: SaverSettings
  readonly sessions: OpenSessions
  readonly queue: SaveQueue
  /** The session that the request came with. */
  readonly found: Session | undefined
  /** The id in the request's cookie, if that has opened no session. */
  readonly unknownId: string | undefined
  /** The request's HTTP method. Undefined if its library hides it: the request then counts as a POST. */
  readonly method: string | undefined
  /** The JSON pointer of an object that is rebuilt for each request, and so never counts as assigned. */
  readonly rebuiltPointer?: string
  /** The fields in which a session library keeps the expiry. A save that changes only those is a renewal. */
  readonly expiryFields?: readonly string[]
  /** True if the app's session object has the JSON form of dates and bytes. */
  readonly isJson?: boolean
  /** True if the request has brought the follow cookie, and a save before the headers will update it. */
  readonly isFollowed: boolean
  /** The time at which the session must end even if it is in use, if the app has set one. */
  readonly deadline?: number | undefined
  /** The store's default timeouts. Undefined while it is being opened. */
  readonly lifetimes: Lifetimes | undefined
  /** Returns the browser's `User-Agent`, which a login records. */
  device(): string | undefined
  /** Called with SESSION_EXISTS if the id of a new session is or was in use. It may throw a more helpful error. */
  onIdInUse?(error: SojournError): void
}

/** Holds a saver's base. The saver lends it only to its own writes, so that no other code can replace the base. */
class TrackedBase implements Tracked {
  readonly #saver: Saver
  base = NO_DATA
  uses: RequestUses

  constructor(saver: Saver, random: Random) {
    this.#saver = saver
    this.uses = new RequestUses(random)
  }

  stored(session: Session): void {
    this.#saver.stored(session)
  }
}

export class Saver {
  readonly #context: SaverContext
  readonly #tracked: TrackedBase
  readonly ids: NewIds
  state: RequestSessionState
  /** The idle timeout that the app has requested, in milliseconds, or 'default' to restore the store's. */
  idleTimeout: number | 'default' | undefined
  /** True once a save has had something to write, even if it was dropped. */
  hasWritten = false
  /** An id that no login may change, because the browser could not get the new one and would lose its session. */
  pinnedId: string | undefined
  /** True while a save runs under a lock. */
  isLocked = false
  /** True once this saver has stored a login. It then checks its id with renewals, because a read would count as a use. */
  hasLoggedIn = false
  #hasRefusedLogin = false
  /** True once a visitor's login to a stored session has been dropped, because the headers had been sent. */
  #hasLateLogin = false
  /** The id under which this saver has created its session. */
  #createdId: string | undefined
  #renewedAt = Number.NEGATIVE_INFINITY
  /** True while the running save is one whose response headers have been sent. */
  #isLate = false

  constructor(context: SaverContext, state: RequestSessionState) {
    this.#context = context
    this.#tracked = new TrackedBase(this, context.settings.random)
    this.state = state
    this.ids = new NewIds(this, context.settings)
  }

  /** The data that the request has read or last written. A save writes the differences from it. */
  get base(): Snapshot {
    return this.#tracked.base
  }

  /** The fields that the request has used since it has read the session. */
  get uses(): RequestUses {
    return this.#tracked.uses
  }

  /** Starts from the data that the app's session object is built from, at the first read or at a reload. */
  startFrom(read: Snapshot): void {
    this.#tracked.base = read
    this.#tracked.uses = new RequestUses(this.#context.settings.random, this.live)
  }

  /**
   * Brings the changes of other requests into the app's session object and into the base.
   * @param dropped a snapshot of the object, to drop its unsaved edits. They then count as the data that was read, so
   * every difference looks like another request's change
   * @returns false if this request and another one have changed the same field, which the next save must merge
   */
  refresh(sessionObject: Fields, stored: Data, dropped?: Snapshot): boolean {
    this.startFrom(inspecting(() => refreshFields(sessionObject, dropped ?? this.base, stored, this.#context.isJson)))
    SessionWatcher.of(sessionObject)?.reportTo(this.uses)
    if (this.base.data !== stored) this.uses.markStale()
    return this.base.data === stored
  }

  /** Records the result of a read or write as the session's current state. */
  stored(stored: Session): void {
    const previousId = this.live?.id ?? stored.id
    if (previousId !== stored.id) idsBeforeLogin.set(previousId, true)
    this.state = { name: 'live', stored }
    this.ids.release(stored.id)
  }

  /** The stored session, while it is live. */
  get live(): Session | undefined {
    return this.state.name === 'live' ? this.state.stored : undefined
  }

  /** True if the session is stored, and the option `subject` shows that nobody is logged in to it. */
  get isVisitor(): boolean {
    const { live } = this
    return live !== undefined && this.#context.settings.subject !== undefined && live.subject === undefined
  }

  /** The stored session whose login a new one is compared with, also after `regenerate`. */
  get #previous(): Session | undefined {
    return this.live ?? this.#context.found
  }

  get #isPinned(): boolean {
    return this.pinnedId !== undefined && this.pinnedId === this.live?.id
  }

  /** True if the session's lifetime may cut short the idle timeout that this request or an earlier one has asked for. */
  get #needsLongerLife(): boolean {
    const { live } = this
    if (!(live instanceof LazySession)) return false
    const { deadline, settings } = this.#context
    const idleTimeout = this.idleTimeout ?? (deadline === undefined ? live.idleTimeoutMs : undefined)
    if (typeof idleTimeout !== 'number') return false
    const { lifetimes } = this.#context
    return lifetimes !== undefined && needsLongerLife(lifetimes, live, idleTimeout, settings.clock.now())
  }

  /** Runs a write that renews the session. If the session needs a longer lifetime, it gets that first. */
  withLifetime<T>(write: () => MaybePromise<T>): MaybePromise<T> {
    if (!this.#needsLongerLife) return write()
    const { id } = this.live!
    // Without a request for it, the stored timeout stays, because another request may have shortened it meanwhile.
    const idleTimeout = this.idleTimeout as number | undefined
    const options = withContext({ idleTimeout, write: 'local' } as const, { prolongs: true })
    return andThen(
      andThen(this.#context.sessions(), (sessions) => touchSession(sessions, id, options)),
      write,
    )
  }

  userIn(data: Data): string | undefined {
    return userIn(data, this.#context.settings)
  }

  /** Returns what a save of this data would do to the session's user. */
  loginChangeTo(data: Data): LoginChange {
    return loginChangeBetween(this.base.data, data, this.#context.settings, this.#previous)
  }

  /**
   * Renews the session if that is due. If it turns out to have ended, the state becomes `displaced`.
   * @param mustConfirm true to confirm that it is live even if no renewal is due
   */
  renew(mustConfirm: boolean): MaybePromise<void> {
    const { live: stored } = this
    if (stored === undefined) return
    const { idleTimeout } = this
    const { clock } = this.#context.settings
    // Near its maximum lifetime, a session's deadline cannot move, so a recent attempt also counts as a renewal.
    const isRenewed =
      (idleTimeout === undefined && this.#context.deadline !== undefined) ||
      (idleTimeout !== 'default' && stored instanceof LazySession && stored.isRenewed(idleTimeout)) ||
      (idleTimeout === undefined && clock.now() - this.#renewedAt < JUST_RENEWED_MS)
    if (isRenewed && !mustConfirm) return
    // To confirm only, a region can read its cache, which is always current. A client's cache may be stale.
    const confirmOrTouch = (sessions: ResilientSessions) =>
      isRenewed && sessions.getNow && !this.hasLoggedIn
        ? sessions.getNow<Data>(stored.id, LOCAL_READ)
        : this.#touch(sessions, stored)
    return andThen(andThen(this.#context.sessions(), confirmOrTouch), (renewed) => {
      if (!isRenewed) this.#renewedAt = clock.now()
      this.state = renewed ? { name: 'live', stored: renewed } : { name: 'displaced', id: stored.id }
    })
  }

  /** A new idle timeout is an ordinary write, and any other renewal is local. */
  #touch(sessions: ResilientSessions, stored: Session): MaybePromise<Session | undefined> {
    const idleTimeout = this.#idleTimeoutMs(sessions)
    return this.withLifetime(() =>
      idleTimeout === undefined || (stored instanceof LazySession && stored.idleTimeoutMs === idleTimeout)
        ? renewLocally(sessions, stored.id, idleTimeout)
        : touchSession(sessions, stored.id, this.#addReadAt({ idleTimeout })),
    )
  }

  /**
   * Marks a write's options, in place, with the position at which the request has read its session. A quorum write then
   * need not read the session again.
   */
  #addReadAt<O extends object>(options: O): O {
    return addContext(options, { readAt: this.live?.written })
  }

  /** Renews the session even if that is not due. Like any write, this waits until its quorum has the whole session. */
  async confirm(): Promise<void> {
    const { live } = this
    if (live === undefined) return
    const sessions = await this.#context.sessions()
    const options = this.#addReadAt({ idleTimeout: this.#idleTimeoutMs(sessions) })
    const stored = await this.withLifetime(() => touchSession(sessions, live.id, options))
    this.state = stored ? { name: 'live', stored } : { name: 'displaced', id: live.id }
  }

  /** @throws SESSION_NOT_FOUND, UNAVAILABLE if the request's data has been dropped, so that no quorum can hold it */
  checkStored(): void {
    const { name } = this.state
    if (name === 'away')
      throw new SojournError('UNAVAILABLE', 'save: nothing was saved, because the store is unavailable')
    if (name === 'displaced' || (name !== 'live' && !isEmpty(this.base.data)))
      throw new SojournError(
        'SESSION_NOT_FOUND',
        'save: nothing was saved, because the session has ended, or needs a new cookie after the headers were sent',
      )
  }

  /**
   * @param allowsLateLogin true for a socket, which an app may log in without its browser
   * @throws SESSION_NOT_FOUND if a login was dropped, after the headers or to keep {@link pinnedId}. That also drops all
   * later changes
   */
  checkLogin(allowsLateLogin: boolean): void {
    const isLoginLost = this.#hasRefusedLogin || (this.#hasLateLogin && !allowsLateLogin)
    if (isLoginLost && !this.live && !isEmpty(this.base.data))
      throw new SojournError(
        'SESSION_NOT_FOUND',
        'save: nothing was saved, because a login needs a new cookie. Log in over HTTP, before the response begins',
      )
  }

  /**
   * Writes the data, as a change, a new session, a login or a logout. Call it from the request's `SaveQueue`.
   * @param id the id that the session must have afterwards. Without it, the saver chooses
   * @param isLate true if the response's headers have been sent
   */
  write(next: Snapshot, id: string | undefined, isLate: boolean): MaybePromise<void> {
    refuseMissedLogin(next.data, this.base.data, this.#context.settings)
    const change = this.loginChangeTo(next.data)
    if (change === 'login' && this.#isPinned) this.#hasRefusedLogin = true
    if (isLate && this.live && change === 'login') this.#hasLateLogin = true
    const write = chooseWrite(this.state, change, this.#idChangeFor(next.data, change, id, isLate))
    // A session is stored only if it has data, or if the app has read its id.
    const hasNoSession = this.state.name === 'guest' || this.state.name === 'ended'
    if (hasNoSession && id === undefined && isEmpty(next.data)) return
    this.hasWritten = true
    this.#isLate = isLate
    const { queue } = this.#context
    switch (write) {
      case 'change':
        if (change !== 'logout') return this.#change(this.live!.id, next)
        return andThen(this.#change(this.live!.id, next, /* prevails */ true), () => this.#completeLogout(next))
      case 'create':
        if (change === 'none') return this.#create(next, id)
        return queue.asOneWrite(() => this.#logIn(next, id, change, () => this.#create(next, id)))
      case 'elevate':
        return queue.asOneWrite(() => this.#logIn(next, id, change, () => this.#elevate(this.live!, next)))
      case 'bind':
        return queue.asOneWrite(() => this.#bind(this.live!, next))
      case 'copy':
        return queue.asOneWrite(() => this.#logIn(next, id, change, () => this.#copy(next, id, change === 'step-up')))
      case 'log out':
        return queue.asOneWrite(() => this.#logOut().then(() => this.#keepAfterLogout(next, id, isLate)))
      case 'drop':
        if (this.state.name === 'displaced' && change === 'none') return this.#precedeLogin(this.state.id, next)
        return this.#drop(next, this.state.name === 'away' ? 'away' : 'ended')
      case 'drop late':
        // Detach from the anonymous session, so that no later write can put the user into it.
        if (this.live) this.state = { name: 'displaced', id: this.live.id }
        return this.#drop(next, 'late')
      case 'refuse':
        throw loginWithoutNewId()
    }
  }

  /** Returns the way in which this save can change the session's id. */
  #idChangeFor(data: Data, change: LoginChange, id: string | undefined, isLate: boolean): IdChange {
    if (isLate || this.#hasRefusedLogin || (change === 'step-up' && this.#isPinned)) return 'too late'
    // `elevate` keeps the first half of the present id, so it cannot give the session an id that is already chosen.
    if (id !== undefined && id !== idIn(this.state)) return 'new session'
    if (id !== undefined) return id === this.#createdId ? 'own id' : 'same id'
    // No new id is needed, and all columns of the table but 'too late' agree on the write.
    if (change === 'none') return 'new secret'
    // A session can still be stored under a user whom its data no longer names. Another user must not get its handle.
    const storedUser = change === 'login' ? this.live?.subject : undefined
    const isOtherUsersHandle = storedUser !== undefined && storedUser !== this.userIn(data)
    return isSmall(data) && !isOtherUsersHandle ? 'new secret' : 'new session'
  }

  /** Writes the differences from the base. If the session has ended meanwhile, they are dropped. */
  #change(id: string, next: Snapshot, prevails = this.isLocked): MaybePromise<void> {
    return this.withLifetime(() => this.#writeChanges(id, next, prevails))
  }

  /** @param isRepeat true if the save has already met a login, which has then failed */
  #writeChanges(id: string, next: Snapshot, prevails: boolean, isRepeat = false): MaybePromise<void> {
    const changed = andThen(this.#context.sessions(), (sessions) => {
      const options = this.#addReadAt(this.#saveOptions(sessions, next))
      const rank = this.#rankOf(next, prevails)
      return changeTracked(sessions, this.#tracked, id, next, options, rank, this.#context.rebuiltPointer)
    })
    return andThen(changed, (isWritten) => {
      if (isWritten) return
      if (isRepeat || this.loginChangeTo(next.data) !== 'none') return this.#onEnded(id, next)
      return this.#precedeLogin(id, next, () => this.#writeChanges(id, next, prevails, /* isRepeat */ true))
    })
  }

  #saveOptions(sessions: ResilientSessions, next: Snapshot) {
    return Object.assign(this.#changeOptions(sessions, next), { merge: this.#mergedIn(next) })
  }

  /** connect-flash shows all messages by assigning an empty object, which must not swallow a concurrent message. */
  #mergedIn(next: Snapshot): readonly string[] | undefined {
    const { merge } = this.#context.settings
    if (hasFlashMessages(next) || hasFlashMessages(this.base)) return [...merge, '/flash']
    return merge.length > 0 ? merge : undefined
  }

  #rankOf(next: Snapshot, prevails: boolean): SaveRank {
    const { settings, method } = this.#context
    const mayLogOut = settings.subject === undefined || (prevails && this.loginChangeTo(next.data) === 'logout')
    return { prevails, mayLogOut, isPageView: method === 'GET' || method === 'HEAD' }
  }

  #describeSave(next: Snapshot): Save {
    const base = settleBase(this.#tracked).data
    const declared = [...(this.#mergedIn(next) ?? []), ...this.#context.settings.counters]
    return { base, next: next.data, uses: this.uses.forSave(this.#rankOf(next, false)), declared }
  }

  /**
   * Saves a request whose id takes no more saves. If a login has replaced that id, the changes go before the login. The
   * request stays without a session, so that its browser gets neither the new id nor any data.
   * @param orElse called if no login has replaced the id, as when one has failed
   * @throws SESSION_CONFLICT
   */
  async #precedeLogin(id: string, next: Snapshot, orElse = (): MaybePromise<void> => this.#onEnded(id, next)) {
    const { settings, rebuiltPointer } = this.#context
    if (settings.subject === undefined) return this.#onEnded(id, next)
    const sessions = await this.#context.sessions()
    const login = await replacementOf(sessions, id, settings.clock)
    if (login === undefined) return orElse()
    if (login === 'stalled') throw overtakenError()
    this.state = { name: 'displaced', id }
    const save = this.#describeSave(next)
    const hasChanges = changedFields(save.base, save.next).some(orderedFields([]))
    if (login.id === undefined || save.uses === undefined || !hasChanges) return this.#drop(next, 'ended')
    // Unlike a read, a renewal leaves the new id unused.
    const stored = await renewLocally(sessions, login.id)
    try {
      if (stored === undefined) throw overtakenError()
      const { next: data, uses } = beforeLogin(save, login, stored.data, settings)
      const options = addContext(Object.assign(this.#saveOptions(sessions, next), { idleTimeout: undefined }), { uses })
      const write = { base: this.base, next: { ...next, data }, options, rebuiltPointer }
      await changeSuccessor(sessions, stored, write)
      this.#tracked.base = next
    } catch (error) {
      const isTooLate = isSojournError(error, 'SESSION_NOT_FOUND')
      if (!isTooLate && !isSojournError(error, 'SESSION_CONFLICT')) throw withStatus(error)
      const isLeftOut = isTooLate || !stored ? save.uses.isPageView : isIncidental(save, stored.data)
      if (!isLeftOut) throw isTooLate ? overtakenError() : withStatus(error)
      this.#drop(next, 'ended')
    }
  }

  /** Makes the writes of a login, and lets the requests that still have its previous id know of it. */
  async #logIn(next: Snapshot, id: string | undefined, change: LoginChange, write: () => Promise<void>): Promise<void> {
    const { settings, found, unknownId } = this.#context
    const { state, live } = this
    const previousId = idIn(state) ?? (state.name === 'guest' ? (found?.id ?? unknownId) : undefined)
    if (previousId === undefined) return write()
    const sessions = await this.#context.sessions()
    // After `regenerate`, or for another user, the new session does not continue the previous one.
    if (change === 'switch' || (state.name === 'guest' && found)) {
      await write()
      return releaseId(sessions, previousId, { at: settings.clock.now() })
    }
    const fields = fieldsOfLogin(this.#describeSave(next))
    const release = (isStepUp: boolean) => {
      const now = this.live
      this.hasLoggedIn = now !== undefined && now.id !== previousId && this.loginChangeTo(next.data) === 'none'
      const login = { ...fields, at: settings.clock.now(), id: now?.id, written: now?.written, isStepUp }
      return releaseId(sessions, previousId, this.hasLoggedIn ? login : undefined)
    }
    if (live && (await claimId(sessions, previousId, settings.random)))
      return write().finally(() => release(change === 'step-up'))
    const first = change === 'login' ? await replacementOf(sessions, previousId, settings.clock) : undefined
    const copied = typeof first === 'object' ? await this.#repeatLogin(first, next, id) : undefined
    if (copied === undefined) return write()
    // If both logins have run at the same time, the browser may keep either answer, so both sessions must stay.
    if (live) return
    await releaseId(sessions, copied.id, { at: settings.clock.now() })
    await this.#context.queue.end({ state: { name: 'live', stored: copied }, reason: 'rotated' })
    return release(false)
  }

  /**
   * Repeats a login whose answer the browser may have dropped, as after a double click. The visitor's data is copied to a
   * new id: with a shared one, whoever has planted the previous id and knows the password would get a later second factor.
   * @returns the first login's session. Undefined if this is not the same login, or if that session is in use
   */
  async #repeatLogin(first: Replacement, next: Snapshot, id: string | undefined): Promise<Session | undefined> {
    const { settings } = this.#context
    const sessions = await this.#context.sessions()
    if (first.id === undefined || first.isStepUp || !(await isUnused(sessions, first.id))) return undefined
    // This read is a use, so no save can go before the first login any more.
    const stored = await getSession(sessions, first.id)
    const data = stored && insteadOfLogin(this.#describeSave(next), first, stored.data, settings)
    if (data === undefined) return undefined
    // The request has not seen the session, so its later saves can only add to it.
    this.uses.detach()
    await this.#create(next, id, { data, written: next }, stored)
    return stored
  }

  /**
   * Stores a new session.
   * @param first the data to create it with, which may include the changes of other requests
   * @param predecessor the session that it replaces, if any
   */
  async #create(
    next: Snapshot,
    chosenId: string | undefined,
    first = ownSuccessor(next),
    predecessor?: Session,
  ): Promise<void> {
    const login = this.#loginOptionsFor(next)
    // The store chooses a visitor's id, in a shard that is near. A lost answer leaves only an unused session behind.
    const id = chosenId ?? (login && this.ids.forNewSession())
    // An open store is called at once, so that a `destroy` which the app calls next cannot overtake the creation.
    const opening = this.#context.sessions()
    const sessions = isThenable(opening) ? await opening : opening
    const { idleTimeout, atomic } = this.#replaceOptions(sessions)
    const options = { idleTimeout, atomic, ...login, id }
    if (id !== undefined) addContext(options, { isNewId: true })
    if (this.#context.settings.subject === undefined) addContext(options, { lacksSubject: true })
    // If the user stays the same, the new session inherits the handle that identifies the device. Both sessions then
    // count as one toward the user's limit, and a logout of the old one can find the new one.
    if (login && predecessor?.subject === login.subject)
      addContext(options, { firstHandle: deviceHandleOf(predecessor) })
    try {
      await createTracked(sessions, this.#tracked, first, options)
      this.#createdId = this.live?.id
    } catch (error) {
      if (id === undefined || !isSojournError(error, 'SESSION_EXISTS')) throw error
      // Usually, an earlier save of this request has created the session, but timed out.
      const isLive = error.state === 'live'
      if (isLive && login) await this.#checkSameUser(sessions, id, login.subject)
      this.#context.onIdInUse?.(error)
      if (!isLive) throw error
      await writeTracked(this.#tracked, first.written, () =>
        sessions.replace(id, first.data, this.#changeOptions(sessions, next)),
      )
    }
    if (first.written === next || !this.live) return
    // The session has the changes of other requests, and the owner now puts this one in an order with them.
    this.uses.moveToCopy()
    await this.#change(this.live.id, next, /* prevails */ true)
  }

  /** @throws INVALID_DATA unless the user is already logged in to the session with this id */
  async #checkSameUser(sessions: ResilientSessions, id: string, user: string): Promise<void> {
    const existing = await getSession(sessions, id)
    if (existing === undefined || this.userIn(existing.data) !== user) throw loginWithoutNewId()
  }

  /** Logs in to the existing session. The data is written after the id has changed, so the old id can never read it. */
  async #elevate({ id, handle }: Session, next: Snapshot): Promise<void> {
    try {
      await writeTracked(this.#tracked, this.base, () => this.#changeSecret(id, next))
    } catch (error) {
      if (!isSojournError(error, 'SESSION_NOT_FOUND')) throw error
      // The end of an anonymous session must not undo a login, but a step-up must not undo a logout either.
      return this.userIn(this.base.data) === undefined ? this.#create(next, undefined) : this.#onEnded(id, next)
    }
    const elevated = this.live!
    // A new handle means a new stored document, in which the identities of the old objects and arrays mean nothing.
    if (elevated.handle !== handle) this.#tracked.base = { ...this.base, write: { base: NO_DATA, result: elevated } }
    try {
      await this.#change(elevated.id, next, /* prevails */ true)
    } catch (error) {
      // `isSmall` has accepted the data, but the region's limits are lower. Undo the login: the visitor keeps the old
      // data, under a new id.
      if (isSojournError(error, 'SESSION_TOO_LARGE') || isSojournError(error, 'INVALID_DATA'))
        await this.#copy(this.base, undefined, this.userIn(this.base.data) !== undefined)
      throw error
    }
    if (this.#lacksUserOf(next)) throw loginWithoutUser()
  }

  /** True if a save has not stored its user, because another request has taken a part of the same field away. */
  #lacksUserOf(next: Snapshot): boolean {
    return this.live !== undefined && this.userIn(fieldsOf(this.live)) !== this.userIn(next.data)
  }

  /** Ends the session if the write of a logout has left its user in it. */
  #completeLogout(next: Snapshot): MaybePromise<void> {
    if (!this.#lacksUserOf(next)) return
    const { state } = this
    this.state = { name: 'displaced', id: idIn(state)! }
    return this.#context.queue.end({ state, reason: 'logout' })
  }

  /**
   * Logs in to a session that this request has just created, as `regenerate` of @fastify/session and koa-session does.
   * The data follows the login, because the next request would bind the session to a user whose login was refused.
   */
  async #bind({ id, written }: Session, next: Snapshot): Promise<void> {
    const sessions = await this.#context.sessions()
    const options = withContext({ ...this.#loginOptionsFor(next)!, rebind: true }, { nextId: id, readAt: written })
    await writeTracked(this.#tracked, this.base, () => sessions.elevate<Data>(id, options))
    await this.#change(id, next, /* prevails */ true)
  }

  /** Gives the session its user and its new id. If the answer is lost, the session is looked up under that id. */
  async #changeSecret(id: string, next: Snapshot): Promise<Session> {
    const { ids } = this
    const sessions = await this.#context.sessions()
    const nextId = ids.forElevation(id)
    const options = withContext(
      { ...this.#loginOptionsFor(next)!, idleTimeout: this.#idleTimeoutMs(sessions) },
      { nextId, readAt: this.live?.written },
    )
    const elevated = await retryIfResponseLost(() => sessions.elevate<Data>(id, options)).catch(async (error) => {
      if (nextId && isSojournError(error) && error.mayHaveApplied) ids.inDoubt = { id, nextId }
      // The old id is gone if an earlier attempt has applied.
      const mayHaveChanged = nextId && ids.inDoubt && isSojournError(error, 'SESSION_NOT_FOUND')
      const found = mayHaveChanged ? await getSession(sessions, nextId) : undefined
      if (!found || found.subject !== options.subject) throw error
      return found
    })
    ids.inDoubt = undefined
    return elevated
  }

  /**
   * Logs in to a new session, the successor, and only then ends the previous one. So a login that fails loses nothing.
   * @param isDependent true for a step-up, in which the same user logs in again. It rests on the earlier login,
   * so a logout of that ends the successor, too
   */
  async #copy(next: Snapshot, id: string | undefined, isDependent: boolean): Promise<void> {
    const { sessions, settings, queue } = this.#context
    const { state: previousState, live: predecessor } = this
    const first = predecessor
      ? await successorOf(await sessions(), predecessor.id, [this.base, next], settings, isDependent)
      : ownSuccessor(next)
    if (first === undefined) return this.#onEnded(predecessor!.id, next)
    // Keep a "remember me" timeout, unless the session passes from one user to another.
    const keepsTimeout = isDependent || this.userIn(this.base.data) === undefined
    if (keepsTimeout && predecessor instanceof LazySession) this.idleTimeout ??= predecessor.idleTimeoutMs
    try {
      await this.#create(next, id, first, predecessor)
    } finally {
      // End the predecessor once the successor exists, even if too few regions have confirmed that.
      const successorState = this.state
      const onLoggedOut = isDependent ? () => this.#endSuccessor(successorState, predecessor!.id) : undefined
      if (successorState !== previousState) await queue.end({ state: previousState, reason: 'rotated', onLoggedOut })
    }
  }

  /** Takes a step-up back, because a logout ended its predecessor while it was being copied. */
  async #endSuccessor(successorState: RequestSessionState, predecessorId: string): Promise<void> {
    const isCurrent = this.live !== undefined && this.live.id === idIn(successorState)
    // Leave the successor first, so that its cookie is not sent even if it cannot be ended.
    if (isCurrent) this.state = { name: 'displaced', id: predecessorId }
    await this.#context.queue.end({ state: successorState, reason: 'logout' })
    if (isCurrent) reportDrop('ended', this.#context.settings.onDropped)
  }

  /** Ends the session. This comes before the write of the remaining data, so that it is logged out even if that fails. */
  #logOut(): Promise<void> {
    const { state } = this
    this.state = ENDED
    this.#tracked.base = NO_DATA
    return this.#context.queue.end({ state, reason: 'logout' })
  }

  /** Stores the data that a logout has left. If the storage refuses it, it is dropped: the logout has succeeded. */
  async #keepAfterLogout(next: Snapshot, id: string | undefined, isLate: boolean): Promise<void> {
    try {
      await this.write(next, id, isLate)
    } catch (error) {
      if (!isSojournError(error, 'STORE_FAILED') || error.mayHaveApplied) throw error
      this.#drop(next, 'ended')
    }
  }

  /** Handles a write that has found its session ended. */
  #onEnded(id: string, next: Snapshot): void {
    this.state = { name: 'displaced', id }
    this.#drop(next, 'ended')
  }

  /** Discards the data of a save, and reports that if anything is lost. */
  #drop(next: Snapshot, reason: DropReason): void {
    const isLoss = !isEmpty(next.data) && !sameInOrder(next.data, this.base.data)
    this.#tracked.base = next
    if (isLoss) reportDrop(reason, this.#context.settings.onDropped)
  }

  /** Returns the options that store the login in the data, or undefined if nobody is logged in. */
  #loginOptionsFor({ data }: Snapshot) {
    const login = loginIn(data, this.#context.settings, this.#previous)
    return login && { ...login, device: this.#context.device() ?? null }
  }

  /** Returns the options of a write. Empty lists are left out, so that they are neither checked nor sent. */
  #replaceOptions(sessions: ResilientSessions) {
    const { counters, atomic, merge } = this.#context.settings
    return {
      counters,
      atomic: atomic.length > 0 ? atomic : undefined,
      merge: merge.length > 0 ? merge : undefined,
      idleTimeout: this.#idleTimeoutMs(sessions),
    }
  }

  /** Returns the options of a write to a stored session. Only a change may wait for the linked regions. */
  #changeOptions(sessions: ResilientSessions, next: Snapshot) {
    const options = this.#replaceOptions(sessions)
    if (!mayHavePeers(sessions)) return options
    const { expiryFields = [], isFollowed } = this.#context
    const noExpiry = Object.fromEntries(expiryFields.map((name) => [name, null]))
    const appFieldsOf = ({ data }: Snapshot) => ({ ...data, ...noExpiry })
    if (sameValue(appFieldsOf(next), appFieldsOf(this.base))) return options
    return asOwnWrite(options, isFollowed && !this.#isLate)
  }

  #idleTimeoutMs(sessions: ResilientSessions): number | undefined {
    const { deadline, settings } = this.#context
    // Every write renews the session, so each gets only the time that is left.
    if (deadline !== undefined) return Math.max(1, Math.ceil(deadline - settings.clock.now()))
    return this.idleTimeout === 'default' ? sessions.lifetimes().idleTimeoutMs : this.idleTimeout
  }
}

const hasFlashMessages = ({ data }: Snapshot): boolean => isFlashMessages(fieldOf(data, 'flash'))

const isEmpty = (data: Data): boolean => Object.keys(data).length === 0

const loginWithoutUser = (): SojournError =>
  withHttpStatus(
    new SojournError(
      'SESSION_CONFLICT',
      'save: the login was not saved, because another request has removed a part of the field that holds the user. Give the user a field of its own, or use `lock`',
    ),
    409,
  )

/** Only `SojournStore` can meet this error, because there, express-session or its like decides the id. */
const loginWithoutNewId = (): SojournError =>
  new SojournError(
    'INVALID_DATA',
    'a user logged in to a session that is stored already, and whose id others may know. Call regenerate() in the same request',
  )
