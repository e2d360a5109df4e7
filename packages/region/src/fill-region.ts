/** Creates a region from a backup of its shards, for `sojourn restore`. It can also change the number of shards. */
import {
  type Row,
  refuseOption,
  type SharedStorage,
  SojournError,
  type Storage,
  type StorageEngine,
  systemClock,
  systemRandom,
} from '@sojourn/core/internal'
import { backupsIn, type FillOptions, fillStore, hasRows, levelEngine, reshard } from '@sojourn/store'
import { shardOf } from '@sojourn/wire'
import { directoryEngine } from './directory.js'
import { databaseEngine } from './engines.js'
import { MoveMetadata } from './moving/move-metadata.js'
import { useAndClose } from './moving/storage-visits.js'
import { forgetRestored, isRestored, markRestored } from './restored-region.js'
import { refuseMistypedAddress } from './storage-location.js'

export interface FillRegionOptions extends FillOptions {
  readonly region: string
  /** The number of shards in the backup. */
  readonly shards: number
  /** The number of shards of the new region. Default: the same. */
  readonly newShards?: number | undefined
  /** Wraps the storage of each shard, for example to encrypt it. */
  readonly around: (engine: StorageEngine) => StorageEngine
  /**
   * The time of the backup, in milliseconds since the epoch. A metadata entry in the storage flags the restore with it.
   */
  readonly takenAt: number
  /** True to write that metadata entry in a directory, too. A database always gets it. */
  readonly isNoted?: boolean | undefined
  /**
   * True to remove the metadata entry when the restore is complete, although this revives sessions that have ended
   * since.
   */
  readonly servesAtOnce?: boolean | undefined
}

/** The lease is long, because a database may be slow while it is filled. */
const LEASE_MS = 60_000

/** Checks the rows, too: a store that was restored and never opened has no journal. */
const hasData = async ({ journal, rows }: Storage): Promise<boolean> => journal.head > 0 || hasRows(rows)

/** Refuses a location that holds a region, before anything is written. @throws INVALID_OPTION, STORE_CORRUPT */
const refuseUsedLocation = async (storage: SharedStorage): Promise<void> => {
  const { members, owners } = await storage.renew()
  const firstShard = members.length > 1 || owners.some(Boolean) ? undefined : await storage.open(0)
  if (firstShard === undefined)
    return refuseOption('location', 'the region is running, or has crashed. Stop it, and give an empty location')
  const isUsed = await hasData(firstShard).finally(() => firstShard.close())
  if ((await isRestored(storage)) || isUsed || (await new MoveMetadata(storage).reservation()))
    refuseOption(
      'location',
      'the database contains a region already. Give an empty one, or add another ?prefix= to its address',
    )
}

/**
 * Like `fillStore`, for a region of several shards, or in a database. A database is always flagged as restored.
 * @example await fillRegion('./data/eu', rows, { region: 'eu', shards: 4, takenAt, around: (engine) => engine })
 * @param rows the backups of all shards, in the order of their numbers
 * @returns the number of rows
 * @throws STORE_CORRUPT if a shard is missing, and the errors of `fillStore`
 */
export const fillRegion = async (
  location: string | readonly string[],
  rows: AsyncIterable<readonly Row[]>,
  { shards, newShards = shards, around, takenAt, isNoted, servesAtOnce, ...options }: FillRegionOptions,
): Promise<number> => {
  const database = await databaseEngine(location)
  if (database === undefined) refuseMistypedAddress(`${location}`)
  const isFlagged = database !== undefined || isNoted === true
  if (!isFlagged && shards === 1 && newShards === 1) return fillStore(around(levelEngine), `${location}`, rows, options)
  // A database's address is not printed, because it contains a password.
  const name = database ? 'the database' : `${location}`
  const storage = await (database ?? directoryEngine()).connect(`${location}`, {
    region: options.region,
    shards: newShards,
    member: { id: 'copy', address: '' },
    leaseMs: LEASE_MS,
    clock: systemClock,
    random: systemRandom,
  })
  return useAndClose(storage, systemClock, async () => {
    if (isFlagged) {
      await refuseUsedLocation(storage)
      await markRestored(storage)
    }
    if (storage.shards !== newShards)
      refuseOption('location', `${name} was created with ${storage.shards} shards. Give an empty location`)
    const engineOf = async (shard: number): Promise<StorageEngine> => {
      const shardStorage = await storage.open(shard)
      return shardStorage ? around({ open: async () => shardStorage }) : refuseOption('location', `${name} is in use`)
    }
    let rowCount = 0
    let filled = 0
    if (newShards === shards) {
      for await (const backup of backupsIn(rows)) {
        if (filled++ === shards) break
        rowCount += await fillStore(await engineOf(filled - 1), name, backup, options)
      }
      if (filled !== shards)
        throw new SojournError('STORE_CORRUPT', `the backup has another number of shards than ${shards}`)
    } else
      rowCount = await reshard(rows, {
        ...{ from: shards, to: newShards, name, isForeign: options.isForeign === true },
        shardOf: (key) => shardOf(key, newShards),
        open: async (shard) => (await engineOf(shard)).open(name, options.region),
      })
    if (isFlagged) await (servesAtOnce ? forgetRestored(storage) : markRestored(storage, takenAt))
    return rowCount
  })
}
