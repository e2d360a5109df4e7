/** The interfaces between the listener and the connections of clients. */
import type { Clock, SessionApi, SessionKey, SojournError } from '@sojourn/core/internal'
import type { HeldState } from '@sojourn/replica'
import type { ProtocolOffer, ShardOwners } from '@sojourn/wire'
import type { Budgets } from './budgets.js'
import type { DefaultLevels } from './connection-quota.js'
import type { ClientLimits } from './limits.js'
import type { ReplyCache } from './reply-cache.js'
import type { Bearer, TokenBook } from './tokens.js'
import type { ClientTotals } from './totals.js'
import type { VersionStamps } from './version-stamps.js'
import type { Watches } from './watches.js'

export interface Connected {
  /** When the latest frame arrived, monotonic. */
  readonly heardAt: number
  /** Unanswered requests. */
  readonly inFlight: number
  /** The client has another connection to the region, so it can do without this one. */
  readonly isDirect?: boolean
  /** Tells the client which server runs each shard. */
  showOwners?(): void
  /** Asks the client to leave, because the server is stopping. */
  drain(): void
  /** Checks the token again. Closes the connection if it is no longer valid, and applies its new scope otherwise. */
  recheck(): void
  /** Closes the connection, and sends the reason. */
  refuse(error: SojournError): void
  destroy(): void
}

export interface ConnectionHost {
  /** The sessions that a client may call. */
  readonly sessionsFor: (bearer: Bearer) => SessionApi
  readonly clock: Clock
  /** The clock that sessions expire by. */
  readonly now: () => number
  readonly limits: ClientLimits
  readonly tokens: TokenBook
  readonly budgets: Budgets
  readonly replyCache: ReplyCache
  /** The answers to HTTP requests, which are a client each. */
  readonly requestReplies: ReplyCache
  readonly watches: Watches
  /** Returns false while another process may change the sessions of this one, which then grants no copies. */
  readonly mayGrant: () => boolean
  /** Set between the processes of a region. */
  readonly versionStamps: VersionStamps | undefined
  /** See `HeldStates.latest`. Undefined also if this process does not run the session. */
  readonly latest: (key: SessionKey) => HeldState | undefined
  readonly totals: ClientTotals
  /** A random id for each listener. */
  readonly server: string
  readonly region: string
  /** The offer to a client that offers this. */
  readonly protocolOffer: (theirs: ProtocolOffer) => ProtocolOffer
  readonly levels: DefaultLevels
  readonly owners: () => ShardOwners
  readonly isDraining: () => boolean
  /** A client has authenticated. @throws OVERLOADED if there are too many */
  readonly admit: (connection: Connected) => void
  readonly ended: (connection: Connected) => void
  /** Answers the calls that wait for other regions for this caller, because it is gone. */
  readonly abandon: (caller: object) => void
  /** Reports an unexpected error: a bug. */
  readonly failed: (error: unknown) => void
}
