/**
 * Tracks until when another process of the region may serve reads from its cached copies of sessions (ADR 26). Before
 * the owner answers about a changed session, that process must confirm the invalidation, or its time must run out.
 */

import type { Clock } from '@sojourn/core/internal'
import { type Pause, pause } from '@sojourn/core/internal'
import { GRANT_MS } from '@sojourn/wire'
import type { ConnectionHost } from './connection-host.js'
import type { Watches } from './watches.js'

/**
 * The process uses its copies for {@link GRANT_MS} after it sent its last answered ping. That ping arrived later than
 * it was sent, so waiting as long from its arrival is enough. Later pings do not extend the wait, because their answers
 * follow the invalidation.
 */
export class ReadLease {
  readonly #clock: Clock
  readonly #watches: Watches
  readonly #mayGrant: () => boolean
  #pingedAt = Number.NEGATIVE_INFINITY
  /** False if copies that rely on the last ping could outlast this process's shard leases. */
  #mayCache = false
  /** The wait that belongs to the next `changed` message. */
  #nextWait: Pause | undefined
  /** The waits of sent but unconfirmed `changed` messages, oldest first. Undefined if a message needs no wait. */
  #unconfirmed: (Pause | undefined)[] = []
  #confirmedCount = 0

  constructor({ clock, watches, mayGrantCopies }: Pick<ConnectionHost, 'clock' | 'watches' | 'mayGrantCopies'>) {
    this.#clock = clock
    this.#watches = watches
    this.#mayGrant = mayGrantCopies
  }

  /** Records a ping, whose answer extends the time for which the process uses its copies. */
  onPing(): void {
    this.#pingedAt = this.#clock.monotonic()
    this.#mayCache = this.#mayGrant()
    if (!this.#mayCache) this.#watches.changedAll()
  }

  /** True if the process may be granted copies until its next ping. */
  get mayCache(): boolean {
    return this.#mayCache
  }

  /** How long the process may still use its copies without another ping. */
  get #remainingMs(): number {
    return Math.max(0, this.#pingedAt + GRANT_MS - this.#clock.monotonic())
  }

  /**
   * Returns a promise that resolves when the process has stopped using a copy that the next `changed` message
   * invalidates. Returns undefined if its time has already run out.
   */
  waitForInvalidation(): Promise<void> | undefined {
    if (this.#nextWait) return this.#nextWait.over
    const remainingMs = this.#remainingMs
    if (remainingMs === 0) return undefined
    this.#nextWait = pause(this.#clock, remainingMs)
    // An answer is waiting for this timer, so it must keep the process alive.
    this.#nextWait.timer.hold()
    return this.#nextWait.over
  }

  /** Records that the `changed` message was sent. */
  onInvalidationSent(): void {
    this.#unconfirmed.push(this.#nextWait)
    this.#nextWait = undefined
  }

  /**
   * Ends the confirmed waits.
   * @param receivedCount the total number of `changed` messages that the process has received
   */
  onInvalidationsConfirmed(receivedCount: number): void {
    const count = Math.min(receivedCount - this.#confirmedCount, this.#unconfirmed.length)
    if (count <= 0) return
    this.#confirmedCount += count
    for (const wait of this.#unconfirmed.splice(0, count)) wait?.end()
  }

  /**
   * Handles the end of the connection. The process may not have noticed it yet, and may still use its copies.
   * @param isFinal true if the process closed its client, which drops all copies
   * @param onCopiesExpired called once it no longer uses any copy
   */
  onConnectionEnded(isFinal: boolean, onCopiesExpired: () => void): void {
    if (isFinal) this.#releaseAll()
    if (this.#remainingMs > 0) this.#clock.after(this.#remainingMs, onCopiesExpired)
    else onCopiesExpired()
  }

  #releaseAll(): void {
    this.#pingedAt = Number.NEGATIVE_INFINITY
    for (const wait of this.#unconfirmed.splice(0)) wait?.end()
    this.#nextWait?.end()
    this.#nextWait = undefined
  }
}
