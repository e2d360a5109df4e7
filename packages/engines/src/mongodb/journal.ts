/** Reads and drops the entries of a shard's journal in MongoDB. `log.ts` appends them. */
import type { JournalEntry } from '@sojourn/core/internal'
import { PAGE_ROWS } from '../shared/pages.js'
import { idAt, type Log, type LogStep, steps } from './log.js'
import { idsBelow, joinPieces } from './pieces.js'
import type { MongoSession } from './session.js'

/** Options that limit a query to a single response, which has at most 16 MB. */
export const ONE_PAGE = { sort: { _id: 1 }, limit: PAGE_ROWS, batchSize: PAGE_ROWS, singleBatch: true } as const

const IS_ENTRY = { size: { $gte: 0 } }

const sizeOf = async (session: MongoSession, filter: object): Promise<number> => {
  const [sum] = await steps(session)
    .aggregate([{ $match: filter }, { $group: { _id: null, size: { $sum: '$size' } } }])
    .toArray()
  return sum?.size ?? 0
}

/** Returns the number of a journal's first entry, and the total size of its entries. */
export const extentOf = async (session: MongoSession, name: string, head: number) => {
  const all = { _id: idsBelow(name), ...IS_ENTRY }
  const first = await steps(session).findOne(all, { sort: { _id: 1 }, projection: { number: 1 } })
  return first ? { first: first.number, bytes: await sizeOf(session, all) } : { first: head + 1, bytes: 0 }
}

/** Returns the next page of entries. @param log its epoch must not be later than that of the wanted entries */
export const entriesAfter = async (session: MongoSession, log: Log, after: number): Promise<JournalEntry[]> => {
  const filter = { _id: { ...idsBelow(log.name), $gt: idAt(log, after) }, number: { $gt: after }, ...IS_ENTRY }
  const page = await steps(session).find(filter, ONE_PAGE).toArray()
  return Promise.all(page.map(async (step) => ({ number: step.number, bytes: await joinPieces(session, step) })))
}

/** Drops entries up to `last`, and returns their size. The last one may be the log's end, so it is only emptied. */
export const dropEntries = async (session: MongoSession, log: Log, last: number): Promise<number> => {
  const all = { _id: { ...idsBelow(log.name), $lt: idAt(log, last + 1) }, isSeal: false, number: { $lte: last } }
  const size = await sizeOf(session, { ...all, ...IS_ENTRY })
  await steps(session).deleteMany({ ...all, number: { $lt: last } })
  await steps(session).updateMany(all, { $unset: { bytes: '', size: '' } })
  await session.collection<LogStep>('pieces').deleteMany(all)
  return size
}
