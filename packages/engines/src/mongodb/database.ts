/**
 * Stores a region in MongoDB, by implementing the `Database` interface. It uses no transactions: each shard has two
 * insert-only logs, one for its journal and one for its row writes (see `log.ts` and `rows.ts`). Leases use heartbeats.
 */
import {
  type JournalEntry,
  type Row,
  type RowWrite,
  type SharedStorageOptions,
  SojournError,
} from '@sojourn/core/internal'
import { ConnectionPool, type ConnectionPurpose } from '../shared/connection-pool.js'
import type {
  Append,
  Confirmed,
  Database,
  Leases,
  LogWrite,
  OpenedShard,
  RegionNote,
  RowKey,
  ShardEnd,
} from '../shared/database.js'
import { isTransientFailure } from '../shared/failure.js'
import { groupBy } from '../shared/group-by.js'
import { HeartbeatLeases, type HeartbeatStore, type Posted, type ProcessHeartbeat } from '../shared/heartbeats.js'
import type { DatabaseLocation } from '../shared/login.js'
import type { EngineSettings } from '../shared/options.js'
import { pages } from '../shared/pages.js'
import { type DatabaseCall, uncertain } from '../shared/reconnecting-connection.js'
import { dropEntries, entriesAfter, extentOf } from './journal.js'
import type { MongoLocation } from './location.js'
import { advance, fenceLog, idAt, type Log, lastStep, stepsAt } from './log.js'
import { VersionedRows, versions } from './rows.js'
import { type MongoDriver, MongoSession } from './session.js'

interface MongoOpening extends OpenedShard {
  readonly journal: Log
  readonly rows: VersionedRows
}

interface Note {
  readonly _id: string
  readonly text: string
}

const notes = (session: MongoSession) => session.collection<Note>('notes')
const journalOf = (shard: number) => `${shard}/journal`
const rowsOf = (shard: number) => `${shard}/rows`

const earlierWriteFailed = () =>
  new SojournError('STORE_FENCED', 'an earlier write has failed, and may still be executed')

export class MongoDatabase implements Database<MongoOpening>, HeartbeatStore<MongoOpening> {
  readonly name: string
  readonly leases: Leases<MongoOpening>
  readonly #pool: ConnectionPool<MongoSession>
  /**
   * Openings with a failed write, which accept no further writes until the shard is reopened. Otherwise a log position
   * would be tried with two different contents, whose parts could mix.
   */
  readonly #failed = new WeakSet<OpenedShard>()

