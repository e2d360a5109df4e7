/** Serves the session API to clients over WebSockets and HTTP, and manages the listener's lifetime. */
import { type SessionKey, Task } from '@sojourn/core/internal'
import { listenForWebSockets } from '@sojourn/net'
import { CALLS_PATH, CLIENT_PROTOCOL, type ClientsStatus, PUBLIC_CALLS, type ShardOwners } from '@sojourn/wire'
import { callRequests } from './call-requests.js'
import { ClientConnection } from './connection.js'
import {
  type ConnectionHost,
  createHost,
  type ListenForClientsOptions,
  type ListenForSockets,
} from './connection-host.js'
import { OPENAPI_PATH } from './openapi.js'

/** How long the WebSocket handshake may take. */
const UPGRADE_TIMEOUT_MS = 5_000
/** The first line of the response to an unknown path. Other servers recognize a client port by it. */
export const CLIENTS_NOTICE = 'This port takes Sojourn clients (WebSocket).\n'
const CALLS_NOTICE = `It also takes calls over HTTP: POST ${CALLS_PATH}/<name>, with Authorization: Bearer <token> and the arguments as JSON.
The calls are ${PUBLIC_CALLS.join(', ')}. GET ${OPENAPI_PATH} describes them.
See "Other languages" in the manual, at /manual/ of the admin port.
`

export interface ClientListener {
  readonly address: { readonly host: string; readonly port: number }
  status(): ClientsStatus
  /** Applies changed tokens: closes connections whose token is gone, and updates the scopes of the others. */
  recheck(): void
  /** Counts a client whose token was already refused in its TLS handshake. */
  countRefusedToken(): void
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
export const listenForClients = async (options: ListenForClientsOptions): Promise<ClientListener> => {
  const { listen, createServer, allowedOrigins = [], listenForSockets = listenForWebSockets } = options
  const host = createHost(options)
  const { clock, limits, connections, isForProcesses } = host
  const invalidation = invalidateCaches(host)
  const sockets = await listenForSockets(
    {
      host: listen.host ?? '127.0.0.1',
      port: listen.port,
      protocol: CLIENT_PROTOCOL,
      notice: isForProcesses ? CLIENTS_NOTICE : CLIENTS_NOTICE + CALLS_NOTICE,
      // The processes of a region only use WebSockets, so their listener has no HTTP endpoint.
      requests: isForProcesses ? undefined : callRequests(host),
      name: 'clients',
      option: 'clients.port',
      maxFrameBytes: limits.maxFrameBytes,
      upgradeTimeoutMs: UPGRADE_TIMEOUT_MS,
      unauthenticated: { max: limits.maxHandshakes, maxPerAddress: limits.maxHandshakesPerAddress },
      allowedOrigins,
      clock,
      createServer,
    },
    (socket) => {
      invalidation.start()
      return connections.add(new ClientConnection(host, socket))
    },
  )
  return runListener(host, sockets, invalidation.stop)
}

/** Invalidates cache entries on each commit. It starts with the first client, so a lone process does not pay for it. */
const invalidateCaches = ({ replica, watches }: ConnectionHost) => {
  const invalidate = (keys: readonly SessionKey[]) => watches.changed(keys)
  let hasStarted = false
  return {
    start() {
      if (hasStarted) return
      hasStarted = true
      replica.on?.('committed', invalidate)
      replica.on?.('refused', invalidate)
    },
    stop() {
      replica.off?.('committed', invalidate)
      replica.off?.('refused', invalidate)
    },
  }
}

/** Periodically closes silent connections, until it is closed. */
const runListener = (
  host: ConnectionHost,
  sockets: Awaited<ReturnType<ListenForSockets>>,
  stopInvalidation: () => void,
): ClientListener => {
  const { clock, limits, connections, budgets, replyCache, requestReplies, watches } = host
  const sweepTask = new Task(clock)
  sweepTask.every(limits.maxSilenceMs / 4, () => {
    const now = clock.monotonic()
    replyCache.sweep(now)
    requestReplies.sweep(now)
    connections.closeSilent(now)
  })

  let closing: Promise<void> | undefined
  const close = async (drainMs: number): Promise<void> => {
    connections.isDraining = true
    sockets.stop()
    await connections.drain(drainMs)
    stopInvalidation()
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
      totals: structuredClone(host.totals),
    }),
    recheck: () => connections.recheckTokens(),
    countRefusedToken: () => host.countRefusal('TOKEN_REFUSED'),
    takeCopiesBack: () => watches.changedAll(),
    showOwners: (owners) => connections.publishOwners(owners),
    close: ({ drainMs = 0 } = {}) => {
      closing ??= close(drainMs)
      return closing
    },
  }
}
