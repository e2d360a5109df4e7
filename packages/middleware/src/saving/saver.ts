/**
 * Saves one request's data to one session, and follows that session through logins (ADR 37). `RequestSession` calls it,
 * and it carries out the write that `chooseWrite` picks. After `destroy` or `regenerate`, the request gets a new saver.
 */
import {
  andThen,
  type Data,
  isSojournError,
  LazySession,
  type MaybePromise,
  newSessionId,
  resolveId,
  type Session,
  withContext,
  withNewSecret,
} from '@sojourn/core/internal'
import type { MiddlewareSettings } from '../options.js'
import { NO_DATA, type Snapshot } from '../snapshots/snapshot.js'
import {
  getSession,
  type OpenSessions,
  type ResilientSessions,
  retryIfResponseLost,
  touchSession,
} from '../store/store-calls.js'
import { isReauthenticated, loginIn, subjectIn } from './subject.js'
import {
  changeTracked,
  createTracked,
  type DropReason,
  ownSuccessor,
  reportDrop,
  successorOf,
  type Tracked,
  writeTracked,
} from './tracking.js'
import { chooseWrite, ENDED, type RequestSessionState } from './write-choice.js'

/** Data within this size and depth is assumed to fit the store's limits. Each field is charged `FIELD_BYTES` extra. */
const SMALL_BYTES = 8_192
const SMALL_DEPTH = 8
const FIELD_BYTES = 16

/** A request that has renewed its session does not renew it again within this time. */
const JUST_RENEWED_MS = 1_000

const LOCAL_READ = { read: 'local' } as const

/** A session to end, given as the state that the request had for it. */
export interface SessionToEnd {
  readonly state: RequestSessionState
  readonly reason: 'logout' | 'rotated'
}

/** The parts of a request that all its savers share. */
export interface SaverContext {
  readonly settings: MiddlewareSettings
  /** The session that the request came with. */
  readonly found: Session | undefined
  readonly sessions: OpenSessions
  /** Returns the browser's `User-Agent`, which a login records. */
  device(): string | undefined
  /** Ends a session. If that fails, the request tries again before its response. */
  end(end: SessionToEnd): Promise<void>
}

/** An id that the app read (`session.id`) before it was stored. The save must use it, as the app may rely on it. */
interface ReservedId {
  readonly id: string
  user: string | undefined
  /** True once a save has used the id. A later login needs a new one. */
  isUsed: boolean
}

export class Saver implements Tracked {
  readonly #context: SaverContext
  state: RequestSessionState
  /** The data that the request read or last wrote. A save writes the differences from it. */
  base: Snapshot = NO_DATA
  /** The idle timeout that the app has requested, in milliseconds, or 'default' to restore the store's. */
  idleTimeout: number | 'default' | undefined
  hasWritten = false
  /** The change of id by a login whose answer never came. */
  inDoubt: { readonly id: string; readonly nextId: string } | undefined
  #reservedId: ReservedId | undefined
  #renewedAt = Number.NEGATIVE_INFINITY

  constructor(context: SaverContext, state: RequestSessionState) {
    this.#context = context
    this.state = state
  }

  /** Records the result of a read or write as the session's current state. */
  stored(stored: Session): void {
    this.state = { name: 'live', stored }
    if (stored.id === this.#reservedId?.id) this.#reservedId = undefined
  }

  /** The stored session, while it is live. */
  get live(): Session | undefined {
    return this.state.name === 'live' ? this.state.stored : undefined
  }

  /** The stored session whose login a new one is compared with, also after `regenerate`. */
  get #previous(): Session | undefined {
    return this.live ?? this.#context.found
  }

  get hasReservedId(): boolean {
    return this.#reservedId !== undefined
  }

