/**
 * Lets a region's storage remember the options that take effect only in a shard's owner (`owner-options.ts`).
 *
 * Any process may become the owner, such as a queue worker while the app restarts. If it ran the shards with its own
 * defaults, the region would lose its links, and confirm logouts that no other region gets. So the storage holds the
 * whole configuration of one process that has set `peers`, and is never merged with another. A process without that
 * option *inherits* what it omits, and stores nothing. It could not be told from the same app after a rollback, which
 * must not keep an option that its code no longer has.
 *
 * A process stores its configuration at once if it has peers, and with `peers: {}` when it opens a shard or has lasted
 * for a while. It does so again if another has replaced it and left, so nothing remains of a job beside an app.
 */
import { isDeepStrictEqual } from 'node:util'
import {
  type Clock,
  type Level,
  type Limits,
  type Roster,
  refuseOption,
  type SharedStorage,
} from '@sojourn/core/internal'
import { tryParseJson } from '@sojourn/net'
import { quorumOf } from '@sojourn/replica/options'
import { readAppMetadata } from './app-metadata.js'
import type { RegionOptions } from './options.generated.js'
import { OWNER_PATHS, type OwnerOptions, valueAt } from './owner-options.js'
import { fingerprintOf } from './shards/fingerprints.js'
import type { StorageLocation } from './storage-location.js'

type Peers = NonNullable<RegionOptions['peers']>

/** The further limits must grow with the size of sessions, or with the timeout. */
const PATHS = [...OWNER_PATHS, 'limits.maxRecordBytes', 'limits.maxFrameBytes', 'limits.maxTimeoutMs']

const METADATA_KEY = 'options'
/** A process that has had the region for less than this may be a short job. */
export const JOB_MS = 5_000
/** The pause between reads in a database. In a directory, each roster brings one. */
const DATABASE_POLL_MS = 5_000

/** The metadata entry. */
interface Remembered {
  /** By their paths, with durations in milliseconds. */
  readonly values: OwnerOptions
  readonly peers?: Peers
  /** The `StorageLocation.identity` for which the peers were set. */
  readonly identity?: string
  /** The id of the process that has stored it. */
  readonly author?: string
}

/** The location that a process has joined. */
interface JoinedStorage {
  readonly storage: SharedStorage
  readonly location: StorageLocation
}

/** The same, with the processes that are there. */
interface JoinedRegion extends JoinedStorage {
  readonly memberId: string
  readonly roster: Roster
}

/** The validated options of this process, with their defaults. */
interface OwnSettings {
  readonly peers: Peers
  readonly secret: string | undefined
  readonly consistency: { readonly read: Level; readonly write: Level | 'linked' }
  readonly limits: Limits
}

const levelsOf = ({ consistency: { read, write } }: OwnSettings) => ({ read, write: quorumOf(write) })

export class RememberedOptions {
  /** The levels and limits in force. They are changed in place, because gateways and routers keep these objects. */
  readonly levels: { read: Level; write: Level }
  readonly limits: Limits
  /** The remembered values that replace defaults of this process, by their paths. A change replaces the object. */
  inherited: OwnerOptions = {}
  /** The levels of this process in place of the inherited ones, as options of its calls. Undefined if it inherits none. */
  ownLevels: { readonly read?: Level; readonly write?: Level } | undefined
  /** The peers that the app has given, as an option or at run time. Undefined if it has given none. */
  ownPeers: Peers | undefined
  readonly #settings: OwnSettings
  readonly #ownValues: OwnerOptions
  readonly #clock: Clock
  /** False in a process that never runs shards with its own options, or whose storage remembers nothing. */
  readonly #isEnabled: boolean
  #remembered: Remembered = { values: {} }
  /** The remembered peers, with the addresses that this process may dial. */
  #rememberedPeers: Peers = {}
  /** True if this process has yet to store its configuration. */
  #isUnsaved: boolean
  /** True from the first time that it was due. */
  #hasSaved = false
  /** The monotonic times from which this process is no short job, and of the next read. */
  #lastsAt: number | undefined
  #readAt = 0
  #isBusy = false

