/** The events that the Events page shows: each one once, in the order in which they happened. */
import type { CloudEvent } from '@sojourn/core'
import { PARTIAL_SUFFIX } from '@sojourn/core/edge'

export const MAX_EVENTS = 100

/** `origin` is the region where the event happened. `region` is always the one that serves the console. */
export type StreamedEvent = CloudEvent & { readonly origin?: string }

/** The kinds of event that each filter shows. */
export const FILTERS = {
  Lifecycle: ['created', 'elevated', 'rotated', 'reused', 'ended', 'expired', 'revived'],
  Ends: ['ended', 'expired'],
  'Reused ids': ['reused'],
  Updates: ['updated'],
}
export type Filter = keyof typeof FILTERS

const kindOf = ({ type }: StreamedEvent): string => type.split('.').at(-1)!

/** Names an event for operators. A session that is created with a subject is a login, too. */
export const labelOf = (event: StreamedEvent): string => {
  const kind = kindOf(event)
  return kind === 'elevated' || (kind === 'created' && event.data.subject !== undefined) ? 'login' : kind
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

/** Keeps a list for each filter, so that switching loses nothing, and frequent events do not displace rare ones. */
export class FilteredEvents {
  readonly #lists = new Map(Object.keys(FILTERS).map((filter) => [filter as Filter, new LatestEvents()]))

  add(event: StreamedEvent): void {
    const kind = kindOf(event)
    // A gap may hide events of any kind, and the states that follow it stand in for those.
    const isForAll = kind === 'gap' || kind === 'state'
    for (const [filter, list] of this.#lists) if (isForAll || FILTERS[filter].includes(kind)) list.add(event)
  }

  newestFirst(filter: Filter): StreamedEvent[] {
    return this.#lists.get(filter)!.newestFirst
  }
}
