/**
 * Stores a region in MongoDB, by implementing the `Database` interface. It uses no transactions: each shard has two
 * insert-only logs, one for its journal and one for its row writes (see `log.ts` and `rows.ts`). Leases use heartbeats.
 */
import { type JournalEntry, type Row, type RowWrite, SojournError } from '@sojourn/core/internal'
import { ConnectionPool, type ConnectionPurpose } from '../shared/connection-pool.js'
import type {
  Append,
  ConfirmedShard,
  Database,
  Leases,
  LogWrite,
  OpenedShard,
  RegionDescription,
  RowKey,
  ShardEnd,
} from '../shared/database.js'
import {
  HeartbeatLeases,
  type HeartbeatListing,
  type HeartbeatStore,
  type ProcessHeartbeat,
} from '../shared/heartbeats.js'
import type { DatabaseContext } from '../shared/login.js'
import { paginate } from '../shared/pages.js'
import { type DatabaseCall, withMayHaveApplied } from '../shared/reconnecting-connection.js'
import { dropEntries, readEntriesAfter, readJournalExtent } from './journal.js'
import type { MongoLocation } from './location.js'
import { appendToLogs, fenceLog, type Log, readLastRecord, readRecords, recordIdOf } from './log.js'
import { rowVersions, VersionedRows } from './rows.js'
import { type MongoDriver, MongoSession } from './session.js'

interface MongoOpening extends OpenedShard {
  readonly journal: Log
  readonly rows: VersionedRows
}

/** A named text: the description of the region, or an entry of the key-value store that its processes share. */
interface MetadataEntry {
  readonly _id: string
  readonly text: string
}

const metadataCollection = (session: MongoSession) => session.collection<MetadataEntry>('notes')
const journalLogName = (shard: number) => `${shard}/journal`
const rowLogName = (shard: number) => `${shard}/rows`

const earlierWriteError = () =>
  new SojournError('STORE_FENCED', 'an earlier write has failed, and may still be executed')

export class MongoDatabase implements Database<MongoOpening>, HeartbeatStore<MongoOpening> {
  readonly name: string
  readonly leases: Leases<MongoOpening>
  readonly #pool: ConnectionPool<MongoSession>
  /**
   * Shards with a failed write, which accept no further writes until they are reopened. The failed write may still
   * arrive, and the documents of a second write at the same log position could mix with its documents.
   */
  readonly #failedOpenings = new WeakSet<OpenedShard>()

  constructor({ location, withCurrentLogin, limits, region }: DatabaseContext<MongoLocation>, driver: MongoDriver) {
    const { clock, random } = region
    const open = async () => new MongoSession({ driver, location: await withCurrentLogin(), limits, clock }).connect()
    this.name = `the collections ${location.database}.${location.prefix}…`
    this.#pool = new ConnectionPool({ limits, clock, random, name: location.name, hosts: location.hosts, open })
    this.leases = new HeartbeatLeases(this, region, limits)
  }

