/** Deletes the sessions in places that a region has left, and in copies that it has given up. */
import { type OpenedStorage, refuseOption, type SharedStorage, SojournError } from '@sojourn/core/internal'
import { proveOwnership } from '@sojourn/replica'
import { wipe } from '@sojourn/store'
import type { Membership } from '../membership.js'
import type { RegionSettings } from '../options.js'
import type { OwnShard } from '../shards/own-shard.js'
import type { StorageLocation } from '../storage-location.js'
import { closeAll, successorsOf } from './copies.js'
import { type Stop, stopsIn, withStorage } from './locate.js'
import {
  type Departure,
  decideFate,
  hasLeftBy,
  hasNote,
  NOTE,
  noteDeparture,
  putIfAbsent,
  readMoveNotes,
} from './move-notes.js'

/** Throws if the work is no longer wanted. */
type Check = () => void

const erase = async (storage: OpenedStorage, check: Check): Promise<void> => {
  await wipe(storage, check)
  await storage.rows.compact?.()
  // A storage that closes ends its compaction early.
  check()
}

/** Returns false if another process has a shard: one that erases it, or that has not closed it yet. */
const eraseShards = async (storage: SharedStorage, check: Check): Promise<boolean> => {
  let isDone = true
  for (let shard = 0; shard < storage.shards; shard++) {
    const note = `erased-${shard}`
    if (await hasNote(storage, note)) continue
    const opening = await storage.open(shard)
    if (opening === undefined) isDone = false
    else
      await erase(opening, check)
        .then(() => putIfAbsent(storage, note))
        .finally(() => opening.close())
  }
  return isDone
}

/** The places from which the region came to a stop. None if this process cannot see them. */
const formersOf = async (settings: RegionSettings, stops: readonly Stop[], at: number): Promise<readonly Stop[]> => {
  if (at > 0) return [stops[at - 1]!]
  const origin = await settings.movedFrom?.()
  return origin && (await origin.exists()) ? stopsIn(settings, origin) : []
}

/** @throws STORE_FOREIGN unless the region has left this storage for good, and not a copy of it */
const giveUp = async (storage: SharedStorage, departure: Departure): Promise<void> => {
  if (!(await hasLeftBy(storage, departure)) || !(await decideFate(storage, departure, 'erased')))
    throw new SojournError('STORE_FOREIGN', 'it holds a region that has not left by this move')
  await noteDeparture(storage, departure)
}

/**
 * Erases the earlier places of the region in a location.
 * @returns false if it must be tried again
 * @throws the errors of the storage
 */
export const eraseFormers = async (settings: RegionSettings, root: StorageLocation, check: Check): Promise<boolean> => {
  const stops = await stopsIn(settings, root)
  for (const [at, { place, arrived, isCleared }] of stops.entries()) {
    const formers = arrived && !isCleared ? await formersOf(settings, stops, at) : []
    if (formers.length === 0) continue
    await withStorage(settings, formers.at(-1)!.place, (storage) => giveUp(storage, arrived!))
    for (const former of formers) {
      const isErased = await withStorage(settings, former.place, (storage, keepLeases) => {
        keepLeases()
        return eraseShards(storage, check)
      })
      if (!isErased) return false
    }
    await withStorage(settings, place, (storage) => putIfAbsent(storage, NOTE.cleared))
  }
  const isOriginLeftOver = stops[0]!.arrived && !stops[0]!.isCleared && !stops.some(({ isReleased }) => isReleased)
  if (isOriginLeftOver && root === settings.place && !settings.movedFrom)
    refuseOption(
      'movedFrom',
      'was removed before the move was done. Set it again, or delete the old location and run `sojourn move release`',
    )
  return true
}

/**
 * Erases the copies of a shard for splits that were given up, and notes the one that begins. Only the owner of the
 * shard writes that note.
 * @param wanted the number of shards of the split that begins, if one does
 * @throws the errors of the storage
 */
export const replaceSplitCopies = async (
  settings: RegionSettings,
  { shards, where }: Membership,
  own: OwnShard,
  wanted: number | undefined,
  check: Check,
): Promise<void> => {
  const note = `copy-${own.number}`
  const { notes } = shards.storage
  const noted = Number((await notes?.read(note)) ?? 0)
  if (noted === (wanted ?? 0)) return
  const place = noted > shards.count ? where.place.split?.(noted) : undefined
  const discard = async (storage: SharedStorage, keepLeases: () => void): Promise<boolean> => {
    const openings = new Map<number, OpenedStorage>()
    keepLeases()
    try {
      for (const number of successorsOf(own.number, shards.count, noted)) {
        const opening = await storage.open(number)
        if (opening === undefined) return false
        openings.set(number, opening)
      }
      await proveOwnership(own.replica.runtime)
      if ((await readMoveNotes(storage)).arrived) return false
      for (const opening of openings.values()) await erase(opening, check)
      return true
    } finally {
      await closeAll(openings)
    }
  }
  if (place && (await place.exists()) && !(await withStorage(settings, place, discard)))
    throw new SojournError('STORE_LOCKED', `another process still has the copy for ${noted} shards`)
  await notes?.write(note, wanted?.toString())
}
