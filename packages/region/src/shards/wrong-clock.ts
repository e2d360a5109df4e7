/** Decides whether this process's wall clock is worse than that of another process of its region. */

/** Clocks that differ by less count as equally good, so that an error of measurement moves no shard. */
export const MIN_DIFFERENCE_MS = 500

/**
 * If other regions have judged the clock, it is wrong only while they would accept that of another process. So a wrong
 * peer moves no shard, and a process without shards, which has no links, still notices that its clock was corrected.
 * Without their judgment, the clock is wrong if most processes of the region agree on another time.
 * @param aheadOfPeersMs 0 if other regions have confirmed the clock, and undefined if they have not judged it
 * @param othersAheadMs how far the clock of each other process is ahead of ours
 */
export const isClockWrong = (
  aheadOfPeersMs: number | undefined,
  othersAheadMs: readonly number[],
  maxSkewMs: number,
): boolean => {
  if (aheadOfPeersMs === 0) return false
  const agree = (a: number, b: number) => Math.abs(a - b) <= maxSkewMs
  const differing = othersAheadMs.filter((ms) => Math.abs(ms) >= MIN_DIFFERENCE_MS)
  if (aheadOfPeersMs !== undefined) return differing.some((ms) => agree(ms, -aheadOfPeersMs))
  const opposed = differing.filter((ms) => !agree(ms, 0))
  return opposed.some((ms) => 2 * opposed.filter((other) => agree(ms, other)).length > othersAheadMs.length + 1)
}
