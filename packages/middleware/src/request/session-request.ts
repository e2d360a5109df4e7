/**
 * The state of one request's session, for Sojourn's middleware and for `SojournStore` alike. It renews the session, saves
 * the changes, and follows it through logins and logouts (ADR 90).
 *
 * It has a `Draft`, which tells what the app has changed, and a `Carrier`, which connects it to the app's library. For
 * each save, `logins.ts` picks the write. A plain change is made here, and `login-writes.ts` makes those with a new id.
 */
import {
  addContext,
  andThen,
  asOwnWrite,
  callAsPromise,
  changedFields,
  type Data,
  type FieldUses,
  fieldsOf,
  isSojournError,
  isThenable,
  LazySession,
  type MaybePromise,
  needsLongerLife,
  type ReadOptions,
  rejectOnThrow,
  type SaveOptions,
  type Session,
  SojournError,
  sameInOrder,
  withContext,
} from '@sojourn/core/internal'
import type { Carrier } from '../carriers/carrier.js'
import { Draft } from '../drafts/draft.js'
import { NO_DATA, type Snapshot } from '../drafts/snapshot.js'
import type { RequestLock } from '../locks/request-lock.js'
import { type LoggingIn, LoginWrites, loginWithoutNewId } from '../logins/login-writes.js'
import {
  chooseWrite,
  hasPassportUser,
  type IdChange,
  idsBeforeLogin,
  isPassportLogout,
  type LoginChange,
  loginChangeBetween,
  NewIds,
  refuseMissedLogin,
  userIn,
} from '../logins/logins.js'
import { isSmall } from '../logins/small-data.js'
import { mergedFields } from '../session-object/flash.js'
import {
  getSession,
  mayHavePeers,
  type OpenSessions,
  renewLocally,
  type Sessions,
  saveSession,
  touchSession,
  writesAllFields,
} from '../source/store-calls.js'
import { type DropReason, reportDrop } from './drops.js'
import { publicRefusal } from './refusals.js'
import type { SaveQueue } from './save-queue.js'
import { displaced, ENDED, idIn, type RequestSessionState } from './session-state.js'

/** A request that has renewed its session does not renew it again within this time. */
const JUST_RENEWED_MS = 1_000

const LOCAL_READ = { read: 'local' } as const

/** The fields in which session libraries keep the expiry. A save that changes only those is a renewal. */
const EXPIRY_FIELDS = ['cookie', '_expire']

export class SessionRequest implements LoggingIn {
  readonly carrier: Carrier
  readonly draft: Draft
  /** Runs the saves in order. After `destroy` or `regenerate`, the request's next session gets the same queue. */
  readonly queue: SaveQueue
  readonly ids: NewIds
  state: RequestSessionState
  /** The idle timeout that the app has requested, in milliseconds, or 'default' to restore the store's. */
  idleTimeout: number | 'default' | undefined
  /** True once a save has had something to write, even if it was dropped. */
  hasWritten = false
  /** An id that no login may change, because the browser could not get the new one and would lose its session. */
  pinnedId: string | undefined
  /** True once this request has stored a login. It then checks its id with renewals, because a read would count as a use. */
  hasLoggedIn = false
  /** The id under which this request has created its session. */
  createdId: string | undefined
  #hasRefusedLogin = false
  /** True once a visitor's login to a stored session has been dropped, because the headers had been sent. */
  #hasLateLogin = false
  #renewedAt = Number.NEGATIVE_INFINITY
  /** The result of {@link renewBesideSaves}. It is outdated once the state no longer has the session that was `read`. */
  #renewal: { readonly read: Session; readonly result: Session | undefined } | undefined
  /** True while the running save is one whose response headers have been sent. */
  #isLate = false
  /** True while the running save is under a lock. */
  #isLocked = false

  constructor(carrier: Carrier, state: RequestSessionState, queue: SaveQueue) {
    this.carrier = carrier
    this.state = state
    this.queue = queue
    this.draft = new Draft(carrier.format, carrier.settings.random)
    this.ids = new NewIds(this, carrier.settings)
  }

  /** The store for the step that is running. */
  get sessions(): OpenSessions {
    return this.queue.sessions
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
    return live !== undefined && this.carrier.settings.subject !== undefined && live.subject === undefined
  }

  /** The stored session whose login a new one is compared with, also after `regenerate`. */
  get previous(): Session | undefined {
    return this.live ?? this.carrier.found
  }

