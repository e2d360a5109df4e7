/**
 * Feeds a sink that has `records: true` with whole records: first all of them, and then each one that changes. It reads
 * the feed (the latest state of every record, in commit order) instead of the journal, so it never has gaps.
 */
import { type CloudEvent, CompactRecord, encodeRecord, type SessionKey } from '@sojourn/core/internal'
import type { Entry, FeedCursor } from '@sojourn/store'
import { BATCH_BYTES, Delivery } from './delivery.js'
import { bookmarkOf, endOfJournal, type JournalPosition, journalPositionIn } from './journal-position.js'

export class RecordDelivery extends Delivery {
  delivered = this.#savePosition(journalPositionIn(this.options.reader.bookmark, 0, this.options.store))

  /** Saves the position as the reader's bookmark. No journal entries are needed, so all are marked as read. */
  #savePosition(position: JournalPosition): JournalPosition {
    const { reader, store, clock } = this.options
    const withTime = { ...position, time: position.time || clock.now() }
    reader.done(store.annotations.head, bookmarkOf(withTime))
    return withTime
  }

  protected async catchUp(): Promise<void> {
    const { store, clock, publisher } = this.options
    publisher.throwIfClosed()
    const end = endOfJournal(store, clock)
    const cursor = store.index.openFeed(this.delivered.sequence)
    try {
      while (this.delivered.sequence < end.sequence) {
        const { events, sequence } = await this.#nextBatch(cursor, end.sequence)
        await publisher.deliver(events)
        this.delivered = this.#savePosition({ ...this.delivered, sequence })
        await this.yieldOrStop()
      }
      this.delivered = this.#savePosition({ ...end, sequence: this.delivered.sequence })
    } finally {
      store.index.closeFeed(cursor)
    }
  }

  /** Returns the next batch of records, and the sequence through which it covers the feed. */
  async #nextBatch(cursor: FeedCursor, endSequence: number): Promise<{ events: CloudEvent[]; sequence: number }> {
    const { store, publisher } = this.options
    const events: CloudEvent[] = []
    for (let bytes = 0; ;) {
      await store.loadAhead(cursor, events.length)
      const next = store.index.nextInFeed(cursor)
      if (next === undefined) return { events, sequence: endSequence }
      const entry = await this.committedEntry(next.key)
      if (entry) events.push(this.#recordEvent(next.key, entry))
      bytes += entry?.size ?? 0
      if (bytes >= BATCH_BYTES || events.length >= publisher.maxBatchEvents) return { events, sequence: next.sequence }
    }
  }

  #recordEvent(key: SessionKey, entry: Entry): CloudEvent {
    const { record } = entry
    const encoded = encodeRecord(record, record instanceof CompactRecord ? record.bytes : undefined)
    const event = this.stateEvent(key, entry)
    return { ...event, data: { ...event.data, record: encoded.toBase64() } }
  }
}
