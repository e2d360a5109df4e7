/** Knows until when another process of the region may show its copies of sessions. */

import type { Clock } from '@sojourn/core/internal'
import { type Pause, pause } from '@sojourn/core/internal'
import { GRANT_MS } from '@sojourn/wire'
import type { ConnectionHost } from './connection-host.js'
import type { Watches } from './watches.js'

/** The copies that one `changed` message takes back. */
/**
 * The process uses its copies for {@link GRANT_MS} after it sent the last answered ping. That ping arrived later than it
 * was sent, so waiting as long from its arrival is enough. Later pings do not count: their answers follow the message
 * that takes the copies back.
 */
export class ReadLease {
  readonly #clock: Clock
  readonly #watches: Watches
  readonly #mayGrant: () => boolean
  #pingedAt = Number.NEGATIVE_INFINITY
  /** False if copies that rely on the last ping could outlast the lease of this process. */
  #mayHold = false
  /** Belongs to the next message. */
  #next: Pause | undefined
  /** Sent and not confirmed, the oldest first. Undefined for a message with copies that nobody waits for. */
  #sent: (Pause | undefined)[] = []
  #confirmed = 0

  constructor({ clock, watches, mayGrant }: Pick<ConnectionHost, 'clock' | 'watches' | 'mayGrant'>) {
    this.#clock = clock
    this.#watches = watches
    this.#mayGrant = mayGrant
  }

  /** A ping arrived, and will be answered. */
  pinged(): void {
    this.#pingedAt = this.#clock.monotonic()
    this.#mayHold = this.#mayGrant()
    if (!this.#mayHold) this.#watches.changedAll()
  }

  /** True if the process may get copies until the next ping. */
  get mayHold(): boolean {
    return this.#mayHold
  }

  /** How long the process may still use its copies without another ping. Milliseconds. */
  get #leftMs(): number {
    return Math.max(0, this.#pingedAt + GRANT_MS - this.#clock.monotonic())
  }

  /** Takes a copy back with the next message. Resolves when the process no longer uses it; undefined if that is now. */
  take(): Promise<void> | undefined {
    if (this.#next) return this.#next.over
    const leftMs = this.#leftMs
    if (leftMs === 0) return undefined
    this.#next = pause(this.#clock, leftMs)
    // An answer waits for it.
    this.#next.timer.hold()
    return this.#next.over
  }

  /** The `changed` message was sent. */
  sent(): void {
    this.#sent.push(this.#next)
    this.#next = undefined
  }

  /** @param changes the number of `changed` messages that the process has received */
  confirmed(changes: number): void {
    const count = Math.min(changes - this.#confirmed, this.#sent.length)
    if (count <= 0) return
    this.#confirmed += count
    for (const taken of this.#sent.splice(0, count)) taken?.end()
  }

  /**
   * The connection has ended. The process may not have noticed yet, and still use its copies.
   * @param isForGood it has closed its client, and with it all copies
   * @param forget called when it uses none any more
   */
  ended(isForGood: boolean, forget: () => void): void {
    if (isForGood) this.#left()
    if (this.#leftMs > 0) this.#clock.after(this.#leftMs, forget)
    else forget()
  }

  #left(): void {
    this.#pingedAt = Number.NEGATIVE_INFINITY
    for (const taken of this.#sent.splice(0)) taken?.end()
    this.#next?.end()
    this.#next = undefined
  }
}
