/**
 * Nested memory budgets. A connection's budget lies within its token's, which lies within the budget of all clients, so
 * neither one connection nor one token can exhaust the server's memory.
 */

/** A limit on bytes, or on a number of items. Usage also counts toward all enclosing budgets. */
export class Budget {
  /** The name of the limit in `clients.limits`, for error messages. */
  readonly limitName: string
  readonly max: number
  readonly #parent: Budget | undefined
  /** Closes the connection that owns this budget, to free memory in an enclosing one. */
  readonly #evict: ((overflowed: Budget) => void) | undefined
  readonly #children = new Set<Budget>()
  #used = 0
  /** A closed budget has already returned everything, so it ignores later changes. */
  #isClosed = false

  constructor(limitName: string, max: number, parent?: Budget, evict?: (overflowed: Budget) => void) {
    this.limitName = limitName
    this.max = max
    this.#parent = parent
    this.#evict = evict
    if (parent) parent.#children.add(this)
  }

  get used(): number {
    return this.#used
  }

  /** Reserves an amount here and in all enclosing budgets. If one lacks room, returns it and reserves nothing. */
  reserve(amount: number): Budget | undefined {
    for (let budget: Budget | undefined = this; budget; budget = budget.#parent)
      if (budget.#used + amount > budget.max) return budget
    this.#add(amount)
    return undefined
  }

  release(amount: number): void {
    this.#add(-amount)
  }

  /** Sets the amount in use. While that overflows an enclosing budget, evicts the largest consumer within it. */
  setUsed(amount: number): void {
    if (amount === this.#used) return
    this.#add(amount - this.#used)
    for (let ancestor = this.#parent; ancestor; ancestor = ancestor.#parent)
      while (ancestor.#used > ancestor.max) {
        const largest = ancestor.#largestConsumer()
        if (largest.#evict === undefined || largest.#used === 0) break
        largest.#evict(ancestor)
        largest.setUsed(0)
      }
  }

  /** Returns the leaf budget (one connection's) with the highest usage below this one. */
  #largestConsumer(): Budget {
    let largest: Budget = this
    let highestUsage = -1
    for (const child of this.#children) {
      const candidate = child.#largestConsumer()
      if (candidate.#used <= highestUsage) continue
      highestUsage = candidate.#used
      largest = candidate
    }
    return largest
  }

  #add(amount: number): void {
    if (this.#isClosed) return
    for (let budget: Budget | undefined = this; budget; budget = budget.#parent) budget.#used += amount
  }

  /** Returns all of this budget's usage to the enclosing ones. */
  close(): void {
    this.#add(-this.#used)
    this.#isClosed = true
    if (this.#parent) this.#parent.#children.delete(this)
  }
}
