/** Bounds the memory of a connection, within the bound of its token, within the bound of all connections. */

/** Counts bytes, or items whose size does not matter. */
export class Budget {
  /** The name of the limit in `clients.limits`, for messages. */
  readonly limit: string
  readonly max: number
  readonly #within: Budget | undefined
  /** Closes the connection that holds this budget, to make room. */
  readonly #giveWay: ((over: Budget) => void) | undefined
  readonly #parts = new Set<Budget>()
  #used = 0
  /** Ignores everything that is given back after the end. */
  #isClosed = false

  constructor(limit: string, max: number, within?: Budget, giveWay?: (over: Budget) => void) {
    this.limit = limit
    this.max = max
    this.#within = within
    this.#giveWay = giveWay
    if (within) within.#parts.add(this)
  }

  get used(): number {
    return this.#used
  }

  /** Takes an amount from this budget and those around it. If one of them is exhausted, takes nothing and returns that one. */
  take(amount: number): Budget | undefined {
    for (let each: Budget | undefined = this; each; each = each.#within) if (each.#used + amount > each.max) return each
    this.#add(amount)
    return undefined
  }

  give(amount: number): void {
    this.#add(-amount)
  }

  /** Sets the amount in use. If that exceeds a bound around this one, the largest holder gives way. */
  set(amount: number): void {
    if (amount === this.#used) return
    this.#add(amount - this.#used)
    for (let each = this.#within; each; each = each.#within)
      while (each.#used > each.max) {
        const largest = each.#largest()
        if (largest.#giveWay === undefined || largest.#used === 0) break
        largest.#giveWay(each)
        largest.set(0)
      }
  }

  #largest(): Budget {
    let found: Budget = this
    let most = -1
    for (const part of this.#parts) {
      const each = part.#largest()
      if (each.#used <= most) continue
      most = each.#used
      found = each
    }
    return found
  }

  #add(amount: number): void {
    if (this.#isClosed) return
    for (let each: Budget | undefined = this; each; each = each.#within) each.#used += amount
  }

  /** Gives everything back. */
  close(): void {
    this.#add(-this.#used)
    this.#isClosed = true
    if (this.#within) this.#within.#parts.delete(this)
  }
}
