/** The entry point of `@sojourn/engines/mongodb`, which stores a region in a MongoDB database. */
import type { SharedEngine } from '@sojourn/core/internal'
import { type EngineOptions, resolveEngineOptions } from '../shared/options.js'
import { createSharedEngine } from '../shared/region.js'
import { MongoDatabase } from './database.js'
import { parseLocation } from './location.js'
import { loadDriver } from './session.js'

export type { EngineOptions }

/**
 * Creates a MongoDB engine with custom options.
 * @example
 * await openRegion({ region: 'eu', location, secret, ports: { shared: mongodbEngine({ timeout: '5s' }) } })
 * @throws INVALID_OPTION, which names the option
 */
export const mongodbEngine = (options: EngineOptions = {}): SharedEngine => {
  const limits = resolveEngineOptions(options, 'mongodbEngine')
  return createSharedEngine(limits, parseLocation, async (context) => new MongoDatabase(context, await loadDriver()))
}

/** The engine that `openRegion` uses for a location such as `mongodb://…`. */
export const engine: SharedEngine = mongodbEngine()
