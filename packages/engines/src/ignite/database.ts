/**
 * Stores a region in one Apache Ignite cache, by implementing the `Database` interface.
 *
 * Each shard has two logs: its journal, and the sequence of its row writes. A small record per log stores where the log
 * ends, and the `run`: the fencing token of the shard's latest opening. Every write is a transaction that first checks
 * this record, so a previous owner cannot write.
 */

import type { JournalEntry, Row, RowWrite, SojournError } from '@sojourn/core/internal'
import { rejection } from '@sojourn/core/internal'
import { type DatabaseHost, formatHosts } from '../shared/address.js'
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
import { connectToFirstReady } from '../shared/first-ready.js'
import {
  HeartbeatLeases,
  type HeartbeatListing,
  type HeartbeatStore,
  type ProcessHeartbeat,
} from '../shared/heartbeats.js'
import type { DatabaseContext } from '../shared/login.js'
import { withMayHaveApplied } from '../shared/reconnecting-connection.js'
import { IgniteCache } from './cache.js'
import { IgniteConnection } from './connection.js'
import type { IgniteLocation } from './location.js'
import { readRowKeys, updateKeyLists } from './row-lists.js'
import { type ReadValues, removePieces, type ValueChanges } from './values.js'

/** Journal entries or rows per response. Pages are limited by count, because sizes are not known in advance. */
const PAGE_KEYS = 256

/** The end of the journal, of the row writes, or of the dropped part of the journal. */
interface StoredLogEnd extends LogEnd {
  readonly run: string
  /** The total size of all entries up to this point. */
  readonly bytes: number
}

const LOGS = ['journal', 'rows', 'dropped'] as const
const EMPTY_LOG: StoredLogEnd = { run: '', number: 0, last: null, bytes: 0 }

const endKey = (shard: number, log: (typeof LOGS)[number]) => `${shard}/end/${log}`
const entryKey = (shard: number, number: number) => `${shard}/entry/${number}`
const rowKey = (shard: number, key: string) => `${shard}/row/${key}`
const termKey = (term: string) => `term/${term}`

const toJsonBytes = (value: unknown) => Buffer.from(JSON.stringify(value))
const fromJsonBytes = <T>(bytes: Buffer | undefined): T | undefined => bytes && JSON.parse(`${bytes}`)
const decodeLogEnd = (bytes: Buffer | undefined): StoredLogEnd => fromJsonBytes(bytes) ?? EMPTY_LOG
const range = (first: number, last: number) => Array.from({ length: last - first + 1 }, (_, index) => first + index)
/** Returns true if the writer still owns the log, and the log ends where the writer expects. */
const isNextWrite = ({ opening, after }: LogWrite, end: StoredLogEnd) => end.run === opening.run && end.number === after

export class IgniteDatabase implements Database, HeartbeatStore<OpenedShard> {
  readonly name: string
  readonly leases: Leases
  readonly #pool: ConnectionPool<IgniteConnection>
  readonly #cache: IgniteCache

  constructor({ location, withCurrentLogin, limits, region }: DatabaseContext<IgniteLocation>) {
    const { clock, random } = region
    const connectAttemptFor = (host: DatabaseHost) => async () =>
      IgniteConnection.open(host, await withCurrentLogin(), clock, limits.connectTimeoutMs)
    const open = () => connectToFirstReady(clock, location.hosts.map(connectAttemptFor))
    const name = `Ignite at ${formatHosts(location.hosts)}`
    this.name = `the keys ${location.prefix}… of the cache ${location.cache}`
    this.#cache = new IgniteCache(location, limits.timeoutMs)
    this.#pool = new ConnectionPool({ limits, clock, random, name, hosts: location.hosts, open })
    this.leases = new HeartbeatLeases(this, region, limits)
  }

