/**
 * The records that a simulated run with moves adds to its history, for checkers/moves.ts and checkers/accounts.ts. A
 * move takes a region to another storage location, or splits it into more shards.
 */
import type { AccountStep, Rollout } from './plan.js'

/** Records that a replica opened in a store, or that the store accepted a journal entry. */
export interface LocationUse {
  readonly region: string
  /** The name of a location, or of a split within it. */
  readonly storeName: string
  readonly shard: number
  /** Identifies the process. It grows with each start. */
  readonly incarnation: number
  /** How many moves of the region the operator had undone by then. */
  readonly undoCount: number
  /** When the process requested the shard, or sent the entry. */
  readonly from: number
  /** When the replica had opened, or the entry was accepted. */
  readonly until: number
}

/** Records that a process opened its region, or failed to. */
export interface ProcessStart {
  readonly process: string
  readonly at: number
  /** The kind of rollout (rolling restart) that supplied its options; `outdated` if another has begun since. */
  readonly kind: Rollout['kind'] | 'outdated'
  readonly error: { readonly code: string; readonly message: string } | undefined
}

/** A user's login on one device. `from` and `until` are the start and the end of the login call. */
export interface Device {
  readonly name: string
  readonly subject: number
  readonly id: string
  readonly region: string
  readonly from: number
  readonly until: number
  /** The highest wall clock of all regions when the login was answered. */
  readonly wallHigh: number
}

/** A call of a user with an account, and its result. */
export interface AccountCall {
  readonly step: AccountStep
  /** The login that the call uses. Undefined for a new login, and for `endSubject` (a cutoff). */
  readonly device: Device | undefined
  /** For `read`: the counter's value after the device's last write, which the read must reflect. */
  readonly minCount: number | undefined
  readonly from: number
  /** The lowest wall clock of the region when the call began. */
  readonly wallLow: number
  /** Undefined if the process ended before the answer. */
  until: number | undefined
  /** The error code, if the call failed. */
  code: string | undefined
  /** The count that the answer shows; undefined without a session. */
  count: number | undefined
}

export interface MovesHistory {
  readonly replicaOpenings: readonly LocationUse[]
  /** The last accepted journal entry of each opening of a shard. */
  readonly lastAppends: readonly LocationUse[]
  readonly starts: readonly ProcessStart[]
  readonly accountCalls: readonly AccountCall[]
  /** Reads from this time on were made after all regions had settled. */
  readonly settledAt: number
  /** The number of session rows that remain at the end in each region's former stores. */
  readonly leftoverRows: { readonly [region: string]: number }
  /** True if there was no fault, and no process was left with outdated options. */
  readonly isCalm: boolean
  /** The longest time in which two regions had no link for some keys, and which link that was. Only without faults. */
  readonly linkPause: { readonly ms: number; readonly what: string }
}
