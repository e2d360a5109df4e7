/**
 * The life of a shard as one process sees it: all states, and all transitions.
 *
 *     elsewhere ◀─listed─▶ free ──take──▶ opening ──opened──▶ open ◀─pause, resume─▶ paused
 *         ▲                 ▲                │ │               │                       │
 *         │                 └─missed, failed─┘ └─opened, lost─┐│ give, lose            │ give, lose
 *         │                                                   ▼▼                       │
 *         └──────────────────────closed────────────────── leaving ◀────────────────────┘
 *
 * From `opening` to `leaving`, this process has the shard's lease, or is asking for it. The event `listed` comes from
 * each read of the *roster*, the storage's list of processes and shard owners. Times are monotonic.
 */
import type { Storage } from '@sojourn/core/internal'
import type { MoveHost } from '@sojourn/replica'

/** A shard in a move's new location. This process has filled it, holds its lease, and has built its index. */
export interface ReservedShard {
  readonly storage: Storage
  readonly index: MoveHost['index']
  /** True if the shard that it replaces had only just started. Otherwise its calls need not wait for a link. */
  readonly isStarting: boolean
}

export type ReservedShards = ReadonlyMap<number, ReservedShard>

/** The number of consecutive failed attempts, and the last error. */
export interface Failure {
  readonly error: unknown
  readonly count: number
}

export const countFailure = (failure: Failure | undefined, error: unknown): Failure => ({
  error,
  count: (failure?.count ?? 0) + 1,
})

interface UnopenedState {
  /** The time at which the roster first showed the shard without an owner, or its last opening failed. */
  readonly since: number
  readonly failure: Failure | undefined
}

/** `isLost` means that another process may have run the shard since, so that its answers may be outdated. */
export type ShardState<Own> =
  /** Another process runs it, this process must not, or the roster was not read since this process closed it. */
  | { readonly name: 'elsewhere' }
  | ({ readonly name: 'free' } & UnopenedState)
  | ({ readonly name: 'opening'; readonly isLost: boolean } & UnopenedState)
  /** `paused`: it takes no calls during a move's switch. A roster from before `openedAt` does not list its lease. */
  | { readonly name: 'open' | 'paused'; readonly own: Own; readonly openedAt: number }
  /** It answers its open calls, and never takes another one. */
  | { readonly name: 'leaving'; readonly own: Own; readonly isLost: boolean }

/** A roster, which was requested at `requestedAt`, has named the shard's owner. */
interface ListedEvent {
  readonly name: 'listed'
  /** `none` means that the shard has no owner, and this process may take it. */
  readonly owner: 'self' | 'other' | 'none'
  readonly requestedAt: number
  /** True if this process's leases had expired before this roster renewed them. */
  readonly hadLeasesExpired: boolean
}

export type ShardEvent<Own> =
  | ListedEvent
  | { readonly name: 'opened'; readonly own: Own }
  | { readonly name: 'failed'; readonly error: unknown }
  /** `missed`: another process was faster. `lose`: the storage has refused a write. */
  | { readonly name: 'take' | 'missed' | 'pause' | 'resume' | 'give' | 'lose' | 'closed' }

export const ELSEWHERE = { name: 'elsewhere' } as const

/** Returns the state after an event. An event that does not apply to the state changes nothing. */
export const nextState = <Own>(state: ShardState<Own>, event: ShardEvent<Own>, now: number): ShardState<Own> => {
  // Set if a roster does not list this process as the shard's owner.
  const unlisted = event.name === 'listed' && event.owner !== 'self' ? event : undefined
  switch (state.name) {
    case 'elsewhere':
    case 'free': {
      const { since, failure } = state.name === 'free' ? state : { since: now, failure: undefined }
      if (event.name === 'take') return { name: 'opening', since, failure, isLost: false }
      if (event.name !== 'listed') return state
      return event.owner === 'other' ? ELSEWHERE : { name: 'free', since, failure }
    }
    case 'opening':
      if (event.name === 'missed') return { name: 'free', since: state.since, failure: state.failure }
      if (event.name === 'failed')
        return { name: 'free', since: now, failure: countFailure(state.failure, event.error) }
      if (event.name === 'opened' && state.isLost) return { name: 'leaving', own: event.own, isLost: true }
      if (event.name === 'opened') return { name: 'open', own: event.own, openedAt: now }
      // The roster may be older than the new lease, so it proves a loss only if this process's leases had expired.
      return unlisted?.hadLeasesExpired ? { ...state, isLost: true } : state
    case 'open':
    case 'paused': {
      const isTaken = unlisted !== undefined && (unlisted.hadLeasesExpired || state.openedAt < unlisted.requestedAt)
      if (isTaken || event.name === 'lose') return { name: 'leaving', own: state.own, isLost: true }
      if (event.name === 'give') return { name: 'leaving', own: state.own, isLost: false }
      if (event.name === 'pause') return { ...state, name: 'paused' }
      return event.name === 'resume' ? { ...state, name: 'open' } : state
    }
    case 'leaving':
      if (event.name === 'closed') return ELSEWHERE
      return unlisted || event.name === 'lose' ? { ...state, isLost: true } : state
  }
}
