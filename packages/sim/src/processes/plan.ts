/**
 * The part of a plan (the script of a simulated run) that describes regions of several processes: their storage, the
 * roles of their processes, their faults, and batches of calls. Plans are stored as JSON, so keys must not change.
 */
import type { Rollout } from '../moves/plan.js'

/** Faults of processes, and of the storage that they share. */
export const PROCESS_FAULTS = [
  'process-kill',
  'process-close', // a clean stop
  'process-pause',
  'process-cut', // a process is cut off from the database
  'process-apart', // a process is cut off from the other processes of its region
  'regions-apart', // the region is cut off from the other regions
  'successors-apart', // all processes of the region but one are cut off from the other regions
  'storage-slow',
  'storage-hang',
  'storage-reset', // all connections to the database break
  'storage-failover',
] as const
/** Faults that occur only in runs with moves. `region-power` and `storage-full` need a directory. */
type MoveFaultKind = 'region-kill' | 'region-power' | 'storage-full' | 'sink-down'
/** Faults that occur only on a bad day. The last two restart the process first. */
type BadDayKind =
  | 'storage-late' // answers take up to two thirds of a lease
  | 'process-unreachable' // the other processes cannot call a process, which can still call them
  | 'newcomer-unreachable'
  | 'keys-hang' // the key service does not answer one process
/** Administrative calls on a region. `peer-change` adds a peer, and removes it after the step's duration. */
export type AdminCallKind = 'rekey' | 'peer-change' | 'listeners-throw' | 'event-misspelt'
/** `region-backup` and a later `region-restore` are always drawn together. */
export type ProcessFaultKind =
  | (typeof PROCESS_FAULTS)[number]
  | MoveFaultKind
  | BadDayKind
  | AdminCallKind
  | 'process-drain' // a process drains, serves for the step's duration, and is then killed (`reset`) or closed
  | 'region-backup'
  | 'region-restore'

export interface ProcessFaultStep {
  readonly do: 'process-fault'
  readonly at: number
  readonly fault: ProcessFaultKind
  readonly region: string
  /** The number of the process in its region, from 0. Undefined for the process that runs the first shard. */
  readonly process: number | undefined
  /** The index of the affected storage location, if the region has several. Default: 0. */
  readonly location?: number
  /** Duration, milliseconds. */
  readonly ms: number
  /** True if connections are reset at once, instead of timing out. */
  readonly reset: boolean
  /** Set for a bad day: how long calls may fail after the fault has begun, milliseconds. */
  readonly toleratedMs?: number
}

/** One call of a batch. `session` numbers the sessions within the batch, which all log in as the same subject. */
export type BatchCall =
  | { readonly do: 'create' | 'login' | 'get' | 'increment' | 'elevate' | 'end'; readonly session: number }
  | { readonly do: 'update'; readonly session: number; readonly field: string }
  | { readonly do: 'endSubject' }

/** A batch: calls that one caller makes at once, without awaiting any, on sessions that nobody else uses. */
export interface BatchStep {
  /** Stored plans and transcripts call a batch an errand. */
  readonly do: 'errand'
  readonly at: number
  /** The number of the batch, which makes its session ids and its subject unique. */
  readonly n: number
  readonly region: string
  readonly process: number
  readonly calls: readonly BatchCall[]
  /** True if other batches use the same subject. Then only the limit of sessions per subject is checked. */
  readonly isCrowd?: boolean
}

/**
 * How a process opens its region. An `app` calls `openRegion`, and a `script` does so with different settings. A
 * `command` acts like `sojourn import`. A `server` can open a restored region, and accepts no calls until it has caught
 * up. A `caller` is an app with `processes.runsShards: false`, and a `standby` one with `processes.standby`.
 */
export type Role = 'app' | 'script' | 'command' | 'server' | 'caller' | 'standby'

/** Returns true for the roles that make calls, but should run no shard while an app is available. */
export const isNonOwner = (role: Role | undefined): boolean => role === 'script' || role === 'command'

/** A site: a region with several processes. */
export interface SitePlan {
  /** A directory on one machine, or a database that processes on several machines use. */
  readonly storage: 'directory' | 'database'
  /** The kind of each later storage location to which the region moves, in order. */
  readonly later?: readonly SitePlan['storage'][]
  /**
   * `clock` is the initial error of a wall clock in milliseconds, and `drift` the fraction by which it runs too fast.
   */
  readonly processes: readonly {
    readonly clock: number
    readonly drift: number
    readonly role?: Role
  }[]
  /** The average duration of a statement, milliseconds. */
  readonly statementMs: number
  /** How far the standby of the database lags, milliseconds; 0 if a failover loses nothing. */
  readonly lagMs: number
}

export interface ProcessesPlan {
  /** The storage and the processes of each region. */
  readonly sites: { readonly [region: string]: SitePlan }
  readonly shards: number
  /** How long a process may run a shard without renewing its lease. */
  readonly leaseMs: number
  /** True if the run continues until all sessions have expired, which takes most of its time. */
  readonly expires: boolean
  /** The average delay between processes of one region, and to their storage, milliseconds. */
  readonly nearMs: number
  /**
   * Further options of all processes, by their path. `true` stands for a value that is not plain data, and `encryption`
   * is `ring` if the run has a rekey.
   */
  readonly options?: { readonly [path: string]: string | number | boolean }
  /** True if the storage keeps metadata, which restores and moves need. */
  readonly hasNotes?: boolean
  /** For runs with moves: the rolling restarts of each region, in order. */
  readonly rollouts?: { readonly [region: string]: readonly Rollout[] }
}
