/** The events that the Events page shows: each one once, in the order in which they happened. */
import type { CloudEvent } from '@sojourn/core'
import { PARTIAL_SUFFIX } from '@sojourn/core/edge'

export const MAX_EVENTS = 100

/** `origin` is the region where the event happened. `region` is always the one that serves the console. */
export type StreamedEvent = CloudEvent & { readonly origin?: string }

/** Names an event for operators. A session that is created with a subject is a login, too. */
export const labelOf = ({ type, data }: StreamedEvent): string => {
  const kind = type.split('.').at(-1)!
  return kind === 'elevated' || (kind === 'created' && data.subject !== undefined) ? 'login' : kind
}

export class LatestEvents {
  /** By id, in the order of arrival. An event may be delivered twice. */
  readonly #events = new Map<string, StreamedEvent>()

  add(event: StreamedEvent): void {
    // An end that has overtaken its session arrives first without the details, and then again with them.
    if (this.#events.has(event.id.replace(PARTIAL_SUFFIX, ''))) return
    this.#events.delete(event.id + PARTIAL_SUFFIX)
    this.#events.set(event.id, event)
    if (this.#events.size > MAX_EVENTS) this.#events.delete(this.#events.keys().next().value!)
  }

  /** Sorted by time, because the events of a partitioned region arrive late. */
  get newestFirst(): StreamedEvent[] {
    return [...this.#events.values()].reverse().sort((a, b) => Date.parse(b.time) - Date.parse(a.time))
  }
}
