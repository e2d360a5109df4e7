/**
 * Lets quorum reads wait for the first links of a replica that has just opened, for example because its shard moved.
 * They would otherwise fail at once for lack of peers.
 */
import type { ReplicaContext } from '../context.js'
import { tooManyWaiting } from '../options.js'

/** How long after its first link a replica expects more links, or the replacement of one that both sides dialed. */
const SETTLING_MS = 2_000

export class FirstLinks {
  readonly #context: ReplicaContext
  /** The monotonic time after which no more links are expected. The first has `links.timeout` to appear. */
  #expectedUntil: number
  /** The function that wakes each waiting read. */
  readonly #waitingReads = new Set<() => void>()

  constructor(context: ReplicaContext) {
    this.#context = context
    this.#expectedUntil = context.clock.monotonic() + context.settings.linkTimeoutMs
  }

  /** Returns true if fewer than `neededLinks` regions are linked, but more may be soon. */
  expectsMoreLinks(neededLinks: number): boolean {
    return this.#context.links.size < neededLinks && this.#context.clock.monotonic() < this.#expectedUntil
  }

  /** Wakes the waiting reads after a region was linked. */
  onLinked(): void {
    this.#expectedUntil = Math.min(this.#expectedUntil, this.#context.clock.monotonic() + SETTLING_MS)
    for (const wake of this.#waitingReads) wake()
  }

  /**
   * Resolves when `neededLinks` regions are linked, or no more links are expected.
   * @param deadline on the monotonic clock
   * @throws OVERLOADED
   */
  async waitForLinks(neededLinks: number, deadline: number): Promise<void> {
    const { clock, settings } = this.#context
    while (this.expectsMoreLinks(neededLinks) && clock.monotonic() < deadline) {
      if (this.#waitingReads.size >= settings.limits.maxPendingQuorums)
        throw tooManyWaiting(settings.limits, 'maxPendingQuorums', 'reads wait for links')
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
