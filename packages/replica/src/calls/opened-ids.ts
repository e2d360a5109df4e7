/** Caches the hashes of recently used ids, because hashing an id takes as long as the rest of a read. */
import { type ResolvedId, resolveId } from '@sojourn/core/internal'
import type { RecordBookmark } from '@sojourn/store'

/** As many as the cache holds sessions by default. */
const MAX_OPENED_IDS = 50_000
/** Longer ids are not cached. Those created by the store have 45 characters, the Redis keys of Spring and Laravel up to 90. */
const MAX_KEPT_CHARS = 96

/** The hashes of an id, and the place of its session in the cache of one store. */
export type OpenedId = ResolvedId & RecordBookmark

/** @throws INVALID_OPTION if it is not a text */
export const openId = (id: string): OpenedId => {
  const { key, secret } = resolveId(id)
  return { key, secret, slot: undefined }
}

/**
 * The hashes depend only on the id, so entries never become outdated: the record decides at each call if they open the
 * session. Ids are secret, and this map is private.
 */
export class OpenedIds {
  readonly #maxYoung: number
  /** When it is full, it becomes the old generation, and the previous old one is dropped. */
  #young = new Map<string, OpenedId>()
  #old = new Map<string, OpenedId>()

  /** @param maxCached the limit of cached sessions; other ids would save little */
  constructor(maxCached: number) {
    this.#maxYoung = Math.ceil(Math.min(maxCached, MAX_OPENED_IDS) / 2)
  }

  /** Undefined if the id has not opened a session recently. */
  get(id: string): OpenedId | undefined {
    const young = this.#young.get(id)
    if (young !== undefined) return young
    const old = this.#old.get(id)
    if (old !== undefined) this.add(id, old)
    return old
  }

  /** @throws INVALID_OPTION if it is not a text */
  resolve(id: string): OpenedId {
    return this.get(id) ?? openId(id)
  }

  /** Call it when the id has opened its session. */
  add(id: string, resolved: OpenedId): void {
    if (id.length > MAX_KEPT_CHARS) return
    if (this.#young.size >= this.#maxYoung) {
      this.#old = this.#young
      this.#young = new Map()
    }
    // Copied, because the id may be a part of a longer text, such as a Cookie header, which would stay in memory.
    this.#young.set(Buffer.from(id).toString(), resolved)
  }
}
