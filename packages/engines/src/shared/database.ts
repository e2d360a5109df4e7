/**
 * The interface that each kind of database (PostgreSQL, Redis, MongoDB, Ignite) implements. `region.ts` and
 * `storage.ts` build a complete engine on top of it.
 *
 * A shard has two logs: its journal, and the sequence of its row writes. Each opening of a shard gets a random name,
 * its run, and the database accepts writes only from the latest run.
 */
import type { JournalEntry, Member, Row, RowWrite, SharedStorage, SojournError } from '@sojourn/core/internal'

/** The stored description of a region, on which all its processes must agree. */
export interface RegionDescription {
  readonly format: number
  readonly region: string
  readonly shards: number
  /** This server's position if the region is spread over several, such as `1 of 2`. */
  readonly server: string
}

/** The ends of a shard's two logs. Databases store and return these field names. */
export interface ShardEnd {
  readonly shard: number
  /** The random name of the shard's latest opening. Only that opening may write. */
  readonly run: string
  /** The number of the last journal entry. */
  readonly head: number
  /** The number of the last row write. */
  readonly written: number
}

/** The state of a shard when this process opened it. A database may extend it with its own state. */
export interface OpenedShard extends ShardEnd {
  /** Identifies the physical database, so it differs in a copy. Undefined if the database offers no such id. */
  readonly storageId: string | undefined
  /** The number of the first journal entry that has not been dropped. */
  readonly firstEntry: number
  /** The size of the journal. */
  readonly bytes: number
}

/** A write to a log. It is applied at most once, and only if the log still ends where the writer expects. */
export interface LogWrite<O = OpenedShard> {
  /** The opened shard that is written to. */
  readonly opening: O
  /** The number of the previous write. */
  readonly after: number
  /** A unique id, by which a retry recognizes the write if its response was lost. */
  readonly id: string
}

export interface Append<O = OpenedShard> extends LogWrite<O> {
  readonly bytes: Uint8Array
}

export interface RowKey<O = OpenedShard> {
  readonly opening: O
  readonly key: Uint8Array
}

/** A shard that is open in this process, with the last writes that the database has confirmed. */
export interface ConfirmedShard<O = OpenedShard> extends ShardEnd {
  readonly opening: O
}

export interface LeaseRenewal {
  /** The live processes of the region. */
  readonly members: readonly Member[]
  /** The process that has each shard's lease. */
  readonly owners: ReadonlyMap<number, Member>
  /** The current log ends of at least those shards whose leases were renewed. */
  readonly ends: readonly ShardEnd[]
}

/** Manages this process's leases. A lease is the right to run a shard. */
export interface Leases<O = OpenedShard> {
  renew(open: readonly ConfirmedShard<O>[], timeoutMs: number): Promise<LeaseRenewal>
  /** Takes the shard's lease and fences the previous owner. Returns undefined if the lease is not free. */
  open(shard: number, run: string): Promise<O | undefined>
  release(opening: O): Promise<void>
  /** Removes this process from the region's members. */
  leave(): Promise<void>
}

/** Every method can fail with STORE_FAILED, and writes also with STORE_FENCED. */
export interface Database<O extends OpenedShard = OpenedShard> {
  /** Names the region's data in error messages, such as `the tables sojourn_…`. */
  readonly name: string
  readonly leases: Leases<O>
  /** Small named texts that all processes of the region share. */
  readonly notes: Required<NonNullable<SharedStorage['notes']>>
  /** Returns the region's description, or undefined if there is none. Creates nothing. */
  findRegion(): Promise<RegionDescription | undefined>
  /** Creates the region unless it exists, and returns the stored description. Safe to call concurrently. */
  prepareRegion(wanted: RegionDescription): Promise<RegionDescription>
  /** Appends to several journals. Returns an error for each rejected append, and undefined for the others. */
  append(appends: readonly Append<O>[]): Promise<readonly (SojournError | undefined)[]>
  /** Returns the next page of journal entries, which is empty at the end. */
  readEntries(opening: O, after: number): Promise<readonly JournalEntry[]>
  /** Deletes journal entries and returns their size, or undefined if another process has opened the shard. */
  dropEntries(opening: O, first: number, last: number): Promise<number | undefined>
  /** Writes rows atomically. Each key must occur only once. */
  writeRows(write: LogWrite<O>, rows: readonly RowWrite[]): Promise<void>
  readRows(keys: readonly RowKey<O>[]): Promise<readonly (Uint8Array | undefined)[]>
  scanRows(opening: O): AsyncIterable<readonly Row[]>
  compact?(): Promise<void>
  close(): Promise<void>
}
