/**
 * The tree of memory budgets for one client listener. Each kind of memory has a budget for all clients, one for each
 * token within that, and one for each connection within its token's.
 */
import type { Limits } from '@sojourn/core/internal'
import type { ClientsStatus } from '@sojourn/wire'
import { Budget } from './budget.js'
import { type ListenerLimits, WEIGHTS } from './limits.js'

/** A kind of memory. `quorums` counts the requests that wait for other regions, and all other kinds count bytes. */
export type BudgetKind = keyof ClientsStatus['kept']

type PerKind<T> = { readonly [kind in BudgetKind]: T }

/** The name and size of each limit for a single connection. */
const CONNECTION_LIMITS: {
  readonly [kind in BudgetKind]: (limits: ListenerLimits) => readonly [name: string, max: number]
} = {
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
    const existing = this.#tokenBudgets.get(name)
    if (existing) return existing
    const { maxTokenPercent } = this.#limits
    const budgets = perKind((kind) => {
      const total = this.#totalBudgets[kind]
      return new Budget(
        `${total.limitName}, of which a token has ${maxTokenPercent} %`,
        (total.max * maxTokenPercent) / 100,
        total,
      )
    })
    this.#tokenBudgets.set(name, budgets)
    return budgets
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
