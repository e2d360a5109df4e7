/**
 * The part of a plan (the script of a simulated run) that describes moves, which take a region to another storage
 * location, and splits, which give it more shards. Plans are stored as JSON, so keys must not change.
 */
import type { Level } from '@sojourn/core/internal'

/** The options that determine where a region is stored. Locations are given by their index. */
export interface LocationPlan {
  readonly shards: number
  readonly location: number
  /** The location that the region is to leave, as in the option `movedFrom`. */
  readonly movedFrom?: number
  /** True if the `shards` option is omitted, so that the region keeps its number of shards. */
  readonly keepsShards?: boolean
}

/** A rolling restart of processes with new options. It begins when the region's previous rollout is over. */
export interface Rollout {
  /** The earliest start, milliseconds. */
  readonly at: number
  /** The options that the restarted processes receive. */
  readonly placement: LocationPlan
  /** The numbers of the processes, in the order of their restarts. */
  readonly processes: readonly number[]
  /** The pause before each restart, and the time for which the process is down, in milliseconds. */
  readonly pauseMs: number
  /**
   * - `forward`: makes the move, and is over when the region has moved.
   * - `trial`: gives some processes the new options, and is followed by `back`.
   * - `back`: restores the former options. A region that has already moved refuses them.
   * - `stale`: gives a process the options of a store that the region has left, which must be refused.
   * - `spoilt`: like `forward`, but a mishap has damaged the target, so it may be refused.
   */
  readonly kind: 'forward' | 'trial' | 'back' | 'stale' | 'spoilt'
  readonly mishap?: Mishap
}

/**
 * A problem with the target of a move.
 * - `seeded`: somebody has filled the target with a clone of the old store.
 * - `rehearsed`: a clone of the region has already moved there.
 * - `rival`: a clone of the region requests the target while the move waits.
 * - `failover`: the target's database returns to a state from before or soon after the switch.
 */
export interface Mishap {
  readonly kind: 'seeded' | 'rehearsed' | 'rival' | 'failover'
  /** The age of the clone when it is used, or the time from the switch to the failover, in milliseconds. */
  readonly afterMs: number
  /** The most statements since the copying began that survive the failover. */
  readonly maxKept: number
}

/** The phases of a move, as the storage sees them. */
export const MOVE_PHASES = [
  'reserve', // the target is reserved for this region
  'copy', // rows are copied to a new shard
  'finish', // a new shard receives its state, which completes it
  'mark', // an old shard gets a move marker
  'decide', // the outcome is recorded: the region moves
  'stay', // the other outcome: the attempt is given up
  'depart', // the old store records that the region has left
  'arrive', // the new store records that the region has arrived
  'run', // the first new shard opens
  'erase', // the rows of the old store are deleted
  'clear', // the end of the erasure is recorded
] as const
export type MovePhase = (typeof MOVE_PHASES)[number]

/** How long the sessions of accounts live, in milliseconds. */
export const ACCOUNT_LIFETIME_MS = 120_000

/**
 * A call of a user with several devices. `count` increments a counter, `read` must see the device's last write in any
 * region, and `cutoff` calls `endSubject`, which ends the logins on all devices.
 */
export interface AccountStep {
  readonly do: 'account'
  readonly at: number
  readonly call: 'login' | 'count' | 'read' | 'cutoff'
  readonly region: string
  readonly process: number
  /** The number of the user. `device` numbers that user's devices. */
  readonly subject: number
  readonly device: number
  readonly write: Level
}
