/**
 * The port for storage that several processes of a region share, such as a directory or a database. Besides the data of
 * each shard, it tracks the live processes and decides by leases which process runs which shard.
 *
 * `notes` holds the region's *metadata*: small named texts that all its processes share.
 */
import type { Clock, Random, Storage, StorageOpenOptions } from './ports.js'

/** A running process of a region. */
export interface Member {
  /** Random, and new at each start. */
  readonly id: string
  /** The URL at which other processes reach it. The query string (up to 300 characters) describes its settings. */
  readonly address: string
}

/** The processes of a region, and the shards that they run. */
export interface Roster {
  /** Every live process, including this one, in the order of their ids. */
  readonly members: readonly Member[]
  /** The process that runs each shard, by its number. Undefined for a free shard. */
  readonly owners: readonly (Member | undefined)[]
  /** How long this process's leases last, counted from the request. Default: {@link SharedStorage.leaseMs}. */
  readonly leaseMs?: number | undefined
}

/** A small key-value store for the whole region, which every process sees. @throws STORE_FAILED */
interface RegionMetadata {
  readonly read: (name: string) => Promise<string | undefined>
  /** @param text undefined to remove the metadata entry */
  readonly write: (name: string, text: string | undefined) => Promise<void>
  /**
   * Writes a metadata entry unless it exists, and returns the stored text, which is the same for all callers. Without
   * this method, the region cannot move to another location.
   */
  readonly claim?: (name: string, text: string) => Promise<string>
}

/**
 * The storage of a region: a number of shards, each with a journal and rows. Each shard has one owner at a time, the
 * process that holds its lease.
 */
export interface SharedStorage {
  /** A power of two, fixed when the storage was created. */
  readonly shards: number
  /** How long a lease lasts after it was renewed. Undefined if it lasts as long as its process. */
  readonly leaseMs: number | undefined
  /**
   * Renews the membership and all leases of this process, and lists all processes, in one round trip. A lost lease is
   * not regained: its shard appears under the new owner, or as free.
   * @param leaseMs asks for leases of this length from now on, and for expired ones that no other process has taken
   * since. A storage may ignore it
   * @throws STORE_FAILED
   */
  renew(leaseMs?: number): Promise<Roster>
  /**
   * Takes the lease of a free shard, and opens the shard. From then on, nobody else can write to it. Closing the
   * storage releases the lease.
   * @returns undefined if another process holds the lease, or might: a database failover can lose recent leases
   * @throws STORE_FAILED, STORE_CORRUPT, STORE_FORMAT
   */
  open(shard: number, options?: StorageOpenOptions): Promise<Storage | undefined>
  /** Set once a renewal has found that the storage no longer exists. Whatever a process still holds of it is stale. */
  readonly goneError?: Error | undefined
  /** Small texts that all processes share. Without them, no backup can be restored into the storage. */
  readonly notes?: RegionMetadata | undefined
  /** True if the database deletes the data of other programs when it is full. */
  readonly canEvict?: boolean | undefined
  /** Returns the free space, if the storage can measure it. */
  freeBytes?(): Promise<number | undefined>
  /** Removes this process from the roster. Call it when all shards are closed. */
  close(): Promise<void>
}

export interface SharedStorageOptions {
  /** The region that owns the location, recorded at the first opening. */
  readonly region: string
  /** This process. */
  readonly member: Member
  /** The number of shards of a new region. An existing region keeps its number. */
  readonly shards: number | undefined
  /** See {@link SharedStorage.leaseMs}. */
  readonly leaseMs: number
  readonly clock: Clock
  readonly random: Random
  /** Returns the current database URL. It is called for each new connection, to pick up rotated credentials. */
  readonly currentLocation?: (() => string) | undefined
  /** Called when the storage turns out to lack writes that it had confirmed. */
  readonly lost?: ((error: Error) => void) | undefined
}

/** Opens locations that several processes share. @public */
export interface SharedEngine {
  /** @throws STORE_FOREIGN if the location belongs to another region; INVALID_OPTION, STORE_FORMAT, STORE_FAILED */
  connect(location: string, options: SharedStorageOptions): Promise<SharedStorage>
  /** The name of the region in a location; undefined if there is none. Creates nothing. @throws STORE_FAILED */
  regionAt?(location: string, ports: Pick<SharedStorageOptions, 'clock' | 'random'>): Promise<string | undefined>
  /** Returns a location inside this one, for the region after a split. Without it, a split needs a new location. */
  splitLocation?(location: string, shards: number): string
  /** The IP address from which this machine reaches the storage. Undefined if it is unknown. */
  sourceAddress?(location: string, clock: Clock): Promise<string | undefined>
}
