/** A sink that keeps its events in memory, and fails when a test says so. */
import { type CloudEvent, type EventSink, eventKind } from '@sojourn/core/internal'

export const memorySink = (options: Partial<EventSink> = {}) => {
  const sink = {
    name: 'memory',
    events: [] as CloudEvent[],
    calls: [] as string[],
    state: 'up' as 'up' | 'down' | 'hanging',
    kinds: () => sink.events.map(eventKind),
    open: async () => void sink.calls.push('open'),
    close: async () => void sink.calls.push('close'),
    async send(events: readonly CloudEvent[]): ReturnType<EventSink['send']> {
      sink.calls.push('send')
      if (sink.state === 'down') throw new Error('the broker is down')
      if (sink.state === 'hanging') await new Promise(() => {})
      sink.events.push(...events)
    },
    ...options,
  }
  return sink
}
