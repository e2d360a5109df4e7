/**
 * Opens a server's region from its settings. Several servers may share one region, each running some of its shards, so
 * this also sets up the calls between them.
 */
import {
  type Call,
  type Clock,
  type SessionApi,
  SessionCalls,
  SojournError,
  type Transport,
} from '@sojourn/core/internal'
import type { TlsFiles } from '@sojourn/net'
import { hostRegion, type Region } from '@sojourn/region'
import { Meter, type ProcessState, WholeRegion } from '@sojourn/region/admin'
import type { Config } from '../config/load.js'
import { readLocation } from '../config/secrets.js'
import { eventOptions } from '../config/sinks.js'
import { dataPathsIn } from '../data-paths.js'
import type { Logger } from '../log.js'
import { createLoggingEngine } from '../replica-log.js'
import { SERVER_SHARD_CALLS, type ServerCalls, type ServerRegion } from './server-calls.js'

export interface OpenedRegion {
  readonly region: Region
  /** Collects the region's metrics. */
  readonly meter: Meter
  /** Reaches all shards and servers of the region, wherever they run. */
  readonly wholeRegion: ServerRegion
  /** The session API, with each call timed for the metrics. */
  readonly sessions: SessionApi
}

export interface OpenRegionOptions {
  readonly config: Config
  readonly location: string | readonly string[]
  readonly peers: { readonly [region: string]: string | null }
  readonly transport: Transport
  /** The certificates of the links. The servers of a region also use them between each other. */
  readonly tls: TlsFiles
  readonly clock: Clock
  readonly log: Logger
  /** Returns true if this region has been removed from the member list. */
  readonly isRemoved: () => boolean
  /** Returns the server's state, for the metrics. */
  readonly state: () => ProcessState
  /** Called when this server begins to hand a shard over. */
  readonly onLeaving: () => void
  /** Called after each read of the roster, which lists the region's processes and shard owners. */
  readonly onRosterRead: () => void
  /** Creates the handlers for calls from the region's other servers. It is called once the region is open. */
  readonly calls: (region: Region) => ServerCalls
}

/** @throws the errors of `openRegion` */
export const openServerRegion = async ({
  config,
  location,
  peers,
  transport,
  tls,
  clock,
  log,
  isRemoved,
  state,
  onLeaving,
  onRosterRead,
  calls,
}: OpenRegionOptions): Promise<OpenedRegion> => {
  let wholeRegion: ServerRegion | undefined
  const { shards, processes, readyPeerWait, restoredDangerouslyServeAtOnce } = config.settings
  // The region moves from a database, or from the store inside a data directory.
  const { data: formerData, location: movedFrom = formerData && dataPathsIn(formerData).store } = config.movedFrom ?? {}
  const region = await hostRegion(
    {
      ...replicaOptions(config),
      location,
      ...(movedFrom !== undefined && { movedFrom }),
      ...(shards !== undefined && { shards }),
      processes,
      peers,
      ports: { clock, transport },
    },
    {
      engine: createLoggingEngine(log, clock),
      currentLocation: () => String(readLocation(config.settings) ?? location),
      tls,
      notice: (text) => log.info({}, text),
      // The server itself keeps clients away from a restored region, and logs moves.
      awaitsRestored: true,
      reportsMoves: true,
      readiness: { peerWaitMs: readyPeerWait, awaitsAllIfRestored: !restoredDangerouslyServeAtOnce, isRemoved },
      leaving: onLeaving,
      changed: onRosterRead,
      answer(request) {
        if (wholeRegion === undefined) throw new SojournError('SHARD_MOVED', 'the server is starting')
        return wholeRegion.answer(request)
      },
    },
  )
  wholeRegion = new WholeRegion(region, calls(region), SERVER_SHARD_CALLS)
  const meter = new Meter(region, state)
  const runCall = (call: Call) => call.on(region)
  const sessions = Object.assign(new SessionCalls((call) => meter.time(call, runCall)), {
    lifetimes: () => region.lifetimes(),
    now: () => region.now(),
  })
  return { region, meter, wholeRegion, sessions }
}

/**
 * Converts a server's settings to the options of its region, except location, peers and ports.
 * @throws INVALID_OPTION if the key ring cannot be read
 */
const replicaOptions = ({ settings, from, secret, acceptedSecret, subjectKey, readKeys }: Config) => {
  const encryption = readKeys()
  const { region, links, reuse, consistency, fsync, erasureInterval, maxClockSkew, purgeGrace, limits } = settings
  const { heartbeat, timeout, maxReconnectDelay, digestInterval, maxVersion } = links
  // The config loader has already applied the profile's timeouts.
  const { profile: _, ...session } = settings.session
  return {
    region,
    ...(links.port !== undefined && { listen: { host: links.host, port: links.port } }),
    ...(secret !== undefined && { secret }),
    ...(acceptedSecret !== undefined && { acceptedSecret }),
    ...(subjectKey !== undefined && { subjectKey }),
    reuse,
    ...(encryption !== undefined && { encryption }),
    session,
    consistency,
    fsync,
    maxFormat: settings.maxFormat,
    erasureInterval,
    maxClockSkew,
    purgeGrace,
    ...eventOptions(settings, from),
    links: { heartbeat, timeout, maxReconnectDelay, digestInterval, maxVersion },
    memory: settings.memory,
    limits,
  }
}
