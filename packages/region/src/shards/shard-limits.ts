/** Divides the memory of a process between the shards that it runs. */
import type { Limits } from '@sojourn/core/internal'

/** The limits of caches and buffers that every replica fills, with the least that one needs. */
const DIVIDED = {
  maxCacheEntries: 1,
  maxCacheBytes: 1,
  maxRecentCommits: 256,
  maxRecentBytes: 256 * 1024,
  checkpointBytes: 1024 * 1024,
  maxUncheckpointedBytes: 4 * 1024 * 1024,
  maxWriteBufferBytes: 8 * 1024 * 1024,
  maxHeldJournalBytes: 4 * 1024 * 1024,
} as const satisfies Partial<Limits>

/**
 * The limits of one replica.
 * @param parts how many replicas the process runs if all shards are evenly divided
 */
export const limitsOfShard = (limits: Limits, parts: number): Limits => ({
  ...limits,
  ...Object.fromEntries(
    Object.entries(DIVIDED).map(([name, least]) => {
      const whole = limits[name as keyof typeof DIVIDED]
      return [name, Math.min(whole, Math.max(least, Math.floor(whole / parts)))]
    }),
  ),
})
