/** Reads the memory of the Redis servers at a location, so that `sojourn import` can refuse before it fills them. */
import type { Clock } from '@sojourn/core/internal'
import { formatHosts } from '../shared/address.js'
import { resolveEngineOptions } from '../shared/options.js'
import { splitIntoUrls } from '../shared/region.js'
import { loadDriver } from './connection.js'
import type { MemoryInfo } from './info.js'
import { parseLocation } from './location.js'
import { SCRIPTS } from './scripts.js'
import { RedisSession } from './session.js'

export interface RedisMemory extends Omit<MemoryInfo, 'canEvict'> {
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
      const replies = await session.run<[Buffer, number, number, number]>(calls)
      for (const [index, [id, limitBytes, usedBytes, metadataCount]] of replies.entries()) {
        const connection = await session.connectionFor(TAGS[index]!)
        // A script that may not call INFO sees neither a limit nor the server's id.
        const memory = limitBytes > 0 ? { limitBytes, usedBytes } : connection.memory
        servers.set(`${id}` || formatHosts([connection.host]), { ...memory, hasRegion: metadataCount > 0 })
      }
    } finally {
      timer.cancel()
      session?.abort()
    }
  }
  return [...servers.values()]
}