  /** @param isSet true for the path of an option that this process sets */
  constructor(settings: OwnSettings, isSet: (path: string) => boolean, clock: Clock, isEnabled: boolean) {
    // The default of the size of a session follows from the size of a record.
    const isOwn = (path: string) => isSet(path) || (path === 'limits.maxSessionBytes' && isSet('limits.maxRecordBytes'))
    this.#settings = settings
    this.#ownValues = Object.fromEntries(PATHS.filter(isOwn).map((path) => [path, valueAt(settings, path)]))
    this.#clock = clock
    this.#isEnabled = isEnabled
    this.ownPeers = isSet('peers') ? settings.peers : undefined
    this.levels = levelsOf(settings)
    this.limits = { ...settings.limits }
    // Peers are stored at once, because the present owner may have none.
    this.#isUnsaved = Object.keys(settings.peers).length > 0
  }

  /** The peers in force. */
  get peers(): Peers {
    return this.ownPeers ?? this.#rememberedPeers
  }

  /** What this process would store. */
  get #configuration() {
    const values = { ...this.#ownValues }
    // A bulk load may give up durability for itself, but not for the app that runs after it.
    if (values.fsync === 'never') delete values.fsync
    // The previous release would refuse this name of the default.
    if (values['consistency.write'] === 'linked') delete values['consistency.write']
    return { values, peers: this.ownPeers }
  }

  get #inheritsPeers(): boolean {
    return this.ownPeers === undefined && Object.keys(this.#rememberedPeers).length > 0
  }

  /** False if the region has peers, and this process has no secret for the links. */
  get canRunShards(): boolean {
    return !this.#inheritsPeers || this.#settings.secret !== undefined
  }

