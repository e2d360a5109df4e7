/**
 * Opens LevelDB, and repairs it if its files are damaged. If rows are lost, it first leaves a marker
 * (`loss-marker.ts`), because the opening removes the evidence. Damaged files end up in the folder `lost`.
 */
import { copyFileSync, existsSync, linkSync, rmSync } from 'node:fs'
import { basename, join } from 'node:path'
import { type RowLoss, SojournError, tryOrUndefined } from '@sojourn/core/internal'
import type { Level } from 'level'
import { markLoss } from '../directory/loss-marker.js'
import { makePrivateDirectory } from '../directory/private-directory.js'
import { fileError, writeWhole } from '../directory/small-files.js'
import {
  blameTable,
  checkRepairable,
  dataFilesIn,
  findTruncatedTable,
  findUnfinishedTable,
  isTableMissing,
  lacksManifest,
  sizeOfFiles,
  type TruncatedTable,
} from './level-damage.js'
import { checkLogs } from './level-logs.js'
import { warnOfLongManifest } from './level-manifest.js'
import { codeOf, isLocked, loadLevel, unwrapOpenError } from './level-module.js'
import { MIN_BUFFER_BYTES } from './write-buffer.js'

/** `Level` with the methods that its types omit because browsers lack them. */
export interface NativeLevel extends Level<Uint8Array, Uint8Array> {
  compactRange(start: Uint8Array, end: Uint8Array, options: { readonly keyEncoding: 'view' }): Promise<void>
  getProperty(name: string): string
}

const ENCODINGS = { keyEncoding: 'view', valueEncoding: 'view' } as const

/** A LevelDB log (its write-ahead file) above this size comes from a write buffer that has grown. */
const LARGE_LOG_BYTES = 3 * MIN_BUFFER_BYTES

/** LevelDB's default for the size at which a compaction ends a table. */
export const TABLE_BYTES = 2 * 1024 * 1024

/** A key after all rows. Compacting it only flushes the write buffer to a table. */
export const KEY_AFTER_ALL_ROWS = Uint8Array.of(0xff, 0xff)

/** This file exists during a repair, so that the next opening finishes an interrupted one. */
const REPAIR_FILE = 'repairing'

export const translateError = (error: unknown, operation: string): SojournError => {
  if (error instanceof SojournError) return error
  const reason = unwrapOpenError(error)
  const text = `${operation}: ${(reason as Error).message}`
  if (isLocked(error))
    return new SojournError('STORE_LOCKED', `${text}. Another program has it open. Stop it first`, { cause: error })
  if (codeOf(reason) === 'LEVEL_CORRUPTION') return new SojournError('STORE_CORRUPT', text, { cause: error })
  return fileError(operation, reason)
}

/** Opens LevelDB without compression, so that a flipped bit damages one row instead of its whole block. */
export const openLevel = async (directory: string, writeBufferSize: number): Promise<NativeLevel> => {
  // Without its file CURRENT, LevelDB would create a new database, and delete the tables that it finds.
  const createIfMissing = dataFilesIn(directory).length === 0
  const options = { ...ENCODINGS, compression: false, writeBufferSize, createIfMissing }
  const level = new (await loadLevel())<Uint8Array, Uint8Array>(directory, options) as NativeLevel
  await level.open()
  return level
}

/** Rebuilds LevelDB from its readable tables and logs. @param loss set if that is known to lose rows */
export const repairLevel = async (
  directory: string,
  bufferBytes: number,
  loss?: RowLoss['cause'],
): Promise<NativeLevel> => {
  checkRepairable(directory)
  if (loss) markLoss(directory, loss)
  writeWhole(join(directory, REPAIR_FILE), '')
  await (await loadLevel()).repair(directory)
  const level = await openLevel(directory, bufferBytes)
  await finishRepair(directory, level)
  return level
}

/**
 * Merges the tables after a repair. Until then, LevelDB reads each row from the newest file that has it, and that value
 * may be outdated. If the merge fails, the next write reports the cause.
 */
