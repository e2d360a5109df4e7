/**
 * Serves the session API to clients over WebSockets and HTTP. This file wires up the state that all connections share
 * (memory budgets, cached answers for retries, and cache invalidation), and manages the listener's lifetime.
 */
import type { Clock, Random, SessionApi, SessionKey } from '@sojourn/core/internal'
import { systemClock, systemRandom, Task } from '@sojourn/core/internal'
import { type CreateServer, listenForWebSockets } from '@sojourn/net'
import type { HeldState, Replica } from '@sojourn/replica'
import {
  CLIENT_DIALECT,
  CLIENT_PROTOCOL,
  type ClientsStatus,
  protocolOfferOf,
  type ShardOwners,
  VERSION_STAMPS,
  withRegionCapabilities,
} from '@sojourn/wire'
import { Budgets } from './budgets.js'
import { CallRequests } from './call-requests.js'
import { ClientConnection } from './connection.js'
import type { ConnectionHost } from './connection-host.js'
import { Connections } from './connections.js'
import { DEFAULT_CLIENT_LIMITS, type ListenerLimits } from './limits.js'
import { ReplyCache } from './reply-cache.js'
import type { Bearer, TokenBook } from './tokens.js'
import { noTotals } from './totals.js'
import type { VersionStamps } from './version-stamps.js'
import { Watches } from './watches.js'

/** How long the WebSocket handshake may take. */
const UPGRADE_TIMEOUT_MS = 5_000
/** The response to plain HTTP requests. */
export const CLIENTS_NOTICE = 'This port takes Sojourn clients (WebSocket).\n'

/** The function that accepts connections. The simulator substitutes its own. */
export type ListenForSockets = typeof listenForWebSockets

/** The sessions that a listener serves: one replica, or all replicas of a process. */
export type ServedSessions = SessionApi &
  Pick<Replica, 'region' | 'limits' | 'levels' | 'now' | 'abandon'> & {
    /** `committed` reports changed sessions, and `refused` those whose write the disk rejected. */
    on(name: 'committed' | 'refused', listener: (keys: readonly SessionKey[]) => void): unknown
    off(name: 'committed' | 'refused', listener: (keys: readonly SessionKey[]) => void): unknown
    /** Returns false if the events above do not cover this session. If absent, they cover all sessions. */
    runs?(key: SessionKey): boolean
    /** Lets the listener answer with differences. Without it, every answer contains the whole session. */
    readonly states?: { latest(key: SessionKey): HeldState | undefined } | undefined
  }

/** Tracks the copies of sessions that other processes of the region have cached ("grants"). */
export interface CacheGrantOptions {
  readonly watches: Watches
  readonly versionStamps: VersionStamps
  /** Returns false while another process may change this one's sessions, so no copy may be cached. */
  readonly mayGrant: () => boolean
}

export interface ListenForClientsOptions {
  readonly replica: ServedSessions
  /** Runs the calls. Default: the replica. */
  readonly sessions?: SessionApi
  /** Returns the session API that runs the calls of one token. Default: `sessions`. */
  readonly sessionsFor?: (principal: Bearer) => SessionApi
  /** Checks a token when a client connects, and again on `recheck`. */
  readonly tokens: TokenBook
  /** Default host: 127.0.0.1. Port 0 selects a free one. */
  readonly listen: { readonly host?: string; readonly port: number }
  /** Replaces `http.createServer`. */
  readonly createServer?: CreateServer
  /** Origins of web pages that may connect (`https://app.example.net`). Default: none. */
  readonly allowedOrigins?: readonly string[]
  readonly limits?: Partial<ListenerLimits>
  /** @internal Set if the clients are other processes of the region, whose cached copies must never be stale. */
  readonly grants?: CacheGrantOptions | undefined
  /** The latest version of the client protocol to use. Default: the latest of this build. */
  readonly maxVersion?: number
  readonly clock?: Clock
  readonly random?: Random
  /** Default: WebSockets. */
  readonly listenForSockets?: ListenForSockets
  /** Reports an unexpected error, which means a bug. The error contains no session data. */
  readonly failed?: (error: unknown) => void
}

export interface ClientListener {
  readonly address: { readonly host: string; readonly port: number }
  status(): ClientsStatus
  /** Applies changed tokens: closes connections whose token is gone, and updates the scopes of the others. */
  recheck(): void
  /** Invalidates every session that a client has cached. */
  takeCopiesBack(): void
  /** Sends clients the owner of each shard, so that they can call it directly. */
  showOwners(owners: ShardOwners): void
  /** Stops listening, asks every client to disconnect, and closes the rest after `drainMs` (default: at once). */
  close(options?: { readonly drainMs?: number }): Promise<void>
}

/**
 * Serves the session API to clients over WebSockets.
 * @example
 * const clients = await listenForClients({ replica, tokens, listen: { port: 7401 }, clock: systemClock })
 * await clients.close({ drainMs: 5_000 })
 * @throws INVALID_OPTION if listening on the address fails
 */
