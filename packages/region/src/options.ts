/** Turns the options of a region into settings. */
import { resolve } from 'node:path'
import {
  type Clock,
  type EventSink,
  FORMATS,
  type Level,
  type Lifetimes,
  type Limits,
  type Random,
  refuseOption,
  type SharedEngine,
  type StorageEngine,
  settingsReader,
  systemClock,
  systemRandom,
  warnOnce,
} from '@sojourn/core/internal'
import { archiveSink } from '@sojourn/events'
import { eventSettings, type Ports, type ReplicaOptions } from '@sojourn/replica'
import { withinLifetime } from '@sojourn/replica/options'
import { IN_MEMORY } from '@sojourn/store'
import { LINK_DIALECT } from '@sojourn/wire'
import { aloneEngine, directoryEngine, processesIn } from './directory.js'
import { databaseEngine } from './engines.js'
import type { RegionHost } from './host.js'
import { type LinkSettings, linkSettings } from './links/settings.js'
import { REGION_OPTIONS } from './option-table.js'
import type { RegionOptions } from './options.generated.js'
import { ownAddress } from './own-address.js'
import { localSockets, networkSockets, type ProcessSockets } from './process-sockets.js'
import type { SharedSettings } from './shards/setting-marks.js'

export interface RegionSettings {
  readonly region: string
  readonly location: string | readonly string[]
  /** Undefined if the region was created with a number, or gets the default of its storage. */
  readonly shards: number | undefined
  readonly engine: SharedEngine
  /** Undefined for a region of one process. */
  readonly sockets: ProcessSockets | undefined
  readonly host: (id: string) => string
  readonly port: number
  /** Undefined if the others dial the address of the listener. */
  readonly advertise?: string | undefined
  /** Authenticates the processes to each other. Empty if only they can reach the sockets. */
  readonly secret: string
  readonly leaseMs: number
  readonly timeoutMs: number
  /** Sessions of one other process of which this one keeps copies, and the bytes of their data. */
  readonly maxGrants: number
  readonly maxGrantBytes: number
  /** Copies that all other processes may keep of the sessions of this one. */
  readonly maxGrantsInAll: number
  readonly links: LinkSettings
  /** The sink of the option `archive`, which all shards share. */
  readonly archive: EventSink | undefined
  /** The session data in the events of any reader. Undefined if no events are recorded. */
  readonly eventData: 'all' | readonly string[] | undefined
  readonly shared: SharedSettings
  /** The latest format that the options of this process allow. */
  readonly maxFormat: number
  readonly lifetimes: Lifetimes
  /** Undefined without a limit. */
  readonly maxPerSubject: number | undefined
  readonly atLimit: 'endOldest' | 'refuse'
  readonly levels: { readonly read: Level; readonly write: Level }
  readonly limits: Limits
  readonly clock: Clock
  readonly random: Random
  /** The options of each replica, without its storage. */
  readonly replica: Omit<ReplicaOptions, 'location' | 'region'>
}

const read = settingsReader(REGION_OPTIONS, 'openRegion')

/**
 * @param engine stores the shards of a directory
 * @throws INVALID_OPTION, which names the option
 */
export const resolveRegion = async (given: RegionOptions, host: RegionHost = {}): Promise<RegionSettings> => {
  const settings = read(given)
  const { to, keep, data } = settings.archive ?? {}
  const archive = to === undefined ? undefined : archiveSink({ to, keep, data })
  // Checked here, too, because this process may get its first shard much later.
  const events = eventSettings(settings, archive, 1)
  const { region, shards, processes, ports, consistency, limits } = settings
  const { clock = systemClock, random = systemRandom } = ports
  const session = withinLifetime(settings.session, given.session?.idleTimeout !== undefined)
  const {
    location: _location,
    region: _region,
    shards: _shards,
    processes: _processes,
    ports: _ports,
    expectEmpty: _expectEmpty,
    ...replica
  } = given
  const { shared: _shared, processes: _sockets, storage: _storage, ...others } = given.ports ?? {}
  const links = linkSettings(settings, clock)
  const sockets = ports.processes ?? networkSockets(clock, host.tls ?? links.certificates?.files)
  const place = await placeOf(settings, sockets, host.engine)
  return {
    region,
    shards,
    ...place,
    port: processes.port,
    leaseMs: processes.lease,
    timeoutMs: processes.timeout,
    maxGrants: processes.maxGrants,
    maxGrantBytes: processes.maxGrantBytes,
    maxGrantsInAll: processes.maxGrantsInAll,
    links,
    archive,
    eventData: events.isOn ? dataOf([events, ...events.sinks]) : undefined,
    shared: { ...settings, session, sinks: events.isOn ? events.sinks.map(({ name }) => name) : undefined },
    maxFormat: settings.links.maxVersion < LINK_DIALECT.capabilities.format ? FORMATS.first : settings.maxFormat,
    lifetimes: {
      idleTimeoutMs: session.idleTimeout,
      maxLifetimeMs: session.maxLifetime,
      ...(session.atomic.length > 0 && { atomic: session.atomic }),
    },
    maxPerSubject: session.maxPerSubject,
    atLimit: session.atLimit,
    levels: { read: consistency.read, write: consistency.write },
    limits,
    clock,
    random,
    replica: { ...replica, ports: others as Partial<Ports> },
  }
}

const dataOf = (readers: readonly Pick<EventSink, 'data'>[]): 'all' | string[] =>
  readers.some(({ data }) => data === 'all')
    ? 'all'
    : [...new Set(readers.flatMap(({ data }) => (Array.isArray(data) ? data : [])))]

type Place = Pick<RegionSettings, 'location' | 'engine' | 'sockets' | 'host' | 'advertise' | 'secret'>

/**
 * Chooses the storage, and the sockets that fit it, by the location.
 * @param sockets between machines
 * @throws INVALID_OPTION
 */
const placeOf = async (
  { location, processes, ports, secret }: ReturnType<typeof read>,
  sockets: ProcessSockets,
  engine?: StorageEngine,
): Promise<Place> => {
  // At once, because the app may change its working directory.
  const directory = resolve(String(location))
  const database = ports.shared ?? (await databaseEngine(location))
  if (database) {
    if (secret === undefined && !ports.shared)
      refuseOption('secret', 'is not set. The processes of a region in a database recognise each other by it')
    if (secret === undefined && ports.processes === undefined)
      warnOnce(
        'SOJOURN_NO_SECRET',
        'secret is not set, so anybody who can reach processes.port has all sessions. Set it',
      )
    const own = async () => ownAddress(await database.sourceAddress?.(String(location), ports.clock ?? systemClock))
    const host = processes.host ?? (await own())
    const advertise = processes.advertise ?? (['0.0.0.0', '::'].includes(host) ? await own() : undefined)
    return { location, engine: database, sockets, host: () => host, advertise, secret: secret ?? '' }
  }
  if (typeof location !== 'string') refuseOption('location', 'is an array, and only databases can share a region')
  if (location === IN_MEMORY || ports.storage)
    return { location, engine: aloneEngine(ports.storage), sockets: undefined, host: (id) => id, secret: '' }
  return {
    location: directory,
    engine: directoryEngine(engine),
    sockets: localSockets(processesIn(directory)),
    host: (id) => id,
    secret: '',
  }
}
