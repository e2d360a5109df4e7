/** Implements `sojourn move release`, which erases a move's old location early, and `undo`, which returns to it. */
import { isSojournError, refuseOption } from '@sojourn/core/internal'
import { regionAt } from '../attach.js'
import type { RegionOptions } from '../options.generated.js'
import { type RegionSettings, resolveRegion } from '../options.js'
import type { StorageLocation } from '../storage-location.js'
import { type UsedLocation, withNotes, withStorage } from './locate.js'
import { movedAwayError, NOTE, releaseOldLocation } from './move-notes.js'

/** No process is contacted, so any secret will do. */
const PLACEHOLDER_SECRET = 'x'.repeat(32)

type Location = RegionOptions['location']

/** Returns a location and those of its splits. Unlike `readHistory`, it stops at a lost one instead of failing. */
const readReachableHistory = async (settings: RegionSettings, root?: StorageLocation): Promise<UsedLocation[]> => {
  const history: UsedLocation[] = []
  for (let location = root; location && (await location.exists()); ) {
    const state = await withNotes(settings, location, (notes) => notes.readAll())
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
  if (choice === 'release') {
    if (!last?.arrived || last.departure) return refuseOption('location', 'no move has arrived there yet')
    return withStorage(settings, last.location, releaseOldLocation)
  }
  // Only the last step can be undone, and the operator must have named that one.
  const split = history.findLast((entry) => entry.departure)
  if (split && movedFrom) refuseOption('movedFrom', 'the region has been split since. To undo the split, leave it out')
  const step = split ?? (await readReachableHistory(settings, await settings.movedFrom?.())).at(-1)
  if (!step) return refuseOption('movedFrom', 'no split is left to undo: give the location that the region has left')
  const { location: oldLocation, departure } = step
  if (!departure) return refuseOption('movedFrom', 'the region is there, so there is nothing to undo')
  if (!departure.isSplit && departure.placeName !== settings.location.placeName) throw movedAwayError(departure)
  const roster = last && !last.departure && (await withStorage(settings, last.location, (storage) => storage.renew()))
  // This command is itself one of the members.
  if (roster && roster.members.length > 1)
    refuseOption(
      'location',
      'the region is running. Stop its processes first. One that was killed counts for two leases',
    )
  if (!(await withNotes(settings, oldLocation, (notes) => notes.undo(departure))))
    refuseOption('location', 'the place before the last move or split is released, and its sessions are erased')
  // The abandoned location would miss later logouts, so it must never be served again.
  if (departure.isSplit || history[0]?.arrival?.id !== departure.to) return
  const wayBack = { ...departure, to: history[0].arrival.from, placeName: oldLocation.placeName, keptUntil: undefined }
  await withNotes(settings, settings.location, (notes) => notes.put(NOTE.departure, wayBack))
}
