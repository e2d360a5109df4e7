/**
 * The near cache keeps sessions in the client, so that repeated reads need no request. An entry is invalid once the
 * server reports a change.
 */
import { Cache, type CacheLimits, type Clock, type SessionKey, sessionKey } from '@sojourn/core/internal'
import type { Channel } from './channel.js'
import type { SessionSnapshot } from './session-snapshot.js'

interface CachedSession {
  readonly id: string
  readonly key: SessionKey
  readonly snapshot: SessionSnapshot
  /** The connection on which its changes are reported. */
  readonly channel: Channel
  /** True if the entry may answer reads that name no consistency level, because the server's default is local. */
  readonly servesDefaultReads: boolean
  /** The entry for another id of the same session. */
  next: CachedSession | undefined
}

/** A power of 16, because the first digits of a key select the slot. */
const CHANGE_SLOTS = 16 ** 3
const slotOf = (key: SessionKey): number => Number.parseInt(key.slice(0, 3), 16)

export interface CacheStatus {
  readonly entries: number
  readonly bytes: number
  readonly hits: number
  readonly misses: number
}

/**
 * A cache of the sessions that servers returned.
 *
 * Entries are looked up by the whole id, because another id of the same session may have a wrong or superseded secret.
 * The server reports changes by the session's key, which removes the entries of all its ids.
 */
export class NearCache {
  readonly #entriesById: Cache<CachedSession>
  /** The first entry of each session. Those for its other ids are chained by `next`. */
  readonly #byKey = new Map<SessionKey, CachedSession>()
  /** Counts changes by a prefix of the session's key. A collision only causes a cache miss. */
  readonly #changeCounts = new Uint32Array(CHANGE_SLOTS)
  #bulkChangeCount = 0
  #hits = 0
  #misses = 0

  constructor(limits: CacheLimits, clock: Pick<Clock, 'monotonic'>) {
    this.#entriesById = new Cache(limits, clock, (entry) => this.#unlink(entry))
  }

  get status(): CacheStatus {
    return { entries: this.#entriesById.count, bytes: this.#entriesById.bytes, hits: this.#hits, misses: this.#misses }
  }

  /**
   * Returns the cached session, if it is still valid.
   * @param isDefaultRead true if the read names no level
   * @param latestTime returns an upper bound of a server's current time
   */
  get(id: string, isDefaultRead: boolean, latestTime: (channel: Channel) => number): SessionSnapshot | undefined {
    const entry = this.#entriesById.get(id)
    const isInvalid = entry === undefined || latestTime(entry.channel) >= entry.snapshot.validUntil
    if (isInvalid || (isDefaultRead && !entry.servesDefaultReads)) {
      this.#misses++
      return undefined
    }
    this.#hits++
    return entry.snapshot
  }

  /** Caches a session. @param key the key of the session that the id opens */
  set(
    id: string,
    snapshot: SessionSnapshot,
    channel: Channel,
    servesDefaultReads: boolean,
    key = sessionKey(id),
  ): void {
    const existing = this.#entriesById.get(id)
    if (existing) this.#unlink(existing)
    const entry: CachedSession = { id, key, snapshot, channel, servesDefaultReads, next: this.#byKey.get(key) }
    this.#byKey.set(key, entry)
    this.#entriesById.set(id, entry, snapshot.size)
  }

  /** Returns the key for an id, without hashing it if the id is cached. */
  keyOf(id: string): SessionKey {
    return this.#entriesById.get(id)?.key ?? sessionKey(id)
  }

  /** A counter that increases with each change of the session. If it moves during a read, the answer may be stale. */
  changeCountOf(key: SessionKey): number {
    return this.#changeCounts[slotOf(key)]! + this.#bulkChangeCount
  }

  /** Invalidates a session, because this client writes to it or the server has reported a change. */
  invalidate(key: SessionKey): void {
    this.#changeCounts[slotOf(key)]!++
    for (let entry = this.#byKey.get(key); entry; entry = entry.next) this.#entriesById.delete(entry.id)
  }

  /** Invalidates all sessions, because this client ends many at once. */
  invalidateAll(): void {
    this.#bulkChangeCount++
    this.clear()
  }

  #unlink(entry: CachedSession): void {
    const { key, next } = entry
    let previous = this.#byKey.get(key)
    if (previous !== entry) {
      while (previous!.next !== entry) previous = previous!.next
      previous!.next = next
    } else if (next) this.#byKey.set(key, next)
    else this.#byKey.delete(key)
  }

  clear(): void {
    this.#entriesById.clear()
  }
}
