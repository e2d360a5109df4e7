/** Reads the memory of the Redis servers at a location, so that `sojourn import` can refuse before it fills them. */
import type { Clock } from '@sojourn/core/internal'
import { resolveEngineOptions } from '../shared/options.js'
import { splitIntoUrls } from '../shared/region.js'
import { loadDriver } from './connection.js'
import { parseLocation } from './location.js'
import { SCRIPTS } from './scripts.js'
import { RedisSession } from './session.js'

export interface RedisMemory {
  /** The server's `maxmemory`: 0 if it has none, or hides it. */
  readonly limitBytes: number
  readonly usedBytes: number
  /** True if this server has the description of a region with the location's prefix. */
  readonly hasRegion: boolean
}

/** The hash tags of a region with the default number of shards, which lead to its nodes in a cluster. */
const TAGS = [...Array(16).keys(), 'region'] as const

/** Returns the memory of each primary. It writes nothing. @throws STORE_FAILED, INVALID_OPTION */
export const readRedisMemory = async (location: string, clock: Clock): Promise<RedisMemory[]> => {
  const options = { driver: await loadDriver(), limits: resolveEngineOptions({}, 'redisEngine'), clock }
  const servers = new Map<string, RedisMemory>()
  for (const address of splitIntoUrls(location).addresses) {
    let session: RedisSession | undefined
    // The timer also keeps the process alive, which the engine's connections do not.
    const timer = clock.after(options.limits.timeoutMs, () => session?.abort())
    timer.hold()
    try {
      session = await RedisSession.open({ ...options, location: parseLocation(address) }, new Map())
      const calls = TAGS.map((tag) => ({ script: SCRIPTS.memory, tag, values: [] }))
      for (const [id, limitBytes, usedBytes, metadataCount] of await session.run<[Buffer, number, number, number]>(
        calls,
      ))
        servers.set(`${id}` || address, { limitBytes, usedBytes, hasRegion: metadataCount > 0 })
    } finally {
      timer.cancel()
      session?.abort()
    }
  }
  return [...servers.values()]
}
