/**
 * Finds the location in which a region is stored now. Each move or split leaves *notes*, small records in the storage
 * (`move-notes.ts`): a *departure* in the old location, and an *arrival* in the new one. A starting process follows
 * them, and refuses a location that holds an outdated copy. The *origin* is the location that `movedFrom` names.
 */
import {
  type Clock,
  isSojournError,
  pause,
  refuseOption,
  type SharedStorage,
  SojournError,
  Task,
} from '@sojourn/core/internal'
import type { RegionSettings } from '../options.js'
import { withFingerprints } from '../shards/fingerprints.js'
import { RENEWALS_PER_LEASE } from '../shards/shards.js'
import { rethrowForMovedFrom, type StorageLocation } from '../storage-location.js'
import {
  type Arrival,
  type Departure,
  MoveNotes,
  type MoveState,
  movedAwayError,
  NOTE,
  randomId,
  UNDO_ADVICE,
} from './move-notes.js'

/** The location in which a process joins the region. */
export interface FoundLocation {
  readonly location: StorageLocation
  /** The reservation of this location. Set if the region has moved here. */
  readonly arrival?: Arrival | undefined
  /** The stored decision to move here. Undefined once the old location is erased. */
  readonly arrived?: Departure | undefined
  /** The option `location`, while the region is still at `movedFrom`. */
  readonly target?: StorageLocation | undefined
  /** True if an earlier location may still have sessions. */
  readonly mustErase?: boolean | undefined
}

/** One of the locations that a region has used, with its notes. */
export interface UsedLocation extends MoveState {
  readonly location: StorageLocation
}

/** The address of a member that accepts no connections. */
const NO_ADDRESS = 'ws://127.0.0.1:0'
const ORIGIN_TIMEOUT_MS = 5_000

/** Renews a storage's leases until the returned task is closed. A lost lease makes the next write fail. */
export const keepLeases = (storage: SharedStorage, clock: Clock): Task => {
  const task = new Task(clock)
  const renew = () => task.isBusy || void task.track(storage.renew().catch(() => {}))
  if (storage.leaseMs !== undefined) task.every(storage.leaseMs / RENEWALS_PER_LEASE, renew)
  return task
}

/** Keeps a storage's leases while `use` runs, and closes it afterwards. */
export const useAndClose = async <T>(storage: SharedStorage, clock: Clock, use: () => Promise<T>) => {
  const renewal = keepLeases(storage, clock)
  try {
    return await use()
  } finally {
    await renewal.close()
    await storage.close()
  }
}

/**
 * Connects to a location while `use` runs, without running its shards. Others see a command that wants to move.
 * @param shards the number of shards, if the location is created
 */
export const withStorage = async <T>(
  settings: RegionSettings,
  storageLocation: StorageLocation,
  use: (storage: SharedStorage) => Promise<T>,
  shards?: number,
): Promise<T> => {
  const { random, maxFormat } = settings
  const temporaryMember = { id: randomId(random), address: NO_ADDRESS }
  const member = withFingerprints(temporaryMember, { role: 'command' }, maxFormat, { shards: 0, isLeaving: true })
  const { pathOrUrl, engine, currentLocation } = storageLocation
  const storage = await engine.connect(String(pathOrUrl), { ...settings, member, shards, currentLocation })
  return useAndClose(storage, settings.clock, () => use(storage))
}

/** Like {@link withStorage}, for work on the notes alone. */
export const withNotes = <T>(
  settings: RegionSettings,
  location: StorageLocation,
  use: (notes: MoveNotes) => Promise<T>,
) => withStorage(settings, location, (storage) => use(new MoveNotes(storage)))

/** Returns a location, followed by those of its splits. @throws STORE_CORRUPT if one is missing; STORE_FAILED */
export const readHistory = async (settings: RegionSettings, root: StorageLocation): Promise<UsedLocation[]> => {
  const history: UsedLocation[] = [{ location: root, ...(await withNotes(settings, root, (notes) => notes.readAll())) }]
  for (let { departure } = history[0]!; departure?.isSplit; { departure } = history.at(-1)!) {
    const location = root.split?.(departure.shards)
    const notes =
      location && (await location.exists()) ? await completeArrival(settings, location, departure) : undefined
    if (notes === undefined || history.some(({ id }) => id === notes.id))
      throw new SojournError(
        'STORE_CORRUPT',
        `the region in ${root.placeName} was split into ${departure.shards} shards, whose files or tables are missing. ${UNDO_ADVICE}`,
      )
    history.push({ location: location!, ...notes })
  }
  return history
}

/** Records a decided move in the new location, if a crash prevented that. Undefined if the move went elsewhere. */
const completeArrival = (settings: RegionSettings, location: StorageLocation, departure: Departure) =>
  withNotes(settings, location, async (notes): Promise<MoveState | undefined> => {
    const state = await notes.readAll()
    const { arrived, arrival } = state
    if (arrived ? arrived.attempt !== departure.attempt : arrival?.id !== departure.to) return undefined
    if (arrived === undefined) await notes.put(NOTE.arrived, departure)
    return { ...state, arrived: departure }
  })

/** True if the region has moved here from another location, which is neither erased nor released by an operator. */
export const isOriginUnerased = (history: readonly UsedLocation[]): boolean =>
  history[0]!.arrived !== undefined && !history[0]!.isCleared && !history.some(({ isReleased }) => isReleased)

