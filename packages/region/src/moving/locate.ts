/**
 * Finds the location in which a region is stored now. Each move or split leaves notes (`move-notes.ts`) that point to
 * the next location. A starting process follows them, and refuses a location that holds an outdated copy.
 */
import { isSojournError, pause, refuseOption, type SharedStorage, SojournError, Task } from '@sojourn/core/internal'
import type { RegionSettings } from '../options.js'
import { withFingerprints } from '../shards/fingerprints.js'
import { RENEWALS } from '../shards/shards.js'
import { aboutMovedFrom, type StorageLocation } from '../storage-location.js'
import {
  type Arrival,
  type Departure,
  hasLeftBy,
  hasNote,
  type MoveNotes,
  movedAway,
  noteArrived,
  randomId,
  readMoveNotes,
  UNDO,
} from './move-notes.js'

/** The location in which a process joins the region. */
export interface FoundLocation {
  readonly place: StorageLocation
  /** Set if the region has moved here. */
  readonly arrival?: Arrival | undefined
  /** The decision of that move. Undefined once the old location is erased. */
  readonly arrived?: Departure | undefined
  /** The option `location`, while the region is still at `movedFrom`. */
  readonly target?: StorageLocation | undefined
  /** True if an earlier location may still have sessions. */
  readonly mustErase?: boolean | undefined
}

/** One of the locations that a region has used, with its notes. */
export interface Stop extends MoveNotes {
  readonly place: StorageLocation
}

/** The address of a member that accepts no connections. */
const NO_ADDRESS = 'ws://127.0.0.1:0'
/** How long a starting process waits for the old location, after the region has left it. */
const ORIGIN_MS = 5_000

/** Renews a storage's leases until the returned task is closed. A lost lease makes the next write fail. */
export const keepLeases = (storage: SharedStorage, { clock }: Pick<RegionSettings, 'clock'>): Task => {
  const task = new Task(clock)
  const renew = () => task.isBusy || void task.track(storage.renew().catch(() => {}))
  if (storage.leaseMs !== undefined) task.every(storage.leaseMs / RENEWALS, renew)
  return task
}

/**
 * Connects to a location without running its shards. Its processes see a command, and a sign that the region moves.
 * @param shards the number of shards, if the location is created
 */
export const withStorage = async <T>(
  settings: RegionSettings,
  place: StorageLocation,
  use: (storage: SharedStorage) => Promise<T>,
  shards?: number,
): Promise<T> => {
  const { random, maxFormat } = settings
  const visitor = { id: randomId(random), address: NO_ADDRESS }
  const member = withFingerprints(visitor, { role: 'command' }, maxFormat, { shards: 0, isLeaving: true })
  const { location, engine, currentLocation } = place
  const storage = await engine.connect(String(location), { ...settings, member, shards, currentLocation })
  const renewing = keepLeases(storage, settings)
  try {
    return await use(storage)
  } finally {
    await renewing.close()
    await storage.close()
  }
}

/** Returns a location, followed by those of its splits. @throws STORE_CORRUPT if one is missing; STORE_FAILED */
export const stopsIn = async (settings: RegionSettings, root: StorageLocation): Promise<Stop[]> => {
  const stops: Stop[] = [{ place: root, ...(await withStorage(settings, root, readMoveNotes)) }]
  for (let { departure } = stops[0]!; departure?.isSplit; { departure } = stops.at(-1)!) {
    const place = root.split?.(departure.shards)
    const notes = place && (await place.exists()) ? await arrive(settings, place, departure) : undefined
    if (notes === undefined || stops.some(({ id }) => id === notes.id))
      throw new SojournError(
        'STORE_CORRUPT',
        `the region in ${root.placeName} was split into ${departure.shards} shards, whose files or tables are missing. ${UNDO}`,
      )
    stops.push({ place: place!, ...notes })
  }
  return stops
}

/** Records a decided move in the new location, if a crash has prevented that. Undefined for another location. */
const arrive = (settings: RegionSettings, place: StorageLocation, departure: Departure) =>
  withStorage(settings, place, async (storage): Promise<MoveNotes | undefined> => {
    const notes = await readMoveNotes(storage)
    if (notes.arrived ? notes.arrived.attempt !== departure.attempt : notes.arrival?.id !== departure.to)
      return undefined
    if (notes.arrived === undefined) await noteArrived(storage, departure)
    return { ...notes, arrived: departure }
  })

export const isOriginUnerased = (stops: readonly Stop[]): boolean =>
  stops[0]!.arrived !== undefined && !stops[0]!.isCleared && !stops.some(({ isReleased }) => isReleased)

/** @throws STORE_MOVED if the region has left the location */
const currentOf = (stops: readonly Stop[], includesOrigin: boolean): FoundLocation => {
  const { place, arrival, arrived, isCleared, departure } = stops.at(-1)!
  if (departure) throw movedAway(departure)
  const mustErase = stops.some((stop, at) => stop.arrived && !stop.isCleared && (at > 0 || includesOrigin))
  return { place, arrival, arrived: isCleared ? undefined : arrived, mustErase }
}

