/**
 * The lease under which another process of the region serves reads from its cache (ADR 26). Each ping renews it. An
 * answer about a changed session waits until that process confirms the invalidation, or until the lease expires.
 */
import { type Pause, pause } from '@sojourn/core/internal'
import { GRANT_MS } from '@sojourn/wire'
import type { ConnectionHost } from './connection-host.js'

/**
 * The other process trusts its copies for {@link GRANT_MS} after it sent its last answered ping. This side counts from
 * the ping's arrival, which is later, and so is safe. Later pings do not extend a wait that has begun, because the
 * process receives the invalidation before their answers.
 */
export class ReadLease {
  readonly #host: ConnectionHost
  #pingedAt = Number.NEGATIVE_INFINITY
  /** False if, at the last ping, this process could have lost its shards before the read lease expires. */
  #mayCache = false
  /** The wait for the confirmation of the next invalidation message, which has not been sent yet. */
  #nextWait: Pause | undefined
  /** The waits for sent but unconfirmed invalidation messages, oldest first. Undefined if a message needs no wait. */
  #unconfirmed: (Pause | undefined)[] = []
  #confirmedCount = 0

  constructor(host: ConnectionHost) {
    this.#host = host
  }

  /** Renews the lease. If this process cannot promise that copies stay valid, invalidates all of them. */
  onPing(): void {
    this.#pingedAt = this.#host.clock.monotonic()
    this.#mayCache = this.#host.mayGrantCopies()
    if (!this.#mayCache) this.#host.watches.changedAll()
  }

  /** True if the other process may cache sessions until its next ping. */
  get mayCache(): boolean {
    return this.#mayCache
  }

  /** How long the other process may still use its copies without another ping. */
  get #remainingMs(): number {
    return Math.max(0, this.#pingedAt + GRANT_MS - this.#host.clock.monotonic())
  }

  /** Resolves when the next invalidation is confirmed, or the lease expires. Undefined if it has already expired. */
  waitForInvalidation(): Promise<void> | undefined {
    if (this.#nextWait) return this.#nextWait.over
    const remainingMs = this.#remainingMs
    if (remainingMs === 0) return undefined
    this.#nextWait = pause(this.#host.clock, remainingMs)
    // An answer is waiting for this timer, so it must keep the process alive.
    this.#nextWait.timer.hold()
    return this.#nextWait.over
  }

  onInvalidationSent(): void {
    this.#unconfirmed.push(this.#nextWait)
    this.#nextWait = undefined
  }

  /** Ends the confirmed waits. @param receivedCount the total of invalidation messages that the process has received */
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
    if (isFinal) this.#endLease()
    if (this.#remainingMs > 0) this.#host.clock.after(this.#remainingMs, onCopiesExpired)
    else onCopiesExpired()
  }

  #endLease(): void {
    this.#pingedAt = Number.NEGATIVE_INFINITY
    for (const wait of this.#unconfirmed.splice(0)) wait?.end()
    this.#nextWait?.end()
    this.#nextWait = undefined
  }
}
