/** Caches sessions until the server reports or marks a change. */
import { type SessionKey, sessionKey } from '@sojourn/core/internal'
import type { Pushed } from '@sojourn/wire'
import type { Channel } from './channel.js'
import type { SessionSnapshot } from './session-snapshot.js'

interface CachedSession {
  readonly id: string
  readonly key: SessionKey
  snapshot: SessionSnapshot
  /** The connection on which its changes are reported. */
  readonly from: Channel
  /** True if the read named no level, and the server's default is local. */
  readonly byDefault: boolean
  /** The entry for another id of the same session. */
  next: CachedSession | undefined
}

/** A power of 16, because the first digits of a key select the slot. */
const WRITE_SLOTS = 16 ** 3
const slotOf = (key: SessionKey): number => Number.parseInt(key.slice(0, 3), 16)

/** True if the owner has marked a change since it gave the copy, or a next owner has ended its marks. */
const isMarkedAnew = ({ key, snapshot, from }: CachedSession): boolean =>
  snapshot.versionStamp !== undefined && from.versionStampOf(key) !== snapshot.versionStamp

export interface CacheStatus {
  readonly entries: number
  readonly bytes: number
  readonly hits: number
  readonly misses: number
}

/**
 * Holds the sessions that servers returned. Evicts the longest unused first.
 *
 * Entries are found by the whole id, because another id of the same session may have a wrong or superseded secret. The server reports changes
 * by the key of the session, which removes the entries of all its ids.
 */
export class NearCache {
  readonly #maxEntries: number
  readonly #maxBytes: number
  /** By id, the longest unused first. */
  readonly #entries = new Map<string, CachedSession>()
  /** The first entry of each session. */
  readonly #byKey = new Map<SessionKey, CachedSession>()
  /** Counts changes by a part of the session's key. A collision costs a copy, and no correctness. */
  readonly #writes = new Uint32Array(WRITE_SLOTS)
  #writesOfMany = 0
  #bytes = 0
  #hits = 0
  #misses = 0

  constructor({ maxEntries, maxBytes }: { readonly maxEntries: number; readonly maxBytes: number }) {
    this.#maxEntries = maxEntries
    this.#maxBytes = maxBytes
  }

  get status(): CacheStatus {
    return { entries: this.#entries.size, bytes: this.#bytes, hits: this.#hits, misses: this.#misses }
  }

  /**
   * @param byDefault true if the read names no level
   * @param latestTime returns the upper limit of a server's current time
   */
  get(id: string, byDefault: boolean, latestTime: (from: Channel) => number): SessionSnapshot | undefined {
    const entry = this.#entries.get(id)
    const isOver = entry === undefined || latestTime(entry.from) >= entry.snapshot.showsUntil || isMarkedAnew(entry)
    if (isOver || (byDefault && !entry.byDefault)) {
      this.#misses++
      return undefined
    }
    this.#hits++
    this.#entries.delete(id)
    this.#entries.set(id, entry)
    return entry.snapshot
  }

  /** @param key of the session that the id opens */
  set(id: string, snapshot: SessionSnapshot, from: Channel, byDefault: boolean, key = sessionKey(id)): void {
    const known = this.#entries.get(id)
    if (known) this.#remove(known)
    const entry: CachedSession = { id, key, snapshot, from, byDefault, next: this.#byKey.get(key) }
    this.#entries.set(id, entry)
    this.#byKey.set(key, entry)
    this.#bytes += snapshot.size
    this.#evict()
  }

  /** Brings the copies of a session up to date that have the state before a change. */
  revise(pushed: Pushed, from: Channel): void {
    for (let entry = this.#byKey.get(pushed.key); entry; entry = entry.next) {
      const { snapshot } = entry
      if (entry.from !== from || snapshot.written !== pushed.from) continue
      entry.snapshot = snapshot.revised(pushed.revision, snapshot.opensUntil)
      this.#bytes += entry.snapshot.size - snapshot.size
    }
    this.#evict()
  }

  #evict(): void {
    while (this.#entries.size > this.#maxEntries || this.#bytes > this.#maxBytes)
      this.#remove(this.#entries.values().next().value!)
  }

  /** The key of the session that an id opens, without a hash if there is a copy. */
  keyOf(id: string): SessionKey {
    return this.#entries.get(id)?.key ?? sessionKey(id)
  }

  /** Changes with each change of the session. A read that began before it may return the older state. */
  writesTo(key: SessionKey): number {
    return this.#writes[slotOf(key)]! + this.#writesOfMany
  }

  /** This client writes to the session, or the server has reported a change. */
  changed(key: SessionKey): void {
    this.#writes[slotOf(key)]!++
    this.delete(key)
  }

  writingMany(): void {
    this.#writesOfMany++
    this.clear()
  }

  delete(key: SessionKey): void {
    for (let entry = this.#byKey.get(key); entry; entry = entry.next) {
      this.#bytes -= entry.snapshot.size
      this.#entries.delete(entry.id)
    }
    this.#byKey.delete(key)
  }

  #remove(entry: CachedSession): void {
    const { id, key, snapshot, next } = entry
    this.#bytes -= snapshot.size
    this.#entries.delete(id)
    let before = this.#byKey.get(key)
    if (before !== entry) {
      while (before!.next !== entry) before = before!.next
      before!.next = next
    } else if (next) this.#byKey.set(key, next)
    else this.#byKey.delete(key)
  }

  clear(): void {
    this.#entries.clear()
    this.#byKey.clear()
    this.#bytes = 0
  }
}