/** Returns the last location of a history. @throws STORE_MOVED if the region has left that one, too */
const currentLocationIn = (history: readonly UsedLocation[], mayEraseOrigin: boolean): FoundLocation => {
  const { location, arrival, arrived, isCleared, departure } = history.at(-1)!
  if (departure) throw movedAwayError(departure)
  const mustErase = history.some((entry, index) => entry.arrived && !entry.isCleared && (index > 0 || mayEraseOrigin))
  return { location, arrival, arrived: isCleared ? undefined : arrived, mustErase }
}

/** Returns the location to join. @throws STORE_MOVED, INVALID_OPTION, and the errors of the storage */
export const locate = async (settings: RegionSettings): Promise<FoundLocation> => {
  const { location, movedFrom } = settings
  if (movedFrom) return locateMoving(settings)
  const history = await readHistory(settings, location)
  if (history[0]!.arrival && !history[0]!.arrived)
    throw new SojournError(
      'STORE_MOVED',
      `a region is being moved to ${location.placeName}, and has not arrived yet. Set movedFrom to its present location. If the move was given up, give that as location. If it had arrived, this location has lost the switch. ${UNDO_ADVICE}`,
    )
  return currentLocationIn(history, isOriginUnerased(history))
}

/** Like `locate`, with `movedFrom`: returns the target if the region has arrived there, and otherwise the origin. */
const locateMoving = async (settings: RegionSettings): Promise<FoundLocation> => {
  const { location: target } = settings
  let targetHistory: UsedLocation[] | undefined
  let targetError: unknown
  try {
    if (await target.exists()) targetHistory = await readHistory(settings, target)
  } catch (error) {
    if (!isSojournError(error, 'STORE_FAILED')) throw error
    targetError = error
  }
  if (targetHistory?.at(-1)?.departure) return currentLocationIn(targetHistory, true)
  if (targetHistory?.[0]?.arrived) {
    await checkOrigin(settings, targetHistory[0])
    return currentLocationIn(targetHistory, true)
  }
  const origin = await settings.movedFrom!()
  if (!(await origin.exists().catch(rethrowForMovedFrom))) {
    if (targetError) throw targetError
    const stillMoving = `the region is still moving, and ${origin.placeName} is not its old place. Start processes on other machines when the move is done`
    if (targetHistory?.[0]?.arrival) throw new SojournError('STORE_MOVED', stillMoving)
    const advice = 'Give the former location, or remove the option to open location as it is'
    refuseOption('movedFrom', `there is no region in ${origin.placeName}. ${advice}`)
  }
  const history = await readHistory(settings, origin)
  const { departure, isLeaving } = history.at(-1)!
  // Once a move has begun, the region keeps serving in the old location while the new one is unreachable.
  if (targetError && (departure || !isLeaving)) throw targetError
  if (
    departure === undefined &&
    targetHistory &&
    targetHistory[0]!.id === history[0]!.id &&
    (await isSameLocation(settings, origin, target))
  )
    refuseOption('movedFrom', 'is the same place as location. Remove it')
  if (departure === undefined) return { ...currentLocationIn(history, false), target }
  // The origin has decided to move, but the target did not record that, as after a crash during the switch.
  if (!(await target.exists()) || !(await completeArrival(settings, target, departure)))
    refuseOption(
      'movedFrom',
      `the region has left it for ${departure.placeName}, which is not this location, or has lost its data. If you have restored a backup into location, remove movedFrom. ${UNDO_ADVICE}`,
    )
  return currentLocationIn(await readHistory(settings, target), true)
}

/** True if two names lead to one location. A copy has the same notes, so this writes a new one and looks for it. */
const isSameLocation = (settings: RegionSettings, first: StorageLocation, second: StorageLocation): Promise<boolean> =>
  withStorage(settings, first, async ({ notes }) => {
    const name = `probe-${randomId(settings.random)}`
    await notes?.write(name, name)
    const lookup = withNotes(settings, second, (notes) => notes.has(name))
    return lookup.finally(() => notes?.write(name, undefined))
  })

/**
 * Refuses the location if `movedFrom` holds a region that never moved to it, as after a rehearsal with a copy. The
 * origin may be shut down after a move, so it need not answer, provided that the location was filled from its address.
 * @throws INVALID_OPTION, STORE_FAILED
 */
const checkOrigin = async (settings: RegionSettings, { arrived, arrival }: UsedLocation): Promise<void> => {
  // The old location's driver may have been uninstalled.
  const origin = await settings.movedFrom!().catch(() => undefined)
  if (origin === undefined) return
  const originHasOtherCopy = async () => {
    if (!(await origin.exists())) return false
    const { location } = (await readHistory(settings, origin)).at(-1)!
    const hasLeft = await withNotes(settings, location, (notes) => notes.hasDecided(arrived!))
    return !hasLeft && !(await isSameLocation(settings, origin, settings.location))
  }
  const timeout = pause(settings.clock, ORIGIN_TIMEOUT_MS)
  const originAnswer = originHasOtherCopy().catch((error: unknown) =>
    isSojournError(error, 'STORE_FAILED') ? undefined : false,
  )
  const hasOtherCopy = await Promise.race([originAnswer, timeout.over]).finally(timeout.end)
  if (hasOtherCopy === undefined && arrival?.source !== undefined && arrival.source !== origin.identity())
    throw new SojournError(
      'STORE_FAILED',
      `movedFrom: ${origin.placeName} does not answer, and location was filled from another address, as after a rehearsal. If location has the present sessions, remove movedFrom`,
    )
  if (hasOtherCopy)
    refuseOption(
      'movedFrom',
      `the region in ${origin.placeName} has not moved to this location, which holds another copy, as after a rehearsal. To move it, give an empty location. If location has the present sessions, remove movedFrom`,
    )
}
