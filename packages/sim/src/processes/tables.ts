/**
 * The schema of the simulated database: the members of a region, its metadata, and each shard's lease, journal and
 * rows. Tables are plain objects, so that a standby or a backup can copy them.
 */
import type { Member, SharedStorage } from '@sojourn/core/internal'

/** The right to write to a shard. */
export interface Lease {
  readonly owner: Member
  /** A random token, new each time that the lease is taken. A counter could repeat a value after a failover. */
  readonly token: string
  /** The database's timeline when the lease was taken, see {@link SimulatedTables.timeline}. */
  readonly timeline: number
  /** The expiry by the database's clock, milliseconds. */
  readonly until: number
}

export interface JournalRow {
  /** Random, so that a process recognizes an entry whose answer was lost. */
  readonly id: string
  readonly bytes: Uint8Array
}

export interface ShardTable {
  lease: Lease | undefined
  /** The first entry has the number `dropped + 1`. */
  dropped: number
  readonly entries: JournalRow[]
  /** By key, in hexadecimal. */
  readonly rows: Map<string, Uint8Array>
}

export interface SimulatedTables {
  /** Undefined until the first process connects. */
  region: string | undefined
  shards: ShardTable[]
  readonly members: Map<string, { readonly member: Member; readonly until: number }>
  /** Small named texts that the region stores beside its shards. */
  readonly metadata: Map<string, string>
  /** The tables that each split (an increase of the shard count) has created, keyed by the new shard count. */
  readonly splits: Map<string, SimulatedTables>
  /** The number of failovers that may have lost the last statements. Leases of an earlier timeline are void. */
  timeline: number
  /** The time of the last such failover, by the database's clock. */
  promotedAt: number
}

export const newTables = (): SimulatedTables => ({
  region: undefined,
  shards: [],
  members: new Map(),
  metadata: new Map(),
  splits: new Map(),
  timeline: 0,
  promotedAt: Number.NEGATIVE_INFINITY,
})

export const newShard = (): ShardTable => ({ lease: undefined, dropped: 0, entries: [], rows: new Map() })

/** Copies the tables. Stored values are never changed in place, so the copy shares them. */
export const copyTables = ({ shards, members, metadata, splits, ...rest }: SimulatedTables): SimulatedTables => ({
  ...rest,
  members: new Map(members),
  metadata: new Map(metadata),
  splits: new Map([...splits].map(([split, tables]) => [split, copyTables(tables)])),
  shards: shards.map(({ lease, dropped, entries, rows }) => ({
    lease,
    dropped,
    entries: [...entries],
    rows: new Map(rows),
  })),
})

/**
 * Returns the tables of a split, which are on the same server.
 * @param split undefined for the original tables
 */
export const tablesOf = (root: SimulatedTables, split: string | undefined): SimulatedTables => {
  if (split === undefined) return root
  const tables = root.splits.get(split) ?? root.splits.set(split, newTables()).get(split)!
  tables.timeline = root.timeline
  tables.promotedAt = root.promotedAt
  return tables
}

/** Names the store of a split as engines do: `location#shards`. */
export const splitLocation = (root: string, shards: number): string => `${root}#${shards}`
/** Returns the shard count in the name of a split's store; undefined for a location's first store. */
export const splitOf = (storeName: string): string | undefined => storeName.split('#')[1]

/** Returns the number of the last journal entry. */
export const headOf = ({ dropped, entries }: ShardTable): number => dropped + entries.length

/** Returns the size of the journal in bytes. */
export const journalBytesOf = ({ entries }: ShardTable): number =>
  entries.reduce((sum, { bytes }) => sum + bytes.length, 0)

/**
 * Implements the metadata API.
 * @param runOnMetadata runs a statement on the metadata
 */
export const createMetadataApi = (
  runOnMetadata: <T>(statement: (metadata: Map<string, string>) => T) => Promise<T>,
): NonNullable<SharedStorage['notes']> => ({
  read: (name) => runOnMetadata((metadata) => metadata.get(name)),
  write: (name, text) =>
    runOnMetadata((metadata) => void (text === undefined ? metadata.delete(name) : metadata.set(name, text))),
  claim: (name, text) => runOnMetadata((metadata) => metadata.getOrInsert(name, text)),
})