  #read(purpose: ConnectionPurpose, keys: readonly string[], timeoutMs?: number): ReturnType<ReadValues> {
    return this.#pool.run(purpose, (connection) => this.#cache.read(connection, keys), timeoutMs)
  }

  #transact<T>(
    purpose: ConnectionPurpose,
    body: (read: ReadValues, changes: ValueChanges, isRetry: boolean) => Promise<T>,
    timeoutMs?: number,
  ): Promise<T> {
    const call = (connection: IgniteConnection, isRetry: boolean) =>
      this.#cache.transact(connection, (read, changes) => body(read, changes, isRetry))
    // A commit can fail after some nodes have applied it, so the outcome of a failure is unknown.
    return this.#pool.run(purpose, call, timeoutMs).catch((error) => rejection(withMayHaveApplied(error)))
  }

  async findRegion(): Promise<RegionDescription | undefined> {
    try {
      return fromJsonBytes<RegionDescription>((await this.#read('reads', ['region']))[0])
    } catch (error) {
      if (`${error}`.includes('Cache does not exist')) return undefined
      throw error
    }
  }

  async prepareRegion(wanted: RegionDescription): Promise<RegionDescription> {
    await this.#pool.run('reads', (connection) => this.#cache.prepare(connection))
    return this.#transact('reads', async (read, changes) => {
      const [stored] = await read(['region'])
      if (stored === undefined) changes.set('region', toJsonBytes(wanted))
      return fromJsonBytes<RegionDescription>(stored) ?? wanted
    })
  }

  readonly notes: Database['notes'] = {
    read: async (name) => (await this.#read('reads', [`note/${name}`]))[0]?.toString(),
    write: (name, text) =>
      this.#transact('reads', async (_read, changes) => {
        changes.set(`note/${name}`, text === undefined ? undefined : Buffer.from(text))
      }),
    claim: (name, text) =>
      this.#transact('reads', async (read, changes) => {
        const [stored = Buffer.from(text)] = await read([`note/${name}`])
        changes.set(`note/${name}`, stored)
        return `${stored}`
      }),
  }

  /** Each heartbeat has its own key, and `terms` lists them. So posts conflict only when that list changes. */
  async postHeartbeat(
    heartbeat: ProcessHeartbeat | undefined,
    expired: readonly string[],
    timeoutMs: number,
  ): Promise<HeartbeatListing> {
    const post = async (read: ReadValues, changes: ValueChanges) => {
      const [termList, stored] = await read(heartbeat ? ['terms', termKey(heartbeat.term)] : ['terms'])
      const storedTerms = fromJsonBytes<string[]>(termList) ?? []
      const terms = [...new Set(heartbeat ? [...storedTerms, heartbeat.term] : storedTerms)].filter(
        (term) => !expired.includes(term),
      )
      if (`${terms}` !== `${storedTerms}`) changes.set('terms', toJsonBytes(terms))
      if (heartbeat && (fromJsonBytes<ProcessHeartbeat>(stored)?.beat ?? 0) <= heartbeat.beat)
        changes.set(termKey(heartbeat.term), toJsonBytes(heartbeat))
      for (const term of expired) changes.set(termKey(term), undefined)
      return terms
    }
    const terms = await this.#transact('reads', post, timeoutMs)
    const storedHeartbeats = await this.#read('reads', terms.map(termKey), timeoutMs)
    return { heartbeats: storedHeartbeats.flatMap((bytes) => fromJsonBytes<ProcessHeartbeat>(bytes) ?? []) }
  }

  async readLatestRun(shard: number): Promise<string> {
    return (await this.readLogEnds([{ shard }]))[0]!.run
  }

  async readLogEnds(shards: readonly { readonly shard: number }[], timeoutMs?: number): Promise<ShardEnd[]> {
    const keys = shards.flatMap(({ shard }) => [endKey(shard, 'journal'), endKey(shard, 'rows')])
    const ends = await this.#read('reads', keys, timeoutMs)
    return shards.map(({ shard }, index) => {
      const { run, number } = decodeLogEnd(ends[2 * index])
      return { shard, run, head: number, written: decodeLogEnd(ends[2 * index + 1]).number }
    })
  }

  takeOverShard(shard: number, previousRun: string, run: string): Promise<OpenedShard | undefined> {
    const keys = LOGS.map((log) => endKey(shard, log))
    return this.#pool.run('bulk', (connection) =>
      this.#cache.transact(connection, async (read, changes) => {
        const ends = (await read(keys)).map(decodeLogEnd)
        const [journal, rows, droppedEnd] = ends as [StoredLogEnd, StoredLogEnd, StoredLogEnd]
        // The token is already `run` if this is a retry after a lost response.
        if (journal.run !== previousRun && journal.run !== run) return undefined
        for (const [index, end] of ends.entries()) changes.set(keys[index]!, toJsonBytes({ ...end, run }))
        const extent = { firstEntry: droppedEnd.number + 1, bytes: journal.bytes - droppedEnd.bytes }
        const storageId = `${connection.nodeId} ${this.name}`
        return { shard, run, storageId, head: journal.number, written: rows.number, ...extent }
      }),
    )
  }

  append(appends: readonly Append[]): Promise<(SojournError | undefined)[]> {
    const keys = appends.map(({ opening }) => endKey(opening.shard, 'journal'))
    return this.#transact('appends', async (read, changes, isRetry) => {
      const ends = await read(keys)
      return appends.map((append, index) => {
        const { opening, after, id, bytes } = append
        const end = decodeLogEnd(ends[index])
        if (!isNextWrite(append, end)) return fencingErrorOf(append, end, isRetry)
        changes.set(entryKey(opening.shard, after + 1), bytes)
        changes.set(keys[index]!, toJsonBytes({ ...end, number: after + 1, last: id, bytes: end.bytes + bytes.length }))
        return undefined
      })
    })
  }

  async readEntries({ shard }: OpenedShard, after: number): Promise<JournalEntry[]> {
    const [end] = await this.#read('bulk', [endKey(shard, 'journal')])
    const numbers = range(after + 1, Math.min(decodeLogEnd(end).number, after + PAGE_KEYS))
    const entries = await this.#read(
      'bulk',
      numbers.map((number) => entryKey(shard, number)),
    )
    return numbers.map((number, index) => ({ number, bytes: entries[index] }))
  }

  dropEntries({ shard, run, head, written }: ShardEnd, first: number, last: number): Promise<number | undefined> {
    const keys = range(first, last).map((number) => entryKey(shard, number))
    return this.#transact('bulk', async (read, changes) => {
      const [journal, rows, droppedEnd, ...entries] = await read([...LOGS.map((log) => endKey(shard, log)), ...keys])
      const end = decodeLogEnd(droppedEnd)
      if (end.run !== run || decodeLogEnd(journal).number < head || decodeLogEnd(rows).number < written)
        return undefined
      const size = entries.reduce((sum, entry) => sum + (entry?.length ?? 0), 0)
      for (const key of keys) changes.set(key, undefined)
      await removePieces(read, changes)
      changes.set(
        endKey(shard, 'dropped'),
        toJsonBytes({ ...end, number: Math.max(end.number, last), bytes: end.bytes + size }),
      )
      return size
    })
  }

  async writeRows(write: LogWrite, rows: readonly RowWrite[]): Promise<void> {
    const { shard } = write.opening
    const fencingError = await this.#transact('bulk', async (read, changes, isRetry) => {
      const end = decodeLogEnd((await read([endKey(shard, 'rows')]))[0])
      if (!isNextWrite(write, end)) return fencingErrorOf(write, end, isRetry)
      await updateKeyLists(read, changes, shard, rows)
      for (const row of rows) changes.set(rowKey(shard, row.key.toHex()), row.type === 'put' ? row.value : undefined)
      await removePieces(read, changes)
      changes.set(endKey(shard, 'rows'), toJsonBytes({ ...end, number: write.after + 1, last: write.id }))
      return undefined
    })
    if (fencingError) throw fencingError
  }

  readRows(keys: readonly RowKey[]): Promise<(Uint8Array | undefined)[]> {
    return this.#read(
      'reads',
      keys.map(({ opening, key }) => rowKey(opening.shard, key.toHex())),
    )
  }

  async *scanRows({ shard }: OpenedShard): AsyncGenerator<Row[]> {
    const rowKeys = await readRowKeys((keys) => this.#read('bulk', keys), shard)
    for (let start = 0; start < rowKeys.length; start += PAGE_KEYS) {
      const keys = rowKeys.slice(start, start + PAGE_KEYS)
      const values = await this.#read(
        'bulk',
        keys.map((key) => rowKey(shard, key)),
      )
      // A missing row is returned empty. The store then treats it as corrupt, and fetches the record from its peers.
      yield keys.map((key, index) => [Buffer.from(key, 'hex'), values[index] ?? Buffer.alloc(0)])
    }
  }

  close(): Promise<void> {
    return this.#pool.close()
  }
}
