/** The part of a plan about moves and splits. */
import type { Level } from '@sojourn/core/internal'

/** The options that say where a region is. Locations are given by their number. */
export interface LocationPlan {
  readonly shards: number
  readonly location: number
  readonly movedFrom?: number
  /** True if the option `shards` is left out, so that the region keeps its number. */
  readonly keepsShards?: boolean
}

/** Processes restart one by one with other options. A rollout begins when the previous one of its region is over. */
export interface Rollout {
  /** The earliest start, milliseconds. */
  readonly at: number
  readonly placement: LocationPlan
  /** Their numbers, in the order of the restarts. */
  readonly processes: readonly number[]
  /** The pause before each restart, and the time for which the process is down. Milliseconds. */
  readonly pauseMs: number
  /**
   * `forward` is over when the region has arrived. `trial` may be taken `back`, which a region that has moved meanwhile
   * refuses. `stale` has the options of a place that the region has left. `spoilt` is `forward` during a mishap.
   */
  readonly kind: 'forward' | 'trial' | 'back' | 'stale' | 'spoilt'
  readonly mishap?: Mishap
}

/**
 * `seeded`: the target is a copy of the old place. `rehearsed`: a copy has moved there. `rival`: a copy asks for the
 * target while the move waits. `failover`: the target returns to a state from before or soon after the switch.
 */
export interface Mishap {
  readonly kind: 'seeded' | 'rehearsed' | 'rival' | 'failover'
  /** The age of the copy when it is used, or the time from the switch to the failover. Milliseconds. */
  readonly afterMs: number
  /** The most statements since the copying began that survive the failover. */
  readonly maxKept: number
}

/**
 * The steps of a move, as the storage sees them: the new place is reserved, a successor gets rows, and then its state,
 * the old shard is marked, the note of the attempt is written to move or to stay, the notes of both places are written,
 * a successor opens, the old place is erased, and that is noted.
 */
export const MOMENTS = [
  'reserve',
  'copy',
  'finish',
  'mark',
  'decide',
  'stay',
  'depart',
  'arrive',
  'run',
  'erase',
  'clear',
] as const
export type Moment = (typeof MOMENTS)[number]

/** How long the sessions of accounts live. Milliseconds. */
export const ACCOUNT_MS = 120_000

/** A call about a user with several devices. `count` increments, and `read` gives the position of the last count. */
export interface AccountStep {
  readonly do: 'account'
  readonly at: number
  readonly call: 'login' | 'count' | 'read' | 'cutoff'
  readonly region: string
  readonly process: number
  readonly subject: number
  readonly device: number
  readonly write: Level
}
