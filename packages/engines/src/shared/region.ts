/**
 * Builds a `SharedEngine`, the port through which `openRegion` uses a database, from a `Database` implementation. It
 * creates or validates the stored region, renews leases, and opens shards.
 */
import type { Roster, SharedEngine, SharedStorage, SharedStorageOptions, Storage } from '@sojourn/core/internal'
import { refuseOption, SojournError } from '@sojourn/core/internal'
import { sourceAddress } from '@sojourn/net'
import type { DatabaseHost } from './address.js'
import type { Database, RegionDescription } from './database.js'
import { TIMED_OUT, withTimeout } from './deadline.js'
import { type DatabaseContext, type DatabaseLogin, databaseContextOf } from './login.js'
import type { EngineSettings } from './options.js'
import { CLOSE_TIMEOUT_MS } from './reconnecting-connection.js'
import { connectToServers } from './spread.js'
import { createSharedRequests, ShardStorage, type SharedRequests } from './storage.js'

/** The version of the stored layout. Increase it when the layout changes. */
const FORMAT = 1
/** The number of shards of a new region, if the options give none. */
const NEW_REGION_SHARDS = 16
const MAX_SHARDS = 256

/** A renewal waits this many lease periods for its answer, and then drops its connection. */
const LEASES_PER_RENEWAL = 2
/** A renewal gets at least enough time to connect. Leases so short that this matters occur only in tests. */
const MIN_RENEWAL_MS = 500

/** Placeholder options for a connection that only inspects the database, and joins no region. */
const NO_REGION = { region: '', member: { id: '', address: '' }, shards: undefined, leaseMs: 60_000 }

/** Splits a location into its URLs. A comma also separates the hosts of one URL, so a scheme must follow it. */
const URL_SEPARATOR = /,(?=[a-z+]+:\/\/)/i

/** A region that was split into 32 shards has the location `URL#32`. Database URLs have no fragment of their own. */
const SPLIT_SUFFIX = /#(\d{1,3})$/

/** Returns the URLs in a location, and an `infix` that keeps a split's tables apart: `sojourn_32_rows`. */
export const splitIntoUrls = (location: string) => {
  const shardCount = SPLIT_SUFFIX.exec(location)?.[1]
  return {
    addresses: location.replace(SPLIT_SUFFIX, '').split(URL_SEPARATOR),
    infix: shardCount === undefined ? '' : `${shardCount}_`,
  }
}

const withInfix = <L extends { readonly prefix: string }>(location: L, infix: string): L => ({
  ...location,
  prefix: location.prefix + infix,
})

/** Creates an engine from a URL parser, and a function that opens a `Database` at a parsed URL. */
export const createSharedEngine = <
  L extends DatabaseLogin & { readonly hosts: readonly DatabaseHost[]; readonly prefix: string },
>(
  settings: EngineSettings,
  parse: (address: string) => L,
  openDatabase: (context: DatabaseContext<L>) => Promise<Database>,
): SharedEngine => ({
  async sourceAddress(location, clock) {
    // A host that is a path is a Unix socket, which has no network address.
    const firstHost = parse(location.split(URL_SEPARATOR)[0]!).hosts.find(({ host }) => !host.startsWith('/'))
    const timeoutMs = Math.max(settings.timeoutMs, settings.connectTimeoutMs)
    const address = firstHost && (await withTimeout(clock, timeoutMs, sourceAddress(firstHost.host, firstHost.port)))
    return address === TIMED_OUT ? undefined : address
  },

  async regionAt(location, ports) {
    const { addresses, infix } = splitIntoUrls(location)
    const target = withInfix(parse(addresses[0]!), infix)
    const database = await openDatabase(databaseContextOf(target, () => target, settings, { ...NO_REGION, ...ports }))
    return (await database.findRegion().finally(() => database.close()))?.region
  },

  splitLocation: (location, shards) => `${location}#${shards}`,

  async connect(location, options) {
    const { region, shards = NEW_REGION_SHARDS } = options
    if (!Number.isInteger(Math.log2(shards)) || shards > MAX_SHARDS)
      throw shardsOptionError(`must be a power of two up to ${MAX_SHARDS}, not ${shards}`)
    const { addresses, infix } = splitIntoUrls(location)
    const count = addresses.length
    let storedShards: number | undefined
    return connectToServers(count, shards, options.clock, async (index) => {
      const readLogin = () => parse(splitIntoUrls(options.currentLocation?.() ?? location).addresses[index] ?? '')
      const target = withInfix(parse(addresses[index]!), infix)
      const database = await openDatabase(databaseContextOf(target, readLogin, settings, options))
      try {
        const wanted = { format: FORMAT, region, shards: storedShards ?? shards, server: `${index + 1} of ${count}` }
        const stored = await database.prepareRegion(wanted)
        storedShards ??= stored.shards
        checkDescription(database.name, stored, { ...wanted, shards: storedShards })
        return new DatabaseRegion(database, stored.shards, options, settings)
      } catch (error) {
        await database.close()
        throw error
      }
    })
  },
})

