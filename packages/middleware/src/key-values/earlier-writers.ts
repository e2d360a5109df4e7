/**
 * Decides when a read lists all sessions of a key, although it has found the first one (ADR 109).
 *
 * Version 0.4 gives every session of a key a random id. If it deletes or sets a key whose first session has not reached
 * its region yet, only the listing shows that. Nothing tells a process whether that version still runs somewhere, and a
 * listing asks every shard. So a few reads a second list, and all do once a recent write of that version has been seen.
 */
import type { SessionApi } from '@sojourn/core/internal'

const SAMPLE_EVERY_MS = 100
/** The samples that a quiet process saves up. */
const MAX_SAVED_SAMPLES = 20
/** How long after one of its writes the earlier version is assumed to run. */
const PRESENT_FOR_MS = 86_400_000

export class EarlierWriters {
  static readonly #ofStores = new WeakMap<SessionApi, EarlierWriters>()
  #presentUntil = Number.NEGATIVE_INFINITY
  /** The samples up to this time have been taken. */
  #sampledUntil = Number.NEGATIVE_INFINITY

  /** All adapters on one region or client share what they have seen. */
  static of(sessions: SessionApi): EarlierWriters {
    if (!EarlierWriters.#ofStores.has(sessions)) EarlierWriters.#ofStores.set(sessions, new EarlierWriters())
    return EarlierWriters.#ofStores.get(sessions)!
  }

  noteWrite(writtenAt: number): void {
    this.#presentUntil = Math.max(this.#presentUntil, writtenAt + PRESENT_FOR_MS)
  }

  /** Returns true if this read must list, and counts it as a sample. */
  claimListing(now: number): boolean {
    if (now < this.#presentUntil) return true
    this.#sampledUntil = Math.min(now, Math.max(this.#sampledUntil, now - MAX_SAVED_SAMPLES * SAMPLE_EVERY_MS))
    if (this.#sampledUntil + SAMPLE_EVERY_MS > now) return false
    this.#sampledUntil += SAMPLE_EVERY_MS
    return true
  }
}
