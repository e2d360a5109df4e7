/**
 * Delivers a batch to a destination that confirms each event separately (NATS, RabbitMQ, webhooks). The events of each
 * session form one queue.
 */
import { allSettled, type CloudEvent, type RejectedEvent } from '@sojourn/core/internal'
import type { Destination } from './destination.js'

/** The media type of an event in the structured mode of CloudEvents. */
export const CONTENT_TYPE = 'application/cloudevents+json'

/** Sends one event. Resolves with undefined once it is stored, or with the reason for a permanent rejection. */
export type Deliver = (event: CloudEvent) => Promise<string | undefined>

/**
 * Sends each queue sequentially, so that no event overtakes a failed one, and different queues concurrently. A retry of
 * a failed batch skips the events that are already settled, so every attempt makes progress.
 */
export class SessionQueues {
  /** The result of each delivered event whose batch is unfinished. Shards share a sink, so batches can overlap. */
  readonly #outcomes = new WeakMap<CloudEvent, string | undefined>()

  async send(
    events: readonly CloudEvent[],
    destination: Destination,
    deliver: Deliver,
    concurrency = events.length,
  ): Promise<RejectedEvent[]> {
    const unsent = events.filter((event) => !this.#outcomes.has(event))
    const queues = Map.groupBy(unsent, ({ subject }) => subject)
    // All workers share this iterator, so each queue goes to exactly one worker.
    const unclaimedQueues = queues.values()
    const runWorker = async (): Promise<void> => {
      for (const queue of unclaimedQueues)
        for (const event of queue) {
          destination.checkOpen()
          this.#outcomes.set(event, await deliver(event))
        }
    }
    const results = await allSettled(Array.from({ length: Math.min(concurrency, queues.size) }, runWorker))
    for (const result of results) if (result.status === 'rejected') throw result.reason
    return events.flatMap((event) => {
      const reason = this.#outcomes.get(event)
      this.#outcomes.delete(event)
      return reason === undefined ? [] : { id: event.id, reason }
    })
  }
}
