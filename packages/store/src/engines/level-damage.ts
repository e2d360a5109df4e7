/**
 * Recognizes the damage behind LevelDB's errors. An I/O error cannot tell a lost file from a missing permission or a
 * full disk, so most of these functions look at the files.
 */
import {
  accessSync,
  constants,
  existsSync,
  fstatSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  statfsSync,
  statSync,
} from 'node:fs'
import { join } from 'node:path'
import { messageOf, SojournError } from '@sojourn/core/internal'
import { withDescriptor } from '../directory/small-files.js'

/** The space for a new manifest, and for the indexes of the tables that a repair makes from the logs. */
const REPAIR_MARGIN_BYTES = 1024 * 1024

/** The last bytes of every complete table. */
const TABLE_END = Buffer.from('57fb808b247547db', 'hex')

/** Returns the paths of the tables and logs. */
export const dataFilesIn = (directory: string): string[] =>
  (existsSync(directory) ? readdirSync(directory) : [])
    .filter((name) => /^\d+\.(ldb|log)$/.test(name))
    .map((name) => join(directory, name))

/** True if the manifest, which lists the tables, is gone, or the file CURRENT, which names the manifest. */
export const lacksManifest = (directory: string): boolean => {
  const names = readdirSync(directory)
  if (!names.includes('CURRENT')) return dataFilesIn(directory).length > 0
  return !names.includes(readFileSync(join(directory, 'CURRENT'), 'utf8').trim())
}

/** True if LevelDB refused to open because a table that its manifest lists is gone. Only its message says so. */
export const isTableMissing = (failure: SojournError): boolean => / \d+ missing files; /.test(failure.message)

export interface TruncatedTable {
  readonly path: string
  /** True if there is no other table, which could have the sessions that this one has ended. */
  readonly isOnly: boolean
}

/**
 * Finds a table that is shorter than the manifest says. An unlisted table does not count, because any crash can leave one.
 * @param listing LevelDB's property `leveldb.sstables`, whose lines begin with a table's number and size
 */
export const findTruncatedTable = (directory: string, listing: string): TruncatedTable | undefined => {
  const tables = [...listing.matchAll(/^ (\d+):(\d+)\[/gm)]
  for (const [, number, bytes] of tables) {
    const path = join(directory, `${number!.padStart(6, '0')}.ldb`)
    // A compaction may have removed the table by now.
    const file = statSync(path, { throwIfNoEntry: false })
    if (file !== undefined && file.size < Number(bytes)) return { path, isOnly: tables.length === 1 }
  }
  return undefined
}

/**
 * Finds a table that lacks its last bytes, for use when the manifest cannot be read. It is either truncated, or the
 * harmless remains of an interrupted compaction: only the manifest could tell which.
 */
export const findUnfinishedTable = (directory: string): TruncatedTable | undefined => {
  const tables = dataFilesIn(directory).filter((path) => path.endsWith('.ldb'))
  const path = tables.find((table) => !hasTableEnd(table))
  return path === undefined ? undefined : { path, isOnly: tables.length === 1 }
}

const hasTableEnd = (path: string): boolean =>
  withDescriptor(openSync(path, 'r'), (file) => {
    const end = Buffer.alloc(TABLE_END.length)
    readSync(file, end, 0, end.length, Math.max(0, fstatSync(file).size - end.length))
    return end.equals(TABLE_END)
  })

/** Adds the cause and its remedies to an I/O error of a database with a truncated table. */
export const blameTable = (failure: SojournError, { path }: TruncatedTable): SojournError =>
  new SojournError(
    failure.code,
    `${messageOf(failure)}. ${path} is truncated. Stop the region, and restore that file or a backup. Or start the region with its \`peers\`, which replace that file. Or move the whole directory of its \`location\` away: the region then starts empty`,
    { cause: failure.cause },
  )

/** Throws if a repair would lose intact data: it drops each file that it cannot read, and each log that it cannot copy. */
export const checkRepairable = (directory: string): void => {
  for (const path of dataFilesIn(directory)) accessSync(path, constants.R_OK)
  const { bavail, blocks, bsize } = statfsSync(directory)
  const neededBytes = sizeOfFiles(directory, '.log') + REPAIR_MARGIN_BYTES
  // Some network file systems report no size.
  if (blocks > 0 && bavail * bsize < neededBytes)
    throw new SojournError(
      'STORE_FAILED',
      `${directory} is damaged, and its disk has too little space for the repair. Free ${neededBytes} bytes`,
    )
}

export const sizeOfFiles = (directory: string, suffix = ''): number =>
  readdirSync(directory)
    .filter((name) => name.endsWith(suffix))
    .reduce((sum, name) => {
      // LevelDB may remove files at any time.
      return sum + (statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0)
    }, 0)
