/**
 * Decides when a read lists all sessions of a key, although it has found the first one (ADR 109).
 *
 * Version 0.4 gives every session of a key a random id. If it deletes or sets a key whose first session has not reached
 * its region yet, only the listing shows that. So every read lists while that version may run, and afterwards each older
 * value is listed once more. A *marker* in the store shares the end of that time between processes, regions and
 * restarts. A store without values of that version gets no marker, and no read that finds a value lists.
 */
import type { SessionApi } from '@sojourn/core/internal'
import { ignoreRefusal } from '../store/store-calls.js'
import { hasEarlierFormat, type ValueSession } from './stored-value.js'

/** How long the earlier version is assumed to run after an upgrade has begun, and after each write that is seen. */
const PRESENT_FOR_MS = 7 * 86_400_000
const REFRESH_EVERY_MS = 60_000
/** The stored marker is rewritten only when it is more than this far behind the time that this process knows. */
const MARKER_TOLERANCE_MS = 3_600_000
/** The number of sessions that a starting process samples for values of the earlier version. Their order is random. */
const SAMPLED_SESSIONS = 64
/**
 * The most values that a process remembers as listed. It then forgets them all, and lists each again at its next read.
 */
const MAX_LISTED_VALUES = 32_768

interface Marker {
  read(): Promise<string | null>
  write(text: string, lifeMs: number): Promise<void>
}

export class EarlierWriters {
  static readonly #ofStores = new WeakMap<SessionApi, EarlierWriters>()
  readonly #sessions: SessionApi
  #presentUntil = 0
  #refreshedAt = Number.NEGATIVE_INFINITY
  #hasReadMarker = false
  /** The handles of the older values that were listed since the earlier version has gone. */
  readonly #listed = new Set<string>()

  private constructor(sessions: SessionApi) {
    this.#sessions = sessions
  }

  /** All adapters on one region or client share what they have seen. */
  static of(sessions: SessionApi): EarlierWriters {
    if (!EarlierWriters.#ofStores.has(sessions)) EarlierWriters.#ofStores.set(sessions, new EarlierWriters(sessions))
    return EarlierWriters.#ofStores.get(sessions)!
  }

  onWriteSeen(writtenAt: number): void {
    this.#extendTo(writtenAt + PRESENT_FOR_MS)
  }

  #extendTo(time: number): void {
    if (time <= this.#presentUntil) return
    this.#presentUntil = time
    this.#listed.clear()
  }

  needsRefresh(now: number): boolean {
    return Math.abs(now - this.#refreshedAt) >= REFRESH_EVERY_MS
  }

  /** Reads the marker, and extends it if this process knows of a later write. */
  async refresh(marker: Marker, now: number): Promise<void> {
    this.#refreshedAt = now
    const storedUntil = Number(await marker.read()) || 0
    this.#extendTo(storedUntil)
    // A client's token may not allow the sample. Reads of earlier values then show the upgrade.
    const mayBeUpgrade = storedUntil === 0 && !this.#hasReadMarker
    if (mayBeUpgrade && (await this.#hasEarlierValues().catch(ignoreRefusal))) this.onWriteSeen(now)
    this.#hasReadMarker = true
    const { maxLifetimeMs } = this.#sessions.lifetimes()
    const isNeeded = now < this.#presentUntil + maxLifetimeMs
    if (isNeeded && this.#presentUntil > storedUntil + MARKER_TOLERANCE_MS)
      await marker.write(String(this.#presentUntil), maxLifetimeMs)
  }

  async #hasEarlierValues(): Promise<boolean> {
    let count = 0
    for await (const { data } of this.#sessions.sessions()) {
      if (hasEarlierFormat(data)) return true
      if (++count === SAMPLED_SESSIONS) break
    }
    return false
  }

  /** Returns true if the earlier version may have superseded this first session. */
  needsListing({ createdAt, handle }: ValueSession, now: number): boolean {
    if (!this.#hasReadMarker) return true
    if (createdAt >= this.#presentUntil || this.#listed.has(handle)) return false
    // A value that lives longer was listed when its lifetime was extended.
    return now < this.#presentUntil + this.#sessions.lifetimes().maxLifetimeMs
  }

  onListed({ handle }: ValueSession, now: number): void {
    if (now < this.#presentUntil) return
    if (this.#listed.size >= MAX_LISTED_VALUES) this.#listed.clear()
    this.#listed.add(handle)
  }
}
