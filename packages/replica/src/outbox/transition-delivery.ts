/**
 * Feeds a sink with the transitions of sessions (created, ended and so on), which the journal stores as outbox events.
 * - It sends this region's events, and skips those of other regions, which `OrphanWatch` keeps track of.
 * - If a region fails to deliver its events, they are *orphaned*. The loop then rereads the journal and sends them.
 * - If the journal has dropped entries that the sink needed, it sends a `gap` event, and then the current state of each
 *   session that has changed since.
 */
import { type CloudEvent, expiresAt, type SessionKey } from '@sojourn/core/internal'
import type { AnnotatedEntry } from '@sojourn/store'
import { BATCH_BYTES, Delivery, type DeliveryOptions } from './delivery.js'
import { decodeEvents } from './event-codec.js'
import { bookmarkOf, endOfJournal, type JournalPosition, journalPositionIn } from './journal-position.js'
import { OrphanWatch } from './orphan-watch.js'
import { isSession, type OutboxEvent } from './outbox-events.js'
import { acceptsKind } from './selection.js'

/** If a takeover affects this many sessions, all later events are resent, instead of only those of these sessions. */
const MAX_RESENT_SESSIONS = 100_000
/** A step collects up to this many batches. It ends with a whole entry, so its last batch is only partly full. */
const BATCHES_PER_STEP = 4
const RECORDS_PER_TICK = 128

export class TransitionDelivery extends Delivery {
  /** The position at which the sink was added. */
  readonly start: JournalPosition
  /** This region's events are delivered through this position. */
  delivered: JournalPosition
  /** All regions' events are delivered through this position. Reading resumes here after a restart. */
  deliveredByAll: JournalPosition
  /** The journal has been read through this position. A takeover moves it back. */
  #cursor: JournalPosition
  readonly #orphanWatch: OrphanWatch
  /**
   * Sessions with an event that was taken over late. Their later events are resent, so that the last one arrives last.
   */
  readonly #sessionsToResend = new Set<SessionKey>()
  /**
   * The journal's last entry when the shard was opened. The previous owner may have stopped in the middle of a takeover,
   * after a late event and before the end that had to follow it. Nothing records that, and the peer may have confirmed
   * the event since. So the ends that we read through this entry are sent again, whichever region made them.
   */
  readonly #repeatEndsThrough: number
  /** The sessions with an expiry among the entries through {@link #repeatEndsThrough}, while those are being read. */
  readonly #expiredBeforeStart = new Set<SessionKey>()
  /** Set if the sink missed events after this position, and still needs the state of the sessions changed since. */
  #gap: JournalPosition | undefined

  constructor(options: DeliveryOptions) {
    super(options)
    const { reader, store, clock, publisher, reports } = options
    // A sink that was just added starts at the end of the journal. If the saved positions were lost, `through` is 0.
    const isNew = reader.bookmark.length === 0 && reader.through > 0
    const storedPosition = (index: number) =>
      isNew ? endOfJournal(store, clock) : journalPositionIn(reader.bookmark, index, store)
    this.#cursor = this.deliveredByAll = storedPosition(0)
    this.delivered = storedPosition(1)
    this.start = storedPosition(2)
    this.#repeatEndsThrough = store.annotations.head
    this.#orphanWatch = new OrphanWatch(publisher.sink.name, reports)
    this.#savePosition()
  }

