/**
 * Runs a region as a server, for `sojourn serve`. This is the composition root: it creates the server's components
 * ("parts": the region, membership, listeners, reloader and logs), connects them, and defines their start order.
 */

import type { Transport } from '@sojourn/core/internal'
import { type Clock, sleep, systemClock, VERSION } from '@sojourn/core/internal'
import type { TlsFiles } from '@sojourn/net'
import { forgetRestored, isRestored } from '@sojourn/region'
import { reportOf } from '@sojourn/region/admin'
import { type ClientListener, listenForClients, Tokens } from '@sojourn/region/clients'
import { webSocketTransport } from '@sojourn/replica'
import { IN_MEMORY, makePrivateDirectory } from '@sojourn/store'
import type { AdminStatus } from '@sojourn/wire'
import { ActivityPart } from './activity/part.js'
import { listenForAdmin } from './admin/listener.js'
import { type ListenerName, loadAllCertificates, logCertificates, regionHostResolver } from './certificates.js'
import { acceptedTokens, ClientGate, drainMsOf } from './client-gate.js'
import type { Config } from './config/load.js'
import type { ServerSettings } from './config/schema.js'
import { type DataPaths, dataPathsIn } from './data-paths.js'
import type { HttpListener } from './http-listener.js'
import { IdentityPart } from './identity/part.js'
import type { Logger } from './log.js'
import { LogThrottle } from './log-throttle.js'
import { MembershipPart } from './members/membership.js'
import { Metrics } from './metrics.js'
import { type Part, startParts } from './part.js'
import { ProtocolListeners } from './protocols/listeners.js'
import { Reloader } from './reloader.js'
import { logMoves, logReplica, type ReplicaLog } from './replica-log.js'
import { type OpenedRegion, openServerRegion } from './shards/open-region.js'
import { OwnerAddresses } from './shards/owner-addresses.js'
import { rekeyShards } from './shards/server-calls.js'
import { StateLog } from './state-log.js'
import { reportMemory, warnIfRestored, warnOfRiskySettings } from './warnings.js'

export interface ServeOptions {
  readonly config: Config
  readonly log: Logger
  readonly clock?: Clock
  /** Called if the server cannot continue because the client listener could not be opened. */
  readonly failed?: (error: unknown) => void
}

export interface RunningServer {
  status(): AdminStatus
  /** Reloads certificate, token and key files. If one is invalid, the server logs an error and keeps the old one. */
  reload(): void
  /** @internal For `sojourn dev`: cuts the links of the shards that currently run here, or restores them. */
  isolate(isCutOff: boolean): void
  /**
   * Refuses new requests, answers pending ones, sends the last commits to the peers, and closes. Resolves to `cut` if
   * that took longer than `shutdownTimeout`.
   */
  stop(): Promise<'done' | 'cut'>
}

/**
 * Runs a replica as `sojourn serve` does. Resolves when the store is open and the listeners for peers and probes are
 * ready. The client listener opens when the server is ready.
 *
 * @example
 * const config = loadConfig({ file: 'sojourn.yaml', env: process.env, flags: new Map() })
 * const running = await serve({ config, log: openLog('info', config.settings.region) })
 * process.once('SIGTERM', () => void running.stop())
 * @throws INVALID_OPTION, STORE_LOCKED, STORE_CORRUPT, STORE_FORMAT, STORE_FAILED, ENCRYPTION_KEY
 */
export const serve = async ({
  config,
  log,
  clock = systemClock,
  failed = () => {},
}: ServeOptions): Promise<RunningServer> => {
  const server = new Server(config, log, clock, failed)
  const parts = await startParts(server.parts())
  const stop = async (): Promise<'done' | 'cut'> => {
    log.info('stopping')
    const deadline = sleep(clock, config.settings.shutdownTimeout)
    const outcome = await parts.stop(deadline)
    log.info({ outcome }, 'stopped')
    return outcome
  }
  let stopping: Promise<'done' | 'cut'> | undefined
  return {
    status: () => server.status(),
    reload: () => server.reload(),
    isolate: (isCutOff) => server.isolate(isCutOff),
    stop() {
      stopping ??= stop()
      return stopping
    },
  }
}

/** The state that exists only once the store is open. */
interface OpenState extends OpenedRegion {
  readonly addresses: OwnerAddresses
}

/** Creates the parts of the server, and holds their shared state. */
class Server {
  readonly #config: Config
  readonly #log: Logger
  readonly #clock: Clock
  readonly #startedAt: number
  readonly #tls: { readonly [name in ListenerName]: TlsFiles }
  readonly #tokens: Tokens
  readonly #paths: DataPaths
  #isRestored = false
  readonly #throttle: LogThrottle
  readonly #membership: MembershipPart
  readonly #metrics: Metrics
  readonly #activity: ActivityPart
  readonly #protocols: ProtocolListeners
  readonly #clientGate: ClientGate
  readonly #identity: IdentityPart
  readonly #reloader: Reloader
  readonly #stateLog: StateLog
  #openState: OpenState | undefined
  #replicaLog: ReplicaLog | undefined
  #adminListener: HttpListener | undefined

