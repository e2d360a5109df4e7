/** The entry point of `@sojourn/engines/redis`, which stores a region in Redis or Valkey. */
import type { SharedEngine } from '@sojourn/core/internal'
import { type EngineOptions, resolveEngineOptions } from '../shared/options.js'
import { createSharedEngine } from '../shared/region.js'
import { loadDriver } from './connection.js'
import { RedisDatabase } from './database.js'
import { parseLocation } from './location.js'
import { sentinelFault, sentinelOptions } from './sentinel.js'

/** @internal */
export { readRedisMemory } from './memory.js'
export type { EngineOptions }
/** @internal For `sojourn import`, which reads the same addresses. */
export const sentinelAccess = { parseLocation, sentinelOptions, sentinelFault }

/**
 * Creates a Redis engine with custom options.
 * @example
 * await openRegion({ region: 'eu', location, secret, ports: { shared: redisEngine({ timeout: '5s' }) } })
 * @throws INVALID_OPTION, which names the option
 */
export const redisEngine = (options: EngineOptions = {}): SharedEngine => {
  const limits = resolveEngineOptions(options, 'redisEngine')
  return createSharedEngine(
    limits,
    (address) => parseLocation(address, limits.password !== undefined),
    async (context) => new RedisDatabase(context, await loadDriver()),
  )
}

/** The engine that `openRegion` uses for a location such as `redis://…`. */
export const engine: SharedEngine = redisEngine()
