/** Delays the purge of ended and expired sessions until the archive has them, for at most `archive.maxPurgeDelay`. */
import { type Clock, expiresAt } from '@sojourn/core/internal'
import type { Entry } from '@sojourn/store'
import type { EventsStatus } from '@sojourn/wire'
import type { TransitionDelivery } from './transition-delivery.js'

/** A delayed record is rechecked after as long as it has already waited, within these limits. */
const MIN_RECHECK_MS = 1_000
const MAX_RECHECK_MS = 60_000

export class PurgeGate {
  readonly #archive: TransitionDelivery
  readonly #clock: Clock
  readonly #maxDelayMs: number
  /** Waiting is counted from this time at the earliest, so that downtime does not count. */
  readonly #openedAt: number
  /** The record that has waited longest. */
  #longestWaiting: { readonly entry: Entry; readonly since: number } | undefined
  #purgedUnarchived = 0

  constructor(archive: TransitionDelivery, clock: Clock, maxDelayMs: number) {
    this.#archive = archive
    this.#clock = clock
    this.#maxDelayMs = maxDelayMs
    this.#openedAt = clock.now()
  }

  get status(): EventsStatus['archive'] {
    const waitedMs = this.#clock.now() - (this.#waitingSince ?? Number.POSITIVE_INFINITY)
    return {
      purgeDelayMs: Math.min(Math.max(0, waitedMs), this.#maxDelayMs),
      maxPurgeDelayMs: this.#maxDelayMs,
      purgedUnarchived: this.#purgedUnarchived,
    }
  }

  get #waitingSince(): number | undefined {
    if (this.#longestWaiting && this.#isArchived(this.#longestWaiting.entry)) this.#longestWaiting = undefined
    return this.#longestWaiting?.since
  }

  #isArchived({ record, sequence }: Entry): boolean {
    const { deliveredByAll } = this.#archive
    return (
      sequence <= deliveredByAll.sequence &&
      (record.kind === 'ended' || expiresAt(record) <= deliveredByAll.expiredThrough)
    )
  }

  /**
   * Returns when to check a record again, or undefined if it may be purged now.
   * @param dueAt when its purge was due
   * @param isShortOfRoom true to end the wait, because logins come before the archive
   */
  delayedUntil(entry: Entry, dueAt: number, now: number, isShortOfRoom: boolean): number | undefined {
    if (this.#isArchived(entry)) return undefined
    const since = Math.max(dueAt, this.#openedAt)
    if (since < (this.#waitingSince ?? Number.POSITIVE_INFINITY)) this.#longestWaiting = { entry, since }
    const latestPurgeAt = since + this.#maxDelayMs
    if (now < latestPurgeAt && !isShortOfRoom)
      return Math.min(latestPurgeAt, now + Math.min(Math.max(MIN_RECHECK_MS, now - since), MAX_RECHECK_MS))
    this.#purgedUnarchived++
    return undefined
  }
}
