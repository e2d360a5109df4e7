/**
 * Estimates how much memory a server needs if all its limits are reached at once. The server logs the estimate at
 * startup, and warns if the container or the V8 heap is smaller.
 */
import type { Limits } from '@sojourn/core/internal'
import { type ListenerLimits, WEIGHTS } from '@sojourn/region/clients'
import type { ServerSettings } from './config/schema.js'

const KB = 1024
const MB = 1024 * KB

/** Sizes in bytes, measured on Node 20 and rounded up. */
const ESTIMATED_BYTES = {
  /** Node.js and the code of an idle server. */
  process: 96 * MB,
  /** LevelDB: a block cache of 8 MB, and file indexes. */
  engine: 48 * MB,
  /**
   * A cached record takes `record` bytes, plus `recordBytes` per byte of its encoding. Measured for documents that are
   * expanded into maps, as during a change: 4.2 kB for a session of 300 bytes, and 368 kB for one of 42 kB with 1,000
   * fields. Unchanged records need less (bench/README.md), so this is an upper bound.
   */
  record: 1_600,
  recordBytes: 9,
  /** The overhead of each recent commit that is kept for peers, in addition to its payload. */
  recent: 400,
  /** The promises and timer of a write that waits for regions, in addition to its result. */
  quorum: 1_024,
  /** A connection during authentication. */
  handshake: 16 * KB,
} as const

/** The allowance for uncollected garbage, as a share of the heap. */
const GARBAGE_SHARE = 0.25

/** The parts that are stored as objects on the V8 heap, rather than in buffers. */
const ON_HEAP: readonly MemoryPart[] = ['cache', 'commits', 'quorums', 'requests', 'watches', 'protocols']

/** The purposes of memory. docs/server.md, "Memory", lists the limits behind them. */
type MemoryPart =
  | 'process'
  | 'engine'
  | 'cache'
  | 'recent'
  | 'uncheckpointed'
  | 'commits'
  | 'quorums'
  | 'links'
  | 'connections'
  | 'requests'
  | 'frames'
  | 'answers'
  | 'replies'
  | 'watches'
  | 'scans'
  | 'protocols'
  | 'garbage'

export interface MemoryNeed {
  /** The sum of all parts, in bytes. */
  readonly total: number
  /** Bytes by purpose. */
  readonly parts: { readonly [part in MemoryPart]: number }
  /** The part of the total that V8's heap must hold, in bytes. */
  readonly heap: number
}

export interface MemoryNeedOptions {
  readonly limits: Limits
  /** Undefined without a client listener. */
  readonly clients: ListenerLimits | undefined
  readonly protocols?: Pick<ServerSettings, 'redis' | 'memcached' | 'keyspace'>
  /** The number of other regions. */
  readonly peers: number
}

const recordMemory = (count: number, bytes: number): number =>
  count * ESTIMATED_BYTES.record + bytes * ESTIMATED_BYTES.recordBytes

/** The buffers of one peer: an incoming frame, data for the socket, and unacknowledged data in both directions. */
const linkBytes = ({ maxFrameBytes, maxBufferedBytes, maxUnackedBytes }: Limits): number =>
  maxFrameBytes + maxBufferedBytes + 2 * maxUnackedBytes

/** Computes the estimate (docs/server.md, "Memory"). An in-memory store needs space for its sessions on top. */
export const memoryNeed = ({ limits, clients, protocols, peers }: MemoryNeedOptions): MemoryNeed => {
  const liveBytes = {
    process: ESTIMATED_BYTES.process,
    // A second write buffer fills while the first one is flushed.
    engine: ESTIMATED_BYTES.engine + 2 * limits.maxWriteBufferBytes,
    cache: recordMemory(limits.maxCacheEntries, limits.maxCacheBytes),
    recent: limits.maxRecentCommits * ESTIMATED_BYTES.recent + limits.maxRecentBytes,
    uncheckpointed: limits.maxUncheckpointedBytes,
    commits: recordMemory(limits.maxPendingCommits, limits.maxPendingBytes),
    quorums: limits.maxPendingQuorums * ESTIMATED_BYTES.quorum + recordMemory(0, limits.maxPendingQuorumBytes),
    links: peers * linkBytes(limits) + (peers > 0 ? limits.maxHandshakes * ESTIMATED_BYTES.handshake : 0),
    ...(clients ? clientParts(clients) : NO_CLIENTS),
    protocols: protocols ? protocolBytes(protocols) : 0,
  }
  const sum = (parts: Partial<Record<MemoryPart, number>>) =>
    Object.values(parts).reduce((total, bytes) => total + bytes, 0)
  const heapBytes = sum(Object.fromEntries(ON_HEAP.map((part) => [part, liveBytes[part as keyof typeof liveBytes]])))
  const parts = { ...liveBytes, garbage: Math.ceil(heapBytes * GARBAGE_SHARE) }
  return { total: sum(parts), parts, heap: heapBytes + parts.garbage }
}

const clientParts = (limits: ListenerLimits) => ({
  connections: limits.maxConnections * (WEIGHTS.connection + WEIGHTS.client) + limits.maxAwayClients * WEIGHTS.client,
  requests: limits.maxInFlightBytesInAll,
  // A complete incoming frame is copied once before it counts against the limit.
  frames: limits.maxFrameBytesInAll + limits.maxFrameBytes,
  answers: limits.maxBufferedBytesInAll,
  replies: limits.maxRememberedBytesInAll,
  watches: limits.maxWatchedBytesInAll,
  scans: limits.maxScansInAll * WEIGHTS.scan,
})

const protocolBytes = ({ redis, memcached, keyspace }: NonNullable<MemoryNeedOptions['protocols']>): number => {
  const enabled = [redis, memcached].filter(({ port }) => port !== undefined)
  const keyspaceBytes = enabled.length > 0 ? keyspace.maxReadBytes : 0
  return enabled.reduce(
    (sum, { limits }) => sum + limits.maxBytesInAll + limits.maxConnections * WEIGHTS.connection,
    keyspaceBytes,
  )
}

const NO_CLIENTS = { connections: 0, requests: 0, frames: 0, answers: 0, replies: 0, watches: 0, scans: 0 }

const megabytes = (bytes: number): number => Math.ceil(bytes / MB)

/** Converts the estimate to whole megabytes (2^20 bytes), for the log. */
export const describeMemory = ({ total, parts, heap }: MemoryNeed) => ({
  needMb: megabytes(total),
  heapMb: megabytes(heap),
  partsMb: Object.fromEntries(Object.entries(parts).map(([part, bytes]) => [part, megabytes(bytes)])),
})

/**
 * Returns a warning for the memory and for the heap, if either is smaller than the estimate.
 * @param available the memory of the machine or container (undefined if unknown) and V8's heap limit, in bytes
 */
export const memoryShortages = (
  need: MemoryNeed,
  available: { readonly memory: number | undefined; readonly heap: number },
): string[] => {
  const shortages: string[] = []
  if (available.memory !== undefined && available.memory < need.total)
    shortages.push(
      `the limits allow ${megabytes(need.total)} MB of memory, but the process has ${megabytes(available.memory)} MB. Give the container more, or lower the limits with the largest parts`,
    )
  if (available.heap < need.heap)
    shortages.push(
      `the limits allow ${megabytes(need.heap)} MB of heap, but Node.js has ${megabytes(available.heap)} MB. Set NODE_OPTIONS=--max-old-space-size=${megabytes(need.heap)}`,
    )
  return shortages
}
