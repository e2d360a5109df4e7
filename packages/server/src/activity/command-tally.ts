/** Counts the commands of one listener between two samples. A Prometheus histogram would slow down pipelined reads. */

import { REQUEST_BUCKETS } from '@sojourn/region/admin'
import type { ActivitySample } from '@sojourn/wire'

interface Figures {
  count: number
  errors: number
  /** The number of commands in each of REQUEST_BUCKETS, and then of slower ones. */
  readonly buckets: number[]
}

export class CommandTally {
  readonly #listener: string
  /** The names of commands are from a fixed list. */
  readonly #commands = new Map<string, Figures>()

  constructor(listener: string) {
    this.#listener = listener
  }

  add(command: string, seconds: number, hasFailed: boolean): void {
    let figures = this.#commands.get(command)
    if (figures === undefined) {
      figures = { count: 0, errors: 0, buckets: Array(REQUEST_BUCKETS.length + 1).fill(0) }
      this.#commands.set(command, figures)
    }
    let bucket = 0
    while (bucket < REQUEST_BUCKETS.length && seconds > REQUEST_BUCKETS[bucket]!) bucket++
    figures.buckets[bucket]!++
    figures.count++
    if (hasFailed) figures.errors++
  }

  /** The commands since the previous call, by names such as `redis get`. */
  take(): ActivitySample['calls'] {
    const calls = [...this.#commands].map(([command, { count, errors, buckets }]) => {
      const seconds = buckets.flatMap((each, at) => (each > 0 ? [[REQUEST_BUCKETS[at] ?? Infinity, each]] : []))
      return [`${this.#listener} ${command}`, { count, errors, seconds: Object.fromEntries(seconds) }]
    })
    this.#commands.clear()
    return Object.fromEntries(calls)
  }
}
