/**
 * Stores a region in PostgreSQL, by implementing the `Database` interface. Each write is a single statement from
 * `statements.ts`, which also checks that this process still owns the shard.
 */
import type { JournalEntry, Row, RowWrite } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'
import { ConnectionPool, type ConnectionPurpose } from '../shared/connection-pool.js'
import type {
  Append,
  Database,
  Leases,
  LogWrite,
  OpenedShard,
  RegionDescription,
  RowKey,
  ShardEnd,
} from '../shared/database.js'
import { fencingErrorOf, type LogEnd } from '../shared/fencing.js'
import type { DatabaseContext } from '../shared/login.js'
import { paginate } from '../shared/pages.js'
import type { PostgresDriver } from './client.js'
import { isAtConnectionLimit, isTransient } from './failure.js'
import { PostgresLeases } from './leases.js'
import { describeServers, type PostgresLocation } from './location.js'
import { findRegion, prepareTables, restartEmptiedTables } from './schema.js'
import { PostgresSession } from './session.js'
import { JOURNAL_PART, ROWS_PART, type Statement, type Statements, statementsFor } from './statements.js'
import { type TableNames, tableNamesOf } from './tables.js'
import { Vacuum } from './vacuum.js'

export class PostgresDatabase implements Database {
  readonly name: string
  readonly leases: Leases
  readonly #sql: Statements
  readonly #tables: TableNames
  readonly #pool: ConnectionPool<PostgresSession>
  readonly #vacuum: Vacuum
  /** The last known address (ctid) of the row that stores each journal's end. It saves an index lookup. */
  readonly #ctidHints = new WeakMap<OpenedShard, string | undefined>()
  readonly #onLost: ((error: Error) => void) | undefined
  /** The region's stored description, from which it starts anew if its tables are emptied. */
  #description: RegionDescription | undefined

  constructor(context: DatabaseContext<PostgresLocation>, driver: PostgresDriver, connections: number) {
    const { location, withCurrentLogin, limits, region } = context
    const { clock, random } = region
    this.#tables = tableNamesOf(location)
    this.name = `the tables ${this.#tables.region} …`
    this.#sql = statementsFor(this.#tables)
    const open = async () => PostgresSession.open({ driver, location: await withCurrentLogin(), limits, clock })
    const name = describeServers(location)
    this.#pool = new ConnectionPool(
      { limits, clock, random, name, hosts: location.hosts, open, isTransient, isAtLimit: isAtConnectionLimit },
      location.connections ?? connections,
    )
    this.leases = new PostgresLeases(this.#pool, this.#sql, region, (isAlone) => this.#restartIfEmptied(isAlone))
    this.#onLost = region.lost
    this.#vacuum = new Vacuum(this.#tables, open, clock, limits.maxWaiting)
  }

