/** Detects replays of logout tokens, by remembering a bounded number of token ids until they expire. */
import { hash } from 'node:crypto'

export class SeenTokens {
  readonly #max: number
  /** The expiry of each token in milliseconds since the epoch, oldest entry first. */
  readonly #expiries = new Map<string, number>()

  constructor(max: number) {
    this.#max = max
  }

  get size(): number {
    return this.#expiries.size
  }

  /** Records a token. Returns false if it is a replay. @param until its expiry, in milliseconds since the epoch */
  add(id: string, until: number, now: number): boolean {
    const key = keyOf(id)
    if ((this.#expiries.get(key) ?? 0) > now) return false
    this.#expiries.delete(key)
    this.#evict(now)
    this.#expiries.set(key, until)
    return true
  }

  delete(id: string): void {
    this.#expiries.delete(keyOf(id))
  }

  #evict(now: number): void {
    for (const [key, until] of this.#expiries) {
      if (until > now && this.#expiries.size < this.#max) return
      this.#expiries.delete(key)
    }
  }
}

/** Ids are hashed to bound their memory, because the issuer chooses their length. */
const keyOf = (id: string): string => hash('sha256', id, 'base64url')
