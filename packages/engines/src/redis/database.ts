/**
 * Stores a region in Redis, by implementing the `Database` interface. Each write is one Lua script from `scripts.ts`,
 * and each shard has its own hash tag, so shards spread over a cluster. Leases use heartbeats.
 */
import type { JournalEntry, Row, RowWrite, SojournError } from '@sojourn/core/internal'
import { asBuffer, asUncertain, rejection } from '@sojourn/core/internal'
import { formatHosts } from '../shared/address.js'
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
import { storeError } from '../shared/failure.js'
import { fencingErrorOf } from '../shared/fencing.js'
import {
  HeartbeatLeases,
  type HeartbeatListing,
  type HeartbeatStore,
  type ProcessHeartbeat,
} from '../shared/heartbeats.js'
import type { DatabaseContext } from '../shared/login.js'
import { paginate } from '../shared/pages.js'
import { withMayHaveApplied } from '../shared/reconnecting-connection.js'
import { FULL_ADVICE, isCrossSlot, type RedisDriver, type ScriptCall } from './connection.js'
import type { RedisLocation } from './location.js'
import { SCRIPTS, type Script } from './scripts.js'
import { RedisSession, type Routes } from './session.js'

type ScriptArguments = ScriptCall['values']
type StoredEnd = readonly [run: Buffer | null, head: Buffer | null, written: Buffer | null]
type PostReply = readonly [
  now: number,
  primarySince: number,
  heartbeats: Buffer[],
  ends: StoredEnd[],
  freeBytes: number,
  canEvict: 0 | 1,
]

const toShardEnd = (shard: number, [run, head, written]: StoredEnd): ShardEnd => ({
  shard,
  run: `${run ?? ''}`,
  head: Number(head),
  written: Number(written),
})

export class RedisDatabase implements Database, HeartbeatStore<OpenedShard> {
  readonly name: string
  readonly leases: Leases
  /** True until the server turns out to be a cluster, in which one script cannot read the keys of several shards. */
  listsLogEnds = true
  freeBytes: number | undefined
  canEvict = false
  readonly #serverName: string
  readonly #pool: ConnectionPool<RedisSession>
  readonly #leaseMs: number
  /** The region's stored description. Each heartbeat carries it, to restore it on a server that has lost its data. */
  #descriptionJson = ''

  constructor({ location, withCurrentLogin, limits, region }: DatabaseContext<RedisLocation>, driver: RedisDriver) {
    const { clock, random } = region
    const routes: Routes = new Map()
    const open = async () => RedisSession.open({ driver, location: await withCurrentLogin(), limits, clock }, routes)
    const name = `Redis at ${formatHosts(location.hosts)}`
    this.name = `the keys ${location.prefix}… of database ${location.database}`
    this.#pool = new ConnectionPool({ limits, clock, random, name, hosts: location.hosts, open })
    this.#serverName = name
    this.#leaseMs = region.leaseMs
    this.leases = new HeartbeatLeases(this, region, limits)
  }

