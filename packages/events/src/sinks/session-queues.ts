/**
 * Delivers a batch to a destination that confirms each event separately (NATS, RabbitMQ, webhooks). A *lane* is the
 * events of one session within a batch.
 */
import type { CloudEvent, RejectedEvent } from '@sojourn/core/internal'
import type { Destination } from './destination.js'

/** The media type of an event in the structured mode of CloudEvents. */
export const CONTENT_TYPE = 'application/cloudevents+json'

/** Resolves with undefined when the event is stored, or with a reason if it is permanently rejected. */
export type Deliver = (event: CloudEvent) => Promise<string | undefined>

/**
 * Sends each lane sequentially, so that no event overtakes a failed one, and different lanes concurrently. A retry of a
 * failed batch skips the events that are already settled, so every attempt makes progress.
 */
export class SessionQueues {
  /** The outcomes of events in unfinished batches. Shards share a sink, so several batches can be unfinished. */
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
