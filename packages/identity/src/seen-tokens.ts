/** Detects replays of logout tokens, by remembering a bounded number of token ids until they expire. */
import { hash } from 'node:crypto'

export class SeenTokens {
  readonly #maxSize: number
  /** The expiry of each token in milliseconds since the epoch, oldest entry first. */
  readonly #expiries = new Map<string, number>()

  constructor(max: number) {
    this.#maxSize = max
  }

  get size(): number {
    return this.#expiries.size
  }

  has(id: string, now: number): boolean {
    return (this.#expiries.get(hashId(id)) ?? 0) > now
  }

  /** Records a token. Returns false if it is a replay. @param expiresAt its expiry, in milliseconds since the epoch */
  add(id: string, expiresAt: number, now: number): boolean {
    if (this.has(id, now)) return false
    const key = hashId(id)
    this.#expiries.delete(key)
    this.#evict(now)
    this.#expiries.set(key, expiresAt)
    return true
  }

  delete(id: string): void {
    this.#expiries.delete(hashId(id))
  }

  #evict(now: number): void {
    for (const [key, expiresAt] of this.#expiries) {
      if (expiresAt > now && this.#expiries.size < this.#maxSize) return
      this.#expiries.delete(key)
    }
  }
}

/** Ids are hashed to bound their memory, because the issuer chooses their length. */
const hashId = (id: string): string => hash('sha256', id, 'base64url')
