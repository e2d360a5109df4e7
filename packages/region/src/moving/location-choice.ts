/**
 * Decides where a process with the option `movedFrom` joins its region. The process can start at any stage of the move,
 * and either location may be unreachable or mistyped, so the cases are laid out in a table. `locate.ts` reads the
 * metadata of the *origin* (`movedFrom`) and of the *target* (`location`), and carries out the choice.
 */
import type { MoveState } from './move-metadata.js'

/** The metadata of a location, followed by that of its splits. Empty if the location does not exist. */
type History = readonly Partial<MoveState>[]

export type TargetState =
  /** Its storage has failed. */
  | 'unreachable'
  /** It does not exist, or no move has claimed it. */
  | 'unreserved'
  /** A move has claimed it, and it knows of no switch. */
  | 'reserved'
  /** It has recorded the switch. */
  | 'arrived'
  /** A region has moved out of it. */
  | 'departed'

export type OriginState =
  /** It holds no region. */
  | 'missing'
  /** The region is there, and no process has reached a target yet. */
  | 'settled'
  /** The region is there, and a target has been reserved for it. */
  | 'leaving'
  /** The region has switched to another location. */
  | 'departed'

/** @param history undefined if the target could not be read */
export const targetStateOf = (history: History | undefined): TargetState => {
  if (history === undefined) return 'unreachable'
  if (history.at(-1)?.departure) return 'departed'
  if (history[0]?.arrivedBy) return 'arrived'
  return history[0]?.reservation ? 'reserved' : 'unreserved'
}

export const originStateOf = (history: History): OriginState => {
  const last = history.at(-1)
  if (last === undefined) return 'missing'
  if (last.departure) return 'departed'
  return last.isLeaving ? 'leaving' : 'settled'
}

export type LocationChoice =
  /** Join the region in the origin, and take part in its move. */
  | 'join origin'
  /** Record the origin's switch in the target, which a crash has prevented, and join the region there. */
  | 'complete switch'
  /** Fail with the error of the target's storage. */
  | 'target unreachable'
  /** Fail: a move into the target is under way, but this process cannot see its origin, as on another machine. */
  | 'still moving'
  /** Fail: neither location has a region, so `movedFrom` is probably mistyped. */
  | 'no region'

/** The states of a target that has recorded no switch. In the others, it is known where the region is. */
type TargetBeforeSwitch = Exclude<TargetState, 'arrived' | 'departed'>

const CHOICES: Record<OriginState, Record<TargetBeforeSwitch, LocationChoice>> = {
  missing: { unreachable: 'target unreachable', unreserved: 'no region', reserved: 'still moving' },
  // A target that was never reached may be mistyped, which must stop the first process.
  settled: { unreachable: 'target unreachable', unreserved: 'join origin', reserved: 'join origin' },
  // Once a move has begun, the region keeps serving in the origin while the target is down.
  leaving: { unreachable: 'join origin', unreserved: 'join origin', reserved: 'join origin' },
  // Completing the switch fails in turn if the region has left for another location than this target.
  departed: { unreachable: 'target unreachable', unreserved: 'complete switch', reserved: 'complete switch' },
}

export const chooseLocation = (origin: OriginState, target: TargetBeforeSwitch): LocationChoice =>
  CHOICES[origin][target]
