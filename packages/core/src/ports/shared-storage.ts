/** The port for storage that several processes of a region share. */
import type { Clock, Random, Storage } from './ports.js'

/** A running process of a region. */
export interface Member {
  /** Random, and new at each start. */
  readonly id: string
  /** The address at which other processes reach it. Its query, of up to 300 characters, describes its settings. */
  readonly address: string
}

/** The processes of a region, and the shards that they run. */
export interface Roster {
  /** Every live process, including this one, in the order of their ids. */
  readonly members: readonly Member[]
  /** The process that runs each shard, by its number. Undefined for a free shard. */
  readonly owners: readonly (Member | undefined)[]
}

/** A shard that this process has opened. */
export interface OpenedStorage extends Storage {
  /** For storage without leases: true if the former owner has closed the shard, instead of losing it. Default: false. */
  readonly isReleased?: boolean
  /** For storage with `marks`: the id of the process that has lost the shard. */
  readonly formerOwner?: string | undefined
}

/** An array of 32-bit numbers in a file. Every process sees a write as soon as it has returned. No method throws. */
export interface MarkFile {
  /** Undefined if the file is shorter, or cannot be read. */
  read(index: number): number | undefined
  /** Writes a range of the array to the same place in the file. Returns false if that fails. */
  write(marks: Uint32Array, index: number, count: number): boolean
  /** Returns false if that fails. */
  truncate(count: number): boolean
  close(): void
}

/** The files in which the processes of one machine mark changed sessions, by the id of the process (ADR 26). */
export interface MarkFiles {
  /** Undefined if it cannot be written. */
  create(member: string, marks: Uint32Array): MarkFile | undefined
  /** Undefined if there is none. */
  open(member: string): MarkFile | undefined
  /** Returns false if it is still there. Those who have opened it can still use it. */
  remove(member: string): boolean
}

/** Short texts about a whole region, by their name, which every process sees. @throws STORE_FAILED */
interface RegionNotes {
  readonly read: (name: string) => Promise<string | undefined>
  /** @param text undefined to remove the note */
  readonly write: (name: string, text: string | undefined) => Promise<void>
  /**
   * Writes a note unless it exists, and returns the stored text: all callers get the same one. Without it, the region
   * cannot move.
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
   * Renews the membership and all leases of this process, and lists everybody, in one round trip. A lease that was
   * lost stays lost: it appears under its new owner, or as free.
   * @throws STORE_FAILED
   */
  renew(): Promise<Roster>
  /**
   * Takes the lease of a free shard, and opens the shard. From then on, nobody else can write to it. Closing the storage
   * releases the lease.
   * @returns undefined if another process holds the lease, or may hold one that a failover has lost
   * @throws STORE_FAILED, STORE_CORRUPT, STORE_FORMAT
   */
  open(shard: number): Promise<OpenedStorage | undefined>
  /** Without it, no backup can be restored into the storage. */
  readonly notes?: RegionNotes | undefined
  /** For storage without leases. Without it, a write waits until other processes have dropped their copies. */
  readonly marks?: MarkFiles | undefined
  /** The space that is left, if the storage can tell. */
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
  /** Reads the location again, for the user and password of each new connection. */
  readonly currentLocation?: (() => string) | undefined
  /** Called when the storage turns out to lack writes that it had confirmed. */
  readonly lost?: ((error: Error) => void) | undefined
}

/** Opens locations that several processes share. */
export interface SharedEngine {
  /** @throws STORE_FOREIGN if the location belongs to another region; INVALID_OPTION, STORE_FORMAT, STORE_FAILED */
  connect(location: string, options: SharedStorageOptions): Promise<SharedStorage>
  /** The name of the region in a location; undefined if there is none. Creates nothing. @throws STORE_FAILED */
  regionAt?(location: string, ports: Pick<SharedStorageOptions, 'clock' | 'random'>): Promise<string | undefined>
  /** A further location inside this one, for the region after a split. Without it, more shards need another location. */
  splitLocation?(location: string, shards: number): string
  /** The IP address from which this machine reaches the storage. Undefined if it is unknown. */
  sourceAddress?(location: string, clock: Clock): Promise<string | undefined>
}
