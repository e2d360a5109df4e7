/** The entry point of `@sojourn/region`. */
/// <reference types="node" preserve="true" />
import type { RegionHost } from './host.js'
import type { RegionOptions } from './options.generated.js'
import { resolveRegion } from './options.js'
import { Region } from './region.js'
import { notedSession } from './session-note.js'

/**
 * Joins a region: all processes with the same `location` are one region, and each has the whole session API.
 * @example
 * const sessions = await openRegion({ region: 'eu', location: './data/eu' })
 * const { id } = await sessions.create({ user: 'ada' })
 * @throws INVALID_OPTION, STORE_LOCKED, STORE_FOREIGN, STORE_CORRUPT, STORE_FORMAT, STORE_FAILED, ENCRYPTION_KEY,
 * UNAVAILABLE
 */
export const openRegion = async (options: RegionOptions): Promise<Region> => Region.open(await resolveRegion(options))

/**
 * @internal Like `openRegion`, for a program that hosts the region for others.
 * @example const region = await hostRegion({ region: 'eu', location: './data/eu' }, { answer })
 */
export const hostRegion = async (options: RegionOptions, host: RegionHost): Promise<Region> =>
  Region.open(await resolveRegion(options, host), host)

/**
 * @internal Like `openRegion`, for a command: it is a guest while an app runs, and has the app's options of `session`.
 * @example const sessions = await visitRegion({ region: 'eu', location: './data/eu' })
 */
export const visitRegion = async (options: RegionOptions): Promise<Region> =>
  hostRegion({ session: await notedSession(options.location), ...options }, { isCommand: true })

export { fillRegion } from './fill-region.js'
export type { RegionHost } from './host.js'
export type { RegionOptions, RegionPorts } from './options.generated.js'
export { ownAddress } from './own-address.js'
export type { ProcessSockets } from './process-sockets.js'
export { Region } from './region.js'
export { forgetRestored, isRestored } from './restored-region.js'
/** @internal For requests of operators, which `Region.askOwners` routes. */
export { beginList, isMoved } from './routing/router.js'
export { notedSession } from './session-note.js'
/** @internal */
export { moved } from './shards/own-shard.js'
export type { RegionStatus, ShardStatus } from './status.js'
