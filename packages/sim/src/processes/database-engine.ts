/**
 * A shared storage engine on the simulated database, which stands in for engines such as PostgreSQL. The processes of a
 * region register as members, and each takes a time-limited lease on the shards that it runs.
 */
import type { Member, Roster, SharedEngine, SharedStorage, SharedStorageOptions, Storage } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'
import type { Endpoint } from '../machine/network.js'
import type { SimulatedDatabase, SimulatedStatement } from './database.js'
import { ConnectionLost, DatabaseClient } from './database-client.js'
import { SimulatedShardStorage } from './shard-storage.js'
import { createMetadataApi, headOf, journalBytesOf, newShard, type SimulatedTables, splitOf } from './tables.js'

const DEFAULT_SHARDS = 4

export interface DatabaseEngineOptions {
  readonly database: SimulatedDatabase
  /** The process that uses the engine. */
  readonly host: Endpoint
  /** A statement without an answer after this time breaks the connection, milliseconds. */
  readonly timeoutMs: number
  /** True if the storage keeps metadata. */
  readonly hasNotes?: boolean | undefined
  /** Called when a shard is opened. Returns a callback for each write that the storage accepts. */
  readonly onShardOpened: (shard: number) => () => void
}

export const databaseEngine = (options: DatabaseEngineOptions): SharedEngine => ({
  async connect(location, storageOptions) {
    const { database, host, timeoutMs } = options
    const connection = new DatabaseClient(database, host, storageOptions.clock, timeoutMs, splitOf(location))
    const storage = new DatabaseStorage(connection, options, storageOptions)
    await storage.initialize(location)
    return storage
  },
  regionAt(location, { clock }) {
    const { database, host, timeoutMs } = options
    return queryOn(new DatabaseClient(database, host, clock, timeoutMs, splitOf(location)), ({ region }) => region)
  },
})

/**
 * Runs a statement.
 * @throws STORE_FAILED if the connection is lost
 */
const queryOn = async <T>(
  connection: DatabaseClient,
  statement: SimulatedStatement<T>,
  onExecuted?: (value: T) => void,
): Promise<T> => {
  try {
    return await connection.query(statement, onExecuted)
  } catch (cause) {
    if (!(cause instanceof ConnectionLost)) throw cause
    throw new SojournError('STORE_FAILED', `the database does not answer: ${cause.message}`, { cause })
  }
}

class DatabaseStorage implements SharedStorage {
  readonly leaseMs: number
  readonly #connection: DatabaseClient
  readonly #options: DatabaseEngineOptions
  readonly #storageOptions: SharedStorageOptions
  #shards = 0
  /**
   * The shards whose leases this process renews. If the answer to an opening is lost, the shard is not added here, so
   * its lease expires.
   */
  readonly #openShards = new Map<number, SimulatedShardStorage>()
  /** The tokens of the openings that have no answer yet. */
  readonly #openingTokens = new Set<string>()
  /** The length that the last renewal has asked for. */
  #wantedMs: number | undefined

  constructor(connection: DatabaseClient, options: DatabaseEngineOptions, storageOptions: SharedStorageOptions) {
    this.#connection = connection
    this.#options = options
    this.#storageOptions = storageOptions
    this.leaseMs = storageOptions.leaseMs
  }

