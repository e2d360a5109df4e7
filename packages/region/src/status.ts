/** Declares the result of `Region.status`, and collects the status of each shard from the process that runs it. */
import type { MemoryStatus, MoveStatus, ReplicaStatus } from '@sojourn/wire'
import type { Membership } from './membership.js'
import type { AskOwner } from './routing/router.js'

export interface ShardStatus {
  readonly number: number
  /** The id of the process that runs the shard. Undefined while it changes its owner. */
  readonly process: string | undefined
  /** The status of its replica, if that runs in this process. */
  readonly replica?: ReplicaStatus
}

export interface RegionStatus {
  readonly region: string
  /** The ids and addresses of all processes. */
  readonly processes: readonly { readonly id: string; readonly address: string }[]
  readonly shards: readonly ShardStatus[]
  /** The estimated memory use of this process, and its budget. */
  readonly memory: MemoryStatus
  /** Unauthenticated connections to this process's link listener, and the number evicted in favor of newer ones. */
  readonly unauthenticated: { readonly connections: number; readonly evicted: number }
  /** When the certificate of the links expires, milliseconds since 1970. Undefined without one. */
  readonly certificateExpiresAt: number | undefined
  /** The progress of a move or split of the whole region. Missing if this process knows of none. */
  readonly move?: MoveStatus
}

/** Returns the status of every shard, by its number. @param request for other processes: one of `SHARD_CALLS` */
export const collectShardStatuses = (
  { shards, router, processes }: Membership,
  timeoutMs: number,
  request = STATUS,
) => {
  const { count } = shards
  const ask: AskOwner<ReplicaStatus> = async (owner, numbers) =>
    owner === undefined
      ? Object.fromEntries(shards.all.map(({ number, replica }) => [number, replica.status()]))
      : Object(await processes.askOnce(owner, { ...request, shards: numbers, of: count }))
  return router.askOwners([...Array(count).keys()], ask, timeoutMs)
}

const STATUS = { call: 'status', args: [] as unknown[] }

/** True if a shard's key ring has this active key, but the shard still needs older ones, and no rekey is running. */
export const needsRekey = ({ encryption: keys }: ReplicaStatus, active: string | undefined): boolean =>
  !!keys && keys.active === active && !keys.isRekeying && (keys.dataKeys > 1 || keys.ringKeys[0] !== active)
