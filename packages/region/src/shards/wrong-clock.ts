/** Decides whether this process's wall clock is worse than that of another process of its region. */

/** Clocks that differ by less count as equally good, so that an error of measurement moves no shard. */
export const MIN_DIFFERENCE_MS = 500

/**
 * Returns true if this process should leave its shards to one with a better clock.
 *
 * If other regions have rejected our clock, it is wrong only while another process of this region has a clock that they
 * would accept. So a peer with a wrong clock makes no shard move. And a process without shards, which has no links to
 * peers, still notices when its clock is corrected.
 *
 * If no other region has judged our clock, it is wrong if most processes of this region agree on another time.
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
