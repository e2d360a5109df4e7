/** Declares the limits of the client listener (`clients.limits`), and the memory estimates that count against them. */
import { budgeted, defaultsOf, limit, type SettingsOf, SojournError } from '@sojourn/core/internal'

const MB = 1024 * 1024

/** The memory of each item in bytes, as measured by test/load/client-weights.full.test.ts and rounded up. */
export const WEIGHTS = {
  /** A watched session. */
  watch: 320,
  /** An answer in the reply cache, without its encoded bytes. */
  reply: 704,
  /** An unanswered request, without its data. */
  request: 2_048,
  /** A connection with its buffers. */
  connection: 48 * 1024,
  /** A client's entry in the reply cache, without its answers. */
  client: 1_024,
  /** A scan, with one page and the records that it has read ahead. */
  scan: 256 * 1024,
} as const

export const CLIENT_LIMITS = {
  maxConnections: limit(1_024, 'Authenticated clients. Beyond it: `OVERLOADED`'),
  maxHandshakes: limit(1_024, 'Unauthenticated connections. A new one closes the one that was silent longest'),
  maxHandshakesPerAddress: limit(
    512,
    'Unauthenticated connections from one address (IPv6: one /64 network). Raise it for a larger connection pool, or if all clients come through one proxy',
  ),
  maxSilenceMs: limit(15_000, 'Milliseconds that a client may take to authenticate, or be silent'),
  maxTokenPercent: limit(50, 'Percent of the `…InAll` limits that clients with one token may use'),
  maxInFlight: limit(4_096, 'Unanswered requests of one connection. Beyond it: `OVERLOADED`'),
  maxInFlightBytes: limit(16 * MB, `Bytes of those requests, plus ${WEIGHTS.request} each`),
  maxInFlightBytesInAll: limit(64 * MB, 'Bytes of the unanswered requests of all connections'),
  maxQuorums: limit(2_048, 'Requests of one connection that wait for other regions. Beyond it: `OVERLOADED`'),
  maxFrameBytes: limit(4 * MB, 'Bytes of one frame from a client. A write can hold two states of its session'),
  maxFrameBytesInAll: limit(
    32 * MB,
    'Bytes of incomplete frames of all connections. Beyond it, the connection with the most is closed',
  ),
  targetFrameBytes: limit(32 * 1024, 'Bytes of answers in one frame. A low value delivers early answers sooner'),
  maxBufferedBytes: limit(
    MB,
    'Bytes of answers that a client has not read. Beyond it, the server stops reading its requests',
  ),
  maxBufferedBytesInAll: limit(
    64 * MB,
    'Bytes of unread answers of all clients. Beyond it, the connection with the most is closed',
  ),
  maxRemembered: limit(4_096, 'Answers to writes of one client that are kept for retries'),
  maxRememberedBytes: limit(4 * MB, `Bytes of those answers, plus ${WEIGHTS.reply} each`),
  maxRememberedBytesInAll: budgeted(
    limit(32 * MB, 'Bytes of kept answers of all clients. Beyond it, the oldest are dropped'),
    8 * MB,
  ),
  maxAwayClients: limit(1_024, 'Disconnected clients whose answers are kept'),
  maxAwayRequests: limit(8_192, 'Answered HTTP requests with a `name` or `Idempotency-Key` whose answers are kept'),
  maxAwayMs: limit(60_000, 'Milliseconds that these are kept'),
  maxWatched: limit(10_000, 'Sessions in the near cache of one client'),
  maxWatchedBytesInAll: budgeted(
    limit(
      64 * MB,
      `Bytes for the near caches of all clients, ${WEIGHTS.watch} a session. Beyond it, no more are cached`,
    ),
    MB,
  ),
  maxScans: limit(8, 'Concurrent scans of all sessions by one connection'),
  maxScansInAll: limit(64, 'Concurrent scans by all connections'),
}

export type ListenerLimits = SettingsOf<typeof CLIENT_LIMITS>

export const DEFAULT_CLIENT_LIMITS: ListenerLimits = defaultsOf(CLIENT_LIMITS)

export const overloadedError = (limit: number, message: string) => new SojournError('OVERLOADED', message, { limit })
