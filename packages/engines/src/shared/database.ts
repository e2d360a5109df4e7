/** The operations that each kind of database implements. `region.ts` and `storage.ts` make an engine of them. */
import type { JournalEntry, Member, Row, RowWrite, SharedStorage, SojournError } from '@sojourn/core/internal'

/** The facts that all processes of a region must agree on. */
export interface RegionNote {
  readonly format: number
  readonly region: string
  readonly shards: number
  /** Which one of several servers this is. */
  readonly server: string
}

/** The ends of the two logs of a shard: the journal, and the writes of rows. */
export interface ShardEnd {
  readonly shard: number
  /** A random name for the last opening of the shard, which alone may write. */
  readonly run: string
  readonly head: number
  /** The number of the last write of rows. */
  readonly written: number
}

/** A shard at the moment when this process opened it. A database may add its own state. */
export interface OpenedShard extends ShardEnd {
  /** Differs in a copy of the database. Undefined if the database cannot tell. */
  readonly place: string | undefined
  /** The first entry that is not dropped. */
  readonly first: number
  /** The size of the journal. */
  readonly bytes: number
}

/** A write to a log. It is executed at most once, and only if the log still ends as the writer expects. */
export interface LogWrite<O = OpenedShard> {
  readonly opening: O
  /** The number of the previous write. */
  readonly after: number
  /** Unique. Identifies the write if its answer is lost. */
  readonly id: string
}

export interface Append<O = OpenedShard> extends LogWrite<O> {
  readonly bytes: Uint8Array
}

export interface RowKey<O = OpenedShard> {
  readonly opening: O
  readonly key: Uint8Array
}

/** A shard that is open here, with the writes that the database has confirmed. */
export interface Confirmed<O = OpenedShard> extends ShardEnd {
  readonly opening: O
}

export interface LeaseRenewal {
  readonly members: readonly Member[]
  readonly owners: ReadonlyMap<number, Member>
  /** The present ends of at least those shards whose leases were renewed. */
  readonly ends: readonly ShardEnd[]
}

/** The leases of this process. */
export interface Leases<O = OpenedShard> {
  renew(open: readonly Confirmed<O>[], timeoutMs: number): Promise<LeaseRenewal>
  /** Takes a free lease, and excludes the former owner. */
  open(shard: number, run: string): Promise<O | undefined>
  release(opening: O): Promise<void>
  leave(): Promise<void>
}

/** Every call can fail with STORE_FAILED, and writes with STORE_FENCED. */
export interface Database<O extends OpenedShard = OpenedShard> {
  /** The data of the region, for messages: `the tables sojourn_…`. */
  readonly name: string
  readonly leases: Leases<O>
  readonly notes: Required<NonNullable<SharedStorage['notes']>>
  /** The note of the region; undefined if there is none. Creates nothing. */
  find(): Promise<RegionNote | undefined>
  /** Creates the region unless it exists, and returns the stored note. Many processes may call it at once. */
  prepare(wanted: RegionNote): Promise<RegionNote>
  /** Appends to several shards. Returns the refusal, if any, of each. */
  append(appends: readonly Append<O>[]): Promise<readonly (SojournError | undefined)[]>
  /** The next entries; none at the end. */
  entries(opening: O, after: number): Promise<readonly JournalEntry[]>
  /** Deletes entries, and returns their size. Undefined if another process has opened the shard. */
  drop(opening: O, first: number, last: number): Promise<number | undefined>
  /** Writes rows atomically. Each key occurs once. */
  write(write: LogWrite<O>, rows: readonly RowWrite[]): Promise<void>
  read(keys: readonly RowKey<O>[]): Promise<readonly (Uint8Array | undefined)[]>
  scan(opening: O): AsyncIterable<readonly Row[]>
  compact?(): Promise<void>
  close(): Promise<void>
}
