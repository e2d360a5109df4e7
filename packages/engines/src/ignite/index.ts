/** The entry point of `@sojourn/engines/ignite`, which stores a region in Apache Ignite 2. Experimental. */
import type { SharedEngine } from '@sojourn/core/internal'
import { type EngineOptions, resolveEngineOptions } from '../shared/options.js'
import { createSharedEngine } from '../shared/region.js'
import { IgniteDatabase } from './database.js'
import { parseLocation } from './location.js'

export type { EngineOptions }

/**
 * Creates an Ignite engine with custom options.
 * @example
 * await openRegion({ region: 'eu', location, secret, ports: { shared: igniteEngine({ timeout: '5s' }) } })
 * @throws INVALID_OPTION, which names the option
 */
export const igniteEngine = (options: EngineOptions = {}): SharedEngine => {
  const limits = resolveEngineOptions(options, 'igniteEngine')
  return createSharedEngine(limits, parseLocation, async (context) => new IgniteDatabase(context))
}

/** The engine that `openRegion` uses for a location such as `ignite://…`. */
export const engine: SharedEngine = igniteEngine()
