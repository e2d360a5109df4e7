/**
 * Remembers the logouts of peers that our storage has refused: ends, cutoffs, and new logins or secrets, which
 * retire an id. Their sessions must not be served. They must not be shown as ended either, because a restart would take
 * that back. So calls about them fail, until the storage has the logout.
 */
import type { Cutoff, Identity, LiveRecord, Refusal, SessionKey, SessionRecord } from '@sojourn/core/internal'
import { SojournError, sameIdentity } from '@sojourn/core/internal'
import type { CommitResult } from '@sojourn/store'
import { cutoffKeysFor, endAmong } from '../../subjects/subjects.js'

/** Beyond this, the oldest logout is forgotten. The next question about its session brings it back. */
const MAX_LOGOUTS_PER_PEER = 4_096

const REFUSAL_TEXT =
  'another region has ended this session or changed its id, and the storage of this region refuses to store that. Free some space, or repair the storage'

type Logout =
  | { readonly kind: 'ended'; readonly cutoff?: Cutoff | undefined }
  /** The session has another identity than this one. */
  | { readonly kind: 'retired'; readonly identity: Identity | undefined }

const logoutOf = (before: SessionRecord | undefined, next: SessionRecord): Logout | undefined => {
  if (next.kind === 'ended') return next
  if (before?.kind !== 'live' || sameIdentity(before.identity, next.identity)) return undefined
  return { kind: 'retired', identity: before.identity }
}

const endsSession = (logouts: ReadonlyMap<SessionKey, Logout>, key: SessionKey, record: LiveRecord): boolean => {
  const own = logouts.get(key)
  if (own && (own.kind === 'ended' || sameIdentity(own.identity, record.identity))) return true
  const cutoffs = cutoffKeysFor(key, record)
    .map((each) => logouts.get(each))
    .flatMap((logout) => (logout?.kind === 'ended' && logout.cutoff) || [])
  return endAmong(cutoffs, key, record) !== undefined
}

export class RefusedLogouts {
  readonly #byPeer = new Map<string, Map<SessionKey, Logout>>()

  /** Commits a peer's change of a record. If that is a logout and fails, it is remembered. */
  watch(
    region: string,
    key: SessionKey,
    before: SessionRecord | undefined,
    next: SessionRecord,
    commit: () => CommitResult,
  ): CommitResult {
    const logout = logoutOf(before, next)
    if (logout === undefined) return commit()
    try {
      const committed = commit()
      committed.done?.catch(() => this.#add(region, key, logout))
      return committed
    } catch (error) {
      this.#add(region, key, logout)
      throw error
    }
  }

  #add(region: string, key: SessionKey, logout: Logout): void {
    const logouts = this.#byPeer.get(region) ?? new Map<SessionKey, Logout>()
    logouts.delete(key)
    this.#byPeer.set(region, logouts.set(key, logout))
    if (logouts.size > MAX_LOGOUTS_PER_PEER) logouts.delete(logouts.keys().next().value!)
  }

  /** Call it when the replica has caught up with a peer. */
  forget(region: string): void {
    this.#byPeer.delete(region)
  }

  /** Returns a refusal if one of the logouts applies to a session that is live in the store. */
  refusalOf(key: SessionKey, record: SessionRecord): Refusal | undefined {
    if (this.#byPeer.size === 0 || record.kind !== 'live') return undefined
    const isEnded = [...this.#byPeer.values()].some((logouts) => endsSession(logouts, key, record))
    return isEnded ? { refusal: new SojournError('UNAVAILABLE', REFUSAL_TEXT) } : undefined
  }
}
