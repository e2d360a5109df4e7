/** Caches the hashes of recently used ids, because hashing an id takes as long as the rest of a read. */
import { type ResolvedId, resolveId } from '@sojourn/core/internal'
import type { RecordBookmark } from '@sojourn/store'

/** The upper limit, which equals the default size of the session cache. */
const MAX_CACHED_IDS = 50_000
/** Longer ids are not cached. Our own ids have 45 characters, and the Redis keys of Spring and Laravel up to 90. */
const MAX_CACHED_ID_CHARS = 96

/** The hashes of an id, and a bookmark that speeds up finding its record in the store's cache. */
export type HashedId = ResolvedId & RecordBookmark

/** Hashes an id. @throws INVALID_OPTION if it is not a string */
export const hashId = (id: string): HashedId => {
  const { key, secret } = resolveId(id)
  return { key, secret, slot: undefined }
}

/**
 * A two-generation cache from ids to their hashes. The hashes depend only on the id, so entries never go stale; each
 * call still checks them against the record. Ids are secrets, so the maps are never exposed.
 */
export class IdCache {
  readonly #maxGenerationSize: number
  /** When the young generation is full, it replaces the old one. */
  #young = new Map<string, HashedId>()
  #old = new Map<string, HashedId>()

  /** @param maxCached the size of the session cache. Caching more ids than sessions would gain little */
  constructor(maxCached: number) {
    this.#maxGenerationSize = Math.ceil(Math.min(maxCached, MAX_CACHED_IDS) / 2)
  }

  /** Returns undefined if the id has not opened a session recently. */
  get(id: string): HashedId | undefined {
    const young = this.#young.get(id)
    if (young !== undefined) return young
    const old = this.#old.get(id)
    if (old !== undefined) this.add(id, old)
    return old
  }

  /** Returns the cached hashes, or computes them. @throws INVALID_OPTION if the id is not a string */
  resolve(id: string): HashedId {
    return this.get(id) ?? hashId(id)
  }

  /** Caches an id. Call it only after the id has opened its session. */
  add(id: string, resolved: HashedId): void {
    if (id.length > MAX_CACHED_ID_CHARS) return
    if (this.#young.size >= this.#maxGenerationSize) {
      this.#old = this.#young
      this.#young = new Map()
    }
    // Copy the id, because a slice of a longer string, such as a Cookie header, would keep that string in memory.
    this.#young.set(Buffer.from(id).toString(), resolved)
  }
}