  constructor(config: Config, log: Logger, clock: Clock, onFatalError: (error: unknown) => void) {
    const { settings } = config
    this.#config = config
    this.#log = log
    this.#clock = clock
    this.#startedAt = clock.monotonic()
    this.#tls = loadAllCertificates(settings)
    this.#tokens = new Tokens(config.readTokens())
    this.#paths = dataPathsIn(config.location === undefined ? settings.data : IN_MEMORY)
    const { membersFile } = this.#paths
    if (membersFile !== undefined) makePrivateDirectory(settings.data)
    warnOfRiskySettings(config, log)
    reportMemory(config, log)
    this.#throttle = new LogThrottle(log, clock)
    logCertificates(this.#tls, this.#throttle)
    this.#membership = new MembershipPart({
      config,
      file: membersFile,
      clock,
      log,
      throttle: this.#throttle,
      credentials: () => this.#tls.links.credentials,
      hostOf: regionHostResolver(settings),
      region: () => this.#opened.region,
      exchange: async (entries) =>
        [...(await this.#opened.wholeRegion.onProcesses('members', entries)).values()].flat(),
    })
    this.#metrics = new Metrics(settings.region, () => this.#clientGate.listener?.status())
    this.#activity = this.#createActivity()
    this.#stateLog = this.#createStateLog()
    const commonOptions = { clock, tokens: this.#tokens, metrics: this.#metrics, throttle: this.#throttle }
    this.#protocols = new ProtocolListeners({ ...commonOptions, settings, tls: this.#tls })
    this.#clientGate = new ClientGate({
      clock,
      mayOpen: () => this.#opened.region.readiness.mayOpen,
      listen: () => this.#openClientListeners(),
      onOpened: () => log.info({ listeners: this.status().listeners }, 'ready'),
      onError: onFatalError,
      drainMs: drainMsOf(settings),
      others: this.#protocols,
    })
    this.#identity = new IdentityPart({
      ...commonOptions,
      settings: settings.identity,
      createServer: this.#tls.identity.createServer,
      replica: () => this.#opened.region,
      sessions: () => this.#opened.sessions,
      isCaughtUp: () => this.#opened.region.readiness.mayOpen,
      onError: (error) => this.#throttle.unexpected(error),
    })
    this.#reloader = new Reloader({
      config,
      clock,
      log,
      metrics: this.#metrics,
      tls: this.#tls,
      tokens: this.#tokens,
      onTokensChanged: () => {
        this.#clientGate.listener?.recheck()
        this.#protocols.recheckTokens()
      },
      keys: this.#identity.files,
    })
  }

  /** Returns the parts in start order. They stop in reverse order. */
  parts(): readonly Part[] {
    return [
      { name: 'log', start: () => {}, stop: () => this.#throttle.close() },
      // The admin listener starts further down, but closes here, so that probes and metrics work until the end.
      { name: 'probes', start: () => {}, stop: () => this.#adminListener?.close() },
      this.#replicaPart(),
      this.#membership,
      this.#activity,
      { name: 'admin', start: () => this.#listenForAdmin(), stop: () => {} },
      this.#identity,
      this.#clientGate,
      this.#reloader,
      this.#stateLog,
      // Stops first, so that load balancers send requests elsewhere.
      { name: 'readiness', start: () => {}, stop: () => this.#opened.region.readiness.stop() },
    ]
  }

  reload(): void {
    this.#reloader.reload()
  }

  isolate(isCutOff: boolean): void {
    for (const replica of this.#opened.region.replicas.values())
      if (isCutOff) replica.isolate()
      else replica.rejoin()
  }

  status(): AdminStatus {
    const { region, meter } = this.#opened
    const reasons = region.unhealthyReasons()
    this.#stateLog.updateReadiness(reasons)
    const listener = this.#clientGate.listener
    return {
      region: region.region,
      version: VERSION,
      ready: reasons.length === 0,
      reasons,
      uptimeSeconds: Math.round((this.#clock.monotonic() - this.#startedAt) / 1_000),
      calls: { ...meter.totals },
      members: this.#membership.members.list(),
      replica: meter.ownShards.status(),
      memory: region.status().memory,
      move: region.move,
      clients: listener?.status(),
      protocols: this.#protocols.status(),
      unauthenticated: this.#unauthenticatedStatus(),
      listeners: {
        links: region.address,
        clients: listener?.address,
        admin: this.#adminListener?.address,
        identity: this.#identity.listener?.address,
        ...this.#protocols.mapListeners(({ address }) => address),
      },
      certificates: Object.fromEntries(
        this.#certificateExpiries().map(({ listener, expiresAt }) => [listener, expiresAt]),
      ),
    }
  }

  /** The open region. Only parts that start after the store has been opened may use it. */
  get #opened(): OpenState {
    return this.#openState!
  }

  #replicaPart(): Part {
    return {
      name: 'replica',
      start: async () => {
        this.#openState = await this.#openRegion()
        this.#replicaLog = logReplica(this.#openState.meter.ownShards, this.#log, this.#clock)
        this.#replicaLog.update()
        logMoves(this.#openState.region, this.#log)
        this.#metrics.register(this.#openState.meter)
      },
      stop: async () => {
        await this.#opened.region.close()
        this.#replicaLog?.close()
      },
    }
  }

  async #openRegion(): Promise<OpenState> {
    const { settings, readKeys } = this.#config
    const clock = this.#clock
    const { members } = this.#membership
    const opened = await openServerRegion({
      config: this.#config,
      location: this.#config.location ?? this.#paths.store,
      peers: members.peers,
      transport: linkTransport(settings, this.#tls.links, this.#membership, clock),
      tls: this.#tls.links,
      clock,
      log: this.#log,
      isRemoved: () => members.isRemoved,
      state: () => this.status(),
      // This server will miss changes to the shard that it hands over, so its clients must drop their caches.
      onLeaving: () => this.#clientGate.listener?.takeCopiesBack(),
      onRosterRead: () => {
        this.#openState?.addresses.update()
        this.#stateLog.updateShards()
      },
      calls: (region) => ({
        ...this.#activity.calls,
        report: () => reportOf(region, this.status()),
        clients: () => this.#openState?.addresses.ownAddress ?? null,
        members: (entries) => {
          members.merge(entries)
          return members.entries
        },
        rekey: () => rekeyShards(region, readKeys, this.#log),
      }),
    })
    this.#isRestored = await isRestored(opened.region.storage)
    if (this.#isRestored) warnIfRestored(this.#config, this.#log)
    const listener = () => this.#clientGate.listener
    const addresses = new OwnerAddresses({ ...opened, config: this.#config, tls: this.#tls.clients, listener })
    return { ...opened, addresses }
  }

  async #listenForAdmin(): Promise<void> {
    const { region, wholeRegion, sessions } = this.#opened
    this.#adminListener = await listenForAdmin({
      config: this.#config,
      wholeRegion,
      sessions,
      regions: this.#membership,
      activity: this.#activity,
      registry: this.#metrics.registry,
      tokens: this.#tokens,
      tls: this.#tls.admin,
      clock: this.#clock,
      status: () => this.status(),
      log: this.#log,
      onError: (error) => this.#throttle.unexpected(error),
    })
    this.#log.info(
      { version: VERSION, listeners: this.status().listeners, shards: [...region.replicas.keys()] },
      'open',
    )
  }

  async #openClientListeners(): Promise<ClientListener | undefined> {
    // The region has caught up, so the next start need not wait for all peers again.
    if (this.#isRestored) await forgetRestored(this.#opened.region.storage)
    await this.#protocols.open(this.#opened, () => this.#membership.members.list().length)
    const { clients } = this.#config.settings
    if (clients.port === undefined) return undefined
    return listenForClients({
      replica: this.#opened.region,
      sessions: this.#opened.sessions,
      tokens: acceptedTokens(clients, this.#tokens),
      listen: { host: clients.host, port: clients.port },
      createServer: this.#tls.clients.createServer,
      allowedOrigins: clients.allowedOrigins,
      limits: clients.limits,
      maxVersion: clients.maxVersion,
      clock: this.#clock,
      failed: (error) => this.#throttle.unexpected(error),
    })
  }

  #createActivity(): ActivityPart {
    return new ActivityPart({
      clock: this.#clock,
      takeCommands: () => this.#protocols.takeCommands(),
      paths: this.#paths,
      throttle: this.#throttle,
      openedRegion: () => this.#opened,
    })
  }

  #createStateLog(): StateLog {
    return new StateLog({
      clock: this.#clock,
      throttle: this.#throttle,
      region: () => this.#opened.region,
      reasons: () => this.#opened.region.unhealthyReasons(),
      onShardLost: () => this.#replicaLog?.update(),
      hasOpened: () => this.#clientGate.hasOpened,
    })
  }

  #certificateExpiries() {
    return Object.entries(this.#tls).flatMap(([listener, { expiresAt }]) =>
      expiresAt === undefined ? [] : [{ listener, expiresAt }],
    )
  }

  #unauthenticatedStatus() {
    const { region } = this.#opened
    const listener = this.#clientGate.listener
    return {
      ...(region.address && { links: region.status().unauthenticated }),
      ...(listener && { clients: listener.status().unauthenticated }),
      ...(this.#adminListener && { admin: this.#adminListener.unauthenticated }),
      ...(this.#identity.listener && { identity: this.#identity.listener.unauthenticated }),
      ...this.#protocols.mapListeners(({ unauthenticated }) => unauthenticated),
    }
  }
}

/**
 * Creates the WebSocket transport for the links between regions. The same port also serves the HTTP requests with which
 * regions exchange their member lists.
 */
const linkTransport = (settings: ServerSettings, tls: TlsFiles, membership: MembershipPart, clock: Clock): Transport =>
  webSocketTransport(clock, {
    name: 'links',
    option: 'links.port',
    allowedOrigins: settings.links.allowedOrigins,
    createServer: (options, handler) =>
      tls.createServer(options, (request, response) => {
        if (!membership.handle(request, response)) handler(request, response)
      }),
    tls,
    hostOf: regionHostResolver(settings),
  })