export const listenForClients = async ({
  replica,
  sessions = replica,
  sessionsFor = () => sessions,
  tokens,
  listen,
  createServer,
  allowedOrigins = [],
  limits: limitOverrides = {},
  grants,
  maxVersion,
  clock = systemClock,
  random = systemRandom,
  listenForSockets: openSockets = listenForWebSockets,
  failed = () => {},
}: ListenForClientsOptions): Promise<ClientListener> => {
  const limits: ListenerLimits = { ...DEFAULT_CLIENT_LIMITS, ...limitOverrides }
  const connections = new Connections(clock, limits)
  const budgets = new Budgets(limits, replica.limits)
  const abandon = (caller: object) => replica.abandon(caller)
  const replyCache = new ReplyCache({ limits, budgets, onClientForgotten: abandon })
  const requestLimits = { ...limits, maxAwayClients: limits.maxAwayRequests }
  const requestReplies = new ReplyCache({ limits: requestLimits, budgets, onClientForgotten: abandon })
  const protocolOffer = protocolOfferOf(CLIENT_DIALECT, maxVersion)
  const totals = noTotals()
  const host: ConnectionHost = {
    sessionsFor,
    clock,
    now: () => replica.now?.() ?? clock.now(),
    limits,
    tokens,
    budgets,
    replyCache,
    requestReplies,
    watches: grants?.watches ?? new Watches(limits.maxWatched, (key) => replica.runs?.(key) !== false),
    mayGrantCopies: () => grants === undefined || (grants.mayGrant() && grants.versionStamps.mayGrant()),
    versionStamps: grants?.versionStamps,
    latestStateOf: (key) => replica.states?.latest(key),
    totals,
    serverId: Buffer.from(random.bytes(16)).toString('hex'),
    region: replica.region,
    protocolOffer: ({ capabilities }) =>
      grants
        ? withRegionCapabilities(protocolOffer, capabilities.includes(VERSION_STAMPS) && grants.versionStamps.prepare())
        : protocolOffer,
    levels: replica.levels,
    owners: () => connections.owners,
    abandon,
    isDraining: () => connections.isDraining,
    admit: (connection) => connections.admit(connection),
    onEnded: (connection) => connections.remove(connection),
    onUnexpectedError: failed,
  }
  const sockets = await openSockets(
    {
      host: listen.host ?? '127.0.0.1',
      port: listen.port,
      protocol: CLIENT_PROTOCOL,
      notice: CLIENTS_NOTICE,
      // The processes of a region only use WebSockets, so their listener has no HTTP endpoint.
      requests: grants ? undefined : new CallRequests(host, connections),
      name: 'clients',
      option: 'clients.port',
      maxFrameBytes: limits.maxFrameBytes,
      upgradeTimeoutMs: UPGRADE_TIMEOUT_MS,
      unauthenticated: { max: limits.maxHandshakes, maxPerAddress: limits.maxHandshakesPerAddress },
      allowedOrigins,
      clock,
      createServer,
    },
    (socket) => connections.add(new ClientConnection(host, socket)),
  )
  return runListener(host, replica, sockets, connections)
}

/** Invalidates cached copies on each commit, and periodically closes silent connections, until it is closed. */
const runListener = (
  { clock, limits, budgets, replyCache, requestReplies, watches, versionStamps, totals }: ConnectionHost,
  replica: ServedSessions,
  sockets: Awaited<ReturnType<ListenForSockets>>,
  connections: Connections,
): ClientListener => {
  const sweepTask = new Task(clock)
  sweepTask.every(limits.maxSilenceMs / 4, () => {
    const now = clock.monotonic()
    replyCache.sweep(now)
    requestReplies.sweep(now)
    connections.closeSilent(now)
  })
  const invalidateCopies = (keys: readonly SessionKey[]) => {
    versionStamps?.changed(keys)
    watches.changed(keys)
  }
  replica.on('committed', invalidateCopies)
  replica.on('refused', invalidateCopies)

  let closing: Promise<void> | undefined
  const close = async (drainMs: number): Promise<void> => {
    connections.isDraining = true
    sockets.stop()
    await connections.drain(drainMs)
    replica.off('committed', invalidateCopies)
    replica.off('refused', invalidateCopies)
    sweepTask.close()
    await sockets.close()
  }

  return {
    address: sockets.address,
    status: () => ({
      connections: connections.authenticatedCount,
      unauthenticated: sockets.unauthenticated,
      inFlight: connections.inFlight,
      remembered: replyCache.size + requestReplies.size,
      watched: watches.count,
      kept: budgets.used,
      exceeded: budgets.exceeded,
      totals: structuredClone(totals),
    }),
    recheck: () => connections.recheckTokens(),
    takeCopiesBack: () => watches.changedAll(),
    showOwners: (owners) => connections.publishOwners(owners),
    close: ({ drainMs = 0 } = {}) => {
      closing ??= close(drainMs)
      return closing
    },
  }
}
