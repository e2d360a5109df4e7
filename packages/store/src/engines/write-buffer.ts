/**
 * Chooses the size of LevelDB's write buffer.
 *
 * Under a read load, LevelDB merges each full buffer into its last level. Keys are hashes, so each such merge rewrites
 * all heads and whole rows. Write amplification is therefore their ratio to the buffer, which must grow with them. The
 * bodies of split rows do not count, because their keys arrive in order.
 */
import type { RowWrite } from '@sojourn/core/internal'

const MB = 1024 * 1024

export const MIN_BUFFER_BYTES = 8 * MB

/** LevelDB keeps several flushed buffers before it merges them, so a small disk needs a small buffer. */
export const maxBufferBytesOn = (diskBytes: number): number => Math.floor(diskBytes / 64) || Number.POSITIVE_INFINITY

/** The memory that a write takes in the buffer beside its key and value. It errs on the high side. */
const ENTRY_BYTES = 40

/** Estimates the bytes that a batch takes in the buffer. */
export const bufferedBytesOf = (writes: readonly RowWrite[]): number =>
  writes.reduce(
    (sum, write) => sum + ENTRY_BYTES + write.key.length + (write.type === 'put' ? write.value.length : 0),
    0,
  )

/** The largest ratio of the rows' size to the buffer's, unless the buffer has reached its limit. */
const MAX_AMPLIFICATION = 3

/** A buffer shrinks only by this factor or more, because rows move between levels, and each change reopens LevelDB. */
const SHRINK_FACTOR = 4

/** Match a table by its first key. That of a body begins with `b`. */
const TABLE_WITH_BODIES = /^ \d+:\d+\['b/m
const TABLE_WITHOUT_BODIES = /^ \d+:(\d+)\['(?!b)/gm

/** @param listing as for {@link rewrittenBytesIn} */
export const hasBodies = (listing: string): boolean => TABLE_WITH_BODIES.test(listing)

/** Beside bodies, the other rows get only about this share of the buffer. */
const SHARE_BESIDE_BODIES = 1 / 4

/**
 * Estimates the size of the rows that a buffer must be in proportion to, by the largest level below level 0. All levels
 * together would also count replaced rows, which grow with the buffer.
 * @param listing the property `leveldb.sstables`: for each level its tables, with their bytes and keys
 */
export const rewrittenBytesIn = (listing: string): number => {
  const [, , ...levels] = listing.split(/^--- level \d+ ---$/m)
  const bytesOf = (level: string) =>
    Array.from(level.matchAll(TABLE_WITHOUT_BODIES)).reduce((sum, [, bytes]) => sum + Number(bytes), 0)
  const bytes = Math.max(0, ...levels.map(bytesOf))
  return hasBodies(listing) ? bytes / SHARE_BESIDE_BODIES : bytes
}

/** Returns the next size for a buffer of `current` bytes. It grows by doubling. */
export const nextBufferBytes = (current: number, rowBytes: number, maxBytes: number): number => {
  let wanted = MIN_BUFFER_BYTES
  while (wanted * MAX_AMPLIFICATION < rowBytes) wanted *= 2
  wanted = Math.min(wanted, maxBytes)
  return wanted > current || wanted * SHRINK_FACTOR <= current || current > maxBytes ? wanted : current
}
