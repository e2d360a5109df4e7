/**
 * Decides about *overdue* records: those that a peer sends, that are unknown here, and whose purge is already due
 * (ADR 7).
 *
 * A region that stored each of them would pass it on, purge it, and take it again from the next peer, so that it circled
 * for ever. But dropping each would lose a late edit that we must relay to a region that has renewed the session. So an
 * overdue record is dropped unless somebody may need it, and is then stored only once.
 *
 * If there are too many to remember, the rest are stored each time that they arrive, and may circle. The memory then
 * stays as it is until its records have stopped, and takes the next batch. Evicting the oldest record instead would
 * forget each one just before it returns, so that none ever stopped.
 */
import { invisibleEverywhereAt, recordVersion, type SessionKey, type SessionRecord } from '@sojourn/core/internal'
import type { ReplicaContext } from '../../context.js'

/** The most overdue records that are remembered. */
export const MAX_REMEMBERED_RECORDS = 16_384
/** The records are forgotten once none has been added for this long. */
export const FORGET_AFTER_MS = 600_000

export class OverdueRecords {
  readonly #context: ReplicaContext
  /** The key and version of each overdue record that was stored. */
  readonly #stored = new Set<string>()
  /** When the last of them was added (monotonic). */
  #lastStoredAt = 0

  constructor(context: ReplicaContext) {
    this.#context = context
  }

  /** Returns true if a peer's record that is unknown here must be stored. */
  admit(sender: string, key: SessionKey, record: SessionRecord, now: number): boolean {
    if (!this.#isOverdue(record, now)) return true
    const { settings, clock } = this.#context
    if (clock.monotonic() - this.#lastStoredAt >= FORGET_AFTER_MS) this.#stored.clear()
    // A region with sinks may have to deliver the record's events in the place of its writer.
    const isNeeded = settings.events.sinks.length > 0 || this.#mayBeLiveElsewhere(sender)
    return isNeeded && !this.#stored.has(key + recordVersion(record))
  }

  /** Remembers an admitted record, if there is room, once it is written. If the write fails, the peer sends it again. */
  onCommit(key: SessionKey, record: SessionRecord, now: number, written: Promise<void>): void {
    if (!this.#isOverdue(record, now)) return
    const remember = () => {
      if (this.#stored.size >= MAX_REMEMBERED_RECORDS) return
      this.#stored.add(key + recordVersion(record))
      this.#lastStoredAt = this.#context.clock.monotonic()
    }
    written.then(remember, () => {})
  }

  #isOverdue(record: SessionRecord, now: number): boolean {
    const { settings, clock } = this.#context
    return invisibleEverywhereAt(record) + settings.purgeGraceMs <= now && clock.mayPurge
  }

  /**
   * True if a third region may have renewed the session, or created one with the same id. It has not if we have all
   * its commits up to `purgeGrace` ago, because we would then have that session, too.
   */
  #mayBeLiveElsewhere(sender: string): boolean {
    const { settings, clock, links } = this.#context
    const graceBegin = clock.monotonic() - settings.purgeGraceMs
    const hasCommitsOf = (region: string) => links.get(region)?.peerHead.isCompleteAt(graceBegin)
    return [...settings.peers.keys()].some((region) => region !== sender && !hasCommitsOf(region))
  }
}
