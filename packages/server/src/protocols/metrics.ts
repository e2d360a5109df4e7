/** Defines the metrics of the Redis and Memcached listeners, which are read from their status on each scrape. */
import { type Instruments, withZeros } from '@sojourn/region/admin'
import type { AdminStatus } from '@sojourn/wire'

const EMPTY_STATUS = { connections: 0, heldBytes: 0, commands: {}, errors: {} }
/** The counters that start at 0, so that alerts see their first increase. */
const INITIAL_LABELS = {
  commands: ['unknown'],
  errors: ['TOKEN_REFUSED', 'OVERLOADED', 'QUORUM_UNMET', 'STORE_FAILED', 'BUG'],
}

/** Adds the metrics to `instruments`. @param getStatus returns undefined if neither listener is open */
export const defineProtocolMetrics = (instruments: Instruments, getStatus: () => AdminStatus['protocols']): void => {
  const listeners = () => Object.entries({ redis: EMPTY_STATUS, memcached: EMPTY_STATUS, ...getStatus()?.listeners })
  const defineGauge = (name: string, help: string, field: 'connections' | 'heldBytes') =>
    instruments.gauge(name, help, (set) => {
      for (const [listener, status] of listeners()) set({ listener }, status[field])
    })
  const defineTotal = (name: string, help: string, field: 'commands' | 'errors', label: string) =>
    instruments.total(name, help, (set) => {
      for (const [listener, status] of listeners())
        for (const [value, count] of withZeros(INITIAL_LABELS[field], status[field]))
          set({ listener, [label]: value }, count)
    })
  defineGauge('sojourn_protocol_connections', 'Authenticated Redis and Memcached connections', 'connections')
  defineGauge('sojourn_protocol_held_bytes', 'Bytes of pending Redis and Memcached commands and replies', 'heldBytes')
  defineTotal('sojourn_protocol_commands_total', 'Redis and Memcached commands, by name', 'commands', 'command')
  defineTotal('sojourn_protocol_errors_total', 'Refused Redis and Memcached commands and connections', 'errors', 'code')
  const figure = (field: 'readBytes' | 'evictedReads' | 'lateWrites') => () => getStatus()?.[field] ?? 0
  instruments.gauge('sojourn_keyspace_read_bytes', 'Bytes of remembered reads of keys', figure('readBytes'))
  instruments.total(
    'sojourn_keyspace_evicted_reads_total',
    'Reads forgotten early for lack of room',
    figure('evictedReads'),
  )
  instruments.total('sojourn_keyspace_late_writes_total', 'Dropped writes to deleted keys', figure('lateWrites'))
}
