/** The default storage engine: a locked directory with a journal of segment files, and rows in LevelDB. */
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { StorageEngine, StorageOpenOptions } from '@sojourn/core/internal'
import { refuseIfSharded, refuseServerDirectory } from '../directory/layout.js'
import { type DirectoryLock, lockDirectory } from '../directory/lock.js'
import { lossIn } from '../directory/loss-marker.js'
import { makeFilesPrivate, makePrivateDirectory } from '../directory/private-directory.js'
import { assignRegion } from '../directory/region-marker.js'
import { refuseRestored } from '../directory/restore-marker.js'
import { type Migration, migrateDirectory, warnOfMigration } from '../migration/flat-directory.js'
import type { CompleteStorage } from './complete.js'
import { LevelRows } from './level-rows.js'
import { openMemory } from './memory.js'
import { SegmentJournal } from './segment-journal.js'

/** The location of a store that keeps everything in memory. */
export const IN_MEMORY = ':memory:'

/**
 * Opens a directory, and creates it if necessary. {@link IN_MEMORY} stores nothing on disk. A directory of version
 * 0.1.0 is converted first.
 * @example const store = await levelEngine.open('./sessions')
 */
export const levelEngine: StorageEngine = {
  async open(location, region, options) {
    refuseRestored(location)
    return openDirectory(location, region, warnOfMigration, options)
  },
}

/**
 * The variant of `levelEngine` for regions and servers. It reports conversions to a callback, and also opens freshly
 * restored directories, because its callers handle the restore marker themselves.
 * @example const engine = reportingLevelEngine(({ state, records }) => console.info(state, records))
 */
export const reportingLevelEngine = (onMigration: (migration: Migration) => void = warnOfMigration): StorageEngine => ({
  open: (location, region, options) => openDirectory(location, region, onMigration, options),
})

const openDirectory = async (
  location: string,
  region: string | undefined,
  onMigration: (migration: Migration) => void,
  options: StorageOpenOptions | undefined,
): Promise<CompleteStorage> => {
  if (location === IN_MEMORY) return openMemory()
  refuseIfSharded(location)
  refuseServerDirectory(location)
  makePrivateDirectory(location)
  const lock = lockDirectory(location)
  try {
    await lock.takeKernelLock()
    await migrateDirectory(lock.directory, onMigration)
    const hadStore = region !== undefined && assignRegion(lock.directory, region)
    return await openParts(lock, hadStore, options?.hasPeers)
  } catch (error) {
    await lock.release()
    throw error
  }
}

/**
 * Opens the rows and the journal of a locked directory.
 * @param hadStore true if the directory already contained a store
 */
const openParts = async (lock: DirectoryLock, hadStore: boolean, hasPeers?: boolean): Promise<CompleteStorage> => {
  const rowsPath = join(lock.directory, 'rows')
  const journalPath = join(lock.directory, 'journal')
  for (const part of [rowsPath, journalPath]) makePrivateDirectory(part)
  const isEmptied = hadStore && [rowsPath, journalPath].every((part) => readdirSync(part).length === 0)
  const rows = await LevelRows.open(rowsPath, () => lock.isTakenOver, hasPeers)
  try {
    lock.writeOwnerFile()
    const journal = SegmentJournal.open(journalPath)
    for (const part of [lock.directory, rowsPath, journalPath]) makeFilesPrivate(part)
    const { ino, birthtimeNs } = statSync(journalPath, { bigint: true })
    return {
      journal,
      rows,
      // `place` identifies the files on the disk. A clone of the directory gets a different value.
      place: `${ino} ${birthtimeNs}`,
      isEmptied,
      rowLoss: lossIn(rowsPath),
      async close() {
        try {
          await journal.close()
          await rows.close()
        } finally {
          // Release the lock even if closing failed, because nothing more is read or written.
          await lock.release()
        }
      },
    }
  } catch (error) {
    await rows.close()
    throw error
  }
}
