/**
 * Carries out the writes that give a request's session its id: its creation, and its logins (ADR 90). `logins.ts` has
 * chosen the write, and `SessionRequest` calls it.
 *
 * 1. `elevate` gives the session a new id, or `copy` moves the data to a new session under it. If the id cannot change,
 *    but is new anyway, `bind` logs in under it.
 * 2. `logIn` tells the requests that still have the previous id, which go on in `precedeLogin` or `#repeatLogin`.
 */
import {
  addContext,
  type CreateOptions,
  changedFields,
  type Data,
  deviceHandleOf,
  type FieldUses,
  isSojournError,
  isThenable,
  LazySession,
  type MaybePromise,
  newSessionId,
  orderedFields,
  type SaveOptions,
  type Session,
  SojournError,
  withContext,
} from '@sojourn/core/internal'
import type { Carrier } from '../carriers/carrier.js'
import type { Draft } from '../drafts/draft.js'
import type { Snapshot } from '../drafts/snapshot.js'
import { asStored } from '../drafts/stored-identities.js'
import { withStatus } from '../error-status.js'
import { type DropReason, reportDrop } from '../request/drops.js'
import { publicRefusal } from '../request/refusals.js'
import type { SaveQueue } from '../request/save-queue.js'
import { idIn, type RequestSessionState } from '../request/session-state.js'
import { mergedFields } from '../session-object/flash.js'
import {
  getSession,
  type OpenSessions,
  renewLocally,
  retryIfResponseLost,
  type Sessions,
  saveSession,
} from '../source/store-calls.js'
import { beforeLogin, fieldsOfLogin, insteadOfLogin, overtakenError, type Save } from './beside-login.js'
import { type LoginChange, loginIn, type NewIds } from './logins.js'
import { claimId, isUnused, type Replacement, releaseId, replacementOf } from './replacements.js'
import { ownSuccessor, successorOf } from './successor.js'

/** The parts of a `SessionRequest` that its logins use. That class explains them. */
export interface LoggingIn {
  readonly carrier: Carrier
  readonly draft: Draft
  readonly queue: SaveQueue
  readonly ids: NewIds
  readonly sessions: OpenSessions
  readonly live: Session | undefined
  readonly previous: Session | undefined
  state: RequestSessionState
  idleTimeout: number | 'default' | undefined
  hasLoggedIn: boolean
  createdId: string | undefined
  userIn(data: Data): string | undefined
  loginChangeTo(data: Data): LoginChange
  lacksUserOf(next: Snapshot): boolean
  track(next: Snapshot, write: () => MaybePromise<Session>): MaybePromise<void>
  change(id: string, next: Snapshot, prevails: boolean): MaybePromise<void>
  onEnded(id: string, next: Snapshot): void
  displace(id: string): void
  drop(next: Snapshot, reason: DropReason): void
  usesOf(next: Snapshot, prevails: boolean): FieldUses | undefined
  saveOptions(sessions: Sessions, next: Snapshot): SaveOptions
  idleTimeoutMs(sessions: Sessions): number | undefined
}

export class LoginWrites {
  readonly #request: LoggingIn
  readonly #carrier: Carrier
  readonly #draft: Draft

  constructor(request: LoggingIn) {
    this.#request = request
    this.#carrier = request.carrier
    this.#draft = request.draft
  }

