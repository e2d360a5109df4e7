/** How the shards of a process divide its memory limits. */
import { DEFAULT_LIMITS } from '@sojourn/core'
import { describe, expect, it } from 'vitest'
import { limitsOfShard } from '../../src/shards/shard-limits.js'

describe('the shards of a process', () => {
  it('the shards of a process share its memory evenly, and each has enough for the largest session', () => {
    expect(limitsOfShard(DEFAULT_LIMITS, 1)).toEqual(DEFAULT_LIMITS)
    const { maxCacheBytes, maxUncheckpointedBytes, maxSessionBytes } = limitsOfShard(DEFAULT_LIMITS, 16)
    expect(maxCacheBytes).toBe(DEFAULT_LIMITS.maxCacheBytes / 16)
    expect(maxUncheckpointedBytes).toBe(DEFAULT_LIMITS.maxUncheckpointedBytes / 16)
    expect(maxSessionBytes).toBe(DEFAULT_LIMITS.maxSessionBytes)
    expect(limitsOfShard(DEFAULT_LIMITS, 256).maxUncheckpointedBytes).toBeGreaterThan(DEFAULT_LIMITS.maxRecordBytes)
  })

  it('a shard keeps a limit that the app has set below the minimum for shards', () => {
    expect(limitsOfShard({ ...DEFAULT_LIMITS, maxUncheckpointedBytes: 1_000 }, 4).maxUncheckpointedBytes).toBe(1_000)
  })
})