  #savePosition(): void {
    this.options.reader.done(this.deliveredByAll.entry, bookmarkOf(this.deliveredByAll, this.delivered, this.start))
  }

  protected async catchUp(): Promise<void> {
    await this.#readJournal()
    while (this.#gap) await this.#fillGap(this.#gap)
  }

  async #readJournal(): Promise<void> {
    const { store, clock, publisher } = this.options
    publisher.throwIfClosed()
    if (this.#orphanWatch.pruneAndFindOrphans()) {
      this.#cursor = this.#orphanWatch.firstAwaitedPosition!
      this.#orphanWatch.clear()
    }
    const end = endOfJournal(store, clock)
    let reached = this.#cursor
    let events: CloudEvent[] = []
    let bytes = 0
    for await (const entries of store.annotations.read(reached.entry, end.entry)) {
      for (const entry of entries) {
        reached = this.#collectEvents(entry, reached, events)
        bytes += entry.annotation?.bytes.length ?? 0
        if (events.length < BATCHES_PER_STEP * publisher.maxBatchEvents && bytes < BATCH_BYTES) continue
        await this.#send(events, reached)
        await this.yieldOrStop()
        events = []
        bytes = 0
      }
      if (reached.entry < end.entry) await this.yieldOrStop()
    }
    await this.#send(events, end)
    this.#expiredBeforeStart.clear()
  }

  /** Adds the events of an entry to `events`, and returns the position after the entry. */
  #collectEvents(
    { number, annotation }: AnnotatedEntry,
    before: JournalPosition,
    events: CloudEvent[],
  ): JournalPosition {
    const { envelopes, publisher } = this.options
    if (annotation === undefined) {
      this.#reportGap(before, events)
      return { ...before, entry: number }
    }
    const stored = decodeEvents(annotation.bytes)
    const expired = this.#expiredBeforeStart
    let position: string | undefined
    for (let index = 0; index < stored.length; index++) {
      const event = stored[index]!
      if (event.kind === 'expired' && number <= this.#repeatEndsThrough && expired.size < MAX_RESENT_SESSIONS)
        expired.add(event.key)
      if (!acceptsKind(publisher.sink, event.kind) || !this.#shouldSend(event, before, annotation.time)) continue
      position ??= envelopes.positionPrefix(number, annotation.time)
      events.push(envelopes.toEvent(event, this.selection, annotation.time, position + index))
    }
    const sequence = Math.max(before.sequence, annotation.sequence)
    return { entry: number, sequence, expiredThrough: before.expiredThrough, time: annotation.time || before.time }
  }

  /**
   * Returns true if this region may have sent another event of a session after its end. A peer's end without details
   * means that the session was absent here. So it has no earlier events, unless it had expired and been purged. A
   * region that joins gets all old logouts in this form, and their `-partial` ids would be new to a consumer.
   */
  #mayNeedRepeating({ key, sender, lifetime }: OutboxEvent): boolean {
    const expired = this.#expiredBeforeStart
    return sender === undefined || lifetime !== undefined || expired.has(key) || expired.size >= MAX_RESENT_SESSIONS
  }

  /** Decides whether to send an event. On a reread after a takeover, our own events have already been sent. */
  #shouldSend(event: OutboxEvent, before: JournalPosition, recordedAt: number): boolean {
    if (event.kind === 'ended' && before.entry < this.#repeatEndsThrough && this.#mayNeedRepeating(event)) return true
    const isReread = before.entry < this.delivered.entry
    if (isReread && (this.#sessionsToResend.has(event.key) || this.#sessionsToResend.size >= MAX_RESENT_SESSIONS))
      return true
    if (event.sender === undefined) return !isReread
    if (this.#orphanWatch.trackEvent(event, before, recordedAt) !== 'orphaned') return false
    this.publisher.totals.takenOver++
    if (isReread) this.#sessionsToResend.add(event.key)
    return true
  }

  /** Delivers events, and advances the positions to `reached`. */
  async #send(events: readonly CloudEvent[], reached: JournalPosition): Promise<void> {
    await this.publisher.deliver(events)
    this.#cursor = reached
    if (reached.entry < this.delivered.entry) return
    this.#sessionsToResend.clear()
    this.delivered = reached
    // Keep the restart position before an unfilled gap, so that the gap is found again after a crash.
    if (this.#gap === undefined) this.deliveredByAll = this.#orphanWatch.firstAwaitedPosition ?? reached
    this.#savePosition()
  }

  #reportGap(after: JournalPosition, events: CloudEvent[]): void {
    const { envelopes, clock, publisher } = this.options
    // Create a new object, so that a running `#fillGap` notices the new gap and starts again.
    this.#gap = { ...(this.#gap && this.#gap.entry < after.entry ? this.#gap : after) }
    const gapEvent = envelopes.gapEvent(this.#gap.entry, this.#gap.time, clock.now())
    if (events.at(-1)?.id === gapEvent.id) return
    events.push(gapEvent)
    publisher.totals.gaps++
    publisher.warn(
      `has missed events since ${gapEvent.data.since}, which the journal does not have (events.retainBytes, events.retainFor)`,
    )
  }

  /** Sends the state of every session that has changed or expired since a position. */
  async #fillGap(since: JournalPosition): Promise<void> {
    const { index } = this.options.store
    for (const keys of index.keys()) {
      const changed = keys.filter((key) => {
        const indexed = index.get(key)
        return indexed !== undefined && (indexed.sequence > since.sequence || indexed.isExpired)
      })
      for (let start = 0; start < changed.length; start += RECORDS_PER_TICK)
        await this.#sendStates(changed.slice(start, start + RECORDS_PER_TICK), since)
      await this.yieldOrStop()
    }
    if (this.#gap === since) this.#gap = undefined
    await this.#readJournal()
  }

  async #sendStates(keys: readonly SessionKey[], since: JournalPosition): Promise<void> {
    const states = { live: [] as CloudEvent[], ended: [] as CloudEvent[] }
    for (const [index, key] of keys.entries()) {
      await this.options.store.loadAhead(keys, index)
      const entry = await this.committedEntry(key)
      if (entry === undefined || !isSession(entry.record)) continue
      const { record, sequence } = entry
      if (sequence > since.sequence || (record.kind === 'live' && expiresAt(record) > since.expiredThrough))
        states[record.kind].push(this.stateEvent(key, entry))
    }
    // A session's end must arrive last. The journal may have the end of a session that was read as live, and earlier
    // events of an ended one. So send the live states, then the rest of the journal, and then the ended states.
    await this.publisher.deliver(states.live)
    await this.#readJournal()
    await this.publisher.deliver(states.ended)
    await this.yieldOrStop()
  }
}