  /** Makes the writes of a login, and lets the requests that still have its previous id know of it. */
  async logIn(next: Snapshot, id: string | undefined, change: LoginChange, write: () => Promise<void>): Promise<void> {
    const { settings, found, unknownId } = this.#carrier
    const { state, live } = this.#request
    const previousId = idIn(state) ?? (state.name === 'guest' ? (found?.id ?? unknownId) : undefined)
    if (previousId === undefined) return write()
    const sessions = await this.#request.sessions()
    // After `regenerate`, or for another user, the new session does not continue the previous one.
    if (change === 'switch' || (state.name === 'guest' && found)) {
      await write()
      return releaseId(sessions, previousId, { at: settings.clock.now() })
    }
    const fields = fieldsOfLogin(this.#describeSave(next))
    const release = (isStepUp: boolean) => {
      const now = this.#request.live
      this.#request.hasLoggedIn =
        now !== undefined && now.id !== previousId && this.#request.loginChangeTo(next.data) === 'none'
      const login = { ...fields, at: settings.clock.now(), id: now?.id, written: now?.written, isStepUp }
      return releaseId(sessions, previousId, this.#request.hasLoggedIn ? login : undefined)
    }
    if (live && (await claimId(sessions, previousId, settings.random)))
      return write().finally(() => release(change === 'step-up'))
    const first = change === 'login' ? await replacementOf(sessions, previousId, settings.clock) : undefined
    if (typeof first !== 'object' || !(await this.#repeatLogin(first, next, id))) return write()
    // The browser may keep either answer, so both sessions stay. A further click repeats this login.
    if (!live) return release(false)
  }

  /**
   * Repeats a login whose answer the browser may have dropped, as after a double click. The visitor's data is copied to a
   * new id: with a shared one, whoever has planted the previous id and knows the password would get a later second factor.
   * @returns false if this is not the same login, or if the first one's session is in use
   */
  async #repeatLogin(first: Replacement, next: Snapshot, id: string | undefined): Promise<boolean> {
    const { settings } = this.#carrier
    const sessions = await this.#request.sessions()
    if (first.id === undefined || first.isStepUp || !(await isUnused(sessions, first.id))) return false
    // This read is a use, so no save can go before the first login any more.
    const stored = await getSession(sessions, first.id)
    const data = stored && insteadOfLogin(this.#describeSave(next), first, stored.data, settings)
    if (data === undefined) return false
    // The request has not seen the session, so its later saves can only add to it.
    this.#draft.uses.detach()
    await this.create(next, id, { data, written: next }, stored)
    return true
  }

  /**
   * Stores a new session.
   * @param first the data to create it with, which may include the changes of other requests
   * @param predecessor the session that it replaces, if any
   */
  async create(
    next: Snapshot,
    chosenId: string | undefined,
    first = ownSuccessor(next),
    predecessor?: Session,
  ): Promise<void> {
    const login = this.#loginOptionsFor(next)
    // The store chooses a visitor's id, in a shard that is near. A lost answer leaves only an unused session behind.
    const id = chosenId ?? (login && newSessionId(this.#carrier.settings.random))
    // An open store is called at once, so that a `destroy` which the app calls next cannot overtake the creation.
    const opening = this.#request.sessions()
    const sessions = isThenable(opening) ? await opening : opening
    const { atomic } = this.#carrier.settings
    const idleTimeout = this.#request.idleTimeoutMs(sessions)
    const options = { idleTimeout, atomic: atomic.length > 0 ? atomic : undefined, ...login, id }
    if (id !== undefined) addContext(options, { isNewId: true })
    if (this.#carrier.settings.subject === undefined) addContext(options, { lacksSubject: true })
    // If the user stays the same, the new session inherits the handle that identifies the device. Both sessions then
    // count as one toward the user's limit, and a logout of the old one can find the new one.
    if (login && predecessor?.subject === login.subject)
      addContext(options, { firstHandle: deviceHandleOf(predecessor) })
    try {
      await this.#request.track(first.written, () => createSession(sessions, first.data, options))
      this.#request.createdId = this.#request.live?.id
    } catch (error) {
      if (id === undefined || !isSojournError(error, 'SESSION_EXISTS')) throw error
      // Usually, an earlier save of this request has created the session, but timed out.
      const isLive = error.state === 'live'
      if (isLive && login) await this.#checkSameUser(sessions, id, login.subject)
      this.#carrier.onIdInUse?.(error)
      if (!isLive) throw error
      await this.#request.track(first.written, () =>
        sessions.replace(id, first.data, this.#request.saveOptions(sessions, next)),
      )
    }
    if (first.written === next || !this.#request.live) return
    // The session has the changes of other requests, and the owner now puts this one in an order with them.
    this.#draft.uses.moveToCopy()
    await this.#request.change(this.#request.live.id, next, /* prevails */ true)
  }

  /** @throws INVALID_DATA unless the user is already logged in to the session with this id */
  async #checkSameUser(sessions: Sessions, id: string, user: string): Promise<void> {
    const existing = await getSession(sessions, id)
    if (existing === undefined || this.#request.userIn(existing.data) !== user) throw loginWithoutNewId()
  }

  /** Logs in to the existing session. The data is written after the id has changed, so the old id can never read it. */
  async elevate({ id, handle }: Session, next: Snapshot): Promise<void> {
    try {
      await this.#request.track(this.#draft.base, () => this.#changeSecret(id, next))
    } catch (error) {
      if (!isSojournError(error, 'SESSION_NOT_FOUND')) throw error
      // The end of an anonymous session must not undo a login, but a step-up must not undo a logout either.
      return this.#request.userIn(this.#draft.base.data) === undefined
        ? this.create(next, undefined)
        : this.#request.onEnded(id, next)
    }
    const elevated = this.#request.live!
    // A new handle means a new stored document, in which the identities of the old objects and arrays mean nothing.
    if (elevated.handle !== handle) this.#draft.base = this.#draft.baseIn(elevated)
    try {
      await this.#request.change(elevated.id, next, /* prevails */ true)
    } catch (error) {
      // `isSmall` has accepted the data, but the region's limits are lower. Undo the login: the visitor keeps the old
      // data, under a new id.
      if (isSojournError(error, 'SESSION_TOO_LARGE') || isSojournError(error, 'INVALID_DATA'))
        await this.copy(this.#draft.base, undefined, this.#request.userIn(this.#draft.base.data) !== undefined)
      throw error
    }
    if (this.#request.lacksUserOf(next)) throw loginWithoutUser()
  }

  /**
   * Logs in to a session that this request has just created, as `regenerate` of @fastify/session and koa-session does.
   * The data follows the login, because the next request would bind the session to a user whose login was refused.
   */
  async bind({ id, written }: Session, next: Snapshot): Promise<void> {
    const sessions = await this.#request.sessions()
    const options = withContext({ ...this.#loginOptionsFor(next)!, rebind: true }, { nextId: id, readAt: written })
    await this.#request.track(this.#draft.base, () => sessions.elevate<Data>(id, options))
    await this.#request.change(id, next, /* prevails */ true)
  }

  /** Gives the session its user and its new id. If the answer is lost, the session is looked up under that id. */
  async #changeSecret(id: string, next: Snapshot): Promise<Session> {
    const { ids } = this.#request
    const sessions = await this.#request.sessions()
    const nextId = ids.forElevation(id)
    const options = withContext(
      { ...this.#loginOptionsFor(next)!, idleTimeout: this.#request.idleTimeoutMs(sessions) },
      { nextId, readAt: this.#request.live?.written },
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
  async copy(next: Snapshot, id: string | undefined, isDependent: boolean): Promise<void> {
    const { sessions, queue } = this.#request
    const { settings } = this.#carrier
    const { state: previousState, live: predecessor } = this.#request
    const first = predecessor
      ? await successorOf(await sessions(), predecessor.id, [this.#draft, next], settings, isDependent)
      : ownSuccessor(next)
    if (first === undefined) return this.#request.onEnded(predecessor!.id, next)
    // Keep a "remember me" timeout, unless the session passes from one user to another.
    const keepsTimeout = isDependent || this.#request.userIn(this.#draft.base.data) === undefined
    if (keepsTimeout && predecessor instanceof LazySession) this.#request.idleTimeout ??= predecessor.idleTimeoutMs
    try {
      await this.create(next, id, first, predecessor)
    } finally {
      // End the predecessor once the successor exists, even if too few regions have confirmed that.
      const successorState = this.#request.state
      const onLoggedOut = isDependent ? () => this.#endSuccessor(successorState, predecessor!.id) : undefined
      const hasSuccessor = idIn(successorState) !== idIn(previousState)
      if (hasSuccessor) await queue.end({ state: previousState, reason: 'rotated', onLoggedOut })
    }
  }

  /** Takes a step-up back, because a logout ended its predecessor while it was being copied. */
  async #endSuccessor(successorState: RequestSessionState, predecessorId: string): Promise<void> {
    const isCurrent = this.#request.live !== undefined && this.#request.live.id === idIn(successorState)
    // Leave the successor first, so that its cookie is not sent even if it cannot be ended.
    if (isCurrent) this.#request.state = { name: 'displaced', id: predecessorId }
    await this.#request.queue.end({ state: successorState, reason: 'logout' })
    if (isCurrent) reportDrop('ended', this.#carrier.settings.onDropped)
  }

  /**
   * Saves a request whose id takes no more saves. If a login has replaced that id, the changes go before the login. The
   * request stays without a session, so that its browser gets neither the new id nor any data.
   * @param orElse called if no login has replaced the id, as when one has failed
   * @throws SESSION_CONFLICT
   */
  async precedeLogin(id: string, next: Snapshot, orElse = (): MaybePromise<void> => this.#request.onEnded(id, next)) {
    const { settings } = this.#carrier
    if (settings.subject === undefined) return this.#request.onEnded(id, next)
    const sessions = await this.#request.sessions()
    const login = await replacementOf(sessions, id, settings.clock)
    if (login === undefined) return orElse()
    if (login === 'stalled') throw publicRefusal(overtakenError())
    this.#request.displace(id)
    const save = this.#describeSave(next)
    const hasChanges = changedFields(save.base, save.next).some(orderedFields([]))
    if (login.id === undefined || save.uses === undefined || !hasChanges) return this.#request.drop(next, 'ended')
    // Unlike a read, a renewal leaves the new id unused.
    const stored = await renewLocally(sessions, login.id)
    try {
      if (stored === undefined) throw overtakenError()
      const { next: data, uses } = beforeLogin(save, login, stored.data, settings)
      const options = addContext(Object.assign(this.#request.saveOptions(sessions, next), { idleTimeout: undefined }), {
        uses,
      })
      const write = this.#draft.saveBetween(asStored(this.#draft.baseIn(stored)), { ...next, data })
      await saveSession(sessions, stored.id, write, options)
      this.#draft.base = next
    } catch (error) {
      const isTooLate = isSojournError(error, 'SESSION_NOT_FOUND')
      if (!isTooLate && !isSojournError(error, 'SESSION_CONFLICT')) throw withStatus(error)
      // A visitor's page view only prepares a login, as with `returnTo`, and that login has happened.
      if (!save.uses.isPageView) throw publicRefusal(isTooLate ? overtakenError() : error)
      this.#request.drop(next, 'ended')
    }
  }

  #describeSave(next: Snapshot): Save {
    const { settings } = this.#carrier
    const base = this.#draft.settle().data
    const declared = [...mergedFields(settings.merge, base, next.data), ...settings.counters]
    return { base, next: next.data, uses: this.#request.usesOf(next, false), declared }
  }

  /** Returns the options that store the login in the data, or undefined if nobody is logged in. */
  #loginOptionsFor({ data }: Snapshot) {
    const login = loginIn(data, this.#carrier.settings, this.#request.previous)
    return login && { ...login, device: this.#carrier.device() ?? null }
  }
}

/** Creates a session, and retries if the response is lost. @throws SESSION_EXISTS if the id is or was in use */
const createSession = (sessions: Sessions, data: Data, options: CreateOptions): Promise<Session> => {
  let hasFailedBefore = false
  const create = () =>
    sessions.create(data, options).catch(async (error: unknown) => {
      // If the retry finds the id in use, the first attempt has probably created the session.
      const mayBeOwnSession = hasFailedBefore && isSojournError(error, 'SESSION_EXISTS') && options.id !== undefined
      hasFailedBefore = true
      const ownSession = mayBeOwnSession && (await sessions.get<Data>(options.id!))
      if (ownSession) return ownSession
      throw error
    })
  return retryIfResponseLost(create)
}

const loginWithoutUser = (): SojournError =>
  publicRefusal(
    new SojournError(
      'SESSION_CONFLICT',
      'save: the login was not saved, because another request has removed a part of the field that holds the user. Give the user a field of its own, or use `lock`',
    ),
  )

/** Only `SojournStore` can meet this error, because there, express-session or its like decides the id. */
export const loginWithoutNewId = (): SojournError =>
  new SojournError(
    'INVALID_DATA',
    'a user logged in to a session that is stored already, and whose id others may know. Call regenerate() in the same request',
  )
