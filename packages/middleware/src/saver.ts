/** Saves the data of a request in one session, and follows it through logins. After `destroy`, another one takes over. */
import {
  andThen,
  type Data,
  isSojournError,
  LazySession,
  type MaybePromise,
  newSessionId,
  type Session,
} from '@sojourn/core/internal'
import type { MiddlewareSettings } from './options.js'
import { ENDED, type RequestSessionState, writeFor } from './request-session-state.js'
import { repeatLost, type SessionCalls, touchSession } from './sessions.js'
import { isReauthenticated, loginIn, subjectIn } from './subject.js'
import {
  changeTracked,
  createTracked,
  type DropReason,
  NO_DATA,
  reportDrop,
  type Snapshot,
  type Tracked,
  withoutIdentities,
  writeTracked,
} from './tracking.js'

/** Data within these bounds fits any usual limits of a store. */
const SMALL_BYTES = 8_192
const SMALL_DEPTH = 8
const FIELD_BYTES = 16

/** A request that has renewed its session does not ask again within this time. */
const JUST_RENEWED_MS = 1_000

const LOCAL = { read: 'local' } as const

/** The end of the session that a request had in some state. */
export interface RequestEnd {
  readonly state: RequestSessionState
  readonly reason: 'logout' | 'rotated'
}

/** The parts of a request that all its savers share. */
export interface SaverContext {
  readonly settings: MiddlewareSettings
  /** Opens the sessions at the first use. */
  readonly sessions: () => MaybePromise<SessionCalls>
  /** The browser's `User-Agent`, for a login. */
  device(): string | undefined
  /** Ends a session. If that fails, the request tries again before its response. */
  end(end: RequestEnd): Promise<void>
}

/** An id that the app has read before its session is stored. */
interface PromisedId {
  readonly id: string
  user: string | undefined
  /** True once a save has taken it. A login after that needs another one. */
  isTaken: boolean
}

export class Saver implements Tracked {
  readonly #context: SaverContext
  state: RequestSessionState
  base: Snapshot = NO_DATA
  /** The idle timeout that the app has asked for, in milliseconds, or that of the store. */
  idleTimeout: number | 'default' | undefined
  hasWritten = false
  #promised: PromisedId | undefined
  #renewedAt = Number.NEGATIVE_INFINITY

  constructor(context: SaverContext, state: RequestSessionState) {
    this.#context = context
    this.state = state
  }