  /** Forgets an id that the app turns out not to need, unless a save has used it. */
  releaseReservedId(): void {
    if (!this.#reservedId?.isUsed) this.#reservedId = undefined
  }

  userIn(data: Data): string | undefined {
    return subjectIn(data, this.#context.settings.subject)
  }

  /** Returns the id that the session will have once this data is saved, and reserves a new id if it needs one. */
  idFor(data: Data): string {
    const [{ state }, reserved] = [this, this.#reservedId]
    const user = this.userIn(data)
    // Without a login or logout, the session keeps its id.
    if (!reserved?.isUsed && (data === this.base.data || user === this.userIn(this.base.data))) {
      if (state.name === 'live' && !isReauthenticated(data, this.base.data, this.#context.settings, state.stored))
        return state.stored.id
      if (state.name === 'displaced') return state.id
    }
    if (reserved && !reserved.isUsed) reserved.user = user
    if (!reserved || reserved.user !== user)
      this.#reservedId = { id: newSessionId(this.#context.settings.random), user, isUsed: false }
    return this.#reservedId!.id
  }

  /** Returns the id that a save of this data must use, if the app has read one. */
  useReservedId(data: Data): string | undefined {
    if (this.#reservedId === undefined) return undefined
    const id = this.idFor(data)
    if (id === this.#reservedId.id) this.#reservedId.isUsed = true
    else this.#reservedId = undefined
    return this.#reservedId?.id
  }

  /** Renews the session if that is due. @param mustConfirm true to confirm that it is live even if no renewal is due */
  renew(mustConfirm: boolean): MaybePromise<void> {
    const { live: stored, idleTimeout } = this
    if (stored === undefined) return
    const { clock } = this.#context.settings
    // Near its maximum lifetime, a session's deadline cannot move, so a recent attempt also counts as a renewal.
    const isRenewed =
      (idleTimeout !== 'default' && stored instanceof LazySession && stored.isRenewed(idleTimeout)) ||
      (idleTimeout === undefined && clock.now() - this.#renewedAt < JUST_RENEWED_MS)
    if (isRenewed && !mustConfirm) return
    // To confirm only, a region can read its cache, which is always current. A client's cache may be stale.
    const confirmOrTouch = (sessions: ResilientSessions) =>
      isRenewed && sessions.getNow
        ? sessions.getNow<Data>(stored.id, LOCAL_READ)
        : touchSession(sessions, stored.id, this.#idleTimeoutOption(sessions))
    return andThen(andThen(this.#context.sessions(), confirmOrTouch), (renewed) => {
      if (!isRenewed) this.#renewedAt = clock.now()
      this.state = renewed ? { name: 'live', stored: renewed } : { name: 'displaced', id: stored.id }
    })
  }

  /** Writes the data, as a change, a new session, a login or a logout. @param id the result of {@link useReservedId} */
  write(next: Snapshot, id: string | undefined, isLate: boolean): MaybePromise<void> {
    const { state } = this
    const [user, previousUser] = [this.userIn(next.data), this.userIn(this.base.data)]
    const isEmpty = id === undefined && Object.keys(next.data).length === 0
    const isRelogin = isReauthenticated(next.data, this.base.data, this.#context.settings, this.#previous)
    const needsNewSession =
      (user !== previousUser || isRelogin) && (id !== undefined || remainingBytes(next.data, SMALL_BYTES) < 0)
    const write = chooseWrite(state, {
      user,
      previousUser,
      isReauthenticated: isRelogin,
      isEmpty,
      needsNewSession,
      isLate,
    })
    if (write === 'nothing') return
    this.hasWritten = true
    if (write === 'drop') return this.#dropChanges(next)
    if (write === 'too late') {
      // Detach from the anonymous session, so that no later write can put the user into it.
      if (state.name === 'live') this.state = { name: 'displaced', id: state.stored.id }
      return this.#dropChanges(next, 'late')
    }
    if (write === 'succeed') return this.#replaceSession(next, id)
    if (write === 'create' || state.name !== 'live') return this.#create(next, id)
    if (write === 'change') return this.#writeChanges(state.stored.id, next)
    if (write === 'elevate') return this.#elevate(state.stored, next)
    // The last case is 'log out': end the session, and then write the remaining data to an anonymous one.
    this.state = ENDED
    this.base = NO_DATA
    return this.#context.end({ state, reason: 'logout' }).then(() => this.write(next, id, isLate))
  }

  #idleTimeoutOption(sessions: ResilientSessions): { readonly idleTimeout?: number } {
    const { idleTimeout } = this
    if (idleTimeout === undefined) return {}
    return { idleTimeout: idleTimeout === 'default' ? sessions.lifetimes().idleTimeoutMs : idleTimeout }
  }

  /** Discards the changes, and reports the loss unless the session would have been empty. */
  #dropChanges(next: Snapshot, reason: DropReason = this.state.name === 'away' ? 'away' : 'ended'): void {
    this.base = next
    if (Object.keys(next.data).length > 0) reportDrop(reason, this.#context.settings.onDropped)
  }

  #loginOptionsFor({ data }: Snapshot) {
    const login = loginIn(data, this.#context.settings, this.#previous)
    return login && { ...login, device: this.#context.device() ?? null }
  }

  async #create(next: Snapshot, reservedId: string | undefined, first = ownSuccessor(next)): Promise<void> {
    const { atomic, random } = this.#context.settings
    const login = this.#loginOptionsFor(next)
    // Choose the id here, so that retrying a login whose response was lost creates no second device.
    const id = reservedId ?? (login && newSessionId(random))
    const sessions = await this.#context.sessions()
    const options = { ...this.#idleTimeoutOption(sessions), atomic }
    await createTracked(sessions, this, first, { ...options, ...login, id }).catch((error: unknown) => {
      if (id === undefined || !isSojournError(error, 'SESSION_EXISTS') || error.state !== 'live') throw error
      // An earlier save of this request created the session, but timed out.
      return writeTracked(this, first.written, () => sessions.replace(id, first.data, options))
    })
    if (first.written !== next && this.live) await this.#writeChanges(this.live.id, next)
  }

  #writeChanges(id: string, next: Snapshot): MaybePromise<void> {
    const { counters, atomic, merge } = this.#context.settings
    const changed = andThen(this.#context.sessions(), (sessions) =>
      changeTracked(sessions, this, id, next, { counters, atomic, merge, ...this.#idleTimeoutOption(sessions) }),
    )
    return andThen(changed, (isWritten) => {
      if (!isWritten) this.#onEnded(id, next)
    })
  }

  #onEnded(id: string, next: Snapshot): void {
    this.state = { name: 'displaced', id }
    this.#dropChanges(next)
  }

  /** Gives the session a login and a new id. The id is chosen here, so that a lost answer does not lose the session. */
  async #changeId(id: string, next: Snapshot): Promise<Session> {
    const sessions = await this.#context.sessions()
    // An adopted id has no secret to replace, so the store moves its data to a new session.
    const nextId = resolveId(id).secret && withNewSecret(id, this.#context.settings.random, this.inDoubt?.nextId)
    const options = withContext({ ...this.#loginOptionsFor(next)!, ...this.#idleTimeoutOption(sessions) }, { nextId })
    const elevated = await retryIfResponseLost(() => sessions.elevate<Data>(id, options)).catch(async (error) => {
      if (nextId && isSojournError(error) && error.mayHaveApplied) this.inDoubt = { id, nextId }
      // The old id is gone if an earlier attempt has applied.
      const isInDoubt = nextId && this.inDoubt && isSojournError(error, 'SESSION_NOT_FOUND')
      const found = isInDoubt ? await getSession(sessions, nextId) : undefined
      if (!found || found.subject !== options.subject) throw error
      return found
    })
    this.inDoubt = undefined
    return elevated
  }

  /** Logs in. The data is written only after the id has changed, so that the previous id can never read it. */
  async #elevate({ id, handle }: Session, next: Snapshot): Promise<void> {
    try {
      await writeTracked(this, this.base, () => this.#changeId(id, next))
    } catch (error) {
      if (!isSojournError(error, 'SESSION_NOT_FOUND')) throw error
      // The end of an anonymous session must not undo a login, but a step-up must not undo a logout either.
      return this.userIn(this.base.data) === undefined ? this.#create(next, undefined) : this.#onEnded(id, next)
    }
    const stored = this.live!
    // A new handle means a new stored document, in which the ids of the old one's objects and arrays mean nothing.
    if (stored.handle !== handle) this.base = { ...this.base, written: { on: NO_DATA, as: stored } }
    try {
      await this.#writeChanges(stored.id, next)
    } catch (error) {
      // The store's limits are unusually small. Undo the login: the visitor keeps the old data, under a new id.
      if (isSojournError(error, 'SESSION_TOO_LARGE') || isSojournError(error, 'INVALID_DATA'))
        await this.#replaceSession(this.base, undefined)
      throw error
    }
  }

  /** Creates a new session with the data, and only then ends the previous one. */
  async #replaceSession(next: Snapshot, id: string | undefined): Promise<void> {
    const { state, live: previous } = this
    const first = previous
      ? await successorOf(await this.#context.sessions(), previous.id, [this.base, next], this.#context.settings)
      : ownSuccessor(next)
    if (first === undefined) return this.#onEnded(previous!.id, next)
    // Keep a "remember me" timeout, unless the session passes from one user to another.
    if (previous instanceof LazySession && [undefined, this.userIn(next.data)].includes(this.userIn(this.base.data)))
      this.idleTimeout ??= previous.idleTimeoutMs
    try {
      await this.#create(next, id, first)
    } finally {
      // End the previous session even if too few regions have confirmed the new one.
      if (this.state !== state) await this.#context.end({ state, reason: 'rotated' })
    }
  }
}

/** Estimates conservatively how many bytes remain after a value. Negative if it is too large, too deep or cyclic. */
const remainingBytes = (value: unknown, budget: number, depth = 0): number => {
  if (typeof value === 'string') return budget - Buffer.byteLength(value)
  if (typeof value !== 'object' || value === null) return budget
  if (ArrayBuffer.isView(value)) return budget - 2 * value.byteLength
  if (depth > SMALL_DEPTH) return -1
  let remaining = budget
  for (const [key, item] of Object.entries(value))
    if (remaining >= 0) remaining = remainingBytes(item, remainingBytes(key, remaining - FIELD_BYTES), depth + 1)
  return remaining
}
