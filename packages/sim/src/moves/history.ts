/** The records that worlds of moves keep for their checkers. */
import type { AccountStep, Rollout } from './plan.js'

/** A replica has opened in a place, or the place has accepted an entry of a journal. */
export interface LocationUse {
  readonly region: string
  readonly place: string
  readonly shard: number
  readonly incarnation: number
  /** How often the operator had undone a move of the region. */
  readonly undos: number
  /** When the process asked for the shard, or sent the entry. */
  readonly from: number
  readonly until: number
}

/** A process has opened its region, or failed to. */
export interface Start {
  readonly process: string
  readonly at: number
  /** That of the rollout from which it has its options. `outdated` if another one has begun since. */
  readonly kind: Rollout['kind'] | 'outdated'
  readonly error: { readonly code: string; readonly message: string } | undefined
}

/** A session of a user. */
export interface Device {
  readonly name: string
  readonly subject: number
  readonly id: string
  readonly region: string
  readonly from: number
  readonly until: number
  /** The highest wall clock of the world when the login was answered. */
  readonly wallHigh: number
}

export interface AccountCall {
  readonly step: AccountStep
  /** Undefined for a login and a cutoff. */
  readonly device: Device | undefined
  /** For `read`: the count at the position that it gave. */
  readonly wanted: number | undefined
  readonly from: number
  /** The lowest wall clock of the region then. */
  readonly wallLow: number
  /** Undefined if its process has ended before the answer. */
  until: number | undefined
  /** The code of its error. */
  code: string | undefined
  /** The count that the answer shows; undefined without a session. */
  count: number | undefined
}

export interface MovesHistory {
  readonly runs: readonly LocationUse[]
  /** The last entry of each opening of a shard. */
  readonly entries: readonly LocationUse[]
  readonly starts: readonly Start[]
  readonly accountCalls: readonly AccountCall[]
  /** Reads from then on were made after all had settled. */
  readonly settledAt: number
  /** The rows of sessions in places that a region has left, at the end. */
  readonly leftBehind: { readonly [region: string]: number }
  /** True if there was no fault, and no process had options that the region had left. */
  readonly isCalm: boolean
  /** The longest time for which a range of keys had no link between two regions. Measured in calm worlds. */
  readonly linkPause: { readonly ms: number; readonly what: string }
}
