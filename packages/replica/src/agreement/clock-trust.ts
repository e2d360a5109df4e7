/** Decides if a region's wall clock can be trusted, from its monotonic clock and the clocks of its peers. */

/**
 * All values are differences from the own monotonic clock, in milliseconds. They stay constant while time passes, so
 * readings of different times can be compared.
 */
export interface ClockView {
  /** The current offset of the wall clock. */
  readonly offset: number
  /** The offset when the clock was last trusted. If it differs now, the clock has jumped. */
  readonly trusted: number
  /** True if peers confirmed it then. */
  readonly wasVerified: boolean
  /** The offsets of peers that were heard recently. */
  readonly peers: readonly number[]
  /** The tolerated difference between clocks. */
  readonly maxSkewMs: number
}

/** The limits for the offset of an untrusted clock. */
export interface ClockSkew {
  readonly min: number
  readonly max: number
}

/**
 * Returns undefined if the clock can be trusted.
 *
 * A clock is untrusted if it disagrees with most peers. With a single peer, the one that jumped is wrong. A replica
 * that has just started, and has never agreed with anybody, accepts no later time than that peer. Without peers, a
 * clock that jumped stays untrusted until one is heard.
 */
export const clockSkewOf = ({ offset, trusted, wasVerified, peers, maxSkewMs }: ClockView): ClockSkew | undefined => {
  const isNear = (other: number, to = offset) => Math.abs(other - to) <= maxSkewMs
  const around = (center: number): ClockSkew => ({ min: center - maxSkewMs, max: center + maxSkewMs })
  const hasJumped = !isNear(trusted)
  const [only, another] = peers
  if (only === undefined) return hasJumped ? around(trusted) : undefined
  if (another !== undefined) {
    const differing = peers.filter((peer) => !isNear(peer)).length
    return differing * 2 > peers.length ? around(median(peers)) : undefined
  }
  if (isNear(only)) return undefined
  if (hasJumped) return around(isNear(only, trusted) ? only : trusted)
  return wasVerified ? undefined : { min: Number.NEGATIVE_INFINITY, max: only + maxSkewMs }
}

const median = (values: readonly number[]): number => [...values].sort((a, b) => a - b)[(values.length - 1) >> 1]!
