/** Opens the region of a server, and answers the other servers of the region. */
import { type Clock, type SessionApi, SojournError, type Transport } from '@sojourn/core/internal'
import type { TlsFiles } from '@sojourn/net'
import { hostRegion, type Region } from '@sojourn/region'
import type { Config } from '../config/load.js'
import { readLocation } from '../config/secrets.js'
import type { Logger } from '../log.js'
import { MeteredSessions } from '../metered.js'
import type { Metrics } from '../metrics.js'
import { loggedEngine } from '../replica-log.js'
import { replicaOptions } from '../replica-options.js'
import { timedEngine } from '../timed-storage.js'
import { OwnShards } from './own-shards.js'
import type { ServerCalls } from './server-calls.js'
import { WholeRegion } from './whole-region.js'

export interface OpenedRegion {
  readonly region: Region
  /** The shards that this server runs. */
  readonly own: OwnShards
  /** The shards and servers of the region, wherever they run. */
  readonly whole: WholeRegion<ServerCalls>
  /** The session API, whose calls are timed. */
  readonly sessions: SessionApi
}

export interface OpenRegionOptions {
  readonly config: Config
  readonly location: string | readonly string[]
  readonly peers: { readonly [region: string]: string | null }
  readonly transport: Transport
  /** The certificates of links, which the servers of a region also use between each other. */
  readonly tls: TlsFiles
  readonly clock: Clock
  readonly log: Logger
  readonly metrics: Metrics
  /** See `RegionHost`. */
  readonly leaving: () => void
  readonly changed: () => void
  /** The answers of this server to the others. Called only after the region is open. */
  readonly calls: (region: Region) => ServerCalls
}

/** @throws the errors of `openRegion` */
export const openServedRegion = async ({
  config,
  location,
  peers,
  transport,
  tls,
  clock,
  log,
  metrics,
  leaving,
  changed,
  calls,
}: OpenRegionOptions): Promise<OpenedRegion> => {
  let whole: WholeRegion<ServerCalls> | undefined
  const { shards, processes } = config.settings
  const region = await hostRegion(
    {
      ...replicaOptions(config),
      location,
      ...(shards !== undefined && { shards }),
      processes,
      peers,
      ports: { clock, transport },
    },
    {
      engine: loggedEngine(log, clock),
      currentLocation: () => String(readLocation(config.settings) ?? location),
      tls,
      around: (engine) => timedEngine(engine, clock, (write) => metrics.wrote(write)),
      awaitsRestored: true,
      leaving,
      changed,
      answer(request) {
        if (whole === undefined) throw new SojournError('UNAVAILABLE', 'the server is starting')
        return whole.answer(request)
      },
    },
  )
  whole = new WholeRegion(region, calls(region))
  const { read, write } = config.settings.consistency
  const seen = metrics.called.bind(metrics)
  const sessions = new MeteredSessions({ sessions: region, clock, read, write, seen })
  return { region, own: new OwnShards(region), whole, sessions }
}
