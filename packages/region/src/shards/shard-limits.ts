/** Divides the memory of a process, and the storage of its region, between the shards. */
import type { Limits } from '@sojourn/core/internal'

/** The caches and buffers that every replica fills, each with the minimum that a replica needs. */
const DIVIDED_LIMITS = {
  maxCacheEntries: 1,
  maxCacheBytes: 1,
  maxRowCacheBytes: 1,
  maxRecentCommits: 256,
  maxRecentBytes: 256 * 1024,
  maxOrderedCommits: 16_384,
  checkpointBytes: 256 * 1024,
  maxUncheckpointedBytes: 2 * 1024 * 1024,
  maxWriteBufferBytes: 8 * 1024 * 1024,
} as const satisfies Partial<Limits>

/** The limits of stored data. They hold for the whole region, whichever processes run its shards. */
const REGION_LIMITS = ['maxHeldJournalBytes', 'maxBacklogBytes'] as const

/** Returns one replica's share of the limits of its process, and of those of its region. */
export const limitsOfShard = (limits: Limits, replicaCount: number, shardCount = replicaCount): Limits => ({
  ...limits,
  ...Object.fromEntries(REGION_LIMITS.map((name) => [name, Math.ceil(limits[name]! / shardCount)])),
  ...Object.fromEntries(
    Object.entries(DIVIDED_LIMITS).map(([name, minimum]) => {
      const total = limits[name as keyof typeof DIVIDED_LIMITS]!
      return [name, Math.min(total, Math.max(minimum, Math.floor(total / replicaCount)))]
    }),
  ),
})
