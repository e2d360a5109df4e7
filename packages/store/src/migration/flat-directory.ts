/**
 * Converts a directory of version 0.1.0 when it is first opened. That version kept its LevelDB files at the top level,
 * and its documents as *flat* maps.
 */
import { existsSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { type Row, SojournError } from '@sojourn/core/internal'
import { makePrivateDirectory } from '../directory/private-directory.js'
import { syncDirectory } from '../directory/small-files.js'
import { LevelRows } from '../engines/level-rows.js'
import { type MigrationProgress, migratedRows } from './flat-rows.js'

/** LevelDB's main file. Renaming it, once the converted rows are on disk, is the commit point of the conversion. */
const CURRENT = 'CURRENT'
const CONVERTED_MARKER = 'CURRENT.converted'
const DRAFT_FOLDER = 'rows.converting'
const OLD_FILE = /^(CURRENT\.converted|LOCK|LOG|LOG\.old|MANIFEST-\d+|\d+\.(ldb|sst|log|dbtmp))$/

/** The progress of a conversion. */
export interface Migration extends MigrationProgress {
  readonly directory: string
  /** `done` means that the old files have been deleted. */
  readonly state: 'begun' | 'under way' | 'done'
}

/**
 * Converts the files of version 0.1.0, if there are any. They are kept until the new ones are on the disk. After a
 * crash, the next opening starts again, or deletes the remaining old files.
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
  const old = readdirSync(directory).filter((name) => OLD_FILE.test(name) && name !== CONVERTED_MARKER)
  for (const name of [...old, CONVERTED_MARKER]) rmSync(pathOf(name), { force: true })
  report({ ...latestProgress, directory, state: 'done' })
}

/** Reports a conversion as a process warning, for apps that have no log. */
export const warnOfMigration = ({ directory, state, records, corrupt }: Migration): void => {
  if (state !== 'done') return
  process.emitWarning(
    `${directory} was written by version 0.1.0, and is converted. Records: ${records}, of which are corrupt: ${corrupt}. Version 0.1.0 cannot open it again`,
    { type: 'SojournWarning', code: 'SOJOURN_STORE_CONVERTED' },
  )
}

const convert = async (from: string, to: string, report: (progress: MigrationProgress) => void): Promise<void> => {
  const old = await LevelRows.open(from)
  try {
    makePrivateDirectory(to)
    const rows = await LevelRows.open(to)
    try {
      let heldBackRows: readonly Row[] = []
      const write = (sync: boolean) =>
        rows.write(
          heldBackRows.map(([key, value]) => ({ type: 'put', key, value })),
          sync,
        )
      for await (const chunk of migratedRows(old.scan(), report)) {
        await write(false)
        heldBackRows = chunk
      }
      // The last write is synced, which includes all earlier ones.
      await write(true)
    } finally {
      await rows.close()
    }
  } finally {
    await old.close()
  }
}

const twoStoresError = (directory: string): SojournError =>
  new SojournError(
    'STORE_FORMAT',
    `${directory} was converted from version 0.1.0, and then version 0.1.0 was run in it again: it holds two stores. To keep the sessions of this ` +
      'version, move the files CURRENT and MANIFEST-* away. To keep those of 0.1.0, move the folders rows and journal away',
  )
