/**
 * Lets quorum reads wait for the first links of a replica that has just opened, for example because its shard moved.
 * They would otherwise fail at once for lack of peers.
 */
import { type Clock, SojournError } from '@sojourn/core/internal'

/** How long after its first link a replica expects further links, and replacements where both sides dialed. */
const SETTLING_MS = 2_000

export interface FirstLinksOptions {
  readonly clock: Pick<Clock, 'monotonic' | 'after'>
  /** The number of linked regions. */
  readonly linked: () => number
  readonly maxWaiting: number
  /** How long after its opening a replica expects its first link. */
  readonly linkTimeoutMs: number
}

export class FirstLinks {
  readonly #options: FirstLinksOptions
  /** The monotonic time after which no more links are expected. */
  #until: number
  #waiting: (() => void)[] = []

  constructor(options: FirstLinksOptions) {
    this.#options = options
    this.#until = options.clock.monotonic() + options.linkTimeoutMs
  }

  /** Returns true if fewer than `regions` are linked, but more may be soon. */
  areExpected(regions: number): boolean {
    return this.#options.linked() < regions && this.#options.clock.monotonic() < this.#until
  }

  /** Wakes the waiting reads after a region was linked. */
  changed(): void {
    this.#until = Math.min(this.#until, this.#options.clock.monotonic() + SETTLING_MS)
    for (const resolve of this.#waiting.splice(0)) resolve()
  }

  /**
   * Resolves when `regions` regions are linked, or no more links are expected.
   * @param until the deadline (monotonic)
   * @throws OVERLOADED
   */
  async wait(regions: number, until: number): Promise<void> {
    const { clock, maxWaiting } = this.#options
    while (this.areExpected(regions) && clock.monotonic() < until) {
      if (this.#waiting.length >= maxWaiting)
        throw new SojournError('OVERLOADED', `${maxWaiting} reads wait for links (limits.maxPendingQuorums)`, {
          limit: maxWaiting,
        })
      await new Promise<void>((resolve) => {
        const timer = clock.after(Math.min(until, this.#until) - clock.monotonic(), resolve)
        timer.hold()
        this.#waiting.push(() => {
          timer.cancel()
          resolve()
        })
      })
    }
  }
}
