/** Reserves and joins the *target*, the location to which a region moves, and renews its leases until the switch. */
import { refuseOption, type SharedStorage, SojournError, sleep, type Task } from '@sojourn/core/internal'
import { Successor } from '@sojourn/store'
import type { Membership, RegionContext } from '../membership.js'
import type { RegionSettings } from '../options.js'
import { RESTORED_NOTE } from '../restored-region.js'
import type { StorageLocation } from '../storage-location.js'
import { type FoundLocation, keepLeases, withStorage } from './locate.js'
import { type Arrival, MoveNotes, NOTE, randomId } from './move-notes.js'

/** Another process that checks the same location holds its first shard for less than this time. */
const CHECK_TIMEOUT_MS = 2_000
const RETRY_MS = 50

export interface MoveDestination {
  readonly location: StorageLocation
  readonly shards: number
  /** True if the new shards are inside the current directory or database. */
  readonly isSplit: boolean
}

/** The state and callbacks that all parts of a move share. */
export interface MoveContext extends RegionContext {
  /** This process's shards and connections in the location that the region is leaving. */
  readonly current: Membership
  readonly join: (located: FoundLocation) => Promise<Membership>
}

/** True if a region has run in this location, and no move has reserved it. Waits briefly if shard 0 is locked. */
const isUsed = async (storage: SharedStorage, { clock }: RegionSettings): Promise<boolean> => {
  const notes = new MoveNotes(storage)
  if (await notes.has(RESTORED_NOTE)) return true
  const deadline = clock.monotonic() + CHECK_TIMEOUT_MS
  for (; !(await notes.arrival()); await sleep(clock, RETRY_MS, true)) {
    const firstShard = await storage.open(0)
    const hasRun = firstShard ? firstShard.journal.head > 0 : clock.monotonic() > deadline
    await firstShard?.close()
    if (firstShard || hasRun) return hasRun && !(await notes.arrival())
  }
  return false
}

/** Marks each shard as unfinished, so that nobody serves it. A shard that is open elsewhere is marked there. */
const reserveShards = async (storage: SharedStorage, { settings, replicaOptions }: MoveContext): Promise<void> => {
  for (let shard = 0; shard < storage.shards; shard++) {
    const shardStorage = await storage.open(shard)
    const options = { ...settings, encryption: replicaOptions().encryption }
    if (shardStorage) await Successor.reserve(shardStorage, options).finally(() => shardStorage.close())
  }
}

/** Reserves the location for this region. @throws INVALID_OPTION, and the errors of the storage */
const reserve = async (context: MoveContext, { location, shards, isSplit }: MoveDestination): Promise<Arrival> => {
  const { settings, current } = context
  const { random } = settings
  // `source` tells the old location from copies of it. A split needs none, because it stays inside that location.
  const source = isSplit ? undefined : current.located.location.identity()
  const fromId = await current.notes.put(NOTE.id, randomId(random))
  // Each doubling of the shards counts as one move, so that 1 → 4 → 16 gives the same count as 1 → 16.
  const moves = (current.located.arrival?.moves ?? 0) + (isSplit ? Math.log2(shards / current.shards.count) : 1)
  const validateAndReserve = async (storage: SharedStorage) => {
    const remedy = isSplit ? 'Give another number of shards' : 'Give an empty directory, or another ?prefix='
    const refuse = (problem: string, advice = '') =>
      refuseOption('location', `${location.placeName} ${problem}. ${remedy}${advice}`)
    const notes = new MoveNotes(storage)
    const id = await notes.put(NOTE.id, randomId(random))
    const { departure, arrived } = await notes.readAll()
    if (arrived && !(await current.notes.hasDecided(arrived))) refuse('holds the result of another move')
    if (id === fromId || departure || (await isUsed(storage, settings)))
      refuse(
        'holds a region already, which the move would replace',
        '. If the app ran there without movedFrom, its logins are lost and its logouts are undone: repeat them, or run `sojourn end --all` after the move',
      )
    const arrival = (await notes.arrival({ id, from: fromId, source, moves }))!
    if (!isSplit && arrival.from !== fromId) refuse('is reserved for another region than that in movedFrom')
    if ((arrival.source ?? source) !== source)
      refuse('is reserved for another copy of the region in movedFrom', ', or give all processes the same movedFrom')
    if (storage.shards !== shards)
      refuse(`was prepared for ${storage.shards} shards, not for ${shards}`, ', or set that number')
    if (!isSplit && !arrived && !(await notes.has(NOTE.reserved)))
      await reserveShards(storage, context).then(() => notes.put(NOTE.reserved))
    return arrival
  }
  const arrival = await withStorage(settings, location, validateAndReserve, shards)
  await current.notes.put(NOTE.leaving)
  return arrival
}

export interface MoveTarget {
  readonly destination: MoveDestination
  readonly id: string
  /** This process's shards and connections in the new location. It runs no shard before the switch. */
  readonly membership: Membership
  readonly storage: SharedStorage
  /** Renews the leases. Close it when the membership starts or closes. */
  readonly renewal: Task
}

/** Reserves and joins the destination. @param target see `FoundLocation.target` @throws the errors of `reserve` */
export const joinTarget = async (context: MoveContext, destination: MoveDestination, target?: StorageLocation) => {
  const arrival = await reserve(context, destination)
  const membership = await context.join({ location: destination.location, arrival, target })
  const { storage } = membership.shards
  return { destination, id: arrival.id, membership, storage, renewal: keepLeases(storage, context.settings.clock) }
}

/** False if the target has been emptied since it was joined. @throws STORE_FAILED */
export const isReserved = async ({ membership, id }: MoveTarget) => (await membership.notes.arrival())?.id === id

/** @throws STORE_FENCED unless this process holds the leases of these shards of the target; STORE_FAILED */
export const checkLeases = async (target: MoveTarget, shardNumbers: readonly number[]): Promise<void> => {
  const [{ owners }, isStillReserved] = await Promise.all([target.storage.renew(), isReserved(target)])
  if (!isStillReserved) throw new SojournError('STORE_FENCED', 'the new place has been emptied')
  const lost = shardNumbers.find((shard) => owners[shard]?.id !== target.membership.shards.member.id)
  if (lost !== undefined) throw new SojournError('STORE_FENCED', `the lease of the new shard ${lost} has expired`)
}
