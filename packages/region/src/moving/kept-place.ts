/** An operator's two choices while the old place of a move is kept: to release it early, or to return to it. */
import { refuseOption } from '@sojourn/core/internal'
import type { RegionOptions } from '../options.generated.js'
import { resolveRegion } from '../options.js'
import { regionAt } from '../visit.js'
import { type Stop, visit } from './locate.js'
import { movedAway, readMoveNotes, releaseOldPlace, undoMove } from './move-notes.js'

/** No process is contacted, so any secret will do. */
const SECRET = 'x'.repeat(32)

/**
 * @internal Writes the notes of either choice. The processes of the region do the rest.
 * @example await settleMove('postgres://db/shop', 'release')
 * @param location the new one for a release, and the old one otherwise
 * @throws INVALID_OPTION if no old place is kept; STORE_MOVED, STORE_FAILED
 */
export const settleMove = async (location: RegionOptions['location'], choice: 'release' | 'undo'): Promise<void> => {
  const region = (await regionAt(location)) ?? refuseOption('location', 'holds no region')
  const settings = await resolveRegion({ region, location, secret: SECRET })
  // Unlike `stopsIn`, this accepts a split whose place is lost.
  const stops: Stop[] = []
  for (let place = settings.place as Stop['place'] | undefined; place && (await place.exists()); ) {
    const notes = await visit(settings, place, readMoveNotes)
    stops.push({ place, ...notes })
    place = notes.departure?.isSplit ? settings.place.split?.(notes.departure.shards) : undefined
  }
  const { place, departure, arrived, isCleared } = stops.at(-1)!
  if (choice === 'release') {
    if (departure) throw movedAway(departure)
    if (!arrived) refuseOption('location', 'no move has arrived there yet')
    return isCleared ? undefined : visit(settings, place, releaseOldPlace)
  }
  const left = stops.findLast((stop) => stop.departure) ?? refuseOption('location', 'the region has not left it')
  if (!departure && (await visit(settings, place, (storage) => storage.renew())).members.length > 1)
    refuseOption('location', 'the region is running. Stop its processes first')
  if (!(await visit(settings, left.place, (storage) => undoMove(storage, left.departure!))))
    refuseOption('location', 'the old place has been released, and its sessions are erased. Restore a backup instead')
}
