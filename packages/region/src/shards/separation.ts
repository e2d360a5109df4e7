/**
 * Decides which side is `unreachable` when calls between the processes of a region in a database fail. That
 * side *yields*: it runs no shards. The sides may be unable to talk, so each applies these rules to its own knowledge:
 *
 * 1. A process without shards yields while calls to or from an owner fail.
 * 2. Of owners that have lost contact, the smaller side yields. In a tie, the higher id does.
 * 3. A process that most others cannot call yields to one that it can call, even if it came first.
 * 4. An *outsider* has been shut out by an owner, and was never called by anybody: a laptop on the database of a
 *    deployed app. It may run the shards while it is alone, but yields to every process that has started after it.
 *
 * All times are in periods of `processes.lease`.
 */
import { MAX_LEASE_FACTOR } from './lease-length.js'

/** How long calls must fail before a process counts as cut off. A dead one would have left the roster by then. */
export const CUT_OFF_LEASES = MAX_LEASE_FACTOR + 1
/**
 * How long two owners must be apart before they count as deadlocked. The smaller side would have yielded by then, so
 * each side must think that it is the larger one. The ids then decide.
 */
export const DEADLOCK_LEASES = CUT_OFF_LEASES + 3
/** If no shard has had an owner for this long, no other process is taking over, so all stop yielding. */
export const OWNERLESS_LEASES = 4

/** Another process, as this one knows it. */
export interface OtherProcess {
  readonly id: string
  readonly hasShards: boolean
  /** True if it runs shards, or did so a moment ago and may reopen them. */
  readonly isOwner: boolean
  /** True if it is ready for shards, or may say so in a moment. */
  readonly mayBeReady: boolean
  /** True if it has joined the region after this process. */
  readonly isYounger: boolean
  /** True if it has answered that it lists us, and our calls have not been cut off since. */
  readonly isCallable: boolean
  /** True if calls have worked in both directions, and neither side is cut off. */
  readonly isMutual: boolean
  /** True if its calls reach us, as far as we know. */
  readonly reachesUs: boolean
  /** For how long its calls to us have failed, by its own account. */
  readonly missesUsLeases: number
  /** For how long calls have failed in one direction or the other. */
  readonly apartLeases: number
}

export interface SeparationView<Other> {
  readonly id: string
  readonly hasShards: boolean
  readonly isReady: boolean
  readonly isOutsider: boolean
  /** True with `runsShards: false`. Nobody needs to call such a process, so only its own calls count. */
  readonly isCaller?: boolean
  readonly ownerlessLeases: number
  readonly others: readonly Other[]
  /** True if the options of a process let it run the shards instead of this one. */
  readonly canSucceed: (other: Other) => boolean
}

export interface Separation<Other> {
  /** The present or next owners with which this process cannot work. */
  readonly apart: readonly Other[]
  readonly mustYield: boolean
}

export const isDeadlocked = (other: OtherProcess): boolean => other.hasShards && other.apartLeases > DEADLOCK_LEASES

/** True if an owner is certainly alive, and cannot work with this process. */
export const shutsUsOut = (other: OtherProcess): boolean =>
  other.hasShards && (other.missesUsLeases >= 1 || other.apartLeases >= CUT_OFF_LEASES)

export const separationOf = <Other extends OtherProcess>(view: SeparationView<Other>): Separation<Other> => {
  const { id, hasShards, isReady, ownerlessLeases, others, canSucceed } = view
  if (ownerlessLeases >= OWNERLESS_LEASES) return { apart: [], mustYield: false }
  const owners = others.filter(({ isOwner }) => isOwner)
  if (view.isCaller) {
    const apart = owners.filter(({ isCallable }) => !isCallable)
    return { apart, mustYield: apart.length > 0 }
  }
  const nextOwners = betterConnected(view).filter(canSucceed)
  if (!hasShards) {
    // Without owners, the processes that will take the free shards stand in for them.
    const needed = owners.length > 0 || isReady ? owners : others.filter((one) => one.mayBeReady && canSucceed(one))
    const apart = [...needed.filter(({ isMutual }) => !isMutual), ...nextOwners]
    return { apart, mustYield: apart.length > 0 }
  }
  if (nextOwners.length > 0) return { apart: nextOwners, mustYield: true }
  // Only a long failure counts here, because it is expensive to yield shards.
  const apart = owners.filter(({ apartLeases }) => apartLeases >= CUT_OFF_LEASES)
  const ownSide = 1 + owners.length - apart.length
  // An owner that calls us, but cannot be called, is about to yield by rule 3, and both sides must not yield at once.
  const isTie = (other: Other) => ownSide === apart.length && (other.isCallable || !other.reachesUs)
  const winsTie = (other: Other) => other.id < id && (isTie(other) || isDeadlocked(other))
  return { apart, mustYield: ownSide < apart.length || apart.some(winsTie) }
}

/** Returns the processes to which this one yields by the rules 3 and 4. */
const betterConnected = <Other extends OtherProcess>({ isOutsider, others }: SeparationView<Other>): Other[] => {
  const missing = others.filter(({ missesUsLeases }) => missesUsLeases >= CUT_OFF_LEASES)
  if (missing.length > others.filter(({ reachesUs }) => reachesUs).length) return missing
  return isOutsider ? others.filter(({ isYounger, apartLeases }) => isYounger && apartLeases >= 1) : []
}