  /**
   * An inherited option that makes this process a worse owner than one that sets it. Peers also need `listen` and `tls`,
   * and the size of frames was fixed when this process began to listen for the others.
   */
  get lackingOption(): string | undefined {
    if (this.#inheritsPeers) return 'peers'
    return 'limits.maxFrameBytes' in this.inherited ? 'limits.maxFrameBytes' : undefined
  }

  /** Returns the options of a replica, with the peers and the values in force. */
  applyTo<T extends object>(options: T): T {
    const result: Record<string, unknown> = { ...options, peers: this.peers }
    for (const [path, value] of Object.entries(this.inherited)) {
      const [name, member] = path.split('.') as [string, string?]
      result[name] = member === undefined ? value : { ...(result[name] as object), [member]: value }
    }
    return result as T
  }

  /**
   * Call it before a shard opens. Returns a warning if the shard gets options that this process does not set.
   * @throws INVALID_OPTION unless {@link canRunShards}
   */
  checkOwner(): string | undefined {
    const names = Object.keys(this.peers).join(', ')
    if (!this.canRunShards)
      refuseOption(
        'secret',
        `is not set, but the region has the peers ${names}, so this process cannot run its shards. Give it the options of the app. To end replication, set peers to {}`,
      )
    const values = Object.entries(this.inherited).map(([path, value]) => `${path}: ${value}`)
    const options = [...(this.#inheritsPeers ? [`the peers ${names}`] : []), ...values]
    if (options.length === 0) return undefined
    return `this process runs shards with options that it does not set, and that the region had before: ${options.join('; ')}. Set them in every process. A process that sets peers inherits nothing, and peers: {} ends replication`
  }

  /** Call it after `addPeer` and `removePeer`. */
  setPeers(peers: Peers): void {
    this.ownPeers = peers
    this.#isUnsaved = true
  }

  onShardOpened(): void {
    this.#isUnsaved = true
  }

  /** Reads the options of a location, before any shard opens there. @throws the errors of the storage */
  async load(joined: JoinedStorage): Promise<void> {
    if (!this.#isEnabled || (await this.#read(joined))) return
    // A region that an earlier release has run knows only the names of its peers.
    const names = (await readAppMetadata(joined.storage.notes)).app?.peers
    if (Array.isArray(names) && names.length > 0)
      this.#adopt({ values: {}, peers: Object.fromEntries(names.map((name) => [name, null])) }, false)
  }

  /**
   * Reads the options again, and stores those of this process, as far as either is due. Call it with each roster. After a
   * failure, the next call tries again: the roster and the shards report the faults of the storage.
   */
  async update(joined: JoinedRegion): Promise<void> {
    const now = this.#clock.monotonic()
    this.#lastsAt ??= now + JOB_MS
    if (now >= this.#lastsAt) [this.#isUnsaved, this.#lastsAt] = [true, Number.POSITIVE_INFINITY]
    const isUnsaved = this.#isUnsaved
    const isDue = isUnsaved || now >= this.#readAt
    if (!this.#isEnabled || this.#isBusy || !isDue || joined.storage.goneError) return
    this.#isBusy = true
    this.#isUnsaved = false
    this.#hasSaved ||= isUnsaved
    try {
      const isStored = await this.#read(joined)
      // Two processes that differ, as in a rolling deploy, must not keep replacing each other's configuration.
      const hasAuthorLeft = !joined.roster.members.some(({ id }) => id === this.#remembered.author)
      const mayReplace = hasAuthorLeft || this.#remembered.peers === undefined
      if (isUnsaved || (this.#hasSaved && isStored && mayReplace)) await this.#save(joined, isStored)
    } catch {
      this.#isUnsaved ||= isUnsaved
    }
    this.#isBusy = false
  }

  /** Returns false if the entry is missing or damaged. The known options then stay, as they must after a move. */
  async #read({ storage, location }: JoinedStorage): Promise<boolean> {
    this.#readAt = this.#clock.monotonic() + (location.isDirectory ? 0 : DATABASE_POLL_MS)
    const text = await storage.notes?.read(METADATA_KEY)
    const { checksum, ...remembered } = Object(tryParseJson(text ?? '')) as Remembered & { checksum?: string }
    if (checksum !== fingerprintOf(remembered)) return false
    this.#adopt(remembered, remembered.identity === location.identity())
    return true
  }

  /** @param isOriginal false in a clone, such as a copy for staging, which must not link to the original's peers */
  #adopt(remembered: Remembered, isOriginal: boolean): void {
    this.#remembered = remembered
    const { peers = {} } = remembered
    const values = remembered.peers && !this.ownPeers ? remembered.values : {}
    const settings = this.#settings
    const isInherited = (path: string) =>
      path in values && !(path in this.#ownValues) && values[path] !== valueAt(settings, path)
    const inherited = Object.fromEntries(PATHS.filter(isInherited).map((path) => [path, values[path]]))
    this.#rememberedPeers = mapAddresses(peers, (url) => (isOriginal ? url : null))
    if (isDeepStrictEqual(inherited, this.inherited)) return
    this.inherited = inherited
    const inForce = this.applyTo(settings)
    Object.assign(this.levels, levelsOf(inForce))
    Object.assign(this.limits, inForce.limits)
    const names = (['read', 'write'] as const).filter((name) => `consistency.${name}` in inherited)
    const ownLevels = names.map((name) => [name, levelsOf(settings)[name]])
    this.ownLevels = names.length > 0 ? Object.fromEntries(ownLevels) : undefined
  }

  /** @param isStored false if the entry is missing. A process without `peers` then restores the one that it knows */
  async #save({ storage, location, memberId }: JoinedRegion, isStored: boolean): Promise<void> {
    if (isStored && !this.ownPeers) return
    const { author: _, ...known } = this.#remembered
    const { values, peers } = this.ownPeers ? this.#configuration : known
    if (peers === undefined) return
    const configuration = { values, peers: mapAddresses(this.peers, withoutSecrets), identity: location.identity() }
    if (isStored && isDeepStrictEqual(configuration, known)) return
    const next: Remembered = { ...configuration, author: memberId }
    await storage.notes?.write(METADATA_KEY, JSON.stringify({ ...next, checksum: fingerprintOf(next) }))
  }
}

const mapAddresses = (peers: Peers, map: (url: string) => string | null): Peers =>
  Object.fromEntries(Object.entries(peers).map(([name, url]) => [name, url && map(url)]))

/** An address with a login or a query may hold a secret for a proxy, so it is not stored. */
const withoutSecrets = (url: string): string | null => {
  const { username, password, search } = new URL(url)
  return username || password || search ? null : url
}