  #run<T>(purpose: ConnectionPurpose, call: DatabaseCall<MongoSession, T>, timeoutMs?: number): Promise<T> {
    return this.#pool.run(purpose, (session, isRetry) => session.awaitCall(call(session, isRetry), isRetry), timeoutMs)
  }

  async findRegion(): Promise<RegionDescription | undefined> {
    const entry = await this.#run('reads', (session) => metadataCollection(session).findOne({ _id: 'region' }))
    return entry ? JSON.parse(entry.text) : undefined
  }

  prepareRegion(wanted: RegionDescription): Promise<RegionDescription> {
    return this.#run('reads', async (session) => {
      const read = () => metadataCollection(session).findOne({ _id: 'region' })
      if ((await read()) === null) {
        await rowVersions(session).createIndexes([{ key: { key: 1 } }, { key: { step: 1 } }])
        await session.insert('notes', [{ _id: 'region', text: JSON.stringify(wanted) }])
      }
      return JSON.parse((await read())!.text)
    })
  }

  readonly notes: Database['notes'] = {
    read: (name) =>
      this.#run('reads', async (session) => (await metadataCollection(session).findOne({ _id: `note/${name}` }))?.text),
    write: (name, text) =>
      this.#run('reads', async (session) => {
        const entry = { _id: `note/${name}` }
        if (text === undefined) await metadataCollection(session).deleteOne(entry)
        else await metadataCollection(session).updateOne(entry, { $set: { text } }, { upsert: true })
      }),
    claim: (name, text) =>
      this.#run('reads', async (session) => {
        const entry = { _id: `note/${name}` }
        await session.insert('notes', [{ ...entry, text }])
        return (await metadataCollection(session).findOne(entry))!.text
      }),
  }

  /** Writes before it reads, because a successful write proves that this server is still the primary. */
  postHeartbeat(
    heartbeat: ProcessHeartbeat | undefined,
    expired: readonly string[],
    timeoutMs: number,
  ): Promise<HeartbeatListing> {
    const post = async (session: MongoSession) => {
      const collection = () => session.collection<ProcessHeartbeat & { _id: string }>('heartbeats')
      if (heartbeat) {
        const update = () =>
          collection().updateOne({ _id: heartbeat.term, beat: { $lte: heartbeat.beat } }, { $set: heartbeat })
        const isNew = (await update()).matchedCount === 0
        // A delayed heartbeat of this process may have been inserted since the update.
        if (isNew && (await session.insert('heartbeats', [{ _id: heartbeat.term, ...heartbeat }])).size > 0)
          await update()
      }
      if (expired.length > 0) await collection().deleteMany({ _id: { $in: expired } })
      return { heartbeats: await collection().find().toArray() }
    }
    return this.#run('reads', post, timeoutMs)
  }

  readLatestRun(shard: number): Promise<string> {
    return this.#run('bulk', async (session) => (await readLastRecord(session, journalLogName(shard))).run)
  }

  takeOverShard(shard: number, previousRun: string, run: string): Promise<MongoOpening | undefined> {
    return this.#run('bulk', async (session) => {
      // The row log is read first and fenced last, so that competing processes win both logs in the same order.
      const rowsEnd = await readLastRecord(session, rowLogName(shard))
      const name = journalLogName(shard)
      const end = await readLastRecord(session, name)
      const journalFence =
        end.run === previousRun || end.run === run ? await fenceLog(session, name, end, run) : undefined
      const rowsFence = journalFence && (await fenceLog(session, rowLogName(shard), rowsEnd, run))
      if (!journalFence || !rowsFence) return undefined
      const rows = new VersionedRows(rowLogName(shard), rowsFence)
      const [extent, storageId] = await Promise.all([
        readJournalExtent(session, name, journalFence.number),
        session.readStorageId(),
        rows.recover(session),
      ])
      const journal = { name, epoch: journalFence.epoch }
      return { shard, run, storageId, head: journalFence.number, written: rowsFence.number, ...extent, journal, rows }
    })
  }

  /** Fetches each log's last confirmed write in one query. Only if that is missing does it search for the log's end. */
  readLogEnds(openShards: readonly ConfirmedShard<MongoOpening>[], timeoutMs: number): Promise<ShardEnd[]> {
    const ids = openShards.flatMap(({ opening, head, written }) => [
      recordIdOf(opening.journal, head),
      recordIdOf(opening.rows.log, written),
    ])
    const read = async (session: MongoSession) => {
      const found = await readRecords(session, ids)
      const endOf = (log: Log, number: number) =>
        found.get(recordIdOf(log, number)) ?? readLastRecord(session, log.name)
      return Promise.all(
        openShards.map(async ({ shard, opening, head, written }) => {
          const { run, number } = await endOf(opening.journal, head)
          return { shard, run: run!, head: number, written: (await endOf(opening.rows.log, written)).number }
        }),
      )
    }
    return this.#run('reads', read, timeoutMs)
  }

  async append(appends: readonly Append<MongoOpening>[]): Promise<(SojournError | undefined)[]> {
    const accepted = appends.filter(({ opening }) => !this.#failedOpenings.has(opening))
    const pendingRecords = accepted.map((write) => ({
      log: write.opening.journal,
      write,
      content: { bytes: write.bytes, size: write.bytes.length },
    }))
    const fencingErrors = await this.#write('appends', accepted, (session, isRetry) =>
      appendToLogs(session, pendingRecords, isRetry),
    )
    return appends.map((append) =>
      accepted.includes(append) ? fencingErrors[accepted.indexOf(append)] : earlierWriteError(),
    )
  }

  async writeRows(write: LogWrite<MongoOpening>, rows: readonly RowWrite[]): Promise<void> {
    if (this.#failedOpenings.has(write.opening)) throw earlierWriteError()
    await this.#write('bulk', [write], (session, isRetry) => write.opening.rows.write(session, write, rows, isRetry))
  }

  async #write<T>(
    purpose: ConnectionPurpose,
    writes: readonly LogWrite[],
    call: DatabaseCall<MongoSession, T>,
  ): Promise<T> {
    try {
      return await this.#run(purpose, call)
    } catch (error) {
      for (const { opening } of writes) this.#failedOpenings.add(opening)
      throw withMayHaveApplied(error)
    }
  }

  readEntries({ journal, head }: MongoOpening, after: number): Promise<JournalEntry[]> {
    return this.#run('bulk', (session) =>
      // Entries from before this opening can have any earlier epoch, so the search starts from epoch 0.
      readEntriesAfter(session, after < head ? { ...journal, epoch: 0 } : journal, after),
    )
  }

  /**
   * If this process is paused after the ownership check, the late drop is still harmless: the rows already contain
   * these entries, so the next owner does not need them.
   */
  dropEntries(
    { opening, run, head, written }: ConfirmedShard<MongoOpening>,
    _first: number,
    last: number,
  ): Promise<number | undefined> {
    return this.#run('bulk', async (session) => {
      const [journal, rows] = await Promise.all(
        [opening.journal, opening.rows.log].map(({ name }) => readLastRecord(session, name)),
      )
      const isIntact = journal!.run === run && journal!.number >= head && rows!.number >= written
      return isIntact ? dropEntries(session, opening.journal, last) : undefined
    })
  }

  readRows(wanted: readonly RowKey<MongoOpening>[]): Promise<(Uint8Array | undefined)[]> {
    const keys = wanted.map(({ opening, key }) => opening.rows.keyOf(key))
    return this.#run('reads', async (session) => {
      const found = await rowVersions(session)
        .find({ key: { $in: keys } }, { batchSize: 2 * keys.length + 1 })
        .toArray()
      const byKey = Map.groupBy(found, ({ key }) => key)
      return Promise.all(wanted.map(({ opening }, at) => opening.rows.latestValueOf(session, byKey.get(keys[at]!))))
    })
  }

  scanRows({ rows }: MongoOpening): AsyncIterable<Row[]> {
    return paginate<Row>((last) => this.#run('bulk', (session) => rows.readPageAfter(session, last)))
  }

  close(): Promise<void> {
    return this.#pool.close()
  }
}
