/**
 * Remembers the sessions that this region has *announced*: it has sent `revived` or a live `state` for them (ADR 30).
 *
 * Such an event has a new id, the current time, and the session's data as of one commit. If that commit is part of a
 * backlog, later ones follow, whose own events the peer delivered long ago. A consumer would keep the old data for good.
 * So the region announces the session again after each such commit.
 */
import type { SessionKey } from '@sojourn/core/internal'
import type { ReplicaContext } from '../context.js'

export class AnnouncedSessions {
  readonly #context: ReplicaContext
  /** The monotonic time of each session's last announcement, the oldest first. */
  readonly #announcedAt = new Map<SessionKey, number>()

  constructor(context: ReplicaContext) {
    this.#context = context
  }

  /** Remembers an announcement, and forgets the oldest one beyond `limits.maxCacheEntries`. */
  add(key: SessionKey): void {
    const { clock, settings } = this.#context
    this.#announcedAt.delete(key)
    this.#announcedAt.set(key, clock.monotonic())
    if (this.#announcedAt.size > settings.limits.maxCacheEntries)
      this.#announcedAt.delete(this.#announcedAt.keys().next().value!)
  }

  /** Returns true if a commit that arrives from a region may have been made before the session's last announcement. */
  mayHaveMissed(key: SessionKey, region: string): boolean {
    const announcedAt = this.#announcedAt.get(key)
    return announcedAt !== undefined && !this.#context.links.get(region)?.peerHead.isCompleteAt(announcedAt)
  }
}
