/**
 * Reads the events that the journal still retains, from all regions, in pages. It serves replays through
 * `sojourn events` and the admin API.
 */
import { type CloudEvent, yieldToLoop } from '@sojourn/core/internal'
import type { AnnotatedEntry } from '@sojourn/store'
import type { EventOffset } from '@sojourn/wire'
import type { ReplicaContext } from '../context.js'
import type { ReplicationProgress } from '../peering/sync/replication-progress.js'
import { BATCH_BYTES } from './delivery.js'
import type { EnvelopeBuilder } from './envelopes.js'
import { decodeEvents } from './event-codec.js'
import { acceptsKind, type Filter, selectionOf } from './selection.js'

/** A page ends after this many events or entries, so that reading it takes only milliseconds. */
const PAGE_EVENTS = 1_000
const PAGE_ENTRIES = 32_768

/** Where to start: at `position`, otherwise at `time` (epoch milliseconds; 0 is the oldest event), otherwise now. */
export interface EventStart {
  readonly position?: EventOffset | undefined
  readonly time?: number | undefined
}

export interface EventPage {
  readonly events: readonly {
    readonly event: CloudEvent
    /** The position after the event. */
    readonly next: EventOffset
    /** When it was recorded. */
    readonly time: number
    /** The region whose commit caused it, if that is known. For an expiry, the region of the last use. */
    readonly origin?: string | undefined
  }[]
  readonly next: EventOffset
  /** The number of the journal's last entry. */
  readonly head: number
}

interface EventReaderContext extends ReplicaContext {
  readonly progress: ReplicationProgress
}

export class EventReader {
  readonly #context: EventReaderContext
  readonly #envelopes: EnvelopeBuilder

  constructor(context: EventReaderContext, envelopes: EnvelopeBuilder) {
    this.#context = context
    this.#envelopes = envelopes
  }

  /** Reads one page of events. @throws STORE_FAILED */
  async readPage({ position, time }: EventStart, filter: Filter): Promise<EventPage> {
    const { entryOffset } = this.#context.settings
    const shift = ({ entry, index }: EventOffset, offset: number) => ({ entry: entry + offset, index })
    // A lower position is from before the region moved, so fall back to the time.
    const localPosition = position && position.entry > entryOffset ? shift(position, -entryOffset) : undefined
    const page = await this.#readLocalPage({ position: localPosition, time }, filter)
    if (entryOffset === 0) return page
    const events = page.events.map((item) => ({ ...item, next: shift(item.next, entryOffset) }))
    return { events, next: shift(page.next, entryOffset), head: page.head + entryOffset }
  }

  async #readLocalPage({ position, time }: EventStart, filter: Filter): Promise<EventPage> {
    const { store, clock } = this.#context
    const { head } = store.annotations
    // A position beyond the end belongs to a journal that was lost, so fall back to the time.
    const start = position && position.entry <= head + 1 ? position : await this.#positionAt(time)
    const events: EventPage['events'][number][] = []
    let next = start
    let bytes = 0
    // A reader that starts at the oldest event gets no gap for the entries that were dropped before it.
    let isBeforeOldest = time === 0 && position === undefined
    for await (const entries of store.annotations.read(start.entry - 1, head))
      for (const entry of entries) {
        const firstIndex = next.index
        next = { entry: entry.number + 1, index: 0 }
        if (entry.annotation) for (const item of this.#eventsOf(entry, firstIndex, filter)) events.push(item)
        // An entry without an annotation means that events are missing. Report consecutive ones as one gap, and ignore
        // entry 1, which has no events and which a database drops at the first checkpoint.
        else if (!isBeforeOldest && entry.number > 1 && events.at(-1)?.event.data.since === undefined) {
          const since = events.at(-1)?.time ?? time ?? 0
          events.push({ event: this.#envelopes.gapEvent(entry.number, since, clock.now()), next, time: since })
        }
        if (entry.annotation?.time) isBeforeOldest = false
        bytes += entry.annotation?.bytes.length ?? 0
        if (events.length >= PAGE_EVENTS || bytes >= BATCH_BYTES || next.entry - start.entry >= PAGE_ENTRIES)
          return { events, next, head }
      }
    return { events, next, head }
  }

  #eventsOf({ number: entry, annotation }: AnnotatedEntry, firstIndex: number, filter: Filter): EventPage['events'] {
    const { settings, progress } = this.#context
    const { time, bytes } = annotation!
    if (bytes.length === 0) return []
    const selection = selectionOf(filter)
    const position = this.#envelopes.positionPrefix(entry, time)
    return decodeEvents(bytes).flatMap((stored, index) => {
      if (index < firstIndex || !acceptsKind(filter, stored.kind)) return []
      const event = this.#envelopes.toEvent(stored, selection, time, position + index)
      // Each region notices an expiry by itself. Its `sender` only delivers it, and may have renewed the session instead.
      const sender = stored.kind === 'expired' ? undefined : stored.sender
      const origin = stored.origin ?? (sender ? progress.regionOf(sender.feed) : settings.region)
      return { event, next: { entry, index: index + 1 }, time, origin }
    })
  }

  async #positionAt(time: number | undefined): Promise<EventOffset> {
    return {
      entry: 1 + (time === undefined ? this.#context.store.annotations.head : await this.lastEntryBefore(time)),
      index: 0,
    }
  }

  /**
   * Finds the last entry that is known to be older than `time`, by binary search. Returns 0 if there is none.
   * @throws STORE_FAILED
   */
  async lastEntryBefore(time: number): Promise<number> {
    let low = 0
    for (let high = time > 0 ? this.#context.store.annotations.head : 0; low < high;) {
      const middle = Math.floor((low + high) / 2)
      // Not every entry has a time, so probe with the next chunk of entries that do.
      const timedEntries = await this.#timedEntriesAfter(middle, high)
      const firstLater = timedEntries.findIndex(({ annotation }) => annotation!.time >= time)
      if (firstLater > 0) return timedEntries[firstLater - 1]!.number
      if (firstLater === 0 || timedEntries.length === 0) high = middle
      else low = timedEntries.at(-1)!.number
    }
    return low
  }

  /** Returns the first chunk of entries after `after` that have a time. */
  async #timedEntriesAfter(after: number, through: number): Promise<readonly AnnotatedEntry[]> {
    const { store, clock } = this.#context
    for await (const entries of store.annotations.read(after, through)) {
      await yieldToLoop(clock)
      const timedEntries = entries.filter(({ annotation }) => annotation?.time)
      if (timedEntries.length > 0) return timedEntries
    }
    return []
  }
}
