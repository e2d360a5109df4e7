/**
 * The interface that each kind of database (PostgreSQL, Redis, MongoDB, Ignite) implements. `region.ts` and
 * `storage.ts` build a complete engine on top of it.
 *
 * - A shard has two logs of numbered writes: the journal, and the row log, which counts the writes of its rows.
 * - Each time a process opens a shard, it picks a random id, the `run`. This is the fencing token: the database accepts
 *   writes only with the latest run, so a previous owner cannot write.
 *
 * A database supplies only its own operations and its way of fencing (ADR 27). Batching, reconnection and the check for
 * lost writes are the same for all, and so are written once.
 */
import type { JournalEntry, Member, Row, RowWrite, SharedStorage, SojournError } from '@sojourn/core/internal'

/** The stored description of a region, on which all its processes must agree. */
export interface RegionDescription {
  readonly format: number
  readonly region: string
  readonly shards: number
  /** This server's position among those of the region, such as `1 of 2`. It detects a changed order or count. */
  readonly server: string
}

/** Where a shard's two logs end. The field names are also those in the databases. */
export interface ShardEnd {
  readonly shard: number
  /** The fencing token of the process that opened the shard last. */
  readonly run: string
  /** The number of the last journal entry. */
  readonly head: number
  /** The number of the last row write. */
  readonly written: number
}

/** A shard as this process found it on opening, an "opening" for short. A database may add its own state. */
export interface OpenedShard extends ShardEnd {
  /** Identifies the physical database, so it differs in a clone. Undefined if the database offers no such id. */
  readonly storageId: string | undefined
  /** The number of the first journal entry that has not been dropped. */
  readonly firstEntry: number
  /** The total size of the journal's entries. */
  readonly bytes: number
}

/** A write to a log. It is applied at most once, and only if the log still ends where the writer expects. */
export interface LogWrite<Opening = OpenedShard> {
  readonly opening: Opening
  /** The number of the previous write. */
  readonly after: number
  /** A unique id, by which a retry recognizes the write if its response was lost. */
  readonly id: string
  /** True if a full database should accept the write if it can, because the shard needs it to open or to free space. */
  readonly isEssential: boolean
}

export interface Append<Opening = OpenedShard> extends LogWrite<Opening> {
  readonly bytes: Uint8Array
}

export interface RowKey<Opening = OpenedShard> {
  readonly opening: Opening
  readonly key: Uint8Array
}

/** A shard that is open in this process. Its log ends are those of the last writes that the database confirmed. */
export interface ConfirmedShard<Opening = OpenedShard> extends ShardEnd {
  readonly opening: Opening
}

export interface LeaseRenewal {
  /** The live processes of the region. */
  readonly members: readonly Member[]
  /** The process that has each shard's lease. */
  readonly owners: ReadonlyMap<number, Member>
  /** The current log ends of the shards that are open in this process. */
  readonly ends: readonly ShardEnd[]
  /** How long the leases last. 0 if the answer came too late to rely on them; the next renewal may regain them. */
  readonly leaseMs: number
}

/** Manages this process's leases. A lease is the right to run a shard. */
export interface Leases<Opening = OpenedShard> {
  /**
   * Extends the leases of the open shards, and lists the region's processes and shard owners.
   * @param leaseMs see `SharedStorage.renew`
   */
  renew(openShards: readonly ConfirmedShard<Opening>[], timeoutMs: number, leaseMs?: number): Promise<LeaseRenewal>
  /** Takes the shard's lease and fences the previous owner. Returns undefined if the lease is not free. */
  open(shard: number, run: string): Promise<Opening | undefined>
  release(opening: Opening): Promise<void>
  /** Removes this process from the region's members. */
  leave(): Promise<void>
}

/** Every method can fail with STORE_FAILED, and writes also with STORE_FENCED. */
export interface Database<Opening extends OpenedShard = OpenedShard> {
  /** Names the region's data in error messages, such as `the tables sojourn_…`. */
  readonly name: string
  readonly leases: Leases<Opening>
  /** The free space at the last renewal: 0 if the database is full, and undefined if it cannot tell. */
  readonly freeBytes?: number | undefined
  /** True if the database deletes the data of other programs when it is full, as of the last renewal. */
  readonly canEvict?: boolean
  /** Small named texts that all processes of the region share. */
  readonly notes: Required<NonNullable<SharedStorage['notes']>>
  /** Returns undefined if the database holds no region. Creates nothing. */
  findRegion(): Promise<RegionDescription | undefined>
  /** Creates the region unless it exists, and returns the stored description. Safe to call concurrently. */
  prepareRegion(wanted: RegionDescription): Promise<RegionDescription>
  /** Appends to several journals. Returns an error for each rejected append, and undefined for the others. */
  append(appends: readonly Append<Opening>[]): Promise<readonly (SojournError | undefined)[]>
  /** Returns the page of journal entries that follows the entry `after`. An empty page is the end. */
  readEntries(opening: Opening, after: number): Promise<readonly JournalEntry[]>
  /**
   * Deletes journal entries and returns their size. Returns undefined if another process has opened the shard, or if
   * confirmed writes are lost: the rows may then lack these entries, and later ones will reuse their numbers.
   */
  dropEntries(confirmed: ConfirmedShard<Opening>, first: number, last: number): Promise<number | undefined>
  /** Writes rows atomically. Each key must occur only once. */
  writeRows(write: LogWrite<Opening>, rows: readonly RowWrite[]): Promise<void>
  readRows(keys: readonly RowKey<Opening>[]): Promise<readonly (Uint8Array | undefined)[]>
  scanRows(opening: Opening): AsyncIterable<readonly Row[]>
  /** @param isFull true if the purpose is to make space, and not to erase data */
  compact?(isFull: boolean): Promise<void>
  close(): Promise<void>
}
