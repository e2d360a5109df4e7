/** Caches the hashes of recently used ids, because hashing an id takes as long as the rest of a read. */
import { ANY_SECRET, Cache, type Clock, type ResolvedId, resolveId, type SessionKey } from '@sojourn/core/internal'
import type { RecordBookmark } from '@sojourn/store'

/** Longer ids are not cached. Our own ids have 45 characters, and the Redis keys of Spring and Laravel up to 90. */
const MAX_CACHED_ID_CHARS = 96

/** The hashes of an id, and a bookmark that speeds up finding its record in the store's cache. */
export type HashedId = ResolvedId & RecordBookmark

/** Hashes an id. @throws INVALID_OPTION if it is not a string */
export const hashId = (id: string): HashedId => {
  const { key, secret } = resolveId(id)
  return { key, secret, slot: undefined }
}

/** Returns the stand-in for the id in a call by handle. It opens the session whatever its secret is. */
export const idOfHandle = (key: SessionKey): HashedId => ({ key, secret: ANY_SECRET, slot: undefined })

/**
 * A cache from ids to their hashes. The hashes depend only on the id, so entries never go stale; each
 * call still checks them against the record. Ids are secrets, so the map is never exposed.
 */
export class IdCache {
  readonly #cache: Cache<HashedId>

  /** @param maxEntries the size of the session cache. Caching more ids than sessions would gain little */
  constructor(maxEntries: number, clock: Pick<Clock, 'monotonic'>) {
    this.#cache = new Cache({ maxEntries, maxBytes: Infinity }, clock)
  }

  /** Returns undefined if the id has not opened a session recently. */
  get(id: string): HashedId | undefined {
    return this.#cache.get(id)
  }

  /** Returns the cached hashes, or computes them. @throws INVALID_OPTION if the id is not a string */
  resolve(id: string): HashedId {
    return this.get(id) ?? hashId(id)
  }

  /** Caches an id. Call it only after the id has opened its session. */
  add(id: string, resolved: HashedId): void {
    if (id.length > MAX_CACHED_ID_CHARS) return
    // Copy the id, because a slice of a longer string, such as a Cookie header, would keep that string in memory.
    this.#cache.set(Buffer.from(id).toString(), resolved)
  }
}