const shardsOptionError = (reason: string) =>
  new SojournError('INVALID_OPTION', `shards ${reason}`, { option: 'shards' })

/** Checks that the stored region is the expected one. @throws STORE_FORMAT, STORE_FOREIGN, INVALID_OPTION */
const checkDescription = (name: string, stored: RegionDescription, wanted: RegionDescription): void => {
  const { format, region, shards, server } = stored
  if (format !== FORMAT)
    throw new SojournError('STORE_FORMAT', `${name} have format ${format}, and this version of Sojourn reads ${FORMAT}`)
  if (region !== wanted.region)
    throw new SojournError(
      'STORE_FOREIGN',
      `${name} belong to region ${region}, not to ${wanted.region}. Give each region its own ?prefix=`,
    )
  if (server !== wanted.server)
    refuseOption(
      'location',
      `the database that is given as server ${wanted.server} was created as ${server}. Keep the order and the number`,
    )
  if (shards !== wanted.shards)
    throw shardsOptionError(`is ${shards} in ${name}, but ${wanted.shards} on another server`)
}

/** One process's access to a region on one database server. */
class DatabaseRegion implements SharedStorage {
  readonly shards: number
  readonly leaseMs: number
  readonly notes: SharedStorage['notes']
  readonly #options: SharedStorageOptions
  readonly #database: Database
  readonly #requests: SharedRequests
  /** The storage of each shard that this process has opened, including closed ones until they are reopened. */
  readonly #openedShards = new Map<number, ShardStorage>()
  readonly #timeoutMs: number

  constructor(database: Database, shards: number, options: SharedStorageOptions, settings: EngineSettings) {
    this.shards = shards
    this.leaseMs = options.leaseMs
    this.notes = database.notes
    this.#options = options
    this.#database = database
    this.#requests = createSharedRequests(database, options, settings.maxWaiting)
    this.#timeoutMs = settings.timeoutMs
  }

  get canEvict(): boolean | undefined {
    return this.#database.canEvict
  }

  async renew(wantedMs?: number): Promise<Roster> {
    const timeoutMs = Math.min(
      this.#timeoutMs,
      Math.max(MIN_RENEWAL_MS, LEASES_PER_RENEWAL * (wantedMs ?? this.leaseMs)),
    )
    const openShards = [...this.#openedShards.values()].filter(({ isOpen }) => isOpen)
    // Taken before the request, because writes confirmed during it may rightly be missing from its result.
    const confirmedBeforeRenewal = openShards.map(({ confirmed }) => confirmed)
    const renewal = await this.#database.leases.renew(confirmedBeforeRenewal, timeoutMs, wantedMs)
    const owners = Array.from({ length: this.shards }, (_, shard) => renewal.owners.get(shard))
    for (const [index, confirmed] of confirmedBeforeRenewal.entries()) {
      const { shard, run } = confirmed
      const end = renewal.ends.find((candidate) => candidate.shard === shard)
      const isIntact = end !== undefined && !openShards[index]!.detectLostWrites(end, confirmed) && end.run === run
      // The shard has lost writes or was taken over. Report it as free, so that this process reopens it.
      if (!isIntact && owners[shard]?.id === this.#options.member.id) owners[shard] = undefined
    }
    return { members: renewal.members.toSorted((a, b) => (a.id < b.id ? -1 : 1)), owners, leaseMs: renewal.leaseMs }
  }

  async open(shard: number): Promise<Storage | undefined> {
    const previous = this.#openedShards.get(shard)
    if (previous?.isOpen) return undefined
    const opening = await this.#database.leases.open(shard, this.#options.random.bytes(16).toHex())
    if (opening === undefined) return undefined
    previous?.detectLostWrites(opening)
    const storage = new ShardStorage(opening, this.#requests)
    this.#openedShards.set(shard, storage)
    return storage
  }

  async close(): Promise<void> {
    await withTimeout(this.#options.clock, CLOSE_TIMEOUT_MS, this.#database.leases.leave()).catch(() => {})
    await this.#database.close()
  }
}