  stored(stored: Session): void {
    this.state = { name: 'live', stored }
    if (stored.id === this.#promised?.id) this.#promised = undefined
  }

  get hasPromisedId(): boolean {
    return this.#promised !== undefined
  }

  userIn(data: Data): string | undefined {
    return subjectIn(data, this.#context.settings.subject)
  }

  /** The id that the session has once this data is saved. A new one is made now, and kept even without data. */
  idFor(data: Data): string {
    const [{ state }, promised] = [this, this.#promised]
    const user = this.userIn(data)
    if (!promised?.isTaken && (data === this.base.data || user === this.userIn(this.base.data))) {
      if (state.name === 'live' && !isReauthenticated(data, this.base.data, this.#context.settings))
        return state.stored.id
      if (state.name === 'displaced') return state.id
    }
    if (promised && !promised.isTaken) promised.user = user
    if (!promised || promised.user !== user)
      this.#promised = { id: newSessionId(this.#context.settings.random), user, isTaken: false }
    return this.#promised!.id
  }

  /** Returns the id that a save of this data must use, if the app has read one. */
  takeId(data: Data): string | undefined {
    if (this.#promised === undefined) return undefined
    const id = this.idFor(data)
    if (id === this.#promised.id) this.#promised.isTaken = true
    else this.#promised = undefined
    return this.#promised?.id
  }

  /** @param isChecked true to ask the store even if no renewal is due */
  renew(isChecked: boolean): MaybePromise<void> {
    const { state, idleTimeout } = this
    if (state.name !== 'live') return
    const { stored } = state
    const { clock } = this.#context.settings
    // Near the end of its lifetime, a session never looks renewed.
    const isRenewed =
      (idleTimeout !== 'default' && stored instanceof LazySession && stored.isRenewed(idleTimeout)) ||
      (idleTimeout === undefined && clock.now() - this.#renewedAt < JUST_RENEWED_MS)
    if (isRenewed && !isChecked) return
    // A region's copy is current, and saves the way to the owner of the shard. A client's near cache may be behind.
    const ask = (sessions: SessionCalls) =>
      isRenewed && sessions.getNow
        ? sessions.getNow<Data>(stored.id, LOCAL)
        : touchSession(sessions, stored.id, this.#lifetime(sessions))
    return andThen(andThen(this.#context.sessions(), ask), (renewed) => {
      this.#renewedAt = clock.now()
      this.state = renewed ? { name: 'live', stored: renewed } : { name: 'displaced', id: stored.id }
    })
  }

  /** @param id the result of {@link takeId} */
  write(next: Snapshot, id: string | undefined, isLate: boolean): MaybePromise<void> {
    const { state } = this
    const [user, previousUser] = [this.userIn(next.data), this.userIn(this.base.data)]
    const isEmpty = id === undefined && Object.keys(next.data).length === 0
    const isAgain = isReauthenticated(next.data, this.base.data, this.#context.settings)
    const needsNewSession =
      (user !== previousUser || isAgain) && (id !== undefined || roomLeft(next.data, SMALL_BYTES) < 0)
    const write = writeFor(state, { user, previousUser, isReauthenticated: isAgain, isEmpty, needsNewSession, isLate })
    if (write === 'nothing') return
    this.hasWritten = true
    if (write === 'drop') return this.#drop(next)
    if (write === 'too late') {
      // No later write may put the user into the guest's session.
      if (state.name === 'live') this.state = { name: 'displaced', id: state.stored.id }
      return this.#drop(next, 'late')
    }
    if (write === 'succeed') return this.#succeed(next, id)
    if (write === 'create' || state.name !== 'live') return this.#create(next, id)
    const { stored } = state
    if (write === 'change') return this.#change(stored.id, next)
    if (write === 'elevate') return this.#elevate(stored, next)
    this.state = ENDED
    this.base = NO_DATA
    return this.#context.end({ state, reason: 'logout' }).then(() => this.write(next, id, isLate))
  }

  #lifetime(sessions: SessionCalls): { readonly idleTimeout?: number } {
    const { idleTimeout } = this
    if (idleTimeout === undefined) return {}
    return { idleTimeout: idleTimeout === 'default' ? sessions.lifetimes().idleTimeoutMs : idleTimeout }
  }

  #drop(next: Snapshot, reason: DropReason = this.state.name === 'away' ? 'away' : 'ended'): void {
    this.base = next
    if (Object.keys(next.data).length > 0) reportDrop(reason, this.#context.settings.onDropped)
  }

  #loginIn({ data }: Snapshot) {
    const login = loginIn(data, this.#context.settings)
    return login && { ...login, device: this.#context.device() ?? null }
  }

  async #create(next: Snapshot, promisedId: string | undefined): Promise<void> {
    const { atomic, random } = this.#context.settings
    const login = this.#loginIn(next)
    // With a known id, a login whose answer is lost leaves no second device.
    const id = promisedId ?? (login && newSessionId(random))
    const sessions = await this.#context.sessions()
    const options = { ...this.#lifetime(sessions), atomic }
    await createTracked(sessions, this, next, { ...options, ...login, id }).catch((error: unknown) => {
      if (id === undefined || !isSojournError(error, 'SESSION_EXISTS') || error.state !== 'live') throw error
      // An earlier save of this request has created it, and timed out.
      return writeTracked(this, next, () => sessions.replace(id, next.data, options))
    })
  }

  #change(id: string, next: Snapshot): MaybePromise<void> {
    const { counters, atomic, merge } = this.#context.settings
    const changed = andThen(this.#context.sessions(), (sessions) =>
      changeTracked(sessions, this, id, next, { counters, atomic, merge, ...this.#lifetime(sessions) }),
    )
    return andThen(changed, (isWritten) => {
      if (isWritten) return
      this.state = { name: 'displaced', id }
      this.#drop(next)
    })
  }

  /** The data follows the new id: whoever knew the previous one must never see it. */
  async #elevate({ id, handle }: Session, next: Snapshot): Promise<void> {
    const sessions = await this.#context.sessions()
    const options = { ...this.#loginIn(next)!, ...this.#lifetime(sessions) }
    try {
      await writeTracked(this, this.base, () => repeatLost(() => sessions.elevate(id, options)))
    } catch (error) {
      if (!isSojournError(error, 'SESSION_NOT_FOUND')) throw error
      // The guest's session ended meanwhile, which does not undo the login.
      return this.#create(next, undefined)
    }
    const { stored } = this.state as RequestSessionState & { name: 'live' }
    if (stored.handle !== handle) this.base = withoutIdentities(this.base)
    try {
      await this.#change(stored.id, next)
    } catch (error) {
      // The limits of this store are unusually small. The guest goes on as before, under a new id.
      if (isSojournError(error, 'SESSION_TOO_LARGE') || isSojournError(error, 'INVALID_DATA'))
        await this.#succeed(this.base, undefined)
      throw error
    }
  }

  async #succeed(next: Snapshot, id: string | undefined): Promise<void> {
    const { state } = this
    const previous = state.name === 'live' ? state.stored : undefined
    if (previous instanceof LazySession && [undefined, this.userIn(next.data)].includes(this.userIn(this.base.data)))
      this.idleTimeout ??= previous.idleTimeoutMs
    try {
      await this.#create(next, id)
    } finally {
      // Also if too few regions have confirmed the new one.
      if (this.state !== state) await this.#context.end({ state, reason: 'rotated' })
    }
  }
}

/** The bytes that remain after a value, at least. Negative if it is too large or too deep, as cycles are. */
const roomLeft = (value: unknown, room: number, depth = 0): number => {
  if (typeof value === 'string') return room - Buffer.byteLength(value)
  if (typeof value !== 'object' || value === null) return room
  if (ArrayBuffer.isView(value)) return room - 2 * value.byteLength
  if (depth > SMALL_DEPTH) return -1
  let left = room
  for (const [key, item] of Object.entries(value))
    if (left >= 0) left = roomLeft(item, roomLeft(key, left - FIELD_BYTES), depth + 1)
  return left
}
