/** Resolves the option `location` or `movedFrom` into a storage engine, and the sockets that its processes use. */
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
  withoutPassword,
} from '@sojourn/core/internal'
import { ownAddress } from '@sojourn/net'
import { IN_MEMORY, refuseServerDirectory, shardsAt } from '@sojourn/store'
import { directoryEngine, identityOf, processesIn, singleProcessEngine, splitDirectory } from './directory.js'
import { databaseEngine, databaseNameOf } from './engines.js'
import type { REGION_OPTIONS } from './option-table.js'
import { localSockets, type SharedSockets } from './process-sockets.js'
import { fingerprintOf } from './shards/fingerprints.js'

export interface StorageLocation {
  readonly pathOrUrl: string | readonly string[]
  /** The location's name for messages and metadata. It never contains a password. */
  readonly placeName: string
  readonly engine: SharedEngine
  /** Set for a directory that several processes can share. */
  readonly isDirectory?: true
  /** Returns the database's address for each new connection, so that a rotated password is used. */
  readonly currentLocation?: (() => string) | undefined
  /** Undefined for a region of one process. */
  readonly sockets: SharedSockets | undefined
  /** Returns the host on which the process with this id listens for the others. */
  readonly host: (id: string) => string
  /** The address that other processes dial. Undefined if it is that of the listener. */
  readonly advertise?: string | undefined
  /** Authenticates the processes to each other. Empty if only they can reach the sockets. */
  readonly secret: string
  /** True if a region was created here. The check creates nothing. */
  readonly exists: () => Promise<boolean>
  /** Tells a location from clones with the same content: by a directory's inode, or a database's address. */
  readonly identity: () => string
  /** Returns the location of the region after a split. Undefined if the engine cannot split in place. */
  readonly split?: ((shards: number) => StorageLocation) | undefined
}

export interface StorageLocationOptions
  extends Pick<SettingsOf<typeof REGION_OPTIONS>, 'processes' | 'ports' | 'secret'> {
  /** A custom engine. Default: the engine for the location's scheme. */
  readonly shared: SharedEngine | undefined
  /** Stores the shards of a directory. */
  readonly engine: StorageEngine | undefined
  /** The sockets between machines. */
  readonly sockets: SharedSockets
  readonly currentLocation?: (() => string) | undefined
}

/** Resolves a directory. Call it at once, because the app may change its working directory. */
export const absolutePath = (location: StorageLocation['pathOrUrl']): string => resolve(String(location))

/** Matches a scheme, a login or a password: an address in quotes, say, or one that `path.join` has shortened. */
const LOOKS_LIKE_ADDRESS = /:\/\/|[a-z]{2}:\/.*@|:[^/\\]*@|password\s*=/i

/** Refuses a mistyped address, which would become a directory with the password in its name. @throws INVALID_OPTION */
export const refuseMistypedAddress = (location: string): void => {
  if (LOOKS_LIKE_ADDRESS.test(location) && shardsAt(location) === undefined)
    refuseOption(
      'location',
      'looks like the address of a database, but does not begin like one. Remove quotes and any other text before postgres://, redis://, mongodb:// or ignite://',
    )
}

/** @throws INVALID_OPTION */
export const storageLocationOf = async (
  location: StorageLocation['pathOrUrl'],
  options: StorageLocationOptions,
  directory = absolutePath(location),
): Promise<StorageLocation> => {
  const database = options.shared ?? (await databaseEngine(location))
  if (database) return databaseLocation(location, database, options)
  if (typeof location !== 'string') refuseOption('location', 'is an array, and only databases can share a region')
  const { storage } = options.ports
  if (!storage) refuseMistypedAddress(location)
  if (location !== IN_MEMORY && !storage) return directoryLocation(directory, directory, options.engine)
  const singleProcess = { engine: singleProcessEngine(storage), sockets: undefined, host: String, secret: '' }
  const placeName = withoutPassword(location)
  return { ...singleProcess, pathOrUrl: location, placeName, exists: async () => false, identity: () => '' }
}

/** Rethrows an engine's error about `location` as one about `movedFrom`, which engines do not know. */
export const rethrowForMovedFrom = (error: unknown): never => {
  if (!isSojournError(error, 'INVALID_OPTION') || error.option !== 'location') throw error
  throw new SojournError('INVALID_OPTION', messageOf(error).replace(/^location/, 'movedFrom'), { option: 'movedFrom' })
}

const directoryLocation = (root: string, location: string, engine: StorageEngine | undefined): StorageLocation => {
  const sockets = localSockets(processesIn(location))
  return {
    pathOrUrl: location,
    placeName: root,
    engine: directoryEngine(engine, sockets.restore),
    isDirectory: true,
    sockets,
    host: (id) => id,
    secret: '',
    async exists() {
      refuseServerDirectory(location)
      return shardsAt(location) !== undefined
    },
    identity: () => `${identityOf(location)}`,
    split: (shards) => directoryLocation(root, splitDirectory(root, shards), engine),
  }
}

export const SECRET_MISSING =
  'is not set. The processes of a region in a database recognise each other by it. Give all of them the same, such as the output of `openssl rand -base64 32`'

/** Returns the hosts of an address, or the whole text if it is no URL. Credentials and parameters may change. */
const hostsOf = (address: string): string[] =>
  (/:\/\/(?:[^/?#]*@)?([^/?#]*)/.exec(address)?.[1]?.toLowerCase() ?? address).split(',')

const databaseLocation = async (
  root: StorageLocation['pathOrUrl'],
  engine: SharedEngine,
  options: StorageLocationOptions,
): Promise<StorageLocation> => {
  const { processes, ports, secret, sockets, shared, currentLocation } = options
  const { clock = systemClock, random = systemRandom } = ports
  // Without a secret, anybody who reaches a process's port has all sessions. Custom sockets have no such port.
  if (secret === undefined && !(shared && ports.processes)) refuseOption('secret', SECRET_MISSING)
  const detectHost = async () => ownAddress(await engine.sourceAddress?.(String(root), clock))
  const host = processes.host ?? (await detectHost())
  const advertise = processes.advertise ?? (['0.0.0.0', '::'].includes(host) ? await detectHost() : undefined)
  const placeName = databaseNameOf(root) ?? 'the shared storage'
  const locationAt = (
    mapAddress: (location: string) => string,
    location = mapAddress(String(root)),
  ): StorageLocation => ({
    ...{ pathOrUrl: location, placeName, engine, sockets, host: () => host, advertise, secret: secret ?? '' },
    currentLocation: currentLocation && (() => mapAddress(currentLocation())),
    exists: async () => (await engine.regionAt?.(location, { clock, random })) !== undefined,
    identity: () => fingerprintOf([placeName, ...[root].flat().flatMap(hostsOf).sort()].join()),
    split: engine.splitLocation && ((shards) => locationAt((address) => engine.splitLocation!(address, shards))),
  })
  return { ...locationAt(String), pathOrUrl: root }
}
