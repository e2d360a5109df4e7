/** The part of a plan about regions of several processes. */
import type { Rollout } from '../moves/plan.js'

/** Faults of processes, and of the storage that they share. */
export const PROCESS_FAULTS = [
  'process-kill',
  'process-close',
  'process-pause',
  'process-cut',
  'process-apart',
  'regions-apart',
  'successors-apart',
  'storage-slow',
  'storage-hang',
  'storage-reset',
  'storage-failover',
] as const
/** Faults of the files of marks. `marks-crash` kills a process between a commit and its mark. */
export type StampFaultKind = 'marks-full' | 'marks-broken' | 'marks-delete' | 'marks-crash'
/** Faults that only worlds of moves draw. `region-power` and `storage-full` need a directory. */
type MoveFaultKind = 'region-kill' | 'region-power' | 'storage-full' | 'sink-down'
/** Calls of an app to the region as a whole. `peer-change` adds a peer, and removes it after its duration. */
export type ChoreKind = 'rekey' | 'peer-change' | 'listeners-throw' | 'event-misspelt'
/** A backup, and later its restore, are drawn together. */
export type ProcessFaultKind =
  | (typeof PROCESS_FAULTS)[number]
  | MoveFaultKind
  | StampFaultKind
  | ChoreKind
  | 'region-backup'
  | 'region-restore'

export interface ProcessFaultStep {
  readonly do: 'process-fault'
  readonly at: number
  readonly fault: ProcessFaultKind
  readonly region: string
  /** The number of the process in its region, from 0. Undefined for the process that runs the first shard. */
  readonly process: number | undefined
  /** The number of the storage, if the region has several. Default: 0. */
  readonly location?: number
  /** Duration, milliseconds. */
  readonly ms: number
  /** True if connections are reset at once instead of waiting. */
  readonly reset: boolean
}

/** One call of an errand. `session` is a number within the errand, which also has one subject. */
export type ErrandCall =
  | { readonly do: 'create' | 'login' | 'get' | 'increment' | 'elevate' | 'end'; readonly session: number }
  | { readonly do: 'update'; readonly session: number; readonly field: string }
  | { readonly do: 'endSubject' }

/** Calls that one caller makes at once, without awaiting any, about sessions that nobody else uses. */
export interface ErrandStep {
  readonly do: 'errand'
  readonly at: number
  readonly n: number
  readonly region: string
  readonly process: number
  readonly calls: readonly ErrandCall[]
  /** True if its subject is one that other errands have, too. Then only the limit of logins is judged. */
  readonly isCrowd?: boolean
}

/**
 * An `app` calls `openRegion`, and a `script` does so with other settings. A `command` is like `sojourn import`. A
 * `server` opens a restored region, and takes no calls until that has caught up.
 */
export type Role = 'app' | 'script' | 'command' | 'server'

export const isNonOwner = (role: Role | undefined): boolean => role === 'script' || role === 'command'

/** A region with several processes. */
export interface SitePlan {
  /** A directory on one machine, or a database that processes on several machines use. */
  readonly storage: 'directory' | 'database'
  /** The locations to which the region moves, in their order. */
  readonly later?: readonly SitePlan['storage'][]
  /** The initial error of each process's wall clock in milliseconds, and its drift. In a directory, all are equal. */
  readonly processes: readonly {
    readonly clock: number
    readonly drift: number
    readonly role?: Role
    /** Default: false, as in a database, and in versions that grant all copies. */
    readonly hasMarks?: boolean
  }[]
  /** The average duration of a statement, milliseconds. */
  readonly statementMs: number
  /** How far the standby of the database lags, milliseconds; 0 if a failover loses nothing. */
  readonly lagMs: number
}

export interface ProcessesPlan {
  readonly sites: { readonly [region: string]: SitePlan }
  readonly shards: number
  readonly leaseMs: number
  /** True if the world goes on until all sessions have expired, which takes most of its time. */
  readonly expires: boolean
  /** The average delay between processes of one region, and to their storage, milliseconds. */
  readonly nearMs: number
  /** Further options of all processes, by their path. Those that are no plain data are `true`; `encryption` is `ring` for a rekey. */
  readonly options?: { readonly [path: string]: string | number | boolean }
  /** True if the storage keeps notes, which a restore needs. */
  readonly hasNotes?: boolean
  /** For worlds of moves: the changes of options in each region, in their order. */
  readonly rollouts?: { readonly [region: string]: readonly Rollout[] }
}
