/** Delivers a batch to a destination that confirms each event separately. */
import type { CloudEvent, RejectedEvent } from '@sojourn/core/internal'
import type { Destination } from './destination.js'

/** The media type of an event in the structured mode of CloudEvents. */
export const CONTENT_TYPE = 'application/cloudevents+json'

/** Resolves when the event is stored, or with the reason why it never will be. */
export type Deliver = (event: CloudEvent) => Promise<string | undefined>

/**
 * Sends the events of one session one after the other, so that none overtakes a failed one, and different sessions side
 * by side. When a failed batch is repeated, it skips the settled events, so every attempt makes progress.
 */
export class SessionQueues {
  /** The outcomes in unfinished batches. There can be several, because shards take turns. */
  readonly #settled = new WeakMap<CloudEvent, string | undefined>()

  async send(
    events: readonly CloudEvent[],
    destination: Destination,
    deliver: Deliver,
    concurrency = events.length,
  ): Promise<RejectedEvent[]> {
    const lanes = new Map<string | undefined, CloudEvent[]>()
    for (const event of events) {
      if (this.#settled.has(event)) continue
      if (lanes.has(event.subject)) lanes.get(event.subject)!.push(event)
      else lanes.set(event.subject, [event])
    }
    const waiting = lanes.values()
    const work = async (): Promise<void> => {
      for (const lane of waiting)
        for (const event of lane) {
          destination.checkOpen()
          this.#settled.set(event, await deliver(event))
        }
    }
    const outcomes = await Promise.allSettled(Array.from({ length: Math.min(concurrency, lanes.size) }, work))
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
    return events.flatMap((event) => {
      const reason = this.#settled.get(event)
      this.#settled.delete(event)
      return reason === undefined ? [] : { id: event.id, reason }
    })
  }
}