/** Returns the location to join. @throws STORE_MOVED, INVALID_OPTION, and the errors of the storage */
export const locate = async (settings: RegionSettings): Promise<FoundLocation> => {
  const { place, movedFrom } = settings
  if (movedFrom) return locateMoving(settings, movedFrom)
  const stops = await stopsIn(settings, place)
  if (stops[0]!.arrival && !stops[0]!.arrived)
    throw new SojournError(
      'STORE_MOVED',
      `a region is being moved to ${place.placeName}, and has not arrived yet. Set movedFrom to its present location. If the move was given up, give that as location. If it had arrived, this location has lost the switch. ${UNDO}`,
    )
  return currentOf(stops, isOriginUnerased(stops))
}

const locateMoving = async (
  settings: RegionSettings,
  movedFrom: () => Promise<StorageLocation>,
): Promise<FoundLocation> => {
  const { place: target } = settings
  let atTarget: Stop[] | undefined
  let targetError: unknown
  try {
    if (await target.exists()) atTarget = await stopsIn(settings, target)
  } catch (error) {
    if (!isSojournError(error, 'STORE_FAILED')) throw error
    targetError = error
  }
  if (atTarget?.at(-1)?.departure) return currentOf(atTarget, true)
  if (atTarget?.[0]?.arrived) {
    await checkOrigin(settings, atTarget[0])
    return currentOf(atTarget, true)
  }
  const origin = await movedFrom()
  if (!(await origin.exists().catch(aboutMovedFrom))) {
    if (targetError) throw targetError
    const moving = `the region is still moving, and ${origin.placeName} is not its old place. Start processes on other machines when the move is done`
    if (atTarget?.[0]?.arrival) throw new SojournError('STORE_MOVED', moving)
    const advice = 'Give the former location, or remove the option to open location as it is'
    refuseOption('movedFrom', `there is no region in ${origin.placeName}. ${advice}`)
  }
  const stops = await stopsIn(settings, origin)
  const { departure, isLeaving } = stops.at(-1)!
  // Once a move has begun, the region keeps serving in the old location while the new one is unreachable.
  if (targetError && (departure || !isLeaving)) throw targetError
  if (
    departure === undefined &&
    atTarget &&
    atTarget[0]!.id === stops[0]!.id &&
    (await isSame(settings, origin, target))
  )
    refuseOption('movedFrom', 'is the same place as location. Remove it')
  if (departure === undefined) return { ...currentOf(stops, false), target }
  if (!(await target.exists()) || !(await arrive(settings, target, departure)))
    refuseOption(
      'movedFrom',
      `the region has left it for ${departure.placeName}, which is not this location, or has lost its data. If you have restored a backup into location, remove movedFrom. ${UNDO}`,
    )
  return currentOf(await stopsIn(settings, target), true)
}

/** True if two names lead to one location. A copy has the same notes, so this writes a new one and looks for it. */
const isSame = (settings: RegionSettings, one: StorageLocation, other: StorageLocation): Promise<boolean> =>
  withStorage(settings, one, async ({ notes }) => {
    const name = `probe-${randomId(settings.random)}`
    await notes?.write(name, name)
    const found = withStorage(settings, other, (storage) => hasNote(storage, name))
    return found.finally(() => notes?.write(name, undefined))
  })

/**
 * Refuses the location while `movedFrom` holds a region that has not left for it. An old location may be shut down
 * after a move, so it need not answer, but only if the location was filled from that very address.
 * @throws INVALID_OPTION, STORE_FAILED
 */
const checkOrigin = async (settings: RegionSettings, { arrived, arrival }: Stop): Promise<void> => {
  // The old location's driver may have been uninstalled.
  const origin = await settings.movedFrom!().catch(() => undefined)
  if (origin === undefined) return
  const hasRival = async () => {
    if (!(await origin.exists())) return false
    const { place } = (await stopsIn(settings, origin)).at(-1)!
    const hasLeft = await withStorage(settings, place, (storage) => hasLeftBy(storage, arrived!))
    return !hasLeft && !(await isSame(settings, origin, settings.place))
  }
  const timeout = pause(settings.clock, ORIGIN_MS)
  const asking = hasRival().catch((error: unknown) => (isSojournError(error, 'STORE_FAILED') ? undefined : false))
  const answer = await Promise.race([asking, timeout.over]).finally(timeout.end)
  if (answer === undefined && arrival?.source !== undefined && arrival.source !== origin.identity())
    throw new SojournError(
      'STORE_FAILED',
      `movedFrom: ${origin.placeName} does not answer, and location was filled from another address, as after a rehearsal. If location has the present sessions, remove movedFrom`,
    )
  if (answer)
    refuseOption(
      'movedFrom',
      `the region in ${origin.placeName} has not moved to this location, which holds another copy, as after a rehearsal. To move it, give an empty location. If location has the present sessions, remove movedFrom`,
    )
}
