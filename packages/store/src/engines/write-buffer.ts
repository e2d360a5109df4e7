/**
 * Chooses the size of LevelDB's write buffer (ADR 59).
 *
 * Under a read load, LevelDB merges each full buffer into its last level. Keys are hashes, so each such merge rewrites
 * all rows. Write amplification is therefore the ratio of rows to buffer, and the buffer must grow with the rows.
 */

const MB = 1024 * 1024

export const MIN_BUFFER_BYTES = 8 * MB

/** LevelDB keeps several flushed buffers before it merges them, so a small disk needs a small buffer. */
export const maxBufferBytesOn = (diskBytes: number): number => Math.floor(diskBytes / 64) || Number.POSITIVE_INFINITY

/** The largest ratio of the rows' size to the buffer's, unless the buffer has reached its limit. */
const MAX_AMPLIFICATION = 3

/** A buffer shrinks only by this factor or more, because rows move between levels, and each change reopens LevelDB. */
const SHRINK_FACTOR = 4

/**
 * Estimates the size of the rows by the largest level below level 0. All files together would also count replaced rows,
 * which grow with the buffer.
 * @param stats the property `leveldb.stats`: for each level its number, files and megabytes
 */
export const rowBytesIn = (stats: string): number =>
  Math.max(0, ...Array.from(stats.matchAll(/^ *[1-9] +\d+ +(\d+) /gm), ([, megabytes]) => Number(megabytes) * MB))

/** Returns the next size for a buffer of `current` bytes. It grows by doubling. */
export const nextBufferBytes = (current: number, rowBytes: number, maxBytes: number): number => {
  let wanted = MIN_BUFFER_BYTES
  while (wanted * MAX_AMPLIFICATION < rowBytes) wanted *= 2
  wanted = Math.min(wanted, maxBytes)
  return wanted > current || wanted * SHRINK_FACTOR <= current || current > maxBytes ? wanted : current
}
