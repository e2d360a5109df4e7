/**
 * The nested memory budgets of a client listener. Each kind of memory has a budget for all clients, one for each token
 * within that, and one for each connection within its token's. So neither one connection nor one token can exhaust the
 * server's memory.
 */
import type { Limits } from '@sojourn/core/internal'
import type { ClientsStatus } from '@sojourn/wire'
import { type ListenerLimits, WEIGHTS } from './limits.js'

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

/** A kind of memory. `quorums` counts the requests that wait for other regions, and all other kinds count bytes. */
export type BudgetKind = keyof ClientsStatus['kept']

type PerKind<T> = { readonly [kind in BudgetKind]: T }

/** The name and size of each limit for a single connection. */
const CONNECTION_LIMITS: PerKind<(limits: ListenerLimits) => readonly [name: string, max: number]> = {
  // No limit is needed, because the socket is paused after one tick's worth of frames.
  frames: () => ['maxFrameBytes', Number.POSITIVE_INFINITY],
  requests: ({ maxInFlightBytes }) => ['maxInFlightBytes', maxInFlightBytes],
  quorums: ({ maxQuorums }) => ['maxQuorums', maxQuorums],
  answers: () => ['maxBufferedBytes', Number.POSITIVE_INFINITY],
  replies: ({ maxRememberedBytes }) => ['maxRememberedBytes', maxRememberedBytes],
  watches: () => ['maxWatched', Number.POSITIVE_INFINITY],
  scans: ({ maxScans }) => ['maxScans', maxScans * WEIGHTS.scan],
}

const totalBudgets = (limits: ListenerLimits, { maxPendingQuorums }: Limits): PerKind<Budget> => ({
  frames: new Budget('maxFrameBytesInAll', limits.maxFrameBytesInAll),
  requests: new Budget('maxInFlightBytesInAll', limits.maxInFlightBytesInAll),
  quorums: new Budget('limits.maxPendingQuorums', maxPendingQuorums),
  answers: new Budget('maxBufferedBytesInAll', limits.maxBufferedBytesInAll),
  replies: new Budget('maxRememberedBytesInAll', limits.maxRememberedBytesInAll),
  watches: new Budget('maxWatchedBytesInAll', limits.maxWatchedBytesInAll),
  scans: new Budget('maxScansInAll', limits.maxScansInAll * WEIGHTS.scan),
})

export const KINDS = Object.keys(CONNECTION_LIMITS) as readonly BudgetKind[]

const perKind = <T>(create: (kind: BudgetKind) => T): PerKind<T> =>
  Object.fromEntries(KINDS.map((kind) => [kind, create(kind)])) as PerKind<T>

export class Budgets {
  readonly #limits: ListenerLimits
  readonly #totalBudgets: PerKind<Budget>
  /** The budgets by token name. Operators define the tokens, so this map stays small. */
  readonly #tokenBudgets = new Map<string, PerKind<Budget>>()
  /** How often each kind of budget was exhausted. */
  readonly #exceeded = perKind(() => 0) as { [kind in BudgetKind]: number }

  constructor(limits: ListenerLimits, replicaLimits: Limits) {
    this.#limits = limits
    this.#totalBudgets = totalBudgets(limits, replicaLimits)
  }

  get used(): PerKind<number> {
    return perKind((kind) => this.#totalBudgets[kind].used)
  }

  get exceeded(): PerKind<number> {
    return { ...this.#exceeded }
  }

  countExceeded(kind: BudgetKind): void {
    this.#exceeded[kind]++
  }

  forToken(name: string): PerKind<Budget> {
    const { maxTokenPercent } = this.#limits
    const shareOf = (kind: BudgetKind) => {
      const total = this.#totalBudgets[kind]
      const limitName = `${total.limitName}, of which a token has ${maxTokenPercent} %`
      return new Budget(limitName, (total.max * maxTokenPercent) / 100, total)
    }
    return this.#tokenBudgets.getOrInsertComputed(name, () => perKind(shareOf))
  }

  /**
   * Creates the budget of one connection or client.
   * @param token undefined before the client has authenticated
   * @param evict closes the connection, to free memory
   */
  open(kind: BudgetKind, token: string | undefined, evict?: (overflowed: Budget) => void): Budget {
    const [name, max] = CONNECTION_LIMITS[kind](this.#limits)
    const parent = token === undefined ? this.#totalBudgets[kind] : this.forToken(token)[kind]
    return new Budget(name, max, parent, evict)
  }
}