  async #runScript<T>(
    purpose: ConnectionPurpose,
    script: Script,
    tag: ScriptCall['tag'],
    values: ScriptArguments,
  ): Promise<T> {
    const [result] = await this.#pool.run(purpose, (session) => session.run<T>([{ script, tag, values }]))
    return result as T
  }

  async findRegion(): Promise<RegionDescription | undefined> {
    const description = await this.#runScript<Buffer | null>('reads', SCRIPTS.find, 'region', [])
    return description ? JSON.parse(`${description}`) : undefined
  }

  async prepareRegion(wanted: RegionDescription): Promise<RegionDescription> {
    this.#descriptionJson = `${await this.#runScript('reads', SCRIPTS.prepare, 'region', [JSON.stringify(wanted)])}`
    return JSON.parse(this.#descriptionJson)
  }

  readonly notes: Database['notes'] = {
    read: async (name) =>
      (await this.#runScript<Buffer | null>('reads', SCRIPTS.readMetadata, 'region', [name]))?.toString(),
    write: (name, text) =>
      this.#runScript('reads', SCRIPTS.writeMetadata, 'region', text === undefined ? [name] : [name, text]),
    claim: async (name, text) => `${await this.#runScript('reads', SCRIPTS.claimMetadata, 'region', [name, text])}`,
  }

  async postHeartbeat(
    heartbeat: ProcessHeartbeat | undefined,
    expired: readonly string[],
    timeoutMs: number,
  ): Promise<HeartbeatListing> {
    const values = [this.#descriptionJson, heartbeat ? JSON.stringify(heartbeat) : '', ...expired]
    const endsOf = this.listsLogEnds ? Object.keys(heartbeat?.claims ?? {}).map(Number) : []
    const call: ScriptCall = { script: SCRIPTS.post, tag: 'region', values, endsOf }
    const post = async (session: RedisSession) => {
      const [reply] = await session.run<PostReply>([call])
      return { reply, memory: (await session.connectionFor(call.tag)).memory }
    }
    try {
      const { reply, memory } = await this.#pool.run('reads', post, timeoutMs)
      const [now, primarySince, storedHeartbeats, ends, freeBytes, canEvict] = reply!
      this.canEvict = canEvict === 1 || memory.canEvict
      this.freeBytes = freeBytes < 0 ? undefined : freeBytes
      return {
        heartbeats: storedHeartbeats.map((text) => {
          // A stored heartbeat may lack its time, and one from before a failover was read from another clock.
          const { postedAt, ...listed } = JSON.parse(`${text}`)
          return { ...listed, ageMs: postedAt && now - Math.max(postedAt, primarySince) }
        }),
        ends: ends.map((end, index) => toShardEnd(endsOf[index]!, end)),
        mayBeIncomplete: Math.abs(now - primarySince) < this.#leaseMs,
      }
    } catch (error) {
      if (endsOf.length === 0 || !isCrossSlot(error)) throw error
      this.listsLogEnds = false
      return this.postHeartbeat(heartbeat, expired, timeoutMs)
    }
  }

  async readLatestRun(shard: number): Promise<string> {
    return (await this.readLogEnds([{ shard }]))[0]!.run
  }

  async readLogEnds(shards: readonly { readonly shard: number }[], timeoutMs?: number): Promise<ShardEnd[]> {
    const calls = shards.map(({ shard }) => ({ script: SCRIPTS.end, tag: shard, values: [] }))
    const ends = await this.#pool.run('reads', (session) => session.run<StoredEnd>(calls), timeoutMs)
    return ends.map((end, index) => toShardEnd(calls[index]!.tag, end))
  }

  async takeOverShard(shard: number, previousRun: string, run: string): Promise<OpenedShard | undefined> {
    const [serverId, ...numbers] =
      (await this.#runScript<Buffer[] | null>('reads', SCRIPTS.take, shard, [previousRun, run])) ?? []
    if (serverId === undefined) return undefined
    const [head, written, firstEntry, bytes] = numbers.map(Number) as [number, number, number, number]
    const storageId = serverId.length > 0 ? `${serverId} ${this.name}` : undefined
    return { shard, run, storageId, head, written, firstEntry, bytes }
  }

  append(appends: readonly Append[]): Promise<(SojournError | undefined)[]> {
    return this.#appendToLogs('appends', SCRIPTS.append, appends, ({ bytes }) => [asBuffer(bytes)])
  }

  async writeRows(write: LogWrite, rows: readonly RowWrite[]): Promise<void> {
    const deletedKeys = rows.flatMap((row) => (row.type === 'del' ? [row.key] : []))
    const keysAndValues = rows.flatMap((row) => (row.type === 'put' ? [row.key, row.value] : []))
    const values = [deletedKeys.length, ...[...deletedKeys, ...keysAndValues].map(asBuffer)]
    const [refusal] = await this.#appendToLogs('bulk', SCRIPTS.write, [write], () => values)
    if (refusal) throw refusal
  }

  /** Runs one write script per log. Returns an error for each rejected write, and undefined for the others. */
  #appendToLogs<W extends LogWrite>(
    purpose: ConnectionPurpose,
    script: Script,
    writes: readonly W[],
    contentOf: (write: W) => ScriptArguments,
  ) {
    const calls = writes.map((write) => {
      const { opening, after, id, isEssential } = write
      return { script, tag: opening.shard, values: [opening.run, after, id, Number(isEssential), ...contentOf(write)] }
    })
    return this.#pool.run(purpose, async (session, isRetry) => {
      // If one script fails, the others may still have run. A script returns something only if it refused to write.
      const ends = await session
        .run<Buffer[] | Buffer | null>(calls)
        .catch((error) => rejection(withMayHaveApplied(error)))
      return ends.map((end, index) => {
        if (end === null) return undefined
        if (Array.isArray(end))
          return fencingErrorOf(
            writes[index]!,
            { run: `${end[0]}`, number: Number(end[1]), last: `${end[2]}` },
            isRetry,
          )
        const error = storeError(this.#serverName, `${end}`, false, FULL_ADVICE)
        // An earlier attempt may still arrive.
        return isRetry ? asUncertain(error) : error
      })
    })
  }

  async readEntries({ shard }: OpenedShard, after: number): Promise<JournalEntry[]> {
    const page = await this.#runScript<[number, Buffer | null][]>('bulk', SCRIPTS.entries, shard, [after])
    return page.map(([number, bytes]) => ({ number, bytes: bytes ?? undefined }))
  }

  async dropEntries({ shard, run, head, written }: ShardEnd, first: number, last: number): Promise<number | undefined> {
    return (
      (await this.#runScript<number | null>('bulk', SCRIPTS.drop, shard, [run, first, last, head, written])) ??
      undefined
    )
  }

  async readRows(keys: readonly RowKey[]): Promise<(Uint8Array | undefined)[]> {
    const shards = [...Map.groupBy(keys, ({ opening }) => opening.shard)]
    const calls = shards.map(([tag, shardKeys]) => ({
      script: SCRIPTS.read,
      tag,
      values: shardKeys.map(({ key }) => asBuffer(key)),
    }))
    const found = await this.#pool.run('reads', (session) => session.run<(Buffer | null)[]>(calls))
    // Restore the order of `keys`: each key takes the next value of its shard.
    const valuesByShard = new Map(calls.map(({ tag }, index) => [tag, found[index]!.values()]))
    return keys.map(({ opening }) => valuesByShard.get(opening.shard)!.next().value ?? undefined)
  }

  scanRows({ shard }: OpenedShard): AsyncIterable<Row[]> {
    return paginate<Row>((last) =>
      // The lower bound for ZRANGEBYLEX: "(" excludes the last key, and "-" is the beginning.
      this.#runScript('bulk', SCRIPTS.scan, shard, [last ? Buffer.concat([Buffer.from('('), last[0]]) : '-']),
    )
  }

  close(): Promise<void> {
    return this.#pool.close()
  }
}
