/**
 * Remembers the sessions that this region has *announced*: it has sent `revived` or a live `state` for them (ADR 30).
 *
 * Such an event has a new id, the current time, and the session's data as of one commit. If that commit is part of a
 * backlog, later ones follow, whose own events the peer delivered long ago. A consumer would keep the old data for good.
 * So the region announces the session again after each such commit.
 *
 * The backlog can outlast this run of the store. So each checkpoint saves the sessions, and the next run adds those that
 * the journal has announced since.
 */
import { ByteReader, KEY_BYTES, type SessionKey } from '@sojourn/core/internal'
import type { ReplicaContext } from '../context.js'
import { decodeEvents } from './event-codec.js'

/** The maximum number of sessions that a checkpoint saves. It keeps the latest. */
const MAX_SAVED_SESSIONS = 16_384

export class AnnouncedSessions {
  readonly #context: ReplicaContext
  /** The monotonic time of each session's last announcement, the oldest first. */
  readonly #announcedAt = new Map<SessionKey, number>()

  constructor(context: ReplicaContext) {
    this.#context = context
  }

  /** Loads the announcements of the earlier runs, and has checkpoints save them. @throws STORE_FAILED, STORE_CORRUPT */
  async load(): Promise<void> {
    const { memos, annotations } = this.#context.store
    for (const reader = new ByteReader(memos.outbox.stored, 'STORE_CORRUPT'); reader.left > 0;)
      this.add(reader.hex(KEY_BYTES))
    for await (const entries of annotations.read(memos.checkpoint, annotations.head))
      for (const { kind, key, sender } of entries.flatMap((entry) =>
        entry.annotation ? decodeEvents(entry.annotation.bytes) : [],
      ))
        if (sender === undefined && (kind === 'revived' || kind === 'state')) this.add(key)
    memos.outbox.encode = () => Buffer.from([...this.#announcedAt.keys()].slice(-MAX_SAVED_SESSIONS).join(''), 'hex')
  }

  /** Forgets the announcements for which no peer has an earlier commit left. */
  prune(): void {
    const regions = [...this.#context.settings.peers.keys()]
    // The app may be about to add its peers.
    if (regions.length === 0) return
    for (const key of this.#announcedAt.keys()) {
      if (regions.some((region) => this.mayHaveMissed(key, region))) return
      this.#announcedAt.delete(key)
    }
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