  get #isPinned(): boolean {
    return this.pinnedId !== undefined && this.pinnedId === this.live?.id
  }

  /** True if the session's lifetime may cut short the idle timeout that this request or an earlier one has asked for. */
  get #needsLongerLife(): boolean {
    const { live } = this
    if (!(live instanceof LazySession)) return false
    const { deadline, settings } = this.carrier
    const idleTimeout = this.idleTimeout ?? (deadline === undefined ? live.idleTimeoutMs : undefined)
    if (typeof idleTimeout !== 'number') return false
    const { lifetimes } = this.carrier
    return lifetimes !== undefined && needsLongerLife(lifetimes, live, idleTimeout, settings.clock.now())
  }

  /** Runs a write that renews the session. If the session needs a longer lifetime, it gets that first. */
  #withLifetime<T>(write: () => MaybePromise<T>): MaybePromise<T> {
    if (!this.#needsLongerLife) return write()
    const { id } = this.live!
    // Without a request for it, the stored timeout stays, because another request may have shortened it meanwhile.
    const idleTimeout = this.idleTimeout as number | undefined
    const options = withContext({ idleTimeout, write: 'local' } as const, { prolongs: true })
    return andThen(
      andThen(this.sessions(), (sessions) => touchSession(sessions, id, options)),
      write,
    )
  }

  userIn(data: Data): string | undefined {
    return userIn(data, this.carrier.settings)
  }

  /** Returns what a save of this data would do to the session's user. */
  loginChangeTo(data: Data): LoginChange {
    return loginChangeBetween(this.draft.base.data, data, this.carrier.settings, this.previous)
  }

  /** Reads the stored session again. Returns undefined if there is none. */
  async readAgain(options?: ReadOptions): Promise<Session | undefined> {
    const found = this.live && (await getSession(await this.sessions(), this.live.id, options))
    if (found) this.stored(found)
    return found
  }

  /** True if the session was renewed so recently that a renewal would write nothing, which is the usual case. */
  get isRenewed(): boolean {
    const { live, idleTimeout, carrier } = this
    if (idleTimeout === 'default') return false
    if (idleTimeout === undefined && carrier.deadline !== undefined) return true
    const latest = this.#renewal?.read === live ? this.#renewal?.result : live
    const stored = latest instanceof LazySession ? latest : undefined
    if (stored?.isRenewed(idleTimeout)) return true
    // Near its maximum lifetime, a session's deadline cannot move, so a recent attempt also counts as a renewal.
    const keepsTimeout = idleTimeout === undefined || idleTimeout === stored?.idleTimeoutMs
    return keepsTimeout && carrier.settings.clock.now() - this.#renewedAt < JUST_RENEWED_MS
  }

  /** Renews the session in the background, if that is due. The save before the response retries a failure. */
  touch(): void {
    if (this.queue.saving === undefined && this.isRenewed) return
    const renewal = rejectOnThrow(() => this.queue.run(() => this.renew(/* mustConfirm */ false)))
    if (isThenable(renewal)) renewal.catch(() => {})
  }

  /**
   * Renews the session if that is due. If it turns out to have ended, the state becomes `displaced`. Call it from the
   * request's `SaveQueue`.
   * @param mustConfirm true to confirm that it is live even if no renewal is due
   */
  renew(mustConfirm: boolean): MaybePromise<void> {
    const { live: stored, isRenewed } = this
    if (stored === undefined || (isRenewed && !mustConfirm)) return
    // A read is enough to confirm, except in a client, whose cache may be stale.
    const confirmOrTouch = (sessions: Sessions) =>
      isRenewed && !sessions.isClient && !this.hasLoggedIn
        ? getSession(sessions, stored.id, LOCAL_READ)
        : this.#touch(sessions, stored)
    return andThen(andThen(this.sessions(), confirmOrTouch), (renewed) => {
      if (!isRenewed) this.#renewedAt = this.carrier.settings.clock.now()
      this.state = renewed ? { name: 'live', stored: renewed } : displaced(stored)
    })
  }

  /** Renews the live session, and returns it. This may overlap the request's saves, so it leaves the state as it is. */
  renewBesideSaves(): MaybePromise<Session | undefined> {
    const stored = this.live!
    return andThen(
      andThen(this.sessions(), (sessions) => this.#touch(sessions, stored)),
      (renewed) => {
        this.#renewedAt = this.carrier.settings.clock.now()
        this.#renewal = { read: stored, result: renewed }
        return renewed
      },
    )
  }

  /** A new idle timeout is an ordinary write, unless a save of the `cookie` object sets it. Any other renewal is local. */
  #touch(sessions: Sessions, stored: Session): MaybePromise<Session | undefined> {
    const idleTimeout = this.idleTimeoutMs(sessions)
    const isSame = idleTimeout === undefined || (stored instanceof LazySession && stored.idleTimeoutMs === idleTimeout)
    if (!isSame && !this.carrier.format.hasCookieField) return this.#touchAsWrite(sessions, stored)
    return this.#withLifetime(() => renewLocally(sessions, stored.id, idleTimeout))
  }

  /** A quorum write need not read the session again, because it has the position at which the request has read it. */
  #touchAsWrite(sessions: Sessions, { id, written }: Session): MaybePromise<Session | undefined> {
    const options = addContext({ idleTimeout: this.idleTimeoutMs(sessions) }, { readAt: written })
    return this.#withLifetime(() => touchSession(sessions, id, options))
  }

  /** Renews the session even if that is not due. Like any write, this waits until its quorum has the whole session. */
  async confirm(): Promise<void> {
    const { live } = this
    if (live === undefined) return
    const stored = await this.#touchAsWrite(await this.sessions(), live)
    this.state = stored ? { name: 'live', stored } : displaced(live)
  }

  /** @throws SESSION_NOT_FOUND, UNAVAILABLE if the request's data has been dropped, so that no quorum can hold it */
  checkStored(): void {
    const { name } = this.state
    if (name === 'away')
      throw new SojournError('UNAVAILABLE', 'save: nothing was saved, because the store is unavailable')
    if (name === 'displaced' || (name !== 'live' && !isEmpty(this.draft.base.data)))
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
    if (isLoginLost && !this.live && !isEmpty(this.draft.base.data))
      throw new SojournError(
        'SESSION_NOT_FOUND',
        'save: nothing was saved, because a login needs a new cookie. Log in over HTTP, before the response begins',
      )
  }

  /**
   * Writes the data, as a change, a new session, a login or a logout. Call it from the request's `SaveQueue`.
   * @param id the id that the session must have afterwards. Without it, one is chosen here
   * @param isLate true if the response's headers have been sent
   */
  write(next: Snapshot, id: string | undefined, isLate: boolean): MaybePromise<void> {
    refuseMissedLogin(next.data, this.draft.base.data, this.carrier.settings)
    const change = this.loginChangeTo(next.data)
    if (change === 'login' && this.#isPinned) this.#hasRefusedLogin = true
    if (isLate && this.live && change === 'login') this.#hasLateLogin = true
    const write = chooseWrite(this.state, change, this.#idChangeFor(next.data, change, id, isLate))
    // A session is stored only if it has data, or if the app has read its id.
    const hasNoSession = this.state.name === 'guest' || this.state.name === 'ended'
    if (hasNoSession && id === undefined && isEmpty(next.data)) return
    this.hasWritten = true
    this.#isLate = isLate
    const isLogout = change === 'logout' || isPassportLogout(this.draft.base.data, next.data)
    if (write === 'change' && !isLogout) return this.change(this.live!.id, next, this.#isLocked)
    const { queue } = this
    const logins = new LoginWrites(this)
    const logIn = (writes: () => Promise<void>) => queue.asOneWrite(() => logins.logIn(next, id, change, writes))
    switch (write) {
      case 'change':
        return andThen(this.change(this.live!.id, next, /* prevails */ true), () => this.#completeLogout(next))
      case 'create':
        return change === 'none' ? logins.create(next, id) : logIn(() => logins.create(next, id))
      case 'elevate':
        return logIn(() => logins.elevate(this.live!, next))
      case 'bind':
        return queue.asOneWrite(() => logins.bind(this.live!, next))
      case 'copy':
        return logIn(() => logins.copy(next, id, change === 'step-up'))
      case 'log out':
        return queue.asOneWrite(() => this.#logOut().then(() => this.#keepAfterLogout(next, id, isLate)))
      case 'drop':
        if (this.state.name === 'displaced' && change === 'none') return logins.precedeLogin(this.state.id, next)
        this.drop(next, this.state.name === 'away' ? 'away' : 'ended')
        // A step-up may have displaced the session, and its user is then still logged in.
        if (this.state.name === 'displaced' && change === 'logout')
          return queue.end({ state: this.state, reason: 'logout' })
        return
      case 'drop late':
        // Detach from the anonymous session, so that no later write can put the user into it.
        if (this.live) this.state = { name: 'displaced', id: this.live.id }
        return this.drop(next, 'late')
      case 'refuse':
        throw loginWithoutNewId()
    }
  }

  /**
   * Runs a write under a lock. If the lock is not that of this session, as after a login or logout has replaced the
   * session, the write is made without one.
   * @throws LOCK_LOST, LOCK_TIMEOUT
   */
  underLock(lock: RequestLock | undefined, next: Data, write: () => MaybePromise<void>): MaybePromise<void> {
    const { live } = this
    if (lock === undefined || live?.handle !== lock.handle) return write()
    return lock.write(
      () => this.#overwritesAChange(live.id, next),
      async () => {
        this.#isLocked = true
        await callAsPromise(write).finally(() => {
          this.#isLocked = false
        })
      },
    )
  }

  /**
   * After a lost lock: returns true if another request has changed a top-level field that a save would write.
   *
   * Comparing the whole session would lose a refreshed token whenever another request had set a theme. The write carries
   * no fencing token, so one that is delayed for longer than the lock's timeout merges as it would without a lock.
   */
  async #overwritesAChange(id: string, next: Data): Promise<boolean> {
    const { settings, format } = this.carrier
    const sessions = await this.sessions()
    const found = await getSession(sessions, id)
    if (found === undefined) return false
    const base = format.appFieldsOf(this.draft.base.data)
    const theirs = changedFields(base, format.appFieldsOf(found.data))
    const own = writesAllFields(sessions, settings.atomic) ? theirs : changedFields(base, next)
    return theirs.some((key) => own.includes(key))
  }

  /** Returns the way in which this save can change the session's id. */
  #idChangeFor(data: Data, change: LoginChange, id: string | undefined, isLate: boolean): IdChange {
    if (isLate || this.#hasRefusedLogin || (change === 'step-up' && this.#isPinned)) return 'too late'
    // `elevate` keeps the first half of the present id, so it cannot give the session an id that is already chosen.
    if (id !== undefined && id !== idIn(this.state)) return 'new session'
    if (id !== undefined) return id === this.createdId ? 'own id' : 'same id'
    // No new id is needed, and all columns of the table but 'too late' agree on the write.
    if (change === 'none') return 'new secret'
    // A session can still be stored under a user whom its data no longer names. Another user must not get its handle.
    const storedUser = change === 'login' ? this.live?.subject : undefined
    const isOtherUsersHandle = storedUser !== undefined && storedUser !== this.userIn(data)
    return isSmall(data) && !isOtherUsersHandle ? 'new secret' : 'new session'
  }

  /** Makes a write, and then makes `next` the base. */
  track(next: Snapshot, write: () => MaybePromise<Session>): MaybePromise<void> {
    const onWritten = (result: Session | undefined) => {
      this.draft.onWritten(next, result)
      if (result) this.stored(result)
    }
    const written = rejectOnThrow(write)
    if (!isThenable(written)) return onWritten(written)
    return written.then(onWritten, (error: unknown) => {
      // QUORUM_UNMET means that the write is stored in this region, so it counts as the base, too.
      if (isSojournError(error, 'QUORUM_UNMET')) onWritten(error.session as Session | undefined)
      throw error
    })
  }

  /** Writes the differences from the base. If the session has ended meanwhile, they are dropped. @throws SESSION_CONFLICT */
  change(id: string, next: Snapshot, prevails: boolean): MaybePromise<void> {
    return this.#withLifetime(() => andThen(this.sessions(), (sessions) => this.#save(sessions, id, next, prevails)))
  }

  /** @param isRepeat true if the save has already met a login, which has then failed */
  #save(sessions: Sessions, id: string, next: Snapshot, prevails: boolean, isRepeat = false): MaybePromise<void> {
    const { draft } = this
    const base = draft.settle()
    const context = { uses: this.usesOf(next, prevails), readAt: this.live?.written }
    const options = addContext(this.saveOptions(sessions, next), context)
    const save = draft.saveBetween(base, next)
    const saved = this.track(next, () => saveSession(sessions, id, save, options, base.doubt))
    if (!isThenable(saved)) return
    return saved.catch((error: unknown) => {
      if (isSojournError(error, 'SESSION_NOT_FOUND')) {
        if (isRepeat || this.loginChangeTo(next.data) !== 'none') return this.onEnded(id, next)
        const repeat = () => this.#save(sessions, id, next, prevails, /* isRepeat */ true)
        return new LoginWrites(this).precedeLogin(id, next, repeat)
      }
      if (isSojournError(error, 'SESSION_CONFLICT')) throw publicRefusal(error)
      if (isSojournError(error) && error.mayHaveApplied && draft.base === base) draft.base = { ...base, doubt: error }
      throw error
    })
  }

  /** Returns the fields that the request has used, with the flags that decide a save which has no order with the others. */
  usesOf(next: Snapshot, prevails: boolean): FieldUses | undefined {
    const { settings, method } = this.carrier
    const mayLogOut = settings.subject === undefined || (prevails && this.loginChangeTo(next.data) === 'logout')
    return this.draft.uses.forSave({ prevails, mayLogOut, isPageView: method === 'GET' || method === 'HEAD' })
  }

  /** True if a save has not stored its user, because another request has taken a part of the same field away. */
  lacksUserOf(next: Snapshot): boolean {
    return this.live !== undefined && this.userIn(fieldsOf(this.live)) !== this.userIn(next.data)
  }

  /** Ends the session if the write of a logout has left its user in it. */
  #completeLogout(next: Snapshot): MaybePromise<void> {
    const keepsPassportUser = this.live && hasPassportUser(fieldsOf(this.live)) && !hasPassportUser(next.data)
    if (!keepsPassportUser && !this.lacksUserOf(next)) return
    const { state } = this
    this.state = { name: 'displaced', id: idIn(state)! }
    return this.queue.end({ state, reason: 'logout' })
  }

  /** Ends the session. This comes before the write of the remaining data, so that it is logged out even if that fails. */
  #logOut(): Promise<void> {
    const { state } = this
    this.state = ENDED
    this.draft.base = NO_DATA
    return this.queue.end({ state, reason: 'logout' })
  }

  /** Stores the data that a logout has left. If the storage refuses it, it is dropped: the logout has succeeded. */
  async #keepAfterLogout(next: Snapshot, id: string | undefined, isLate: boolean): Promise<void> {
    try {
      await this.write(next, id, isLate)
    } catch (error) {
      if (!isSojournError(error, 'STORE_FAILED') || error.mayHaveApplied) throw error
      this.drop(next, 'ended')
    }
  }

  /** Handles a write that has found its session ended. */
  onEnded(id: string, next: Snapshot): void {
    this.displace(id)
    this.drop(next, 'ended')
  }

  /** Records that this id opens nothing any more. */
  displace(id: string): void {
    const { state } = this
    if (idIn(state) !== id) this.state = { name: 'displaced', id }
    else if (state.name === 'live') this.state = displaced(state.stored)
  }

  /** Discards the data of a save, and reports that if anything is lost. */
  drop(next: Snapshot, reason: DropReason): void {
    const isLoss = !isEmpty(next.data) && !sameInOrder(next.data, this.draft.base.data)
    this.draft.base = next
    if (isLoss) reportDrop(reason, this.carrier.settings.onDropped)
  }

  /** Returns the options of a write to a stored session. Empty lists are left out, so that they are neither checked nor sent. */
  saveOptions(sessions: Sessions, next: Snapshot): SaveOptions {
    const { settings, format } = this.carrier
    const { counters, atomic } = settings
    const base = this.draft.base.data
    const merge = mergedFields(settings.merge, base, next.data)
    const options = {
      counters: counters.length > 0 ? counters : undefined,
      atomic: atomic.length > 0 ? atomic : undefined,
      merge: merge.length > 0 ? merge : undefined,
      idleTimeout: this.idleTimeoutMs(sessions),
    }
    // Only a change may wait for the linked regions.
    const isChange = (key: string) => !format.hasCookieField || !EXPIRY_FIELDS.includes(key)
    const mayWait = mayHavePeers(sessions) && changedFields(base, next.data).some(isChange)
    return mayWait ? asOwnWrite(options, this.carrier.isFollowed && !this.#isLate) : options
  }

  idleTimeoutMs(sessions: Sessions): number | undefined {
    const { deadline, settings } = this.carrier
    // Every write renews the session, so each gets only the time that is left.
    if (deadline !== undefined) return Math.max(1, Math.ceil(deadline - settings.clock.now()))
    return this.idleTimeout === 'default' ? sessions.lifetimes().idleTimeoutMs : this.idleTimeout
  }
}

const isEmpty = (data: Data): boolean => Object.keys(data).length === 0
