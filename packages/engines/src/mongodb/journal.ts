/** Reads and drops the entries of a shard's journal in MongoDB. `log.ts` appends them. */
import type { JournalEntry } from '@sojourn/core/internal'
import { PAGE_ROWS } from '../shared/pages.js'
import { type Log, type LogRecord, logRecords, recordIdOf } from './log.js'
import { idRangeUnder, joinPieces } from './pieces.js'
import type { MongoSession } from './session.js'

/** Options that limit a query to a single response, which has at most 16 MB. */
export const ONE_PAGE = { sort: { _id: 1 }, limit: PAGE_ROWS, batchSize: PAGE_ROWS, singleBatch: true } as const

/** Matches the log records that hold a journal entry. Fences and dropped entries have no size. */
const IS_ENTRY = { size: { $gte: 0 } }

const sumEntrySizes = async (session: MongoSession, filter: object): Promise<number> => {
  const [sum] = await logRecords(session)
    .aggregate([{ $match: filter }, { $group: { _id: null, size: { $sum: '$size' } } }])
    .toArray()
  return sum?.size ?? 0
}

/** Returns the number of a journal's first entry, and the total size of its entries. */
export const readJournalExtent = async (session: MongoSession, name: string, head: number) => {
  const entryFilter = { _id: idRangeUnder(name), ...IS_ENTRY }
  const first = await logRecords(session).findOne(entryFilter, { sort: { _id: 1 }, projection: { number: 1 } })
  return first
    ? { firstEntry: first.number, bytes: await sumEntrySizes(session, entryFilter) }
    : { firstEntry: head + 1, bytes: 0 }
}

/** Returns the page of entries after the entry `after`. `log.epoch` must not be above the epoch of those entries. */
export const readEntriesAfter = async (session: MongoSession, log: Log, after: number): Promise<JournalEntry[]> => {
  const filter = {
    _id: { ...idRangeUnder(log.name), $gt: recordIdOf(log, after) },
    number: { $gt: after },
    ...IS_ENTRY,
  }
  const page = await logRecords(session).find(filter, ONE_PAGE).toArray()
  return Promise.all(page.map(async (record) => ({ number: record.number, bytes: await joinPieces(session, record) })))
}

/** Drops entries up to `last`, and returns their size. Entry `last` may mark the log's end, so it is only emptied. */
export const dropEntries = async (session: MongoSession, log: Log, last: number): Promise<number> => {
  const entryFilter = {
    _id: { ...idRangeUnder(log.name), $lt: recordIdOf(log, last + 1) },
    isSeal: false,
    number: { $lte: last },
  }
  const size = await sumEntrySizes(session, { ...entryFilter, ...IS_ENTRY })
  await logRecords(session).deleteMany({ ...entryFilter, number: { $lt: last } })
  await logRecords(session).updateMany(entryFilter, { $unset: { bytes: '', size: '' } })
  await session.collection<LogRecord>('pieces').deleteMany(entryFilter)
  return size
}
