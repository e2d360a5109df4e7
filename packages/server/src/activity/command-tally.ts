/**
 * Counts the Redis or Memcached commands of one listener, with their errors and latencies, for the once-a-second
 * activity samples. It uses plain counters, because a Prometheus histogram would slow down pipelined reads.
 */
import { REQUEST_BUCKETS } from '@sojourn/region/admin'
import type { ActivitySample } from '@sojourn/wire'

interface CommandStats {
  count: number
  errors: number
  /** The number of commands in each of REQUEST_BUCKETS. The last element counts those slower than all buckets. */
  readonly buckets: number[]
}

export class CommandTally {
  readonly #listener: string
  /** Bounded, because command names come from a fixed list. */
  readonly #commands = new Map<string, CommandStats>()

  constructor(listener: string) {
    this.#listener = listener
  }

  add(command: string, seconds: number, hasFailed: boolean): void {
    const stats = this.#commands.getOrInsertComputed(command, () => ({
      count: 0,
      errors: 0,
      buckets: Array(REQUEST_BUCKETS.length + 1).fill(0),
    }))
    let bucket = 0
    while (bucket < REQUEST_BUCKETS.length && seconds > REQUEST_BUCKETS[bucket]!) bucket++
    stats.buckets[bucket]!++
    stats.count++
    if (hasFailed) stats.errors++
  }

  /** Returns and resets the counts since the previous call, keyed by names such as `redis get`. */
  take(): ActivitySample['calls'] {
    const calls = [...this.#commands].map(([command, { count, errors, buckets }]) => {
      const histogram = buckets.flatMap((hits, index) => (hits > 0 ? [[REQUEST_BUCKETS[index] ?? Infinity, hits]] : []))
      return [`${this.#listener} ${command}`, { count, errors, seconds: Object.fromEntries(histogram) }]
    })
    this.#commands.clear()
    return Object.fromEntries(calls)
  }
}
