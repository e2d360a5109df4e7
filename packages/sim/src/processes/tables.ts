/** The tables of a region in a simulated database. */
import type { Member, SharedStorage } from '@sojourn/core/internal'

/** The right to write to a shard. */
export interface Lease {
  readonly owner: Member
  /** Random, and new each time that the lease is taken. After a failover, a number could be used twice. */
  readonly claim: string
  readonly timeline: number
  /** By the database's clock, milliseconds. */
  readonly until: number
}

export interface Entry {
  /** Random, so that a process recognizes an entry whose answer was lost. */
  readonly id: string
  readonly bytes: Uint8Array
}

export interface ShardTable {
  lease: Lease | undefined
  /** The first entry has the number `dropped + 1`. */
  dropped: number
  readonly entries: Entry[]
  /** By key, in hexadecimal. */
  readonly rows: Map<string, Uint8Array>
}

export interface Tables {
  /** Undefined until the first process connects. */
  region: string | undefined
  shards: ShardTable[]
  readonly members: Map<string, { readonly member: Member; readonly until: number }>
  readonly notes: Map<string, string>
  /** The number of failovers that may have lost the last statements. Leases of an earlier timeline are void. */
  timeline: number
  /** The time of the last one, by the database's clock. */
  promotedAt: number
}

export const newTables = (): Tables => ({
  region: undefined,
  shards: [],
  members: new Map(),
  notes: new Map(),
  timeline: 0,
  promotedAt: Number.NEGATIVE_INFINITY,
})

export const newShard = (): ShardTable => ({ lease: undefined, dropped: 0, entries: [], rows: new Map() })

/** Values are never changed in place, so they are shared. */
export const copyOf = ({ shards, members, notes, ...rest }: Tables): Tables => ({
  ...rest,
  members: new Map(members),
  notes: new Map(notes),
  shards: shards.map(({ lease, dropped, entries, rows }) => ({
    lease,
    dropped,
    entries: [...entries],
    rows: new Map(rows),
  })),
})

export const headOf = ({ dropped, entries }: ShardTable): number => dropped + entries.length

/** The size of the journal. */
export const bytesOf = ({ entries }: ShardTable): number => entries.reduce((sum, { bytes }) => sum + bytes.length, 0)

/** The notes of a region. @param use runs a statement about them */
export const notesBy = (
  use: <T>(statement: (notes: Map<string, string>) => T) => Promise<T>,
): NonNullable<SharedStorage['notes']> => ({
  read: (name) => use((notes) => notes.get(name)),
  write: (name, text) => use((notes) => void (text === undefined ? notes.delete(name) : notes.set(name, text))),
  claim: (name, text) => use((notes) => notes.get(name) ?? notes.set(name, text).get(name)!),
})
