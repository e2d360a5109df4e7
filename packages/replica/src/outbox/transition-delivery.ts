/** Feeds a sink with the facts of the journal: those of this region, and those that another region has orphaned. */
import { type CloudEvent, expiresAt, type SessionKey } from '@sojourn/core/internal'
import type { NotedEntry } from '@sojourn/store'
import { positionsIn } from '@sojourn/wire'
import { BATCH_BYTES, Delivery, type DeliveryOptions } from './delivery.js'
import { factsIn } from './fact-codec.js'
import { type Fact, isSession } from './facts.js'
import { bookmarkOf, endOfJournal, type JournalPosition, journalPositionIn } from './journal-position.js'
import { wants } from './selection.js'
import { Standby } from './standby.js'

/** After taking over facts of this many sessions, all later facts are repeated instead of only theirs. */
const MAX_REPEATED_SESSIONS = 100_000
/** The position moves by whole entries, so the last batch of each step is not full. */
const BATCHES_A_STEP = 4
/** Records read before other tasks run. */
const RECORDS_A_TURN = 128

export class TransitionDelivery extends Delivery {
  /** Where the sink was added. */
  readonly start: JournalPosition
  /** The facts of this region are delivered through here. */
  delivered: JournalPosition
  /** The facts of all regions are delivered through here. Reading resumes at this mark after a restart. */
  settled: JournalPosition
  /** The journal is read through here. A takeover moves it back. */
  #cursor: JournalPosition
  readonly #standby: Standby
  /** Sessions with a fact that was taken over late. Their later facts are repeated, so that the last one stays last. */
  readonly #repeated = new Set<SessionKey>()
  /** The sink has missed facts after this mark, and still needs the state of the sessions that changed since. */
  #gap: JournalPosition | undefined

  constructor(options: DeliveryOptions) {
    super(options)
    const { reader, store, clock, courier, reports } = options
    const isNew = reader.bookmark.length === 0 && reader.through > 0
    const mark = (index: number) =>
      isNew ? endOfJournal(store, clock) : journalPositionIn(reader.bookmark, index, store)
    this.#cursor = this.settled = mark(0)
    this.delivered = mark(1)
    this.start = mark(2)
    this.#standby = new Standby(courier.sink.name, reports)
    this.#note()
  }

  #note(): void {
    this.options.reader.done(this.settled.entry, bookmarkOf(this.settled, this.delivered, this.start))
  }

  protected async catchUp(): Promise<void> {
    await this.#readJournal()
    while (this.#gap) await this.#fill(this.#gap)
  }

  async #readJournal(): Promise<void> {
    const { store, clock, courier } = this.options
    courier.check()
    if (this.#standby.review()) {
      this.#cursor = this.#standby.first!
      this.#standby.clear()
    }
    const end = endOfJournal(store, clock)
    let mark = this.#cursor
    let events: CloudEvent[] = []
    let bytes = 0
    for await (const entries of store.notes.read(mark.entry, end.entry)) {
      for (const entry of entries) {
        mark = this.#collect(entry, mark, events)
        bytes += entry.notes?.bytes.length ?? 0
        if (events.length < BATCHES_A_STEP * courier.maxBatchEvents && bytes < BATCH_BYTES) continue
        await this.#send(events, mark)
        await this.pause()
        events = []
        bytes = 0
      }
      if (mark.entry < end.entry) await this.pause()
    }
    await this.#send(events, end)
  }

  /** Adds the events of an entry, and returns the mark after it. */
  #collect({ number, notes }: NotedEntry, before: JournalPosition, events: CloudEvent[]): JournalPosition {
    const { envelopes, courier, region, shard, entryOffset } = this.options
    if (notes === undefined) {
      this.#miss(before, events)
      return { ...before, entry: number }
    }
    const facts = factsIn(notes.bytes)
    let position: string | undefined
    for (let index = 0; index < facts.length; index++) {
      const fact = facts[index]!
      if (!wants(courier.sink, fact.kind) || !this.#isDue(fact, before)) continue
      position ??= positionsIn(region, notes.time, shard, entryOffset + number)
      events.push(envelopes.event(fact, this.selection, notes.time, position + index))
    }
    const sequence = Math.max(before.sequence, notes.sequence)
    return { entry: number, sequence, expiredThrough: before.expiredThrough, time: notes.time || before.time }
  }

  #isDue(fact: Fact, before: JournalPosition): boolean {
    const isReread = before.entry < this.delivered.entry
    if (isReread && (this.#repeated.has(fact.key) || this.#repeated.size >= MAX_REPEATED_SESSIONS)) return true
    if (fact.sender === undefined) return !isReread
    if (this.#standby.consider(fact, before) !== 'orphaned') return false
    this.courier.totals.takenOver++
    if (isReread) this.#repeated.add(fact.key)
    return true
  }

  /** Delivers the events up to a mark. */
  async #send(events: readonly CloudEvent[], mark: JournalPosition): Promise<void> {
    await this.courier.deliver(events)
    this.#cursor = mark
    if (mark.entry < this.delivered.entry) return
    this.#repeated.clear()
    this.delivered = mark
    // After a crash, an unfilled gap must be found again.
    if (this.#gap === undefined) this.settled = this.#standby.first ?? mark
    this.#note()
  }

  #miss(after: JournalPosition, events: CloudEvent[]): void {
    const { envelopes, clock, courier } = this.options
    // A new object tells a running scan that it must start again.
    this.#gap = { ...(this.#gap && this.#gap.entry < after.entry ? this.#gap : after) }
    const notice = envelopes.gap(this.#gap.entry, this.#gap.time, clock.now())
    if (events.at(-1)?.id === notice.id) return
    events.push(notice)
    courier.totals.gaps++
    courier.warn(
      `has missed events since ${notice.data.since}, which the journal does not have (events.retainBytes, events.retainFor)`,
    )
  }

  /** Sends the state of every session that has changed or expired since a mark. */
  async #fill(since: JournalPosition): Promise<void> {
    const { index } = this.options.store
    for (const keys of index.keys()) {
      const changed = keys.filter((key) => {
        const known = index.get(key)
        return known !== undefined && (known.sequence > since.sequence || known.isExpired)
      })
      for (let start = 0; start < changed.length; start += RECORDS_A_TURN)
        await this.#sendStates(changed.slice(start, start + RECORDS_A_TURN), since)
      await this.pause()
    }
    if (this.#gap === since) this.#gap = undefined
    await this.#readJournal()
  }

  async #sendStates(keys: readonly SessionKey[], since: JournalPosition): Promise<void> {
    const states = { live: [] as CloudEvent[], ended: [] as CloudEvent[] }
    for (const [at, key] of keys.entries()) {
      this.options.store.readAhead(keys, at)
      const entry = await this.committedEntry(key)
      if (entry === undefined || !isSession(entry.record)) continue
      const { record, sequence } = entry
      if (sequence > since.sequence || (record.kind === 'live' && expiresAt(record) > since.expiredThrough))
        states[record.kind].push(this.stateEvent(key, entry))
    }
    // The journal may have the end of a live session, and earlier facts of an ended one. The end must come last.
    await this.courier.deliver(states.live)
    await this.#readJournal()
    await this.courier.deliver(states.ended)
    await this.pause()
  }
}
