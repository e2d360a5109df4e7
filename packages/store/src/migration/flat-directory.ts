/**
 * Converts a directory of version 0.1.0 when it is first opened. That version kept its LevelDB files at the top level.
 * 1. Write the converted rows to a draft folder, and sync them.
 * 2. Rename LevelDB's file `CURRENT`. This is the commit point: a crash before it restarts the conversion.
 * 3. Rename the draft folder to `rows`, and delete the old files. After a crash, the next opening completes this.
 */
import { existsSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { SojournError } from '@sojourn/core/internal'
import { writeAllRows } from '../backup/snapshot.js'
import { makePrivateDirectory } from '../directory/private-directory.js'
import { syncDirectory } from '../directory/small-files.js'
import { LevelRows } from '../engines/level-rows.js'
import { type MigrationProgress, migrateRows } from './flat-rows.js'

/** LevelDB's main file, without which the old database cannot be opened. */
const CURRENT = 'CURRENT'
const CONVERTED_MARKER = 'CURRENT.converted'
const DRAFT_FOLDER = 'rows.converting'
const OLD_FILE = /^(CURRENT\.converted|LOCK|LOG|LOG\.old|MANIFEST-\d+|\d+\.(ldb|sst|log|dbtmp))$/

export interface Migration extends MigrationProgress {
  readonly directory: string
  /** `done` means that the old files have been deleted. */
  readonly state: 'begun' | 'under way' | 'done'
}

/**
 * Converts the files of version 0.1.0, if there are any.
 * @param directory the store's directory, locked by this process
 * @throws STORE_LOCKED if version 0.1.0 has it open; STORE_FORMAT, STORE_CORRUPT, STORE_FAILED
 */
export const migrateDirectory = async (directory: string, report: (migration: Migration) => void): Promise<void> => {
  const pathOf = (name: string) => join(directory, name)
  let latestProgress: MigrationProgress = { records: 0, of: 0, corrupt: 0 }
  if (existsSync(pathOf(CURRENT))) {
    if (existsSync(pathOf('rows'))) throw twoStoresError(directory)
    report({ ...latestProgress, directory, state: 'begun' })
    rmSync(pathOf(DRAFT_FOLDER), { recursive: true, force: true })
    try {
      await convert(directory, pathOf(DRAFT_FOLDER), (progress) => {
        latestProgress = progress
        report({ ...progress, directory, state: 'under way' })
      })
    } catch (error) {
      // The disk may be full. The old store is intact.
      rmSync(pathOf(DRAFT_FOLDER), { recursive: true, force: true })
      throw error
    }
    syncDirectory(pathOf(DRAFT_FOLDER))
    syncDirectory(directory)
    renameSync(pathOf(CURRENT), pathOf(CONVERTED_MARKER))
    syncDirectory(directory)
  }
  if (!existsSync(pathOf(CONVERTED_MARKER))) return
  if (existsSync(pathOf(DRAFT_FOLDER))) renameSync(pathOf(DRAFT_FOLDER), pathOf('rows'))
  syncDirectory(directory)
  const oldFiles = readdirSync(directory).filter((name) => OLD_FILE.test(name) && name !== CONVERTED_MARKER)
  for (const name of [...oldFiles, CONVERTED_MARKER]) rmSync(pathOf(name), { force: true })
  report({ ...latestProgress, directory, state: 'done' })
}

/** Reports a conversion as a process warning, for apps that have no log. */
export const warnOfMigration = ({ directory, state, records, corrupt }: Migration): void => {
  if (state !== 'done') return
  process.emitWarning(
    `${directory} was written by version 0.1.0, and is converted. Records: ${records}, of which are corrupt: ${corrupt}.${corrupt > 0 ? ' Let peers supply those, or restore a backup.' : ''} Version 0.1.0 cannot open it again`,
    { type: 'SojournWarning', code: 'SOJOURN_STORE_CONVERTED' },
  )
}

const convert = async (from: string, to: string, report: (progress: MigrationProgress) => void): Promise<void> => {
  const oldRows = await LevelRows.open(from)
  try {
    makePrivateDirectory(to)
    const newRows = await LevelRows.open(to)
    try {
      await writeAllRows(newRows, migrateRows(oldRows.scan(), report))
    } finally {
      await newRows.close()
    }
  } finally {
    await oldRows.close()
  }
}

const twoStoresError = (directory: string): SojournError =>
  new SojournError(
    'STORE_FORMAT',
    `${directory} was converted from version 0.1.0, and then version 0.1.0 was run in it again: it holds two stores. To keep the sessions of this ` +
      'version, move the files CURRENT and MANIFEST-* away. To keep those of 0.1.0, move the folders rows and journal away',
  )
