/**
 * Chooses the new ids of a request's session, or records those that other middleware has chosen (ADR 90).
 *
 * A login's id is usually chosen here, and not by the region, for two reasons. The request can then repeat a login
 * whose answer was lost, and recognize its own session. And it can give out an id before that is stored: to an app that
 * reads `session.id`, or to a cookie that cannot wait for the save. Such an id is *reserved*, and the next save must
 * use it.
 *
 * An id has two parts. The first names the session, and decides its public *handle*. The second is a secret.
 *
 * These ids come from elsewhere:
 * - With `SojournStore`, express-session's `genid` makes the id, and the store hands it to {@link NewIds.reserve}.
 * - The region chooses the id of a visitor's session, unless one is reserved.
 * - The region chooses the id at a login to an adopted session (see {@link NewIds.forElevation}).
 */
import { type Data, newSessionId, type Random, resolveId, withNewSecret } from '@sojourn/core/internal'
import type { Snapshot } from '../snapshots/snapshot.js'
import { RecentIds } from '../store/recent-ids.js'
import { loginChangeBetween } from './login-change.js'
import type { RequestSessionState } from './session-state.js'
import type { LoginOptions } from './subject.js'

/** The latest ids that logins in this process have replaced. `store.destroy` fails with one of them. */
export const idsBeforeLogin = new RecentIds<true>()

interface ReservedId {
  readonly id: string
  /** The data of the first save that has taken the id. A save with another login needs another id. */
  takenFor: Data | undefined
}

/** The session whose ids are chosen, as its `Saver` knows it now. */
interface SavedSession {
  readonly state: RequestSessionState
  readonly base: Snapshot
}

type IdSettings = LoginOptions & { readonly random: Random }

export class NewIds {
  readonly #session: SavedSession
  readonly #settings: IdSettings
  #reserved: ReservedId | undefined
  /** Set after a login (`elevate`) whose answer never came. One of the two ids opens the session. */
  inDoubt: { readonly id: string; readonly nextId: string } | undefined

  constructor(session: SavedSession, settings: IdSettings) {
    this.#session = session
    this.#settings = settings
  }

  get hasReserved(): boolean {
    return this.#reserved !== undefined
  }

  /** Returns the id that the session will have once this data is saved. If that must be a new one, it is reserved. */
  idFor(data: Data): string {
    const knownId = this.#knownIdFor(data)
    if (knownId !== undefined) return knownId
    this.#reserved = { id: newSessionId(this.#settings.random), takenFor: undefined }
    return this.#reserved.id
  }

  /** Returns true if neither the session's id nor the reserved one will do for this data. */
  needsNewId(data: Data): boolean {
    return this.#knownIdFor(data) === undefined
  }

  /** Returns the session's id or the reserved one, whichever a save of this data can use. Undefined if neither. */
  #knownIdFor(data: Data): string | undefined {
    const reserved = this.#reserved
    if (reserved?.takenFor === undefined) return this.#keptIdFor(data) ?? reserved?.id
    // A queued save will store the reserved id, so compare with its data, and not with the base.
    return loginChangeBetween(reserved.takenFor, data, this.#settings) === 'none' ? reserved.id : undefined
  }

  /** Returns the present id, if the session keeps it with this data. */
  #keptIdFor(data: Data): string | undefined {
    const { state, base } = this.#session
    if (state.name === 'live') {
      const change = loginChangeBetween(base.data, data, this.#settings, state.stored)
      return change === 'none' ? state.stored.id : undefined
    }
    if (state.name !== 'displaced') return undefined
    // The session has ended. A step-up (the same user logs in again) is then dropped, so it needs no id either.
    const change = loginChangeBetween(base.data, data, this.#settings)
    return change === 'none' || change === 'step-up' ? state.id : undefined
  }

  /** Reserves an id that other middleware has made, for a save of this data. */
  reserve(id: string, data: Data): void {
    this.#reserved = { id, takenFor: data }
  }

  /** Returns the reserved id that a save of this data must use, if any. Call it when the save is queued. */
  takeReserved(data: Data): string | undefined {
    if (this.#reserved === undefined) return undefined
    const id = this.idFor(data)
    // The app may have undone the login for which it read an id.
    if (id !== this.#reserved.id) this.#reserved = undefined
    else this.#reserved.takenFor ??= data
    return this.#reserved?.id
  }

  /** Forgets a reserved id that the app turns out not to need, unless a save has taken it. */
  releaseUntaken(): void {
    if (this.#reserved?.takenFor === undefined) this.#reserved = undefined
  }

  /** Ends the reservation of this id, because it has been stored, or never will be. */
  release(id: string): void {
    if (id === this.#reserved?.id) this.#reserved = undefined
  }

  /** Returns the id for a login to a new session, when none was reserved. */
  forNewSession(): string {
    return newSessionId(this.#settings.random)
  }

  /**
   * Returns the id for a login to an existing session: the same handle with a new secret. A retry gets the same result.
   * @returns undefined for an adopted id, which has no secret. `elevate` then moves the data to a session of its choice
   */
  forElevation(id: string): string | undefined {
    if (resolveId(id).secret === undefined) return undefined
    return withNewSecret(id, this.#settings.random, this.inDoubt?.nextId)
  }
}
