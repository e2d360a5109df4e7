/**
 * Decides whether a region can trust its wall clock, by comparing it with its monotonic clock and the clocks of its
 * peers. This is the pure decision; `TrustedClock` keeps the state.
 */

/**
 * The input of the decision. Each clock is given as its offset from our monotonic clock, in milliseconds. Offsets stay
 * constant as time passes, so readings taken at different times can be compared.
 */
export interface ClockView {
  /** The current offset of the wall clock. */
  readonly offset: number
  /** The offset when the clock was last trusted. If it differs now, the clock has jumped. */
  readonly trustedOffset: number
  /** True if peers confirmed `trustedOffset`. */
  readonly wasVerified: boolean
  /** The offsets of the peers that reported their clocks recently. */
  readonly peerOffsets: readonly number[]
  readonly maxSkewMs: number
}

/** The range to which the offset of an untrusted clock is clamped. */
export interface OffsetRange {
  readonly min: number
  readonly max: number
}

/**
 * Returns undefined if the clock can be trusted, and otherwise the range of plausible offsets.
 *
 * - With several peers, the clock is untrusted if it disagrees with most of them.
 * - With one peer, the clock that jumped is wrong. If ours never agreed with any peer, it may not run ahead of that
 *   peer.
 * - With no peer, a clock that jumped is untrusted.
 */
export const plausibleRangeOf = ({
  offset,
  trustedOffset,
  wasVerified,
  peerOffsets,
  maxSkewMs,
}: ClockView): OffsetRange | undefined => {
  const isNear = (otherOffset: number, reference = offset) => Math.abs(otherOffset - reference) <= maxSkewMs
  const rangeAround = (center: number): OffsetRange => ({ min: center - maxSkewMs, max: center + maxSkewMs })
  const hasJumped = !isNear(trustedOffset)
  const [firstPeer, secondPeer] = peerOffsets
  if (firstPeer === undefined) return hasJumped ? rangeAround(trustedOffset) : undefined
  if (secondPeer !== undefined) {
    const disagreeingCount = peerOffsets.filter((peer) => !isNear(peer)).length
    return disagreeingCount * 2 > peerOffsets.length ? rangeAround(median(peerOffsets)) : undefined
  }
  if (isNear(firstPeer)) return undefined
  if (hasJumped) return rangeAround(isNear(firstPeer, trustedOffset) ? firstPeer : trustedOffset)
  return wasVerified ? undefined : { min: Number.NEGATIVE_INFINITY, max: firstPeer + maxSkewMs }
}

const median = (values: readonly number[]): number => [...values].sort((a, b) => a - b)[(values.length - 1) >> 1]!
