/**
 * An append-only log with fencing, built on unique document ids alone, because not every server that speaks MongoDB's
 * protocol updates documents atomically.
 *
 * Each record is a document whose id encodes its position. A write inserts the next position. A new owner inserts a
 * fence at that position instead, so the previous owner's next insert fails with a duplicate key. For example,
 * positions 1 to 4 may hold: the fence of owner A, write 1, the fence of owner B, write 2.
 */
import type { SojournError } from '@sojourn/core/internal'
import type { LogWrite } from '../shared/database.js'
import { fencingErrorOf, type LogEnd } from '../shared/fencing.js'
import { idRangeUnder, type PieceHead, splitLargeDocuments, zeroPadded } from './pieces.js'
import type { MongoSession } from './session.js'

/** A fence must stay while a paused previous owner may still try to write. This many of the latest ones are kept. */
const KEPT_FENCES = 100

/** A write or a fence. A fence repeats the number and the id of the last write. */
export interface LogRecord extends PieceHead, LogEnd {
  readonly run: string
  /** The number of fences so far. A record's position is its number plus its epoch. */
  readonly epoch: number
  /** True for a fence. */
  readonly isSeal: boolean
  /** The size of a journal entry. Absent once the entry is dropped. */
  readonly size?: number
  /** The positions of the latest fences. Only the row log copies them into each write. */
  readonly seals?: readonly number[]
}

/** A log as its current owner sees it. `epoch` is that of the owner's fence. */
export interface Log {
  readonly name: string
  readonly epoch: number
}

export interface LogAppend {
  readonly log: Log
  readonly write: LogWrite
  readonly content: Pick<LogRecord, 'bytes' | 'size' | 'seals'>
}

const EMPTY_LOG: LogRecord = { _id: '', run: '', number: 0, last: null, epoch: 0, isSeal: false }
const WITHOUT_CONTENT = { projection: { run: 1, number: 1, last: 1 } }

export const logRecords = (session: MongoSession) => session.collection<LogRecord>('logs')

/** Returns the document id of the write with this number. */
export const recordIdOf = ({ name, epoch }: Log, number: number): string => `${name}/${zeroPadded(number + epoch)}`

/** Returns the end of a log. The last record is never deleted, so only a new log is empty. */
export const readLastRecord = async (session: MongoSession, name: string): Promise<LogRecord> =>
  (await logRecords(session).findOne({ _id: idRangeUnder(name) }, { sort: { _id: -1 }, projection: { bytes: 0 } })) ??
  EMPTY_LOG

/** Inserts a fence after the record `end`. Returns the fence, or undefined if another process got there first. */
export const fenceLog = async (
  session: MongoSession,
  name: string,
  end: LogRecord,
  run: string,
): Promise<LogRecord | undefined> => {
  // On a retry, the fence may already be there.
  if (end.run === run) return end
  const { number, last } = end
  const epoch = end.epoch + 1
  const fencePositions = [...(end.seals ?? []), number + epoch].slice(-KEPT_FENCES)
  await session.insert('logs', [
    { _id: recordIdOf({ name, epoch }, number), run, number, last, epoch, isSeal: true, seals: fencePositions },
  ])
  // The insert also succeeds if a write at this position has since been dropped, so check the end again.
  const current = await readLastRecord(session, name)
  if (current.run !== run) return undefined
  if (epoch > KEPT_FENCES)
    await logRecords(session).deleteMany({
      _id: idRangeUnder(name),
      isSeal: true,
      epoch: { $lte: epoch - KEPT_FENCES },
    })
  return current
}

/** Fetches the records with these ids, without their content. */
export const readRecords = async (session: MongoSession, ids: readonly string[]): Promise<Map<string, LogEnd>> => {
  const filter = { _id: ids.length === 1 ? ids[0]! : { $in: ids } }
  const found = await logRecords(session).find(filter, WITHOUT_CONTENT).toArray()
  return new Map(found.map((record) => [record._id, record]))
}

/**
 * Appends one record to each of several logs. Returns an error for each rejected write, and undefined for the others.
 * @param insertStaged runs first, and inserts the documents that these records commit
 */
export const appendToLogs = async (
  session: MongoSession,
  writes: readonly LogAppend[],
  isRetry: boolean,
  insertStaged?: () => Promise<unknown>,
): Promise<(SojournError | undefined)[]> => {
  // Check that each previous record exists and is ours. An insert alone would not notice that the database lost it.
  const previous = await readRecords(
    session,
    writes.map(({ log, write }) => recordIdOf(log, write.after)),
  )
  const newRecords = writes.map(({ log, write, content }): LogRecord | undefined => {
    const { run } = write.opening
    if (previous.get(recordIdOf(log, write.after))?.run !== run) return undefined
    const number = write.after + 1
    return { _id: recordIdOf(log, number), run, number, last: write.id, epoch: log.epoch, isSeal: false, ...content }
  })
  const insertable = newRecords.filter((record) => record !== undefined)
  if (insertable.length > 0) await insertStaged?.()
  const duplicateIds = await session.insert('logs', await splitLargeDocuments(session, insertable))
  return Promise.all(
    writes.map(async ({ log, write }, index) =>
      newRecords[index] && !duplicateIds.has(newRecords[index]._id)
        ? undefined
        : fencingErrorOf(write, await readLastRecord(session, log.name), isRetry),
    ),
  )
}
