/**
 * Tracks the logouts that wait for a prior read, so that their sessions no longer count for their user.
 *
 * Calls keep their order only within one session. So a login that follows such a logout would still count the old
 * session toward `session.maxPerSubject`, and would be refused or would end another device. If the login waited instead,
 * it would delay the logouts behind it.
 */
import { isAboveLocal, type LiveRecord, matchSecret, type ResolvedId, type SessionKey } from '@sojourn/core/internal'
import type { ReplicaContext } from '../context.js'

interface WaitingLogout {
  /** Undefined for a logout by handle, which needs no secret. */
  readonly id: ResolvedId | undefined
  /** The session's record, if a list has omitted it because of this logout. */
  omitted?: LiveRecord
}

type RecountListener = (key: SessionKey, record: LiveRecord) => void

export class WaitingLogouts {
  readonly #context: ReplicaContext
  /** Each logout belongs to a pending call, which bounds their number. */
  readonly #byKey = new Map<SessionKey, Set<WaitingLogout>>()
  readonly #listeners: RecountListener[] = []

  constructor(context: ReplicaContext) {
    this.#context = context
  }

  /**
   * Calls `listener` when the logout of an omitted session is over. The limit must then be checked again, because the
   * session survives if the logout fails, or if another region has retired its id.
   */
  onRecount(listener: RecountListener): void {
    this.#listeners.push(listener)
  }

  /** Tracks a logout until it has its answer. A region that reads at `local` makes no prior reads, and tracks nothing. */
  track(key: SessionKey, answer: Promise<unknown>, id?: ResolvedId): void {
    if (!isAboveLocal(this.#context.settings.read)) return
    const logout: WaitingLogout = { id }
    const logouts = this.#byKey.getOrInsertComputed(key, () => new Set()).add(logout)
    const forget = () => {
      logouts.delete(logout)
      if (logouts.size === 0) this.#byKey.delete(key)
      if (logout.omitted) for (const listener of this.#listeners) listener(key, logout.omitted)
    }
    answer.then(forget, forget)
  }

  /** Returns true if a list must omit this session, and then plans its recount. */
  omit(key: SessionKey, record: LiveRecord): boolean {
    for (const logout of this.#byKey.get(key) ?? []) {
      const { id } = logout
      if (id && matchSecret(record.identity?.credentials, id.secret, this.#context.clock.now()) !== 'open') continue
      logout.omitted = record
      return true
    }
    return false
  }
}
