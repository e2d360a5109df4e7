/** Declares the `limits` option: the bound and default of every queue, buffer and cache of a replica. */

import { budgeted, defaultsOf, group, limit, shared } from '../base/options/option-table.js'
import type { OptionFault } from '../base/options/options.js'
import { MAX_MAP_DEPTH } from '../crdt/document/fold.js'
import type { Limits } from './options.generated.js'

export type { Limits } from './options.generated.js'

const KB = 1024
const MB = 1024 * KB

export const LIMITS = {
  maxSessionBytes: shared(
    limit(512 * KB, 'Encoded bytes of a session after a local write. The default is at most half of `maxRecordBytes`'),
  ),
  maxRecordBytes: shared(
    limit(MB, 'Encoded bytes of a merged session, up to which local writes may still add metadata'),
  ),
  maxKeyBytes: shared(limit(KB, 'Bytes of an object key')),
  maxDepth: shared(limit(32, 'Nesting of objects and arrays in a session', MAX_MAP_DEPTH)),
  maxFrameBytes: limit(4 * MB, 'Bytes of one frame on a link'),
  targetFrameBytes: limit(64 * KB, 'Bytes after which a sender begins the next frame'),
  maxBufferedBytes: limit(MB, "Bytes waiting in a link's socket before the sender pauses"),
  maxUnackedBytes: limit(4 * MB, 'Bytes sent on a link but not acknowledged. Each item counts 2,048 bytes extra'),
  maxPendingCommits: limit(20_000, 'Commits waiting for the disk. Beyond it: `OVERLOADED`'),
  maxPendingBytes: limit(8 * MB, 'Bytes of those commits. Beyond it: `OVERLOADED`'),
  checkpointBytes: budgeted(
    limit(16 * MB, 'Bytes of new journal entries, or of changed records beyond the row cache, that start a checkpoint'),
    MB,
  ),
  checkpointRows: limit(512, 'Records in one batch of a checkpoint; under load, eight times as many'),
  maxUncheckpointedBytes: budgeted(
    limit(64 * MB, 'Bytes of changed records that wait for a checkpoint beyond the row cache. Beyond it: `OVERLOADED`'),
    32 * MB,
  ),
  maxWriteBufferBytes: budgeted(
    limit(
      32 * MB,
      "Bytes of LevelDB's write buffer, which grows with the rows. For large sessions, an empty row cache can double it",
    ),
    2 * MB,
  ),
  minBodyBytes: limit(768, 'Bytes from which a directory stores a session in two parts, to save disk writes'),
  minSweepBytes: limit(
    8 * MB,
    'Bytes of replaced sessions that a shard keeps on its disk, in addition to 70 % of its large sessions',
  ),
  maxHeldJournalBytes: limit(
    256 * MB,
    'Bytes of the journal kept for sinks and other readers. Beyond it, the slowest reader misses entries',
  ),
  maxBacklogBytes: limit(
    256 * MB,
    'Bytes of the journal kept for lagging peers. Beyond it, the slowest one gets whole records',
  ),
  maxPendingQuorums: limit(20_000, 'Calls waiting for other regions. Beyond it: `OVERLOADED`'),
  maxPendingQuorumBytes: limit(
    8 * MB,
    'Encoded bytes of sessions whose writes wait for other regions. Beyond it: `OVERLOADED`',
  ),
  maxTurns: limit(20_000, 'Requests that hold or await a lock. Beyond it: `OVERLOADED`'),
  maxTurnsPerSession: limit(256, 'Requests of one session that await its lock. Beyond it: `OVERLOADED`', 4_096),
  maxTimeoutMs: limit(60_000, 'Milliseconds: the longest `timeout` that a call may give'),
  maxPendingFrames: limit(1_024, 'Received frames of one link whose acknowledgements are tracked one by one'),
  maxRecentCommits: budgeted(
    limit(8_192, 'Recent commits kept in memory for links. A link that lags further reads the journal'),
    1_024,
  ),
  maxRecentBytes: budgeted(limit(8 * MB, 'Bytes of those commits'), 256 * KB),
  maxOrderedCommits: budgeted(
    limit(300_000, 'Commits remembered to put a slow request in an order with those that overlap it, at 24 bytes each'),
    16_384,
  ),
  maxCacheEntries: budgeted(limit(25_000, 'Sessions cached in memory'), 1),
  maxCacheBytes: budgeted(limit(12 * MB, 'Encoded bytes of those sessions'), 1),
  maxRowCacheBytes: budgeted(
    limit(
      120 * MB,
      'Bytes of further sessions, cached without decoding. In a directory, changed ones wait there for a checkpoint',
    ),
    1,
  ),
  maxConflictPointers: limit(64, 'Fields whose lost edits are counted in the status. A new one replaces the rarest'),
  maxVectorFeeds: limit(64, 'Streams of deltas whose progress is remembered. Forgetting one costs a longer catch-up'),
  maxHandshakes: limit(256, 'Unauthenticated connections of peers. A new one closes the one that was silent longest'),
  maxHandshakesPerAddress: limit(64, 'Unauthenticated connections from one address (IPv6: one /64 network)'),
}

