/**
 * Keeps this region ready to deliver the events of another one to a sink. It remembers where the journal has events
 * that their region has not confirmed yet. If that region fails, the events are *orphaned*, and this one
 * rereads the journal from there. To save memory, it tracks *spans* of events instead of single ones.
 */
import type { FeedId } from '@sojourn/core/internal'
import type { JournalPosition } from './journal-position.js'
import type { OutboxEvent } from './outbox-events.js'
import type { DeliveryDuty, DeliveryState, PeerReports } from './peer-reports.js'

/** Events that were recorded within this time share a span. */
const SPAN_MS = 1_000
/** The maximum number of spans per duty (the commits or the expiries of one peer). Beyond it, the last span grows. */
const MAX_SPANS = 256

/** Unconfirmed events after a journal position, with their lowest and highest sequence (for expiries: time). */
interface Span {
  readonly after: JournalPosition
  /** When its first event was recorded here, milliseconds since the epoch. */
  readonly recordedAt: number
  lowest: number
  highest: number
}

export class OrphanWatch {
  readonly #sink: string
  readonly #reports: PeerReports
  readonly #spans = { sequence: new Map<FeedId, Span[]>(), expiredThrough: new Map<FeedId, Span[]>() }

  constructor(sink: string, reports: PeerReports) {
    this.#sink = sink
    this.#reports = reports
  }

  /**
   * Returns the state of a peer's event, whose entry follows `after`. It remembers the event if it is still awaited.
   */
  trackEvent({ kind, sender }: OutboxEvent, after: JournalPosition, recordedAt: number): DeliveryState {
    const { feed, at } = sender!
    const measure = kind === 'expired' ? 'expiredThrough' : 'sequence'
    const state = this.#reports.deliveryStateOf({ sink: this.#sink, feed, measure }, at, recordedAt)
    if (state !== 'awaited') return state
    const spans = this.#spans[measure].get(feed) ?? []
    const last = spans.at(-1)
    if (last && (after.time - last.after.time < SPAN_MS || spans.length >= MAX_SPANS)) {
      last.lowest = Math.min(last.lowest, at)
      last.highest = Math.max(last.highest, at)
    } else this.#spans[measure].set(feed, [...spans, { after, recordedAt, lowest: at, highest: at }])
    return state
  }

  /** The journal position before the first awaited event. */
  get firstAwaitedPosition(): JournalPosition | undefined {
    const positions = Object.values(this.#spans).flatMap((feeds) => [...feeds.values()].map(([span]) => span!.after))
    return positions.sort((a, b) => a.entry - b.entry)[0]
  }

  /** Forgets the events that peers have confirmed meanwhile. Returns true if any of the rest are orphaned. */
  pruneAndFindOrphans(): boolean {
    let hasOrphans = false
    for (const measure of ['sequence', 'expiredThrough'] as const)
      for (const [feed, spans] of this.#spans[measure]) {
        const duty = { sink: this.#sink, feed, measure }
        while (spans.length > 0 && this.#deliveryStateOf(duty, spans[0]!) === 'delivered') spans.shift()
        if (spans.length === 0) this.#spans[measure].delete(feed)
        else hasOrphans ||= this.#deliveryStateOf(duty, spans[0]!) === 'orphaned'
      }
    return hasOrphans
  }

  #deliveryStateOf(duty: DeliveryDuty, { lowest, highest, recordedAt }: Span): DeliveryState {
    return this.#reports.deliveryStateOf(duty, lowest, recordedAt) === 'orphaned'
      ? 'orphaned'
      : this.#reports.deliveryStateOf(duty, highest, recordedAt)
  }

  clear(): void {
    for (const feeds of Object.values(this.#spans)) feeds.clear()
  }
}
