/** The states of a shard as one process sees it, and the pauses between them. */
import type { OpenedStorage, Roster, Storage } from '@sojourn/core/internal'
import type { MoveHost, Replica } from '@sojourn/replica'
import type { OwnShard } from './own-shard.js'

/** How often the roster is read if leases do not expire. */
export const ROSTER_MS = 1_000
/** The pause before the next attempt to take a free shard. */
export const RETRY_MS = 25
/** After this time, a process takes free shards beyond its fair share. */
export const ORPHANED_MS = 250

/** A successor that this process has filled, and whose lease it has. */
export interface Reserved {
  readonly opening: OpenedStorage
  readonly index: MoveHost['index']
}

/** This process's lease on a shard, from the attempt to take it until it is closed. */
export interface Lease {
  /** Another process may have had the shard since this one began to open it. */
  isExpired: boolean
}

/** The last attempts of this process to open a shard, which failed. */
export interface Failure {
  readonly error: unknown
  readonly count: number
}

export type ShardState =
  /** Another process runs it, or the roster was not read since this one closed it. */
  | { readonly name: 'elsewhere' }
  /** @param since when the roster first showed it without an owner, or its last opening failed. Monotonic */
  | { readonly name: 'free'; readonly since: number; readonly failure?: Failure | undefined }
  | { readonly name: 'opening'; readonly lease: Lease; readonly failure?: Failure | undefined }
  | { readonly name: 'open' | 'leaving'; readonly lease: Lease; readonly own: OwnShard }

export const ELSEWHERE: ShardState = { name: 'elsewhere' }

/** The time until the next attempt to open a shard. Other processes get time to take it, because they may succeed. */
export const pauseAfter = ({ count }: Failure, { members }: Roster): number =>
  Math.min(ROSTER_MS, (members.length > 1 ? ORPHANED_MS : RETRY_MS / 2) * 2 ** count)

/** Releases the lease of a shard whose replica does not open. It may have failed before or after it took the storage. */
export const releasing = async (storage: Storage, open: () => Promise<Replica>): Promise<Replica> => {
  const close = storage.close.bind(storage)
  let closing: Promise<void> | undefined
  storage.close = () => {
    closing ??= close()
    return closing
  }
  try {
    return await open()
  } catch (error) {
    await storage.close().catch(() => {})
    throw error
  }
}
