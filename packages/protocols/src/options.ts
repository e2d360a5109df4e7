/** Declares the `keyspace.*` settings of `sojourn serve`, and the limits of its Redis and Memcached listeners. */
import { budgeted, DURATION_RULE, limit, listRule, option, type SettingsOf, textRule } from '@sojourn/core/internal'

const MB = 1024 * 1024

const textsRule = (allowed: string) => listRule(textRule(allowed), { allowed })
const PATTERNS = textsRule('patterns of keys, such as sess:*, separated by commas')

export const KEYSPACE_OPTIONS = {
  final: option(PATTERNS, [], 'Keys that cannot be set again after they were deleted'),
  unpooled: option(
    PATTERNS,
    ['PHPREDIS_SESSION:*', 'memc.sess.key.*'],
    'Keys of apps that save a session on the connection that has read it. Their late writes are dropped',
  ),
  merge: option(PATTERNS, [], 'Keys whose JSON objects merge field by field. They also count as unpooled'),
  whole: option(PATTERNS, [], 'Exceptions from `keyspace.merge`'),
  locks: option(
    PATTERNS,
    ['*_LOCK', 'memc.sess.key.lock.*'],
    'Keys that are locks: kept in the memory of one region, for 5 minutes at most',
  ),
  prefixes: option(
    textsRule('beginnings of keys, such as shop:, separated by commas'),
    [],
    'Prefixes that `SCAN` shows, besides the default ones of session libraries',
  ),
  readWindow: option(DURATION_RULE, '5m', 'How long the read of an unpooled key is remembered'),
  maxReadBytes: budgeted(limit(64 * MB, 'Bytes of remembered reads. Beyond it, the oldest are forgotten'), 16 * MB),
  maxLocks: limit(4_096, 'Locks in one shard. Beyond it: `OVERLOADED`'),
}

export type KeyspaceSettings = SettingsOf<typeof KEYSPACE_OPTIONS>

export const PROTOCOL_LIMITS = {
  maxConnections: limit(1_024, 'Authenticated connections. Beyond it: `OVERLOADED`'),
  maxHandshakes: limit(1_024, 'Unauthenticated connections. A new one closes the oldest'),
  maxHandshakesPerAddress: limit(512, 'Unauthenticated connections from one address (IPv6: one /64 network)'),
  maxSilenceMs: limit(15_000, 'Milliseconds that a client may take to authenticate, or to complete a command'),
  maxCommandBytes: limit(MB, 'Bytes of one command or transaction, plus 32 for each argument'),
  maxReplyBytes: limit(4 * MB, 'Bytes of a reply with several values'),
  maxInFlight: limit(
    128,
    'Running commands of one connection. Beyond it, the server stops reading. Replies that wait for other regions do not count',
  ),
  maxBufferedBytes: limit(MB, 'Bytes of replies that a client has not read. Beyond it, the server stops reading'),
  maxBytesInAll: limit(
    64 * MB,
    'Bytes of commands and replies of all connections. Beyond it, the connection with the most is closed',
  ),
}

export type ProtocolLimits = SettingsOf<typeof PROTOCOL_LIMITS>
