/** Declares the result of `Region.status`, adds up its figures, and collects the status of each shard from its owner. */
import { cacheWeight } from '@sojourn/core/internal'
import type { MemoryStatus, MoveStatus, ReplicaStatus } from '@sojourn/wire'
import type { Membership } from './membership.js'
import { type AskOwner, askOwners } from './shards/ask-owners.js'
import type { PassedOverReason } from './shards/candidacy.js'

export interface ShardStatus {
  readonly number: number
  /** The id of the process that runs the shard. Undefined while it changes its owner. */
  readonly process: string | undefined
  /** The status of its replica, if that runs in this process. From this process's keeper, it is up to a second old. */
  readonly replica?: ReplicaStatus
}

/** The child process that runs shards for an app, so that a blocked handler stops no other process. */
export interface KeeperStatus {
  /** Its id among the region's processes. */
  readonly id?: string
  readonly pid?: number
  /** Set instead if this process cannot start one. */
  readonly whyNone?: string
}

export interface RegionStatus {
  readonly region: string
  /** The region's live sessions. This total and the next three are missing unless this process or its keeper runs every shard. */
  readonly sessions?: number
  /** Expired sessions that garbage collection has not deleted yet. */
  readonly expired?: number
  /** The records of ended sessions. */
  readonly tombstones?: number
  /** The records that garbage collection has deleted since this process opened their shard. */
  readonly collected?: number
  /** The ids and addresses of all processes. */
  readonly processes: readonly {
    readonly id: string
    readonly address: string
    /** The reason why the process is given no shards. Missing if it gets its share. */
    readonly passedOver?: PassedOverReason
  }[]
  readonly shards: readonly ShardStatus[]
  /** This process's calls that wait for another process to open their shard, or to answer an earlier call. */
  readonly waitingCalls: number
  /** The estimated memory use of this process, and its budget. */
  readonly memory: MemoryStatus
  /** Unauthenticated connections to this process's link listener, and the number evicted in favor of newer ones. */
  readonly unauthenticated: { readonly connections: number; readonly evicted: number }
  /** When the certificate of the links expires, milliseconds since 1970. Undefined without one. */
  readonly certificateExpiresAt: number | undefined
  /** This process's keeper. Missing if it needs none: it is alone, or another process has started one. */
  readonly keeper?: KeeperStatus
  /** The progress of a move or split of the whole region. Missing if this process knows of none. */
  readonly move?: MoveStatus
}

const sumOver = (replicas: readonly ReplicaStatus[]) => (figureOf: (replica: ReplicaStatus) => number) =>
  replicas.reduce((all, one) => all + figureOf(one), 0)

export const recordTotals = (replicas: readonly ReplicaStatus[]) => {
  const sum = sumOver(replicas)
  return {
    sessions: sum(({ sessions }) => sessions),
    expired: sum(({ expired }) => expired),
    tombstones: sum(({ tombstones }) => tombstones),
    collected: sum(({ totals }) => totals.collected ?? 0),
  }
}

/** Adds up what a process holds. */
export const memoryStatus = (budgetBytes: number, replicas: readonly ReplicaStatus[]): MemoryStatus => {
  const sum = sumOver(replicas)
  const parts = {
    cache: sum(({ cache, store }) => cacheWeight(cache) + (store.rowCacheBytes ?? 0)),
    index: sum(({ store }) => store.indexBytes),
    uncheckpointed: sum(({ store }) => store.uncheckpointed.bytes),
    recent: sum(({ recentBytes }) => recentBytes),
    engine: sum(({ store }) => store.bufferBytes ?? 0),
  }
  return { budgetBytes, heldBytes: Object.values(parts).reduce((all, bytes) => all + bytes), parts }
}

/** Returns the status of every shard, by its number. @param request for other processes: one of `SHARD_CALLS` */
export const collectShardStatuses = (
  { shards, router, processes }: Membership,
  timeoutMs: number,
  request = { call: 'status', args: [] as unknown[] },
) => {
  const { count } = shards
  const ask: AskOwner<ReplicaStatus> = async (owner, numbers) =>
    owner === undefined
      ? Object.fromEntries(shards.all.map(({ number, replica }) => [number, replica.status()]))
      : Object(await processes.askOnce(owner, { ...request, shards: numbers, of: count }))
  return askOwners({ router, shards }, [...Array(count).keys()], ask, timeoutMs)
}

/** True if a shard's key ring has this active key, but the shard still needs older ones, and no rekey is running. */
export const needsRekey = ({ encryption: keys }: ReplicaStatus, active: string | undefined): boolean =>
  !!keys && keys.active === active && !keys.isRekeying && (keys.dataKeys > 1 || keys.ringKeys[0] !== active)
