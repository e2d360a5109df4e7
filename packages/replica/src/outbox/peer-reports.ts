/**
 * Tracks how far the other regions have delivered their events, so that this region can decide when to take over the
 * delivery (ADR 30). A *feed* is the numbered writes of one run of a region's store.
 */
import type { FeedId } from '@sojourn/core/internal'
import type { DeliveryReport } from '@sojourn/wire'
import type { ReplicaContext } from '../context.js'

/**
 * The delivery state of an event that another region is responsible for. `delivered`: that region has confirmed it.
 * `awaited`: it may still do so. `orphaned`: it never will, so this region must deliver the event.
 */
export type DeliveryState = 'delivered' | 'awaited' | 'orphaned'

/**
 * The events that one region must deliver to a sink: either those of its commits, or the expiries of the sessions that
 * it renewed last.
 */
export interface DeliveryDuty {
  readonly sink: string
  readonly feed: FeedId
  /** The unit of progress: a sequence in the feed for commits, or a time for expiries. */
  readonly measure: 'sequence' | 'expiredThrough'
}

export class PeerReports {
  readonly #context: ReplicaContext
  readonly #reports = new Map<string, DeliveryReport>()
  /** The monotonic time of each region's last report. */
  readonly #reportedAt = new Map<string, number>()
  readonly #silentRegions = new Set<string>()
  /** Events that were recorded until this time are not awaited any longer, milliseconds since the epoch. */
  #overdueThrough = 0

  constructor(context: ReplicaContext) {
    this.#context = context
  }

  received(region: string, report: DeliveryReport): void {
    this.#reports.set(region, report)
    this.#reportedAt.set(region, this.#context.clock.monotonic())
    this.#silentRegions.delete(region)
  }

  /** Marks the regions that have not reported for `takeoverAfterMs` as silent. */
  tick(): void {
    const { peers, events } = this.#context.settings
    const { takeoverAfterMs } = events
    const now = this.#context.clock.monotonic()
    for (const region of peers.keys()) this.#reportedAt.getOrInsert(region, now)
    for (const [region, at] of this.#reportedAt) if (now - at >= takeoverAfterMs) this.#silentRegions.add(region)
  }

  /**
   * Returns the delivery state of an event. `at` is its sequence or its time, depending on `duty.measure`. An event is
   * awaited for half of the journal's retention at most. Then all events so far are taken over, which needs only one
   * reread.
   */
  deliveryStateOf(duty: DeliveryDuty, at: number, recordedAt: number): DeliveryState {
    const state = this.#reportedStateOf(duty, at)
    if (state !== 'awaited') return state
    const { clock, settings } = this.#context
    const now = clock.now()
    // The second condition holds after the clock was set back.
    if (now - recordedAt >= settings.events.retainForMs / 2 || now < this.#overdueThrough) this.#overdueThrough = now
    return recordedAt <= this.#overdueThrough ? 'orphaned' : state
  }

  #reportedStateOf(duty: DeliveryDuty, at: number): DeliveryState {
    const { peers } = this.#context.settings
    for (const [region, report] of this.#reports) {
      const state = deliveryStateIn(report, duty, at)
      if (state)
        return state === 'awaited' && (this.#silentRegions.has(region) || !peers.has(region)) ? 'orphaned' : state
    }
    // The feed may belong to a region that has not reported yet.
    for (const region of peers.keys())
      if (!this.#reports.has(region) && !this.#silentRegions.has(region)) return 'awaited'
    return 'orphaned'
  }
}

/** Returns the state of an event according to one report, or undefined if its feed is not the reporting region's. */
const deliveryStateIn = (
  report: DeliveryReport,
  { sink, feed, measure }: DeliveryDuty,
  at: number,
): DeliveryState | undefined => {
  const ancestor = report.feed === feed ? undefined : report.lineage.find((earlier) => earlier.feed === feed)
  if (report.feed !== feed && ancestor === undefined) return undefined
  const progress = report.sinks.find(({ name }) => name === sink)
  // The region has no sink of this name.
  if (progress === undefined) return 'orphaned'
  // The region lost the tail of that feed in a power failure.
  if (ancestor && measure === 'sequence' && at > ancestor.through) return 'orphaned'
  // The region was restored from a backup, which has the commit but not its event.
  if (ancestor && at <= progress.after[measure]) return 'orphaned'
  return at <= progress.through[measure] ? 'delivered' : 'awaited'
}
