/**
 * Delivers a batch to a destination that confirms each event separately (NATS, RabbitMQ, webhooks). The events of each
 * session form one queue.
 */
import type { CloudEvent, RejectedEvent } from '@sojourn/core/internal'
import type { Destination } from './destination.js'

/** The media type of an event in the structured mode of CloudEvents. */
export const CONTENT_TYPE = 'application/cloudevents+json'

/** Resolves with undefined when the event is stored, or with a reason if it is permanently rejected. */
export type Deliver = (event: CloudEvent) => Promise<string | undefined>

/**
 * Sends each queue sequentially, so that no event overtakes a failed one, and different queues concurrently. A retry of
 * a failed batch skips the events that are already settled, so every attempt makes progress.
 */
export class SessionQueues {
  /** The outcomes of events in unfinished batches. Shards share a sink, so several batches can be unfinished. */
  readonly #outcomes = new WeakMap<CloudEvent, string | undefined>()

  async send(
    events: readonly CloudEvent[],
    destination: Destination,
    deliver: Deliver,
    concurrency = events.length,
  ): Promise<RejectedEvent[]> {
    const queues = new Map<string | undefined, CloudEvent[]>()
    for (const event of events) {
      if (this.#outcomes.has(event)) continue
      if (queues.has(event.subject)) queues.get(event.subject)!.push(event)
      else queues.set(event.subject, [event])
    }
    const waiting = queues.values()
    const runWorker = async (): Promise<void> => {
      for (const queue of waiting)
        for (const event of queue) {
          destination.checkOpen()
          this.#outcomes.set(event, await deliver(event))
        }
    }
    const outcomes = await Promise.allSettled(Array.from({ length: Math.min(concurrency, queues.size) }, runWorker))
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
    return events.flatMap((event) => {
      const reason = this.#outcomes.get(event)
      this.#outcomes.delete(event)
      return reason === undefined ? [] : { id: event.id, reason }
    })
  }
}
