/**
 * Lets a region's storage remember the options that take effect only in a shard's owner (`owner-options.ts`).
 *
 * Any process may become the owner, such as a queue worker while the app restarts. If it ran the shards with its own
 * defaults, the region would lose its links, and confirm logouts that no other region gets. So an option that a process
 * omits has the value that the region last had, and the process *inherits* it. Only an explicit value changes that.
 *
 * A process stores its own values when it opens a shard, or has lasted for a while, so a short script beside an app
 * changes nothing. Every process reads the stored values again as long as it runs.
 */
import { isDeepStrictEqual } from 'node:util'
import { type Clock, type Level, type Limits, refuseOption, type SharedStorage } from '@sojourn/core/internal'
import { tryParseJson } from '@sojourn/net'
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
}

/** The location that a process has joined. */
interface JoinedStorage {
  readonly storage: SharedStorage
  readonly location: StorageLocation
}

/** The validated options of this process, with their defaults. */
interface OwnSettings {
  readonly peers: Peers
  readonly secret: string | undefined
  readonly consistency: { readonly read: Level; readonly write: Level }
  readonly limits: Limits
}

export class RememberedOptions {
  /** The levels and limits in force. They are changed in place, because gateways and routers keep these objects. */
  readonly levels: { read: Level; write: Level }
  readonly limits: Limits
  /** The remembered values that replace defaults of this process, by their paths. A change replaces the object. */
  inherited: OwnerOptions = {}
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
  /** The part of this process's options that it has yet to store. */
  #unsaved: 'nothing' | 'peers' | 'all'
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
    this.levels = { read: settings.consistency.read, write: settings.consistency.write }
    this.limits = { ...settings.limits }
    // Peers are stored at once, because the present owner may have none.
    this.#unsaved = Object.keys(settings.peers).length > 0 ? 'peers' : 'nothing'
  }

  /** The peers in force. */
  get peers(): Peers {
    return this.ownPeers ?? this.#rememberedPeers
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
    return `this process runs shards with options that it does not set, and that the region had before: ${options.join('; ')}. Set them in every process. To return to a default, set it explicitly, such as peers: {}`
  }

  /** Call it after `addPeer` and `removePeer`. */
  setPeers(peers: Peers): void {
    this.ownPeers = peers
    if (this.#unsaved === 'nothing') this.#unsaved = 'peers'
  }

  onShardOpened(): void {
    this.#unsaved = 'all'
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
  async update(joined: JoinedStorage): Promise<void> {
    const now = this.#clock.monotonic()
    this.#lastsAt ??= now + JOB_MS
    if (now >= this.#lastsAt) [this.#unsaved, this.#lastsAt] = ['all', Number.POSITIVE_INFINITY]
    const unsaved = this.#unsaved
    const isDue = unsaved !== 'nothing' || now >= this.#readAt
    if (!this.#isEnabled || this.#isBusy || !isDue || joined.storage.goneError) return
    this.#isBusy = true
    this.#unsaved = 'nothing'
    try {
      const storedText = await this.#read(joined)
      if (unsaved !== 'nothing') await this.#save(joined, unsaved === 'all' ? this.#ownValues : {}, storedText)
    } catch {
      if (this.#unsaved === 'nothing') this.#unsaved = unsaved
    }
    this.#isBusy = false
  }

  /** Returns the entry's text, unless it is missing or damaged. The known options then stay, as they must after a move. */
  async #read({ storage, location }: JoinedStorage): Promise<string | undefined> {
    this.#readAt = this.#clock.monotonic() + (location.isDirectory ? 0 : DATABASE_POLL_MS)
    const text = await storage.notes?.read(METADATA_KEY)
    const { checksum, ...remembered } = Object(tryParseJson(text ?? '')) as Remembered & { checksum?: string }
    if (checksum !== fingerprintOf(remembered)) return undefined
    this.#adopt(remembered, remembered.identity === location.identity())
    return text
  }

  /** @param isOriginal false in a clone, such as a copy for staging, which must not link to the original's peers */
  #adopt(remembered: Remembered, isOriginal: boolean): void {
    const { values, peers = {} } = remembered
    const settings = this.#settings
    const isInherited = (path: string) =>
      path in values && !(path in this.#ownValues) && values[path] !== valueAt(settings, path)
    const inherited = Object.fromEntries(PATHS.filter(isInherited).map((path) => [path, values[path]]))
    this.#remembered = remembered
    this.#rememberedPeers = mapAddresses(peers, (url) => (isOriginal ? url : null))
    if (isDeepStrictEqual(inherited, this.inherited)) return
    this.inherited = inherited
    const { consistency, limits } = this.applyTo(settings)
    Object.assign(this.levels, { read: consistency.read, write: consistency.write })
    Object.assign(this.limits, limits)
  }

  async #save(joined: JoinedStorage, ownValues: OwnerOptions, storedText: string | undefined): Promise<void> {
    const values = { ...this.#remembered.values, ...ownValues }
    // A bulk load may give up durability for itself, but not for the app that runs after it.
    if (values.fsync === 'never') delete values.fsync
    const setsPeers = this.ownPeers !== undefined || (storedText === undefined && this.#inheritsPeers)
    const peers = setsPeers && { peers: mapAddresses(this.peers, withoutSecrets), identity: joined.location.identity() }
    const next: Remembered = { ...this.#remembered, values, ...peers }
    const text = JSON.stringify({ ...next, checksum: fingerprintOf(next) })
    const isEmpty = storedText === undefined && next.peers === undefined && Object.keys(values).length === 0
    if (text !== storedText && !isEmpty) await joined.storage.notes?.write(METADATA_KEY, text)
  }
}

const mapAddresses = (peers: Peers, map: (url: string) => string | null): Peers =>
  Object.fromEntries(Object.entries(peers).map(([name, url]) => [name, url && map(url)]))

/** An address with a login or a query may hold a secret for a proxy, so it is not stored. */
const withoutSecrets = (url: string): string | null => {
  const { username, password, search } = new URL(url)
  return username || password || search ? null : url
}