/** The default of `session.idleTimeout`. */
export const DEFAULT_IDLE_TIMEOUT = '30m'
/** The default of `session.maxLifetime`. */
export const DEFAULT_MAX_LIFETIME = '30d'

export const DEFAULT_LIMITS: { readonly [Name in keyof Limits]-?: number } = defaultsOf(LIMITS)

/** A larger session causes one warning, unless the app has changed `maxSessionBytes`. */
export const LARGE_SESSION_BYTES = 64 * KB

const GROUP = group(LIMITS, 'Limits of the replica', 'Limits')

/** The option `limits`. The default for sessions makes room in a `maxRecordBytes` that the app has lowered. */
export const LIMITS_OPTION: typeof GROUP = {
  ...GROUP,
  read: (given, budget) => {
    const limits = GROUP.read!(given, budget)
    if (given.maxSessionBytes !== undefined) return limits
    const halfRecordBytes = Math.max(LARGE_SESSION_BYTES, Math.floor(limits.maxRecordBytes / 2))
    return { ...limits, maxSessionBytes: Math.min(limits.maxSessionBytes, halfRecordBytes) }
  },
}

/** The bytes of a frame in addition to its record. */
const FRAME_OVERHEAD = 1_024

/** The size of the largest record that a link can carry. */
export const recordBytesPerFrame = ({ maxFrameBytes }: Pick<Limits, 'maxFrameBytes'>): number =>
  maxFrameBytes - FRAME_OVERHEAD

/** The smallest frame in which regions can compare all their records. */
const MIN_FRAME_BYTES = 32 * KB

/** Checks that the limits fit together: merged sessions must fit into a record, and a record into a frame. */
export const limitsFault = ({
  maxSessionBytes,
  maxRecordBytes,
  maxFrameBytes,
}: Pick<Limits, 'maxSessionBytes' | 'maxRecordBytes' | 'maxFrameBytes'>): OptionFault | undefined => {
  if (maxRecordBytes < 2 * maxSessionBytes)
    return {
      option: 'limits.maxRecordBytes',
      what: `is ${maxRecordBytes}. The edits of several regions add up: give at least twice limits.maxSessionBytes, ${2 * maxSessionBytes}, in all regions`,
    }
  const minFrameBytes = Math.max(MIN_FRAME_BYTES, maxRecordBytes + FRAME_OVERHEAD)
  if (maxFrameBytes >= minFrameBytes) return undefined
  return {
    option: 'limits.maxFrameBytes',
    what: `is ${maxFrameBytes}. A record must fit, with ${FRAME_OVERHEAD} bytes beside it: give at least ${minFrameBytes} in all regions`,
  }
}
