/**
 * The part of a plan (the script of a simulated run) that describes moves, which take a region to another storage
 * location, and splits, which give it more shards. Plans are stored as JSON, so keys must not change.
 */
import type { Level } from '@sojourn/core/internal'

/** The options that determine where a region is stored. Locations are given by their index. */
export interface LocationPlan {
  readonly shards: number
  readonly location: number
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
   * `forward` is over when the region has moved. A `trial` may be reverted by `back`, which a region that has already
   * moved refuses. `stale` has the options of a store that the region has left. `spoilt` is `forward` during a mishap.
   */
  readonly kind: 'forward' | 'trial' | 'back' | 'stale' | 'spoilt'
  readonly mishap?: Mishap
}

/**
 * A problem with the target of a move. `seeded`: the target is a copy of the old store. `rehearsed`: a copy has already
 * moved there. `rival`: a copy requests the target while the move waits. `failover`: the target returns to a state from
 * before or soon after the switch.
 */
export interface Mishap {
  readonly kind: 'seeded' | 'rehearsed' | 'rival' | 'failover'
  /** The age of the copy when it is used, or the time from the switch to the failover, in milliseconds. */
  readonly afterMs: number
  /** The most statements since the copying began that survive the failover. */
  readonly maxKept: number
}

/**
 * The phases of a move, as the storage sees them. The target is reserved (`reserve`). Each new shard receives its rows
 * (`copy`) and its state (`finish`), and the old shard gets a move marker (`mark`). The outcome is recorded, either to
 * move (`decide`) or to abort (`stay`). The old and the new store are updated (`depart`, `arrive`), and a new shard
 * opens (`run`). Finally, the old store is erased (`erase`), and that is recorded (`clear`).
 */
export const MOVE_PHASES = [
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
export type MovePhase = (typeof MOVE_PHASES)[number]

/** How long the sessions of accounts live, in milliseconds. */
export const ACCOUNT_LIFETIME_MS = 120_000

/**
 * A call of a user with several devices. `count` increments a counter, and `read` passes the position of that write.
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
