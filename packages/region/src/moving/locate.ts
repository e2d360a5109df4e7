/**
 * Finds the location in which a starting process must join its region.
 *
 * The option `location` alone cannot be trusted. During a deployment, the region may not have moved yet, or may have
 * been split since, and serving an outdated location would revive sessions that were logged out. So each move or split
 * leaves metadata in the storage (`move-metadata.ts`): a *departure* in the old location, and a *reservation* in the
 * new one. This file follows them, and refuses a location that does not have the present sessions.
 *
 * The *origin* is the location that the option `movedFrom` names. With that option, `location` is the *target*.
 */
import { isSojournError, pause, refuseOption, SojournError } from '@sojourn/core/internal'
import type { RegionSettings } from '../options.js'
import { rethrowForMovedFrom, type StorageLocation } from '../storage-location.js'
import { chooseLocation, originStateOf, targetStateOf } from './location-choice.js'
import {
  type Departure,
  METADATA_KEY,
  type MoveState,
  movedAwayError,
  type Reservation,
  randomId,
  UNDO_ADVICE,
} from './move-metadata.js'
import { withMetadata, withStorage } from './storage-visits.js'

/** The location in which a process joins the region. */
export interface FoundLocation {
  readonly location: StorageLocation
  /** The reservation of this location. Set if the region has moved here. */
  readonly reservation?: Reservation | undefined
  /** The departure from the previous location, by which the region came here. Undefined once that one is erased. */
  readonly arrivedBy?: Departure | undefined
  /** The option `location`, while the region is still at `movedFrom`. */
  readonly target?: StorageLocation | undefined
  /** True if an earlier location may still have sessions. */
  readonly mustErase?: boolean | undefined
}

/** One of the locations that a region has used, with its metadata. */
export interface UsedLocation extends MoveState {
  readonly location: StorageLocation
}

/** How long a start waits for an origin that the region has left, and which may be shut down. */
const ORIGIN_TIMEOUT_MS = 5_000

/**
 * Returns the *history* of a location: its own metadata, followed by that of each split inside it. The region is in the
 * last entry, unless that has a departure.
 * @throws STORE_CORRUPT if the location of a split is missing; STORE_FAILED
 */
export const readHistory = async (settings: RegionSettings, root: StorageLocation): Promise<UsedLocation[]> => {
  const history: UsedLocation[] = [
    { location: root, ...(await withMetadata(settings, root, (metadata) => metadata.readAll())) },
  ]
  for (;;) {
    const { departure } = history.at(-1)!
    if (!departure?.isSplit) return history
    const location = root.split?.(departure.shards)
    const metadata =
      location && (await location.exists()) ? await completeArrival(settings, location, departure) : undefined
    if (metadata === undefined || history.some(({ id }) => id === metadata.id))
      throw new SojournError(
        'STORE_CORRUPT',
        `the region in ${root.placeName} was split into ${departure.shards} shards, whose files or tables are missing. ${UNDO_ADVICE}`,
      )
    history.push({ location: location!, ...metadata })
  }
}

/**
 * Returns the metadata of the location to which a departure leads. It first records the switch there, in case a crash
 * has prevented that. Returns undefined if the departure leads to another location than this one.
 */
const completeArrival = (settings: RegionSettings, location: StorageLocation, departure: Departure) =>
  withMetadata(settings, location, async (metadata): Promise<MoveState | undefined> => {
    const state = await metadata.readAll()
    const { arrivedBy, reservation } = state
    const leadsHere = arrivedBy ? arrivedBy.attempt === departure.attempt : reservation?.id === departure.to
    if (!leadsHere) return undefined
    if (arrivedBy === undefined) await metadata.put(METADATA_KEY.arrivedBy, departure)
    return { ...state, arrivedBy: departure }
  })

/** True if the region has moved here from another location, which is neither erased nor released by an operator. */
export const isOriginUnerased = (history: readonly UsedLocation[]): boolean =>
  history[0]!.arrivedBy !== undefined && !history[0]!.isCleared && !history.some(({ isReleased }) => isReleased)

/**
 * Returns the last location of a history.
 * @param mayEraseOrigin false if only the locations before splits are to be erased
 * @throws STORE_MOVED if the region has left the last location, too
 */
const currentLocationIn = (history: readonly UsedLocation[], mayEraseOrigin: boolean): FoundLocation => {
  const { location, reservation, arrivedBy, isCleared, departure } = history.at(-1)!
  if (departure) throw movedAwayError(departure)
  // The first entry has come from the origin, and each later one from the entry before it, by a split.
  const mustErase = history.some((entry, index) => entry.arrivedBy && !entry.isCleared && (index > 0 || mayEraseOrigin))
  return { location, reservation, arrivedBy: isCleared ? undefined : arrivedBy, mustErase }
}

/**
 * Returns the location to join.
 * @throws STORE_MOVED, INVALID_OPTION, and the errors of the storage
 */
export const locate = async (settings: RegionSettings): Promise<FoundLocation> => {
  const { location, movedFrom } = settings
  if (movedFrom) return locateMoving(settings)
  const history = await readHistory(settings, location)
  if (history[0]!.reservation && !history[0]!.arrivedBy)
    throw new SojournError(
      'STORE_MOVED',
      `a region is being moved to ${location.placeName}, and has not arrived yet. Set movedFrom to its present location. If the move was given up, give that as location. If it had arrived, this location has lost the switch. ${UNDO_ADVICE}`,
    )
  return currentLocationIn(history, isOriginUnerased(history))
}

