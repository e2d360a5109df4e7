/**
 * Recognizes the three kinds of data directories: a single store, a sharded region, and a server's directory. Opening
 * one kind as another would silently start an empty store next to the real one.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { optionError, refuseOption, SojournError } from '@sojourn/core/internal'
import { REGION_FILE } from './region-marker.js'
import { readIfExists } from './small-files.js'

/** Every directory with a store contains one of these, in all versions. */
const STORE_FILES = [REGION_FILE, 'rows', 'CURRENT']
/** The subdirectory in which `sojourn serve` keeps the store. */
export const SERVER_STORE = 'store'

/**
 * Returns the path of the file in which `openRegion` records the number of shards.
 * @example shardsFileOf('./data/eu') // 'data/eu/shards'
 */
export const shardsFileOf = (directory: string): string => join(directory, 'shards')

/**
 * Returns the number of shards in a directory, or undefined if it has no store yet.
 * @example shardsAt('./data/eu') ?? 1
 * @throws STORE_FORMAT, STORE_FAILED
 */
export const shardsAt = (directory: string): number | undefined => {
  const file = shardsFileOf(directory)
  const text = existsSync(file) ? readIfExists(file) : undefined
  if (text === undefined) return hasStoreFiles(directory) ? 1 : undefined
  const shards = Number(text)
  // A damaged digit must not start empty shards beside a single store, or hide existing shards.
  const isSingleStore = existsSync(join(directory, 'rows')) && !existsSync(join(directory, 'shard-0'))
  const fits = isSingleStore ? shards === 1 : !existsSync(join(directory, `shard-${shards}`))
  if (Number.isInteger(shards) && shards >= 1 && fits) return shards
  throw new SojournError(
    'STORE_FORMAT',
    `${file} does not contain a number of shards that fits its directory. Write the number of the folders "shard-…" beside it into that file, or 1 if there are none`,
  )
}

const hasStoreFiles = (directory: string): boolean => STORE_FILES.some((name) => existsSync(join(directory, name)))

/** Returns true if a directory contains one store or several shards. @example holdsSessions('./data/eu') */
export const holdsSessions = (directory: string): boolean => hasStoreFiles(directory) || (shardsAt(directory) ?? 1) > 1

/**
 * Refuses the data directory of a server as a location.
 * @example refuseServerDirectory('/var/lib/sojourn')
 * @throws INVALID_OPTION
 */
export const refuseServerDirectory = (directory: string): void => {
  const store = join(directory, SERVER_STORE)
  if (holdsSessions(directory) || !holdsSessions(store)) return
  throw optionError(
    'location',
    `location is ${JSON.stringify(directory)}, the data directory of a server, which keeps its store in ${JSON.stringify(store)}. Give that one`,
  )
}

/** Checks that a directory is not sharded. @throws INVALID_OPTION if it has several shards */
export const refuseIfSharded = (directory: string): void => {
  const shards = shardsAt(directory) ?? 1
  if (shards > 1)
    refuseOption('location', `${JSON.stringify(directory)} holds a region of ${shards} shards. Open it with openRegion`)
}