  constructor(
    { location, current }: DatabaseLocation<MongoLocation>,
    driver: MongoDriver,
    limits: EngineSettings,
    region: SharedStorageOptions,
  ) {
    const { clock, random } = region
    const open = async () => new MongoSession(driver, await current(), limits, clock).connect()
    this.name = `the collections ${location.database}.${location.prefix}…`
    this.#pool = new ConnectionPool({
      limits,
      clock,
      random,
      name: location.name,
      open,
      isTransient: isTransientFailure,
    })
    this.leases = new HeartbeatLeases(this, region, limits)
  }

  #run<T>(lane: ConnectionPurpose, call: DatabaseCall<MongoSession, T>, timeoutMs?: number): Promise<T> {
    return this.#pool.run(lane, (session, isRepeat) => session.guard(call(session, isRepeat), isRepeat), timeoutMs)
  }

  async find(): Promise<RegionNote | undefined> {
    const note = await this.#run('reads', (session) => notes(session).findOne({ _id: 'region' }))
    return note ? JSON.parse(note.text) : undefined
  }

  prepare(wanted: RegionNote): Promise<RegionNote> {
    return this.#run('reads', async (session) => {
      const read = () => notes(session).findOne({ _id: 'region' })
      if ((await read()) === null) {
        await versions(session).createIndexes([{ key: { key: 1 } }, { key: { step: 1 } }])
        await session.insert('notes', [{ _id: 'region', text: JSON.stringify(wanted) }])
      }
      return JSON.parse((await read())!.text)
    })
  }

  readonly notes: Database['notes'] = {
    read: (name) =>
      this.#run('reads', async (session) => (await notes(session).findOne({ _id: `note/${name}` }))?.text),
    write: (name, text) =>
      this.#run('reads', async (session) => {
        const note = { _id: `note/${name}` }
        if (text === undefined) await notes(session).deleteOne(note)
        else await notes(session).updateOne(note, { $set: { text } }, { upsert: true })
      }),
    claim: (name, text) =>
      this.#run('reads', async (session) => {
        const note = { _id: `note/${name}` }
        await session.insert('notes', [{ ...note, text }])
        return (await notes(session).findOne(note))!.text
      }),
  }

  /** Writes before it reads, because a successful write proves that this server is still the primary. */
  post(own: ProcessHeartbeat | undefined, expired: readonly string[], timeoutMs: number): Promise<Posted> {
    const post = async (session: MongoSession) => {
      const all = () => session.collection<ProcessHeartbeat & { _id: string }>('heartbeats')
      if (own) {
        const update = () => all().updateOne({ _id: own.term, beat: { $lte: own.beat } }, { $set: own })
        const isNew = (await update()).matchedCount === 0
        // A delayed heartbeat of this process may have been inserted since the update.
        if (isNew && (await session.insert('heartbeats', [{ _id: own.term, ...own }])).size > 0) await update()
      }
      if (expired.length > 0) await all().deleteMany({ _id: { $in: expired } })
      return { heartbeats: await all().find().toArray() }
    }
    return this.#run('reads', post, timeoutMs)
  }

  runOf(shard: number): Promise<string> {
    return this.#run('bulk', async (session) => (await lastStep(session, journalOf(shard))).run)
  }

  take(shard: number, former: string, run: string): Promise<MongoOpening | undefined> {
    return this.#run('bulk', async (session) => {
      // The row log is read first and fenced last, so that successful openings have the same order in both logs.
      const rowsEnd = await lastStep(session, rowsOf(shard))
      const name = journalOf(shard)
      const end = await lastStep(session, name)
      const head = end.run === former || end.run === run ? await fenceLog(session, name, end, run) : undefined
      const written = head && (await fenceLog(session, rowsOf(shard), rowsEnd, run))
      if (!head || !written) return undefined
      const rows = new VersionedRows(rowsOf(shard), written)
      const [extent, place] = await Promise.all([
        extentOf(session, name, head.number),
        session.place(),
        rows.recover(session),
      ])
      const journal = { name, epoch: head.epoch }
      return { shard, run, place, head: head.number, written: written.number, ...extent, journal, rows }
    })
  }

  /** Fetches the confirmed steps of all shards in one query, and searches a log only if its step is missing. */
  ends(open: readonly Confirmed<MongoOpening>[], timeoutMs: number): Promise<ShardEnd[]> {
    const ids = open.flatMap(({ opening, head, written }) => [
      idAt(opening.journal, head),
      idAt(opening.rows.log, written),
    ])
    const read = async (session: MongoSession) => {
      const found = await stepsAt(session, ids)
      const endOf = (log: Log, number: number) => found.get(idAt(log, number)) ?? lastStep(session, log.name)
      return Promise.all(
        open.map(async ({ shard, opening, head, written }) => {
          const { run, number } = await endOf(opening.journal, head)
          return { shard, run: run!, head: number, written: (await endOf(opening.rows.log, written)).number }
        }),
      )
    }
    return this.#run('reads', read, timeoutMs)
  }

  async append(appends: readonly Append<MongoOpening>[]): Promise<(SojournError | undefined)[]> {
    const allowed = appends.filter(({ opening }) => !this.#failed.has(opening))
    const next = allowed.map((write) => ({
      log: write.opening.journal,
      write,
      content: { bytes: write.bytes, size: write.bytes.length },
    }))
    const refusals = await this.#write('appends', allowed, (session, isRepeat) => advance(session, next, isRepeat))
    return appends.map((append) =>
      allowed.includes(append) ? refusals[allowed.indexOf(append)] : earlierWriteFailed(),
    )
  }

  async write(write: LogWrite<MongoOpening>, rows: readonly RowWrite[]): Promise<void> {
    if (this.#failed.has(write.opening)) throw earlierWriteFailed()
    await this.#write('bulk', [write], (session, isRepeat) => write.opening.rows.write(session, write, rows, isRepeat))
  }

  async #write<T>(
    lane: ConnectionPurpose,
    writes: readonly LogWrite[],
    call: DatabaseCall<MongoSession, T>,
  ): Promise<T> {
    try {
      return await this.#run(lane, call)
    } catch (error) {
      for (const { opening } of writes) this.#failed.add(opening)
      throw uncertain(error)
    }
  }

  entries({ journal, head }: MongoOpening, after: number): Promise<JournalEntry[]> {
    return this.#run('bulk', (session) =>
      entriesAfter(session, after < head ? { ...journal, epoch: 0 } : journal, after),
    )
  }

  /**
   * A drop that a pause delays past its ownership check is harmless: the rows already contain these entries, for the
   * next owner too.
   */
  drop({ journal, run }: MongoOpening, _first: number, last: number): Promise<number | undefined> {
    return this.#run('bulk', async (session) =>
      (await lastStep(session, journal.name)).run === run ? dropEntries(session, journal, last) : undefined,
    )
  }

  read(wanted: readonly RowKey<MongoOpening>[]): Promise<(Uint8Array | undefined)[]> {
    const keys = wanted.map(({ opening, key }) => opening.rows.keyOf(key))
    return this.#run('reads', async (session) => {
      const found = await versions(session)
        .find({ key: { $in: keys } }, { batchSize: 2 * keys.length + 1 })
        .toArray()
      const byKey = groupBy(found, ({ key }) => key)
      return Promise.all(wanted.map(({ opening }, at) => opening.rows.valueAmong(session, byKey.get(keys[at]!))))
    })
  }

  scan({ rows }: MongoOpening): AsyncIterable<Row[]> {
    return pages<Row>((last) => this.#run('bulk', (session) => rows.after(session, last)))
  }

  close(): Promise<void> {
    return this.#pool.close()
  }
}
