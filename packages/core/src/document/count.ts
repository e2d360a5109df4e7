/** The range of counters, and how a sum outside that range appears to readers. */

/**
 * The largest visible value of a counter; the smallest is its negative. Concurrent increments can exceed it. Reads then
 * return the limit, but the exact sum is kept, so that the order of increments does not matter.
 */
export const MAX_COUNT = Number.MAX_SAFE_INTEGER
const MAX_SUM = BigInt(MAX_COUNT)

export const clampCount = (sum: bigint): number =>
  sum > MAX_SUM ? MAX_COUNT : sum < -MAX_SUM ? -MAX_COUNT : Number(sum)
