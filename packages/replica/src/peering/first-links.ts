/**
 * Lets quorum reads wait for the first links of a replica that has just opened, for example because its shard moved.
 * They would otherwise fail at once for lack of peers.
 */
import { type Clock, SojournError } from '@sojourn/core/internal'

/** How long after its first link a replica expects more links, or the replacement of one that both sides dialed. */
const SETTLING_MS = 2_000

export interface FirstLinksOptions {
  readonly clock: Pick<Clock, 'monotonic' | 'after'>
  readonly linkCount: () => number
  readonly maxWaiting: number
  /** How long after its opening a replica expects its first link. */
  readonly linkTimeoutMs: number
}

export class FirstLinks {
  readonly #options: FirstLinksOptions
  /** The monotonic time after which no more links are expected. */
  #expectedUntil: number
  /** The function that wakes each waiting read. */
  readonly #waitingReads = new Set<() => void>()

  constructor(options: FirstLinksOptions) {
    this.#options = options
    this.#expectedUntil = options.clock.monotonic() + options.linkTimeoutMs
  }

  /** Returns true if fewer than `neededLinks` regions are linked, but more may be soon. */
  expectsMoreLinks(neededLinks: number): boolean {
    return this.#options.linkCount() < neededLinks && this.#options.clock.monotonic() < this.#expectedUntil
  }

  /** Wakes the waiting reads after a region was linked. */
  onLinked(): void {
    this.#expectedUntil = Math.min(this.#expectedUntil, this.#options.clock.monotonic() + SETTLING_MS)
    for (const wake of this.#waitingReads) wake()
  }

  /**
   * Resolves when `neededLinks` regions are linked, or no more links are expected.
   * @param deadline on the monotonic clock
   * @throws OVERLOADED
   */
  async waitForLinks(neededLinks: number, deadline: number): Promise<void> {
    const { clock, maxWaiting } = this.#options
    while (this.expectsMoreLinks(neededLinks) && clock.monotonic() < deadline) {
      if (this.#waitingReads.size >= maxWaiting)
        throw new SojournError(
          'OVERLOADED',
          `${maxWaiting} reads wait for links (limits.maxPendingQuorums). Check the links`,
          {
            limit: maxWaiting,
          },
        )
      await new Promise<void>((resolve) => {
        const wake = () => {
          this.#waitingReads.delete(wake)
          timer.cancel()
          resolve()
        }
        const timer = clock.after(Math.min(deadline, this.#expectedUntil) - clock.monotonic(), wake)
        timer.hold()
        this.#waitingReads.add(wake)
      })
    }
  }
}