/** Like {@link locate}, for a process with `movedFrom`. `location-choice.ts` has the cases. */
const locateMoving = async (settings: RegionSettings): Promise<FoundLocation> => {
  const { history: targetHistory, error: targetError } = await readTarget(settings)
  const targetState = targetStateOf(targetHistory)
  if (targetState === 'arrived') await checkOrigin(settings, targetHistory![0]!)
  if (targetState === 'arrived' || targetState === 'departed')
    return currentLocationIn(targetHistory!, /* mayEraseOrigin */ true)

  const origin = await settings.movedFrom!()
  const originHistory = (await origin.exists().catch(rethrowForMovedFrom)) ? await readHistory(settings, origin) : []
  switch (chooseLocation(originStateOf(originHistory), targetState)) {
    case 'join origin':
      await checkDistinct(settings, originHistory[0]!, targetHistory?.[0])
      return { ...currentLocationIn(originHistory, /* mayEraseOrigin */ false), target: settings.location }
    case 'complete switch':
      return completeSwitch(settings, originHistory.at(-1)!.departure!)
    case 'target unreachable':
      throw targetError
    case 'still moving':
      throw new SojournError(
        'STORE_MOVED',
        `the region is still moving, and ${origin.placeName} is not its old place. Start processes on other machines when the move is done`,
      )
    case 'no region':
      return refuseOption(
        'movedFrom',
        `there is no region in ${origin.placeName}. Give the former location, or remove the option to open location as it is`,
      )
  }
}

/** Returns the target's history, or the failure of its storage, which need not stop the start. */
const readTarget = async (settings: RegionSettings): Promise<{ history?: UsedLocation[]; error?: unknown }> => {
  const { location } = settings
  try {
    return { history: (await location.exists()) ? await readHistory(settings, location) : [] }
  } catch (error) {
    if (!isSojournError(error, 'STORE_FAILED')) throw error
    return { error }
  }
}

/**
 * Records the origin's departure in the target, and returns the target.
 * @throws INVALID_OPTION if it leads elsewhere
 */
const completeSwitch = async (settings: RegionSettings, departure: Departure): Promise<FoundLocation> => {
  const { location: target } = settings
  if (!(await target.exists()) || !(await completeArrival(settings, target, departure)))
    refuseOption(
      'movedFrom',
      `the region has left it for ${departure.placeName}, which is not this location, or has lost its data. If you have restored a backup into location, remove movedFrom. ${UNDO_ADVICE}`,
    )
  return currentLocationIn(await readHistory(settings, target), /* mayEraseOrigin */ true)
}

/** @throws INVALID_OPTION if `movedFrom` and `location` are two spellings of one location */
const checkDistinct = async (settings: RegionSettings, origin: UsedLocation, target: UsedLocation | undefined) => {
  if (target && target.id === origin.id && (await isSameLocation(settings, origin.location, target.location)))
    refuseOption('movedFrom', 'is the same place as location. Remove it')
}

/**
 * True if two addresses lead to one location. Comparing their metadata would not tell, because a clone of a location
 * has the same entries. So this writes a new one through one address, and looks for it through the other.
 */
const isSameLocation = (settings: RegionSettings, first: StorageLocation, second: StorageLocation): Promise<boolean> =>
  withStorage(settings, first, async ({ notes: entries }) => {
    const name = `probe-${randomId(settings.random)}`
    await entries?.write(name, name)
    const lookup = withMetadata(settings, second, (metadata) => metadata.has(name))
    return lookup.finally(() => entries?.write(name, undefined))
  })

/**
 * Checks that the region in the target has really come from the origin. An operator may have *rehearsed* the move with
 * a clone of the origin. The target then has all the right metadata, but the present sessions are still in the origin.
 *
 * The origin may be shut down after a move. So it need not answer, provided that the target was filled from its
 * address.
 * @throws INVALID_OPTION, STORE_FAILED
 */
const checkOrigin = async (settings: RegionSettings, { arrivedBy, reservation }: UsedLocation): Promise<void> => {
  // The old location's driver may have been uninstalled.
  const origin = await settings.movedFrom!().catch(() => undefined)
  if (origin === undefined) return
  const hasOriginDiverged = async () => {
    if (!(await origin.exists())) return false
    const { location } = (await readHistory(settings, origin)).at(-1)!
    const hasLeft = await withMetadata(settings, location, (metadata) => metadata.hasDecided(arrivedBy!))
    return !hasLeft && !(await isSameLocation(settings, origin, settings.location))
  }
  const timeout = pause(settings.clock, ORIGIN_TIMEOUT_MS)
  const originAnswer = hasOriginDiverged().catch((error: unknown) =>
    isSojournError(error, 'STORE_FAILED') ? undefined : false,
  )
  // Undefined if the origin does not answer.
  const hasDiverged = await Promise.race([originAnswer, timeout.over]).finally(timeout.end)
  if (hasDiverged === undefined && reservation?.source !== undefined && reservation.source !== origin.identity())
    throw new SojournError(
      'STORE_FAILED',
      `movedFrom: ${origin.placeName} does not answer, and location was filled from another address, as after a rehearsal. If location has the present sessions, remove movedFrom`,
    )
  if (hasDiverged)
    refuseOption(
      'movedFrom',
      `the region in ${origin.placeName} has not moved to this location, which holds a clone of it, as after a rehearsal. To move it, give an empty location. If location has the present sessions, remove movedFrom`,
    )
}
