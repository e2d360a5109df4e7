/**
 * Reserves and joins the *target*, the location to which a region moves, and renews its leases until the switch.
 *
 * A move overwrites its target, so a mistyped `location` could destroy another region. Therefore the target is checked
 * first, and then claimed by a metadata entry, the *reservation*. Its shards are also marked as unfinished, so that no
 * process serves a half-filled copy.
 */
import { refuseOption, type SharedStorage, SojournError, sleep, type Task } from '@sojourn/core/internal'
import { ChildShard } from '@sojourn/store'
import type { Membership, RegionContext } from '../membership.js'
import type { RegionSettings } from '../options.js'
import { RESTORED_KEY } from '../restored-region.js'
import type { StorageLocation } from '../storage-location.js'
import type { FoundLocation } from './locate.js'
import { METADATA_KEY, MoveMetadata, type Reservation, randomId } from './move-metadata.js'
import { keepLeases, withStorage } from './storage-visits.js'

/** How long {@link isUsed} waits for shard 0. Another process that makes the same check releases it sooner. */
const CHECK_TIMEOUT_MS = 2_000
const RETRY_MS = 50

/** Where a process wants the region to move. */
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
  /** Connects this process to another location, without running shards there yet. */
  readonly join: (located: FoundLocation) => Promise<Membership>
}

/**
 * True if a region has run in this location, or was restored into it, and no move has reserved it. The journal of shard
 * 0 tells. If that shard stays locked, a region must be running there.
 */
const isUsed = async (storage: SharedStorage, { clock }: RegionSettings): Promise<boolean> => {
  const metadata = new MoveMetadata(storage)
  if (await metadata.has(RESTORED_KEY)) return true
  const deadline = clock.monotonic() + CHECK_TIMEOUT_MS
  for (; !(await metadata.reservation()); await sleep(clock, RETRY_MS, /* keepsAlive */ true)) {
    const firstShard = await storage.open(0)
    const hasRun = firstShard ? firstShard.journal.head > 0 : clock.monotonic() > deadline
    await firstShard?.close()
    // Another process of this region may have reserved the location meanwhile, and written to the shard.
    if (firstShard || hasRun) return hasRun && !(await metadata.reservation())
  }
  return false
}

/** Marks each shard as unfinished, so that nobody serves it. A shard that another process has open is left to it. */
const reserveShards = async (storage: SharedStorage, { settings, replicaOptions }: MoveContext): Promise<void> => {
  for (let shard = 0; shard < storage.shards; shard++) {
    const shardStorage = await storage.open(shard)
    const options = { ...settings, encryption: replicaOptions().encryption }
    if (shardStorage) await ChildShard.reserve(shardStorage, options).finally(() => shardStorage.close())
  }
}

/**
 * Checks that a location is free or already ours, and reserves it. Every process of the region does this, and all get
 * the same reservation.
 * @throws INVALID_OPTION, and the errors of the storage
 */
const reserve = async (context: MoveContext, { location, shards, isSplit }: MoveDestination): Promise<Reservation> => {
  const { settings, current } = context
  const { random } = settings
  // `source` tells the old location from its clones. A split needs none, because it stays inside that location.
  const source = isSplit ? undefined : current.located.location.identity()
  const fromId = await current.metadata.put(METADATA_KEY.id, randomId(random))
  // Each doubling of the shards counts as one move, so that 1 → 4 → 16 gives the same count as 1 → 16.
  const moves = (current.located.reservation?.moves ?? 0) + (isSplit ? Math.log2(shards / current.shards.count) : 1)
  const validateAndReserve = async (storage: SharedStorage) => {
    const remedy = isSplit ? 'Give another number of shards' : 'Give an empty directory, or another ?prefix='
    const refuse = (problem: string, advice = '') =>
      refuseOption('location', `${location.placeName} ${problem}. ${remedy}${advice}`)
    const metadata = new MoveMetadata(storage)
    const id = await metadata.put(METADATA_KEY.id, randomId(random))
    const { departure, arrivedBy } = await metadata.readAll()
    if (arrivedBy && !(await current.metadata.hasDecided(arrivedBy))) refuse('holds the result of another move')
    if (id === fromId || departure || (await isUsed(storage, settings)))
      refuse(
        'holds a region already, which the move would replace',
        '. If the app ran there without movedFrom, its logins are lost and its logouts are undone: repeat them, or run `sojourn end --all` after the move',
      )
    const reservation = (await metadata.reservation({ id, from: fromId, source, moves }))!
    if (!isSplit && reservation.from !== fromId) refuse('is reserved for another region than that in movedFrom')
    if ((reservation.source ?? source) !== source)
      refuse('is reserved for a clone of the region in movedFrom', ', or give all processes the same movedFrom')
    if (storage.shards !== shards)
      refuse(`was prepared for ${storage.shards} shards, not for ${shards}`, ', or set that number')
    if (!isSplit && !arrivedBy && !(await metadata.has(METADATA_KEY.shardsMarked)))
      await reserveShards(storage, context).then(() => metadata.put(METADATA_KEY.shardsMarked))
    return reservation
  }
  const reservation = await withStorage(settings, location, validateAndReserve, shards)
  await current.metadata.put(METADATA_KEY.leaving)
  return reservation
}

/** A destination that this process has reserved and joined. */
export interface MoveTarget {
  readonly destination: MoveDestination
  /** The id of the new location, as in its reservation. */
  readonly id: string
  /** This process's shards and connections in the new location. It runs no shard before the switch. */
  readonly membership: Membership
  readonly storage: SharedStorage
  /** Renews the leases. Close it when the membership starts or closes. */
  readonly renewal: Task
}

/**
 * Reserves and joins a destination.
 * @param target the option `location`, if this is a split inside `movedFrom` and the move there is still to come
 * @throws the errors of {@link reserve}
 */
export const joinTarget = async (context: MoveContext, destination: MoveDestination, target?: StorageLocation) => {
  const reservation = await reserve(context, destination)
  const membership = await context.join({ location: destination.location, reservation, target })
  const { storage } = membership.shards
  return { destination, id: reservation.id, membership, storage, renewal: keepLeases(storage, context.settings.clock) }
}

/**
 * True while the target has our reservation, which it loses if somebody empties it.
 * @throws STORE_FAILED
 */
export const isReserved = async ({ membership, id }: MoveTarget) => (await membership.metadata.reservation())?.id === id

/**
 * Checks, just before the switch, that the target is still reserved and that this process has the given shards there.
 * @throws STORE_FENCED, STORE_FAILED
 */
export const checkLeases = async (target: MoveTarget, shardNumbers: readonly number[]): Promise<void> => {
  const [{ owners }, isStillReserved] = await Promise.all([target.storage.renew(), isReserved(target)])
  if (!isStillReserved) throw new SojournError('STORE_FENCED', 'the new place has been emptied')
  const lost = shardNumbers.find((shard) => owners[shard]?.id !== target.membership.shards.member.id)
  if (lost !== undefined) throw new SojournError('STORE_FENCED', `the lease of the new shard ${lost} has expired`)
}
