/** The places in which a region is kept: the storage at a location, and the sockets that fit it. */
import { resolve } from 'node:path'
import {
  isSojournError,
  messageOf,
  refuseOption,
  type SettingsOf,
  type SharedEngine,
  SojournError,
  type StorageEngine,
  systemClock,
  systemRandom,
  warnOnce,
  withoutPassword,
} from '@sojourn/core/internal'
import { IN_MEMORY, refuseServerDirectory, shardsAt } from '@sojourn/store'
import { aloneEngine, directoryEngine, identityOf, processesIn, splitDirectory } from './directory.js'
import { databaseEngine, databaseNameOf } from './engines.js'
import type { REGION_OPTIONS } from './option-table.js'
import { ownAddress } from './own-address.js'
import { localSockets, type SharedSockets } from './process-sockets.js'
import { fingerprintOf } from './shards/fingerprints.js'

export interface StorageLocation {
  readonly location: string | readonly string[]
  /** For messages and notes. It never contains a password. */
  readonly placeName: string
  readonly engine: SharedEngine
  /** See `SharedStorageOptions`. */
  readonly currentLocation?: (() => string) | undefined
  /** Undefined for a region of one process. */
  readonly sockets: SharedSockets | undefined
  readonly host: (id: string) => string
  /** Undefined if the others dial the address of the listener. */
  readonly advertise?: string | undefined
  /** Authenticates the processes to each other. Empty if only they can reach the sockets. */
  readonly secret: string
  /** True if a region was created here. It creates nothing. */
  readonly exists: () => Promise<boolean>
  /** Differs in a copy, which has the same notes: the files of a directory, or the address of a database. */
  readonly identity: () => string
  /** The place of the region after a split. Undefined if the engine has none. */
  readonly split?: ((shards: number) => StorageLocation) | undefined
}

export interface StorageLocationOptions
  extends Pick<SettingsOf<typeof REGION_OPTIONS>, 'processes' | 'ports' | 'secret'> {
  /** Default: by the location. */
  readonly shared: SharedEngine | undefined
  /** Stores the shards of a directory. */
  readonly engine: StorageEngine | undefined
  /** Between machines. */
  readonly sockets: SharedSockets
  readonly currentLocation?: (() => string) | undefined
}

/** A directory as an absolute path, at once, because the app may change its working directory. */
export const absolute = (location: StorageLocation['location']): string => resolve(String(location))

/** A scheme, a login or a password: an address with quotes, say, or of which a path has kept one slash. */
const LIKE_ADDRESS = /:\/\/|[a-z]{2}:\/.*@|:[^/\\]*@|password\s*=/i

/** A new directory would have the password in its name. @throws INVALID_OPTION */
export const refuseMistyped = (location: string): void => {
  if (LIKE_ADDRESS.test(location) && shardsAt(location) === undefined)
    refuseOption(
      'location',
      'looks like the address of a database, but does not begin like one. Remove quotes and any other text before postgres://, redis://, mongodb:// or ignite://',
    )
}

/** @throws INVALID_OPTION */
export const storageLocationOf = async (
  location: StorageLocation['location'],
  options: StorageLocationOptions,
  directory = absolute(location),
): Promise<StorageLocation> => {
  const database = options.shared ?? (await databaseEngine(location))
  if (database) return inDatabase(location, database, options)
  if (typeof location !== 'string') refuseOption('location', 'is an array, and only databases can share a region')
  const { storage } = options.ports
  if (!storage) refuseMistyped(location)
  if (location !== IN_MEMORY && !storage) return inDirectory(directory, directory, options.engine)
  const alone = { engine: aloneEngine(storage), sockets: undefined, host: (id: string) => id, secret: '' }
  return { location, placeName: withoutPassword(location), ...alone, exists: async () => false, identity: () => '' }
}

/** Engines know only the option `location`. @throws the error, under the right name */
export const aboutMovedFrom = (error: unknown): never => {
  if (!isSojournError(error, 'INVALID_OPTION') || error.option !== 'location') throw error
  throw new SojournError('INVALID_OPTION', messageOf(error).replace(/^location/, 'movedFrom'), { option: 'movedFrom' })
}

const inDirectory = (root: string, location: string, engine: StorageEngine | undefined): StorageLocation => {
  const sockets = localSockets(processesIn(location))
  return {
    location,
    placeName: root,
    engine: directoryEngine(engine, sockets.restore),
    sockets,
    host: (id) => id,
    secret: '',
    async exists() {
      refuseServerDirectory(location)
      return shardsAt(location) !== undefined
    },
    identity: () => `${identityOf(location)}`,
    split: (shards) => inDirectory(root, splitDirectory(root, shards), engine),
  }
}

/** The hosts of an address, or a location that is none. Logins and parameters may change during a move. */
const hostsIn = (address: string): string[] =>
  (/:\/\/(?:[^/?#]*@)?([^/?#]*)/.exec(address)?.[1]?.toLowerCase() ?? address).split(',')

const inDatabase = async (
  root: StorageLocation['location'],
  engine: SharedEngine,
  options: StorageLocationOptions,
): Promise<StorageLocation> => {
  const { processes, ports, secret, sockets, shared, currentLocation } = options
  const { clock = systemClock, random = systemRandom } = ports
  if (secret === undefined && !shared)
    refuseOption('secret', 'is not set. The processes of a region in a database recognise each other by it')
  if (secret === undefined && ports.processes === undefined)
    warnOnce('SOJOURN_NO_SECRET', 'secret is not set, so anybody who can reach processes.port has all sessions. Set it')
  const own = async () => ownAddress(await engine.sourceAddress?.(String(root), clock))
  const host = processes.host ?? (await own())
  const advertise = processes.advertise ?? (['0.0.0.0', '::'].includes(host) ? await own() : undefined)
  const placeName = databaseNameOf(root) ?? 'the shared storage'
  const at = (inside: (location: string) => string, location = inside(String(root))): StorageLocation => ({
    ...{ location, placeName, engine, sockets, host: () => host, advertise, secret: secret ?? '' },
    currentLocation: currentLocation && (() => inside(currentLocation())),
    exists: async () => (await engine.regionAt?.(location, { clock, random })) !== undefined,
    identity: () => fingerprintOf([placeName, ...[root].flat().flatMap(hostsIn).sort()].join()),
    split: engine.splitLocation && ((shards) => at((each) => engine.splitLocation!(each, shards))),
  })
  return { ...at(String), location: root }
}
