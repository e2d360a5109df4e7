/** Adds the metrics of a keeper to those of its parent, so that a scrape of the app shows the shards as its own. */
import { type Clock, pause } from '@sojourn/core/internal'
import type { Aggregator, Metric, Sample } from '../admin/metrics/instruments.js'
import type { KeeperSamples } from './messages.js'

/** How long a scrape waits for the keeper, before it uses the previous samples. */
const ANSWER_MS = 1_000

const COMBINE: Record<Aggregator, (a: number, b: number) => number> = {
  sum: (a, b) => a + b,
  min: Math.min,
  max: Math.max,
  average: (a, b) => (a + b) / 2,
}

/** Joins the samples that have the same name and labels. */
const joinSamples = (aggregator: Aggregator, samples: readonly Sample[]): Sample[] => {
  const bySeries = new Map<string, Sample>()
  for (const sample of samples) {
    const series = JSON.stringify([sample.metricName, sample.labels])
    const first = bySeries.get(series)
    bySeries.set(series, first ? { ...first, value: COMBINE[aggregator](first.value, sample.value) } : sample)
  }
  return [...bySeries.values()]
}

export class KeeperMetrics {
  readonly #clock: Clock
  readonly #ask: () => Promise<KeeperSamples | undefined> | undefined
  #latest: KeeperSamples = new Map()
  /** The last samples of keepers that have ended. Their counters are kept, because a counter must not decrease. */
  readonly #retained = new Map<string, readonly Sample[]>()
  /** One request serves all metrics of a scrape, and a keeper that hangs gets no second one. */
  #asking: Promise<void> | undefined

  /** @param ask returns undefined if there is no keeper */
  constructor(clock: Clock, ask: () => Promise<KeeperSamples | undefined> | undefined) {
    this.#clock = clock
    this.#ask = ask
  }

  extend(metric: Metric): Metric {
    const samples = async () => {
      const [own] = await Promise.all([metric.samples(), this.#refresh()])
      const retained = metric.type === 'gauge' ? undefined : this.#retained.get(metric.name)
      return joinSamples(metric.aggregator, [...own, ...(retained ?? []), ...(this.#latest.get(metric.name) ?? [])])
    }
    return { ...metric, samples }
  }

  onExit(): void {
    for (const [name, samples] of this.#latest)
      this.#retained.set(name, joinSamples('sum', [...(this.#retained.get(name) ?? []), ...samples]))
    this.#latest = new Map()
  }

  #refresh(): Promise<void> | undefined {
    if (this.#asking) return this.#asking
    const answer = this.#ask()
    if (answer === undefined) return undefined
    const deadline = pause(this.#clock, ANSWER_MS)
    this.#asking = deadline.over
    const onAnswer = (samples?: KeeperSamples) => {
      this.#latest = samples ?? this.#latest
      this.#asking = undefined
      deadline.end()
    }
    answer.then(onAnswer, () => onAnswer())
    return deadline.over
  }
}
