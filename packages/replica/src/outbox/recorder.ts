/**
 * Writes the events of each commit into the same journal entry as the commit, so that neither can exist without
 * the other. Every region records all events. One that another region must deliver names
 * that region as its `sender`.
 */
import type { EndedRecord, EventKind, FeedId, Item, LiveRecord, SessionKey } from '@sojourn/core/internal'
import { applyItem, dataToJson, EVENT_KINDS, expiresAt, isVisible } from '@sojourn/core/internal'
import type { Commit, Entry, Origin, RecordRead, RecordStore, TransactOptions } from '@sojourn/store'
import type { ReplicaContext } from '../context.js'
import { maxMergedBytesOf } from '../options.js'
import type { ReplicationProgress } from '../peering/sync/replication-progress.js'
import type { AnnouncedSessions } from './announced.js'
import { writeEvent } from './event-codec.js'
import {
  eventOf,
  expiryEvent,
  laterStateOf,
  type OutboxEvent,
  type Sender,
  stateOf,
  transitionEvents,
} from './outbox-events.js'
import { OvertakenSessions } from './overtaken.js'
import { acceptsKind, type Selection, select, selectionOf } from './selection.js'

/** The reuse of an old secret is recorded once per session in this period, so that a thief cannot fill the journal. */
const REUSE_PERIOD_MS = 1_000
/** A new store remembers this many expired sessions, which should outlast its initial sync. */
const MAX_EXPIRED_KEYS = 10_000

interface RecorderContext extends ReplicaContext {
  readonly progress: Pick<ReplicationProgress, 'regionOf'>
}

export class Recorder {
  readonly #context: RecorderContext
  readonly #selections: ReadonlyMap<EventKind, Selection | undefined>
  readonly #ownFeeds: ReadonlySet<FeedId>
  /** All sessions that have ever expired in this store. Undefined after a restart, or once they are too many. */
  #expiredKeys: Set<SessionKey> | undefined
  readonly #announced: AnnouncedSessions
  readonly #overtaken: OvertakenSessions
  #recentReuses = { period: 0, keys: new Set<SessionKey>() }

