/** The entry point of `@sojourn/engines/postgres`, which stores a region in a PostgreSQL database. */
import type { SharedEngine } from '@sojourn/core/internal'
import { createSharedEngine } from '../shared/region.js'
import { loadDriver } from './client.js'
import { PostgresDatabase } from './database.js'
import { parseLocation } from './location.js'
import { type PostgresOptions, resolvePostgresOptions } from './options.js'

export { openPostgres } from './connection.js'
export { POSTGRES_OPTIONS, type PostgresOptions } from './options.js'

/**
 * Creates a PostgreSQL engine with custom options.
 * @example
 * await openRegion({ region: 'eu', location, secret, ports: { shared: postgresEngine({ timeout: '5s' }) } })
 * @throws INVALID_OPTION, which names the option
 */
export const postgresEngine = (options: PostgresOptions = {}): SharedEngine => {
  const limits = resolvePostgresOptions(options)
  return createSharedEngine(
    limits,
    parseLocation,
    async (context) => new PostgresDatabase(context, await loadDriver(), limits.connections),
  )
}

/** The engine that `openRegion` uses for a location such as `postgres://…`. */
export const engine: SharedEngine = postgresEngine()
