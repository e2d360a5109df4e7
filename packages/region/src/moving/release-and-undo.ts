/**
 * Implements two commands for the time after a move, while the old location is still kept (`old-location.ts`):
 * - `sojourn move release` lets the processes erase it early.
 * - `sojourn move undo` returns the region to it.
 *
 * Both work on the metadata in the storage alone, because the region may be unable to start.
 */
import { isSojournError, refuseOption } from '@sojourn/core/internal'
import { regionAt } from '../attach.js'
import type { RegionOptions } from '../options.generated.js'
import { type RegionSettings, resolveRegion } from '../options.js'
import type { StorageLocation } from '../storage-location.js'
import type { UsedLocation } from './locate.js'
import { METADATA_KEY, movedAwayError, releaseOldLocation } from './move-metadata.js'
import { withMetadata, withStorage } from './storage-visits.js'

/** Satisfies the check of the options. No process is contacted, so the secret is never used. */
const PLACEHOLDER_SECRET = 'x'.repeat(32)

type Location = RegionOptions['location']

/** Returns a location and those of its splits. Unlike `readHistory`, it stops at a lost one instead of failing. */
const readReachableHistory = async (settings: RegionSettings, root?: StorageLocation): Promise<UsedLocation[]> => {
  const history: UsedLocation[] = []
  for (let location = root; location && (await location.exists());) {
    const state = await withMetadata(settings, location, (metadata) => metadata.readAll())
    history.push({ location, ...state })
    location = state.departure?.isSplit ? root!.split?.(state.departure.shards) : undefined
  }
  return history
}

/**
 * @internal Records the operator's choice in the storage. The region's processes then carry it out.
 * @example await settleMove('postgres://db/shop', 'undo', './data/eu')
 * @param movedFrom needed to undo a move to another location
 * @throws INVALID_OPTION if no old location is kept, or the region runs; STORE_MOVED, STORE_FAILED
 */
export const settleMove = async (
  location: Location,
  choice: 'release' | 'undo',
  movedFrom?: Location,
): Promise<void> => {
  const region =
    (await regionAt(movedFrom ?? location)) ?? refuseOption(movedFrom ? 'movedFrom' : 'location', 'holds no region')
  const settings = await resolveRegion({ region, location, movedFrom, secret: PLACEHOLDER_SECRET })
  const history = await readReachableHistory(settings, settings.location).catch((error: unknown) => {
    // The new database may be gone for good.
    if (movedFrom && isSojournError(error, 'STORE_FAILED')) return []
    throw error
  })
  const last = history.at(-1)
  if (last?.departure && !last.departure.isSplit) throw movedAwayError(last.departure)
  return choice === 'release' ? release(settings, last) : undo(settings, history)
}

/** Allows the erasure of the location from which the region came to `last`. */
const release = async (settings: RegionSettings, last: UsedLocation | undefined): Promise<void> => {
  if (!last?.arrivedBy || last.departure) return refuseOption('location', 'no move has arrived there yet')
  await withStorage(settings, last.location, releaseOldLocation)
}

/**
 * Returns the region to where it was before its last move or split.
 * @param history that of the option `location`
 */
const undo = async (settings: RegionSettings, history: readonly UsedLocation[]): Promise<void> => {
  const { oldLocation, departure } = await findLastStep(settings, history)
  await checkStopped(settings, history.at(-1))
  if (!(await withMetadata(settings, oldLocation, (metadata) => metadata.undo(departure))))
    refuseOption('location', 'the place before the last move or split is released, and its sessions are erased')
  const reservation = history[0]?.reservation
  if (departure.isSplit || reservation?.id !== departure.to) return
  // The abandoned location would miss later logouts, so it gets a departure, which keeps it from being served again.
  const wayBack = { ...departure, to: reservation.from, placeName: oldLocation.placeName, keptUntil: undefined }
  await withMetadata(settings, settings.location, (metadata) => metadata.put(METADATA_KEY.departure, wayBack))
}

/**
 * Returns the region's last move or split, which is the only one that can be undone. The operator must have meant that
 * one: a move with `movedFrom`, and a split without.
 * @throws INVALID_OPTION, STORE_MOVED
 */
const findLastStep = async (settings: RegionSettings, history: readonly UsedLocation[]) => {
  const split = history.findLast((entry) => entry.departure)
  if (split && settings.movedFrom)
    refuseOption('movedFrom', 'the region has been split since. To undo the split, leave it out')
  const step = split ?? (await readReachableHistory(settings, await settings.movedFrom?.())).at(-1)
  if (!step) return refuseOption('movedFrom', 'no split is left to undo: give the location that the region has left')
  const { location: oldLocation, departure } = step
  if (!departure) return refuseOption('movedFrom', 'the region is there, so there is nothing to undo')
  if (!departure.isSplit && departure.placeName !== settings.location.placeName) throw movedAwayError(departure)
  return { oldLocation, departure }
}

/** @throws INVALID_OPTION if processes still run in the location that the region has moved to */
const checkStopped = async (settings: RegionSettings, last: UsedLocation | undefined): Promise<void> => {
  if (last === undefined || last.departure) return
  const { members } = await withStorage(settings, last.location, (storage) => storage.renew())
  // This command is itself one of the members.
  if (members.length > 1)
    refuseOption(
      'location',
      'the region is running. Stop its processes first. One that was killed counts for two leases',
    )
}