  constructor(context: RecorderContext, announced: AnnouncedSessions) {
    const { store, settings } = context
    // Data that no reader's filter allows is not recorded.
    const filters = [settings.events, ...settings.events.sinks.filter(({ records }) => !records)]
    this.#context = context
    this.#selections = new Map(
      EVENT_KINDS.map((kind) => [kind, selectionOf(...filters.filter((filter) => acceptsKind(filter, kind)))]),
    )
    this.#ownFeeds = new Set([store.actor, ...store.lineage.map(({ feed }) => feed)])
    this.#overtaken = new OvertakenSessions(settings.limits.maxRecentBytes)
    this.#announced = announced
    this.#expiredKeys = store.lineage.length === 0 && store.committed === 0 ? new Set() : undefined
  }

  /** Records the events of a commit. The store calls it with the previous state, before it writes the journal entry. */
  readonly recordCommit = ({ key, entry, event }: Commit, reading: RecordRead, options: TransactOptions): void => {
    const isLocal = options.source === undefined
    // Fast path: most commits are renewals, which cause no event.
    if (entry === undefined || (isLocal && event === undefined && !this.#isExpiryProcessed(reading))) return
    const before = reading.state === 'held' ? reading : undefined
    const { origin, source } = options
    // The peer from which a commit came delivers its events, unless ours have details that the peer lacked.
    const sender =
      origin && !knowsMoreThanSender(before, entry) ? { feed: origin.feed, at: origin.sequence } : undefined
    const isAnnouncementStale = before && source !== undefined && this.#announced.mayHaveMissed(key, source)
    if (before && (!isLocal || this.#isExpiryProcessed(before))) this.#recordRevival(key, before, entry)
    const events = transitionEvents(key, before?.record, entry.record)
    for (const event of events) this.#writeEvent(event, event.kind === 'ended' ? before : entry, sender)
    if (isAnnouncementStale && events.length > 0) this.#recordLaterState(key, entry)
    if (!before && !isLocal) this.#recordArrival(key, entry, options.isCatchUp ? sender : undefined)
    // The reaper (the task that reports expiries) has already passed this deadline. After a crash, it would assume that
    // the expiry was recorded.
    if (this.#isExpiryProcessed(entry)) this.recordExpiry(key, entry)
  }

  /** Returns true if the reaper has already processed all expiries up to this session's deadline. */
  #isExpiryProcessed(reading: RecordRead): boolean {
    if (reading.state !== 'held' || reading.record.kind !== 'live') return false
    return expiresAt(reading.record) <= this.#context.store.expiredThrough
  }

  /**
   * Records `revived` if a commit brings back an expired session. It does not check whether the expiry was reported,
   * because a crash or a late commit can make the reaper forget that.
   */
  #recordRevival(key: SessionKey, before: Entry, after: Entry): void {
    if (before.record.kind !== 'live') return
    const now = this.#context.clock.now()
    const deadline = expiresAt(before.record)
    if ((deadline <= now || this.#isExpiryProcessed(before)) && isVisible(after.record, Math.max(deadline, now)))
      this.#announce(eventOf('revived', key, deadline, after.record), after)
  }

  /**
   * Records the state of a session that is new here, in two cases where `created` alone may mislead. A catch-up skips
   * the session's transitions. An old session may have expired and been purged here while a peer renewed it.
   * @param catchUpSender the sender, if the session came in a catch-up
   */
  #recordArrival(key: SessionKey, entry: Entry, catchUpSender: Sender | undefined): void {
    const { record } = entry
    const now = this.#context.clock.now()
    if (!isVisible(record, now)) return
    if (this.#mayHaveExpiredHere(key, record, now)) this.#announce(stateOf(key, record, now), entry)
    else if (catchUpSender) this.#writeEvent(stateOf(key, record, now), entry, catchUpSender)
  }

  /**
   * Returns true if a live session that is absent here may have expired and been purged. A new store knows that exactly.
   * Otherwise, it takes a session that is older than `purgeGrace`, and whose first deadline was replaced.
   */
  #mayHaveExpiredHere(
    key: SessionKey,
    { idle: { timestamp }, limit: { createdAt } }: LiveRecord,
    now: number,
  ): boolean {
    if (this.#expiredKeys) return this.#expiredKeys.has(key)
    const isRenewed = timestamp.time !== createdAt || timestamp.count > 0
    return isRenewed && createdAt + this.#context.settings.purgeGraceMs <= now
  }

  /** Records the state of an announced session after a later commit of the same backlog. See `announced.ts`. */
  #recordLaterState(key: SessionKey, entry: Entry): void {
    const { clock, settings } = this.#context
    const now = clock.now()
    if (isVisible(entry.record, now)) this.#announce(laterStateOf(key, entry.record, now, settings.region), entry)
  }

  /** Records an event which says that a session is live. This region delivers it. */
  #announce(event: OutboxEvent, entry: Entry): void {
    this.#announced.add(event.key)
    this.#writeEvent(event, entry, undefined)
  }

  /** Remembers a session whose end is about to be committed before its earlier writes. See `overtaken.ts`. */
  rememberOvertaken(key: SessionKey, before: RecordRead, tombstone: EndedRecord, end: Origin): void {
    const entry = before.state === 'held' ? before : undefined
    if (entry?.record.kind !== 'ended') this.#overtaken.set(key, { tombstone, end, entry })
  }

  /**
   * Records the events of an item that its session's end has overtaken. The end is repeated after them, so that it
   * stays the last event, and now has the session's details. Returns false if nothing was recorded.
   * @throws CHANGE_INVALID, RECORD_INVALID
   */
  recordOvertaken(item: Item, origin: Origin): boolean {
    const { key } = item
    const overtaken = this.#overtaken.get(key)
    if (overtaken === undefined) return false
    const { store, settings, clock } = this.#context
    const { tombstone, end, entry: before } = overtaken
    const decision = applyItem(before?.record, item, { maxMergedBytes: maxMergedBytesOf(settings), now: clock.now() })
    const after = store.preview(key, before ?? { state: 'absent' }, decision)
    if (after === undefined) return false
    // The end has now arrived in its order, so nothing of this session is left in that feed.
    if (after.record.kind === 'ended') {
      this.#overtaken.delete(key)
      return false
    }
    this.#overtaken.set(key, { ...overtaken, entry: after })
    const events = transitionEvents(key, before?.record, after.record)
    if (events.length === 0) return false
    const sender = { feed: origin.feed, at: origin.sequence }
    for (const event of events) this.#writeEvent(event, after, sender)
    // One region delivers both, so that the end follows even if the events came from a third region.
    const endSender = origin.feed === end.feed ? { ...sender, at: Math.max(sender.at, end.sequence) } : undefined
    for (const event of transitionEvents(key, after.record, tombstone)) this.#writeEvent(event, after, endSender)
    return true
  }

  /** Records an expiry. Every region does so, but only the region of the last renewal delivers it. */
  recordExpiry(key: SessionKey, entry: Entry): void {
    const record = entry.record as LiveRecord
    const { actor: feed } = record.idle.timestamp
    const at = expiresAt(record)
    if (this.#expiredKeys && this.#expiredKeys.add(key).size > MAX_EXPIRED_KEYS) this.#expiredKeys = undefined
    this.#writeEvent(expiryEvent(key, record), entry, this.#ownFeeds.has(feed) ? undefined : { feed, at })
  }

  /** Records the use of a superseded secret. Returns false if nothing was recorded. */
  recordReuse(key: SessionKey, reading: RecordRead): boolean {
    const period = Math.floor(this.#context.clock.now() / REUSE_PERIOD_MS)
    if (period !== this.#recentReuses.period) this.#recentReuses = { period, keys: new Set() }
    if (this.#recentReuses.keys.has(key) || reading.state !== 'held' || reading.record.kind !== 'live') return false
    this.#recentReuses.keys.add(key)
    this.#writeEvent(eventOf('reused', key, period, reading.record), reading, undefined)
    return true
  }

  #writeEvent(event: OutboxEvent, entry: Entry | undefined, sender: Sender | undefined): void {
    const { store } = this.#context
    event.sender = sender
    event.data = entry && selectedDataJson(store, entry, this.#selections.get(event.kind))
    event.origin = this.#originOf(event)
    writeEvent(store.annotations.out, event)
  }

  /** Returns the region in which an event happened, unless that region delivers it. A relay also delivers events. */
  #originOf({ author, sender }: OutboxEvent): string | undefined {
    const { store, settings, progress } = this.#context
    if (author === undefined || author === (sender?.feed ?? store.actor)) return undefined
    return this.#ownFeeds.has(author) ? settings.region : progress.regionOf(author)
  }
}

/** Returns the selected data of a live record as JSON, for {@link OutboxEvent.data}. */
export const selectedDataJson = (
  store: RecordStore,
  entry: Entry,
  selection: Selection | undefined,
): string | undefined => {
  const view = selection && store.viewOf(entry)
  return view && JSON.stringify(dataToJson(select(view.data, selection!)))
}

/** True if a peer ended a session that it did not have, which shows in a later `retainUntil` than the session's. */
const knowsMoreThanSender = (before: Entry | undefined, { record }: Entry): boolean =>
  record.kind === 'ended' && before?.record.kind === 'live' && record.end.retainUntil > before.record.limit.retainUntil
