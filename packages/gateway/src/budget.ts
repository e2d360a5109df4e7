/**
 * Nested memory budgets. A connection's budget lies within its token's, which lies within the budget of all clients, so
 * neither one connection nor one token can exhaust the server's memory.
 */

/** A limit on bytes, or on a number of items. Usage also counts toward all enclosing budgets. */
export class Budget {
  /** The name of the limit in `clients.limits`, for error messages. */
  readonly limit: string
  readonly max: number
  readonly #parent: Budget | undefined
  /** Closes the connection that owns this budget, to free memory in an enclosing one. */
  readonly #evict: ((over: Budget) => void) | undefined
  readonly #children = new Set<Budget>()
  #used = 0
  /** A closed budget has already returned everything, so it ignores later changes. */
  #isClosed = false

  constructor(limit: string, max: number, parent?: Budget, evict?: (over: Budget) => void) {
    this.limit = limit
    this.max = max
    this.#parent = parent
    this.#evict = evict
    if (parent) parent.#children.add(this)
  }

  get used(): number {
    return this.#used
  }

  /** Reserves an amount here and in all enclosing budgets. If one would overflow, reserves nothing and returns it. */
  take(amount: number): Budget | undefined {
    for (let each: Budget | undefined = this; each; each = each.#parent) if (each.#used + amount > each.max) return each
    this.#add(amount)
    return undefined
  }

  release(amount: number): void {
    this.#add(-amount)
  }

  /** Sets the amount in use. While that overflows an enclosing budget, evicts the largest consumer within it. */
  set(amount: number): void {
    if (amount === this.#used) return
    this.#add(amount - this.#used)
    for (let each = this.#parent; each; each = each.#parent)
      while (each.#used > each.max) {
        const largest = each.#largest()
        if (largest.#evict === undefined || largest.#used === 0) break
        largest.#evict(each)
        largest.set(0)
      }
  }

  /** Returns the innermost budget with the highest usage. */
  #largest(): Budget {
    let found: Budget = this
    let most = -1
    for (const child of this.#children) {
      const each = child.#largest()
      if (each.#used <= most) continue
      most = each.#used
      found = each
    }
    return found
  }

  #add(amount: number): void {
    if (this.#isClosed) return
    for (let each: Budget | undefined = this; each; each = each.#parent) each.#used += amount
  }

  /** Returns all of this budget's usage to the enclosing ones. */
  close(): void {
    this.#add(-this.#used)
    this.#isClosed = true
    if (this.#parent) this.#parent.#children.delete(this)
  }
}
