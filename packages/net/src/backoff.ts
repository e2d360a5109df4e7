/** Exponential backoff with jitter, for reconnecting to peers and servers. */
import type { Random } from '@sojourn/core/internal'

/**
 * Returns a random delay, so that processes which lost a connection together do not reconnect together.
 * @example clock.after(jitteredDelay(5_000, systemRandom, 0.5), reconnect) // in 2.5 s to 5 s
 * @param leastShare the shortest delay as a share of `maxMs`, 0 to 1. Default: 0
 */
export const jitteredDelay = (maxMs: number, random: Random, leastShare = 0): number => {
  const [byte = 0] = random.bytes(1)
  return maxMs * leastShare + (maxMs * (1 - leastShare) * byte) / 255
}

export interface BackoffOptions {
  readonly random: Random
  /** Upper limit of the first delay, milliseconds. It doubles with each attempt. */
  readonly minMs: number
  /** Upper limit of all delays, milliseconds. */
  readonly maxMs: number
  /** The shortest delay as a share of the longest, 0 to 1. Default 0: full jitter. */
  readonly leastShare?: number
}

/**
 * Produces the delays between the attempts of one retry loop.
 * @example while (!(await tryToConnect())) await sleep(clock, backoff.next())
 */
export class Backoff {
  readonly #options: BackoffOptions
  #attempts = 0

  constructor(options: BackoffOptions) {
    this.#options = options
  }

  /** True if no attempt has failed since the start or the last `reset`. */
  get isFresh(): boolean {
    return this.#attempts === 0
  }

  /** Returns the delay before the next attempt in milliseconds, and doubles the limit for the one after. */
  next(): number {
    const { random, minMs, maxMs, leastShare } = this.#options
    return jitteredDelay(Math.min(maxMs, minMs * 2 ** this.#attempts++), random, leastShare)
  }

  /** Counts an attempt that is made without a delay. */
  skip(): void {
    this.#attempts++
  }

  /** Starts again with short delays after a successful attempt. */
  reset(): void {
    this.#attempts = 0
  }
}
