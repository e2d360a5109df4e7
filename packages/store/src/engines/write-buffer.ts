/**
 * Chooses the size of LevelDB's write buffer (ADR 59).
 *
 * Reads make LevelDB merge each full buffer into the lowest level. Keys are hashes, so each such merge rewrites all
 * rows. Write amplification is therefore the ratio of rows to buffer, and the buffer must grow with the rows.
 */

const MB = 1024 * 1024

export const MIN_BUFFER_BYTES = 8 * MB

/** The largest ratio of rows to buffer, unless the limit is reached. */
const ROWS_PER_BUFFER = 3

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
  while (wanted * ROWS_PER_BUFFER < rowBytes) wanted *= 2
  wanted = Math.min(wanted, maxBytes)
  return wanted > current || wanted * SHRINK_FACTOR <= current || current > maxBytes ? wanted : current
}
