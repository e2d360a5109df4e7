/** The interfaces between the client listener and its connections: what each side needs from the other. */
import type { Clock, SessionApi, SessionKey, SojournError } from '@sojourn/core/internal'
import type { HeldState } from '@sojourn/replica'
import type { ProtocolOffer, ShardOwners } from '@sojourn/wire'
import type { Budgets } from './budgets.js'
import type { DefaultLevels } from './connection-quota.js'
import type { ListenerLimits } from './limits.js'
import type { ReplyCache } from './reply-cache.js'
import type { Bearer, TokenBook } from './tokens.js'
import type { ClientTotals } from './totals.js'
import type { VersionStamps } from './version-stamps.js'
import type { Watches } from './watches.js'

/** A WebSocket connection or an HTTP request, as the listener sees it. */
export interface TrackedConnection {
  /** The monotonic time at which the latest frame arrived. */
  readonly lastActiveAt: number
  /** The number of unanswered requests. */
  readonly inFlight: number
  /** True for an extra connection straight to a shard's owner. The client can do without it, using its main one. */
  readonly isDirect?: boolean
  /** Sends the client the current owner of each shard. */
  showOwners?(): void
  /** Asks the client to disconnect, because the server is stopping. */
  drain(): void
  /** Checks the token again. Closes the connection if it is no longer valid, and applies its new scope otherwise. */
  recheckToken(): void
  /** Closes the connection, and sends the reason. */
  refuse(error: SojournError): void
  destroy(): void
}

/** The state and services that the listener shares among all its connections. */
export interface ConnectionHost {
  /** Returns the session API that serves a token's calls. */
  readonly sessionsFor: (principal: Bearer) => SessionApi
  readonly clock: Clock
  /** The time on the clock by which sessions expire. */
  readonly now: () => number
  readonly limits: ListenerLimits
  readonly tokens: TokenBook
  readonly budgets: Budgets
  readonly replyCache: ReplyCache
  /** The reply cache for HTTP requests, each of which counts as a separate client. */
  readonly requestReplies: ReplyCache
  readonly watches: Watches
  /** Returns false while another process may change this one's sessions, so clients must not cache them. */
  readonly mayGrantCopies: () => boolean
  /** The version stamps of cached copies. Set only on the listener for other processes of the region. */
  readonly versionStamps: VersionStamps | undefined
  /** Returns a session's latest state if it is in memory, and this process runs its shard. */
  readonly latestStateOf: (key: SessionKey) => HeldState | undefined
  readonly totals: ClientTotals
  /** A random id that is new for each listener, by which clients recognize the server. */
  readonly serverId: string
  readonly region: string
  /** Returns the protocol versions and capabilities that this server offers, given those of the client. */
  readonly protocolOffer: (clientOffer: ProtocolOffer) => ProtocolOffer
  readonly levels: DefaultLevels
  readonly owners: () => ShardOwners
  readonly isDraining: () => boolean
  /** Registers a client that has authenticated. @throws OVERLOADED if there are too many */
  readonly admit: (connection: TrackedConnection) => void
  readonly onEnded: (connection: TrackedConnection) => void
  /** Makes the calls of a client that has disconnected stop waiting for other regions. */
  readonly abandon: (caller: object) => void
  /** Reports an unexpected error, which means a bug. */
  readonly onUnexpectedError: (error: unknown) => void
}