  get notes(): SharedStorage['notes'] {
    return this.#options.hasNotes
      ? createMetadataApi((statement) => this.#query(({ metadata }) => statement(metadata)))
      : undefined
  }

  get shards(): number {
    return this.#shards
  }

  /** Creates the tables if they are missing, and refuses those of another region. */
  async initialize(location: string): Promise<void> {
    const { region, shards } = this.#storageOptions
    const existing = await this.#query((tables) => {
      if (tables.region === undefined) {
        tables.region = region
        tables.shards = Array.from({ length: shards ?? DEFAULT_SHARDS }, newShard)
      }
      return { owner: tables.region, count: tables.shards.length }
    })
    if (existing.owner !== region)
      throw new SojournError('STORE_FOREIGN', `${location} belongs to region ${existing.owner}`)
    this.#shards = existing.count
  }

  #query<T>(statement: SimulatedStatement<T>, onExecuted?: (value: T) => void): Promise<T> {
    return queryOn(this.#connection, statement, onExecuted)
  }

  /** Extends this process's membership and leases, drops expired members, and returns who owns each shard. */
  renew(wantedMs = this.#wantedMs): Promise<Roster> {
    this.#wantedMs = wantedMs
    const { member } = this.#storageOptions
    const leaseMs = wantedMs ?? this.leaseMs
    const tokens = new Set([...this.#openingTokens, ...[...this.#openShards.values()].flatMap(({ tokens }) => tokens)])
    return this.#query((tables, now) => {
      tables.members.set(member.id, { member, until: now + leaseMs })
      for (const [id, { until }] of tables.members) if (until <= now) tables.members.delete(id)
      // A process that asks for a length also regains expired leases.
      const validAt = wantedMs === undefined ? now : Number.NEGATIVE_INFINITY
      for (const table of tables.shards)
        if (table.lease && tokens.has(table.lease.token) && isLeaseValid(tables, table.lease, validAt))
          table.lease = { ...table.lease, until: Math.max(table.lease.until, now + leaseMs) }
      return { ...rosterOf(tables, now), leaseMs }
    })
  }

  /** Takes the lease of a shard, and returns its storage; undefined if the lease is not available. */
  async open(shard: number): Promise<Storage | undefined> {
    const { clock, random, member } = this.#storageOptions
    const leaseMs = this.#wantedMs ?? this.leaseMs
    const token = random.bytes(8).toHex()
    let onWriteAccepted = () => {}
    const acquireLease: SimulatedStatement<{ head: number; bytes: number; place: string } | undefined> = (
      tables,
      now,
    ) => {
      const table = tables.shards[shard]!
      const { lease } = table
      const isFree = lease === undefined || !isLeaseValid(tables, lease, now)
      // After a failover, wait for one lease period: the standby may lack leases that their owners still rely on.
      if (!isFree || now < tables.promotedAt + leaseMs) return undefined
      table.lease = { owner: member, token, timeline: tables.timeline, until: now + leaseMs }
      return { head: headOf(table), bytes: journalBytesOf(table), place: `timeline ${tables.timeline}` }
    }
    this.#openingTokens.add(token)
    const shardState = await this.#query(acquireLease, (value) => {
      if (value) onWriteAccepted = this.#options.onShardOpened(shard)
    }).finally(() => this.#openingTokens.delete(token))
    if (shardState === undefined) return undefined
    const storage = new SimulatedShardStorage({
      ...shardState,
      connection: this.#connection,
      shard,
      token,
      clock,
      random,
      retryForMs: leaseMs,
      onWriteAccepted: () => onWriteAccepted(),
    })
    this.#openShards.set(shard, storage)
    return storage
  }

  async close(): Promise<void> {
    const { id } = this.#storageOptions.member
    await this.#connection.query(({ members }) => members.delete(id)).catch(() => {})
  }
}

/** A lease is valid until it expires, or until a failover that may have lost writes starts a new timeline. */
const isLeaseValid = (
  { timeline }: SimulatedTables,
  lease: { readonly until: number; readonly timeline: number },
  now: number,
) => lease.until > now && lease.timeline === timeline

/** Returns the current members, and the owner of each shard. */
const rosterOf = (tables: SimulatedTables, now: number): Roster => ({
  members: [...tables.members.values()].map(({ member }) => member).sort((a, b) => (a.id < b.id ? -1 : 1)),
  owners: tables.shards.map(({ lease }): Member | undefined =>
    lease && isLeaseValid(tables, lease, now) ? lease.owner : undefined,
  ),
})
