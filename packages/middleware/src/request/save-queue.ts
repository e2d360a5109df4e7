/**
 * Runs the saves of one request in order, because each builds on the result of the previous one. It also ends the
 * sessions that the request leaves behind at a logout or a login, and keeps an end that failed for the next save.
 */
import { isSojournError, isThenable, type MaybePromise, type WriteOptions } from '@sojourn/core/internal'
import { endById } from '../logins/device-logout.js'
import type { OpenSessions } from '../source/store-calls.js'
import { saveAtQuorum } from './quorum-save.js'
import type { RequestSessionState } from './session-state.js'

export interface SessionToEnd {
  /** The state that the request had for the session. Of a `displaced` one, only a user's login may be left to end. */
  readonly state: RequestSessionState
  readonly reason: 'logout' | 'rotated'
  /**
   * Set if a step-up has copied this session, so that the successor must not outlive a logout of it. It is called if a
   * logout has ended this session first.
   */
  readonly onLoggedOut?: (() => Promise<void>) | undefined
  /** True if the app names its users, and the session has none. */
  readonly isVisitor?: boolean
}

const NO_ENDS: readonly SessionToEnd[] = []

export class SaveQueue {
  /** Resolves when the latest save has settled. Undefined while no save is running. */
  saving: Promise<void> | undefined
  #sessions: OpenSessions
  /** The sessions that could not be ended. There is at most one for each logout and login of the request. */
  #failedEnds = NO_ENDS

  constructor(sessions: OpenSessions) {
    this.#sessions = sessions
  }

  /** The store for the step that is running. {@link asOneWrite} replaces it for a while. */
  get sessions(): OpenSessions {
    return this.#sessions
  }

  /** True if no save is running, and no end has to be retried. */
  get isIdle(): boolean {
    return this.saving === undefined && this.#failedEnds.length === 0
  }

  /** Runs a step after the earlier saves. It is synchronous if there are none, and the step itself is. */
  run<T>(step: () => MaybePromise<T>): MaybePromise<T> {
    const result = this.saving ? this.saving.then(step) : step()
    if (!isThenable(result)) return result
    const onSettled = () => {
      if (this.saving === saving) this.saving = undefined
    }
    const saving = result.then(onSettled, onSettled)
    this.saving = saving
    return result
  }

  /** Runs a write after the earlier saves. Failed ends are retried first, so that no write outruns a logout. */
  write(write: () => MaybePromise<void>): MaybePromise<void> {
    return this.run(() => (this.#failedEnds.length === 0 ? write() : this.endAll(NO_ENDS).then(write)))
  }

  /** Like {@link run}, at the level that the handler has chosen. The step must call {@link endAll} before it writes. */
  async atQuorum(quorum: WriteOptions, step: () => Promise<void>): Promise<void> {
    await this.run(() => this.asOneWrite(step, quorum))
  }

  /**
   * Within a running step, makes several writes that must all be stored, even if the first misses its quorum.
   * @throws QUORUM_UNMET after the last one
   */
  asOneWrite(writes: () => Promise<void>, quorum: WriteOptions = {}): Promise<void> {
    const usual = this.#sessions
    return saveAtQuorum(usual, quorum, (sessions) => {
      this.#sessions = sessions
      return writes().finally(() => {
        this.#sessions = usual
      })
    })
  }

  /** Ends these sessions now, together with those that an earlier attempt has failed to end. */
  async endAll(ends: readonly SessionToEnd[]): Promise<void> {
    const allEnds = [...this.#failedEnds, ...ends]
    this.#failedEnds = NO_ENDS
    await Promise.all(allEnds.map((end) => this.end(end)))
  }

  /** Ends a session now. If that fails, the next write retries it. */
  async end(end: SessionToEnd): Promise<void> {
    try {
      await this.#endInStore(end)
    } catch (error) {
      if (end.onLoggedOut && isSojournError(error, 'SESSION_NOT_FOUND')) return end.onLoggedOut()
      this.#failedEnds = [...this.#failedEnds, end]
      throw error
    }
  }

  /** @throws SESSION_NOT_FOUND if another session depends on this one, and a logout has ended it */
  async #endInStore({ state, reason, onLoggedOut, isVisitor }: SessionToEnd): Promise<void> {
    const followsLogin = state.name === 'displaced' && reason === 'logout' && state.last?.subject !== undefined
    const stored = state.name === 'live' ? state.stored : followsLogin ? state.last : undefined
    const found = state.name === 'away' ? await state.find() : stored
    if (found === undefined) return
    const login = stored?.subject === undefined ? undefined : stored
    await endById(await this.#sessions(), found.id, {
      reason,
      isVisitor,
      login,
      hasSuccessor: onLoggedOut !== undefined,
    })
  }
}