const finishRepair = async (directory: string, level: NativeLevel): Promise<void> => {
  const file = join(directory, REPAIR_FILE)
  if (!existsSync(file)) return
  await level.compactRange(Uint8Array.of(0), KEY_AFTER_ALL_ROWS, { keyEncoding: 'view' }).catch(() => {})
  tryOrUndefined(() => rmSync(file))
}

export interface OpenedLevel {
  readonly level: NativeLevel
  readonly bufferBytes: number
  readonly isRepaired: boolean
  /** A table that was kept although reads of it fail. */
  readonly truncatedTable?: TruncatedTable | undefined
}

/**
 * Opens the database at the start of a store.
 * @param hasPeers true if other regions can replace lost rows. Otherwise, a truncated table stays, because dropping it
 * could undo logouts for good
 * @throws STORE_LOCKED, STORE_CORRUPT, STORE_FAILED
 */
export const openOrRepair = async (directory: string, hasPeers: boolean): Promise<OpenedLevel> => {
  const mayDrop = (table: TruncatedTable) => hasPeers || table.isOnly
  const lossOf = (table: TruncatedTable) => (table.isOnly ? 'table' : 'truncated')
  let bufferBytes = MIN_BUFFER_BYTES
  let loss: RowLoss['cause'] | undefined
  warnOfLongManifest(directory)
  try {
    // A small buffer would turn a large log into many tables, and writes would wait until they are merged.
    const logBytes = existsSync(directory) ? sizeOfFiles(directory, '.log') : 0
    if (logBytes > LARGE_LOG_BYTES) bufferBytes = 2 * logBytes
    await preventSilentLoss(directory)
    const level = await openLevel(directory, bufferBytes)
    await finishRepair(directory, level)
    const truncatedTable = tryOrUndefined(() => findTruncatedTable(directory, level.getProperty('leveldb.sstables')))
    if (!truncatedTable || !mayDrop(truncatedTable)) return { level, bufferBytes, isRepaired: false, truncatedTable }
    loss = lossOf(truncatedTable)
    await level.close()
  } catch (error) {
    const failure = translateError(error, `opening ${directory}`)
    const isManifestLost = failure.code === 'STORE_FAILED' && tryOrUndefined(() => lacksManifest(directory))
    if (failure.code !== 'STORE_CORRUPT' && !isManifestLost) throw failure
    const unfinished = tryOrUndefined(() => findUnfinishedTable(directory))
    if (isManifestLost && unfinished && !mayDrop(unfinished)) throw blameTable(failure, unfinished)
    if (isManifestLost && unfinished) loss = lossOf(unfinished)
    else if (isTableMissing(failure) || unfinished) loss = 'table'
  }
  try {
    const level = await repairLevel(directory, bufferBytes, loss)
    return { level, bufferBytes, isRepaired: true }
  } catch (error) {
    throw translateError(error, `repairing ${directory}`)
  }
}

/** Handles the damage that LevelDB would open without an error. @throws STORE_CORRUPT if it needs a repair */
const preventSilentLoss = async (directory: string): Promise<void> => {
  const { logs, hasGap, isManifestOutdated } = await checkLogs(directory)
  if (hasGap) {
    markLoss(directory, 'log')
    makePrivateDirectory(join(directory, 'lost'))
    for (const log of logs) keepLog(log, join(directory, 'lost', `${basename(log)}.damaged`))
  }
  // A repair first turns the logs into tables, which the old manifest does not list.
  const isHalfRepaired = logs.length === 0 && existsSync(join(directory, REPAIR_FILE))
  if (isManifestOutdated || isHalfRepaired)
    throw new SojournError('STORE_CORRUPT', `the manifest of ${directory} is outdated`)
}

/** Keeps a log that LevelDB will delete. It prefers a hard link, because a copy could take the space for the opening. */
const keepLog = (log: string, target: string): void => {
  rmSync(target, { force: true })
  try {
    linkSync(log, target)
  } catch {
    copyFileSync(log, target)
  }
}