  #query<R extends object>(purpose: ConnectionPurpose, statement: Statement, values: readonly unknown[]): Promise<R[]> {
    return this.#pool.run(purpose, (session) => session.query<R>(statement, values))
  }

  findRegion(): Promise<RegionDescription | undefined> {
    return this.#pool.run('reads', (session) => findRegion(session, this.#tables))
  }

  async prepareRegion(wanted: RegionDescription): Promise<RegionDescription> {
    this.#description = await this.#pool.run('reads', (session) => prepareTables(session, this.#tables, wanted))
    return this.#description
  }

  async #restartIfEmptied(isAlone: boolean): Promise<void> {
    if ((await this.#query('reads', this.#sql.isEmptied, [])).length === 0) return
    await this.#pool.run('reads', (session) => restartEmptiedTables(session, this.#tables, this.#description!, isAlone))
    const text = `${this.name} were emptied, as by TRUNCATE. The region starts anew, with the sessions that other regions have`
    this.#onLost?.(new SojournError('STORE_FENCED', text))
  }

  readonly notes: Database['notes'] = {
    read: async (name) => {
      const [entry] = await this.#query<{ text: string }>('reads', this.#sql.readMetadata, [name])
      return entry?.text
    },
    write: async (name, text) => {
      if (text === undefined) await this.#query('reads', this.#sql.removeMetadata, [name])
      else await this.#query('reads', this.#sql.writeMetadata, [name, text])
    },
    claim: async (name, text) =>
      (await this.#query<{ text: string }>('reads', this.#sql.claimMetadata, [name, text]))[0]!.text,
  }

  append(appends: readonly Append[]): Promise<(SojournError | undefined)[]> {
    const { usingReserve } = this.#vacuum
    if (usingReserve && appends.some(({ isEssential }) => !isEssential))
      return usingReserve.then(() => this.append(appends))
    const rows = appends.map((append) => [...writeParameters(append), this.#ctidHints.get(append.opening) ?? null])
    const [statement, values] =
      appends.length === 1
        ? [this.#sql.append, [...rows[0]!, appends[0]!.bytes]]
        : [this.#sql.appendAll, toColumnParameters(rows, appends)]
    return this.#pool.run('appends', async (session, isRetry) => {
      const written = await session.query<{ shard: number; hint: string }>(statement, values)
      for (const { bytes } of appends) this.#vacuum.onWrite(bytes.length)
      const hintByShard = new Map(written.map(({ shard, hint }) => [shard, hint]))
      for (const { opening } of appends) this.#ctidHints.set(opening, hintByShard.get(opening.shard))
      const errors =
        hintByShard.size === appends.length ? [] : await this.#fencingErrors(session, appends, JOURNAL_PART, isRetry)
      return appends.map(({ opening }, index) => (hintByShard.has(opening.shard) ? undefined : errors[index]))
    })
  }

  /** Reads the logs' ends to learn why writes changed nothing. Undefined means that a write was applied earlier. */
  async #fencingErrors(session: PostgresSession, writes: readonly LogWrite[], part: number, isRetry: boolean) {
    const shards = writes.map(({ opening }) => opening.shard)
    const ids = writes.map(({ id }) => id)
    const ends = await session.query<LogEnd & { shard: number }>(this.#sql.ends, [shards, part, ids])
    const endByShard = new Map(ends.map((end) => [end.shard, end]))
    return writes.map((write) => fencingErrorOf(write, endByShard.get(write.opening.shard), isRetry))
  }

  readEntries({ shard }: OpenedShard, after: number): Promise<JournalEntry[]> {
    return this.#query('bulk', this.#sql.entries, [shard, after])
  }

  async dropEntries(confirmed: ShardEnd, _first: number, last: number): Promise<number | undefined> {
    const values = [confirmed.shard, confirmed.run, last, confirmed.head, confirmed.written]
    const [dropped] = await this.#query<{ owners: number; bytes: number }>('bulk', this.#sql.drop, values)
    return dropped!.owners === 0 ? undefined : dropped!.bytes
  }

  async writeRows(write: LogWrite, rows: readonly RowWrite[]): Promise<void> {
    await this.#vacuum.usingReserve
    const deletedKeys = rows.flatMap((row) => (row.type === 'del' ? [row.key] : []))
    const { bytes, starts, sizes } = packByteStrings(
      rows.flatMap((row) => (row.type === 'put' ? [row.key, row.value] : [])),
    )
    // Keys and values alternate in the packed bytes. The columns are the starts and sizes of keys, and then of values.
    const columns = [0, 1].flatMap((parity) =>
      [starts, sizes].map((numbers) => numbers.filter((_, index) => index % 2 === parity)),
    )
    const parameters = [...writeParameters(write), deletedKeys, bytes, ...columns]
    await this.#pool.run('bulk', async (session, isRetry) => {
      if ((await session.query(this.#sql.write, parameters)).length === 1) return
      const [fencingError] = await this.#fencingErrors(session, [write], ROWS_PART, isRetry)
      if (fencingError) throw fencingError
    })
  }

  async readRows(keys: readonly RowKey[]): Promise<(Uint8Array | undefined)[]> {
    const [first, ...others] = keys
    if (others.length === 0) {
      const [row] = await this.#query<{ value: Uint8Array }>('reads', this.#sql.get, [first!.opening.shard, first!.key])
      return [row?.value]
    }
    const values = [keys.map(({ opening }) => opening.shard), keys.map(({ key }) => key)]
    const rows = await this.#query<{ value: Uint8Array | null }>('reads', this.#sql.getAll, values)
    return rows.map(({ value }) => value ?? undefined)
  }

  scanRows({ shard }: OpenedShard): AsyncIterable<Row[]> {
    return paginate<Row>(async (last) => {
      const [statement, values] = last ? [this.#sql.nextRows, [shard, last[0]]] : [this.#sql.firstRows, [shard]]
      const rows = await this.#query<{ key: Uint8Array; value: Uint8Array }>('bulk', statement, values)
      return rows.map(({ key, value }) => [key, value])
    })
  }

  compact(isFull: boolean): Promise<void> {
    return this.#vacuum.run(isFull)
  }

  async close(): Promise<void> {
    this.#vacuum.close()
    await this.#pool.close()
  }
}

const writeParameters = ({ opening, after, id }: LogWrite): unknown[] => [opening.shard, opening.run, after, id]

/** Transposes the appends' parameters into one array per column, as `unnest` expects them. */
const toColumnParameters = (rows: readonly unknown[][], appends: readonly Append[]): unknown[] => {
  const { bytes, starts, sizes } = packByteStrings(appends.map((append) => append.bytes))
  const columns = rows[0]!.map((_, column) => rows.map((row) => row[column]))
  return [...columns, starts, sizes, bytes]
}

/**
 * Packs many byte strings into one query parameter, which the SQL splits again with `substring`. A `bytea[]` parameter
 * would be sent as text, which takes the server twice as long. `starts` counts from 1, as in SQL.
 */
const packByteStrings = (byteStrings: readonly Uint8Array[]) => {
  let end = 1
  const sizes = byteStrings.map(({ length }) => length)
  const starts = sizes.map((size) => {
    end += size
    return end - size
  })
  return { bytes: Buffer.concat(byteStrings), starts, sizes }
}
