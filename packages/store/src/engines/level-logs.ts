/**
 * Checks LevelDB's *logs*, which hold the batches that are in no table yet, before LevelDB opens.
 *
 * LevelDB skips a damaged block of a log without an error, and then deletes that log. The rows of the skipped batches
 * have their previous values again, so ended sessions are back. It also takes a truncated manifest for the trace of a
 * crash, and deletes the intact tables that were listed in the missing part.
 */
import { basename } from 'node:path'
import { ByteReader } from '@sojourn/core/internal'
import { STATE_KEY } from '../records/row.js'
import { dataFilesIn, lacksManifest } from './level-damage.js'
import { manifestIn } from './level-manifest.js'
import { readRecords } from './level-records.js'

/** The tags of the numbers with which each change in the manifest begins, in this order. */
const TAG = { log: 2, previousLog: 9, nextFile: 3, lastSequence: 4 } as const

/** A batch begins with the sequence number of its first write (8 bytes), and the count of its writes (4). */
const COUNT_AT = 8
const WRITES_AT = 12
/** The beginning of a write that puts the state row: its type, the length of its key, and that key. */
const STATE_WRITE = Buffer.of(1, STATE_KEY.length, ...STATE_KEY)

export interface LogCheck {
  /** The paths of the logs that LevelDB will replay. */
  readonly logs: readonly string[]
  /** True if batches are missing that the journal may no longer have. */
  readonly hasGap: boolean
  /** True if the manifest ends before the oldest log begins, and so may not list all tables. */
  readonly isManifestOutdated: boolean
}

export const checkLogs = async (directory: string): Promise<LogCheck> => {
  const allLogs = dataFilesIn(directory).filter((path) => path.endsWith('.log'))
  const manifest = allLogs.length === 0 || lacksManifest(directory) ? UNKNOWN_END : await readManifestEnd(directory)
  const { log, lastSequence, isTorn } = manifest
  const logs = allLogs.filter((path) => numberOf(path) >= log).sort((a, b) => numberOf(a) - numberOf(b))
  const isManifestOutdated = log > 0 && logs.length > 0 && numberOf(logs[0]!) > log
  // If the manifest looks whole, the log that it names is lost.
  if (isManifestOutdated && !isTorn) return { logs, hasGap: true, isManifestOutdated }
  const hasGap = await hasGapBeforeState(logs, isTorn ? Number.POSITIVE_INFINITY : lastSequence)
  return { logs, hasGap, isManifestOutdated }
}

const numberOf = (path: string): number => Number.parseInt(basename(path), 10)

interface ManifestEnd {
  /** The number of the oldest log that is in no table. It is 0 in a new or repaired database. */
  log: number
  /** No write in a table has a higher sequence number. */
  lastSequence: number
  /** True if damaged or incomplete bytes follow the last change. */
  isTorn: boolean
}

const UNKNOWN_END: ManifestEnd = { log: 0, lastSequence: Number.POSITIVE_INFINITY, isTorn: false }

const readManifestEnd = async (directory: string): Promise<ManifestEnd> => {
  const end = { ...UNKNOWN_END }
  await readRecords(manifestIn(directory), (head) => {
    end.isTorn = head === undefined
    if (head?.[0] !== TAG.log) return
    const reader = new ByteReader(head, 'STORE_CORRUPT')
    for (let tag = 0; tag !== TAG.lastSequence;) {
      tag = reader.uint()
      const value = reader.uint()
      if (tag === TAG.log) end.log = value
      if (tag === TAG.lastSequence) end.lastSequence = value
    }
  })
  return end
}

/**
 * True if a batch is missing before one that writes the state row. That write ends a checkpoint, and syncs all earlier
 * batches, so no power cut leaves such a gap. A later gap needs no report from here: the recovery replays the journal
 * from the last intact state, and notices if that fails.
 */
const hasGapBeforeState = async (logs: readonly string[], lastSequence: number): Promise<boolean> => {
  let nextSequence = lastSequence + 1
  let hasSkipped = false
  let hasGap = false
  for (const log of logs)
    await readRecords(log, (head) => {
      if (head === undefined) {
        hasSkipped = true
        return
      }
      const sequence = Number(head.readBigUInt64LE())
      hasSkipped ||= sequence > nextSequence
      nextSequence = sequence + head.readUInt32LE(COUNT_AT)
      hasGap ||= hasSkipped && STATE_WRITE.equals(head.subarray(WRITES_AT, WRITES_AT + STATE_WRITE.length))
    })
  return hasGap
}
