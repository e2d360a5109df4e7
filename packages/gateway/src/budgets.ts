/**
 * The tree of memory budgets for one client listener. Each kind of memory has a budget for all clients, one for each
 * token within that, and one for each connection within its token's.
 */
import type { Limits } from '@sojourn/core/internal'
import type { ClientsStatus } from '@sojourn/wire'
import { Budget } from './budget.js'
import { type ListenerLimits, WEIGHTS } from './limits.js'

/** A kind of memory. `quorums` is a count of requests, and all others are bytes. */
export type Kept = keyof ClientsStatus['kept']

type PerKind<T> = { readonly [kind in Kept]: T }

/** The name and size of each limit for a single connection. */
const CONNECTION_LIMITS: { readonly [kind in Kept]: (limits: ListenerLimits) => readonly [name: string, max: number] } =
  {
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

export const KINDS = Object.keys(CONNECTION_LIMITS) as readonly Kept[]

const perKind = <T>(make: (kind: Kept) => T): PerKind<T> =>
  Object.fromEntries(KINDS.map((kind) => [kind, make(kind)])) as PerKind<T>

export class Budgets {
  readonly #limits: ListenerLimits
  readonly #all: PerKind<Budget>
  /** The budgets by token name. Operators define the tokens, so this map stays small. */
  readonly #tokens = new Map<string, PerKind<Budget>>()
  /** How often each kind of budget was exhausted. */
  readonly #exceeded = perKind(() => 0) as { [kind in Kept]: number }

  constructor(limits: ListenerLimits, replicaLimits: Limits) {
    this.#limits = limits
    this.#all = totalBudgets(limits, replicaLimits)
  }

  get used(): PerKind<number> {
    return perKind((kind) => this.#all[kind].used)
  }

  get exceeded(): PerKind<number> {
    return { ...this.#exceeded }
  }

  /** Records that a budget was exhausted, for the metrics. */
  exceeds(kind: Kept): void {
    this.#exceeded[kind]++
  }

  ofToken(name: string): PerKind<Budget> {
    const known = this.#tokens.get(name)
    if (known) return known
    const { maxTokenPercent } = this.#limits
    const budgets = perKind((kind) => {
      const all = this.#all[kind]
      return new Budget(
        `${all.limit}, of which a token has ${maxTokenPercent} %`,
        (all.max * maxTokenPercent) / 100,
        all,
      )
    })
    this.#tokens.set(name, budgets)
    return budgets
  }

  /**
   * Creates the budget of one connection or client.
   * @param token undefined before the client has authenticated
   * @param evict closes the connection, to free memory
   */
  open(kind: Kept, token: string | undefined, evict?: (over: Budget) => void): Budget {
    const [name, max] = CONNECTION_LIMITS[kind](this.#limits)
    const parent = token === undefined ? this.#all[kind] : this.ofToken(token)[kind]
    return new Budget(name, max, parent, evict)
  }
}
