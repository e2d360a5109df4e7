/** Minimal counters, gauges and histograms, so that an app has metrics without depending on `prom-client`. */

type Labels = { readonly [name: string]: string | number }

export interface Sample {
  readonly labels: Labels
  readonly value: number
  /** Set for a histogram's `_bucket`, `_sum` and `_count` series. */
  readonly metricName?: string
}

/** How `prom-client` merges the values of several workers. */
export type Aggregator = 'sum' | 'min' | 'max' | 'average'

export interface Metric {
  readonly name: string
  readonly help: string
  readonly type: 'counter' | 'gauge' | 'histogram'
  readonly aggregator: Aggregator
  samples(): readonly Sample[] | Promise<readonly Sample[]>
}

/** Reports one series with each call of `set`, or returns the value of a metric without labels. */
type Collect = (set: (labels: Labels, value: number) => void) => unknown

interface LabelNode<T> {
  readonly next: Map<Labels[string], LabelNode<T>>
  state?: T
}

/** Holds a state for each combination of labels, in nested maps: joining a key costs more than reading a session. */
class Series<T> {
  readonly all: { readonly labels: Labels; readonly state: T }[] = []
  readonly #root: LabelNode<T> = { next: new Map() }
  readonly #create: () => T

  constructor(create: () => T) {
    this.#create = create
  }

  /** @param labels always in the same order */
  at(labels: Labels): T {
    let node = this.#root
    for (const name in labels) {
      const value = labels[name]!
      node = node.next.getOrInsertComputed(value, () => ({ next: new Map() }))
    }
    if (node.state === undefined) {
      node.state = this.#create()
      this.all.push({ labels, state: node.state })
    }
    return node.state
  }
}

export class Counter {
  readonly #series = new Series(() => ({ value: 0 }))

  inc(labels: Labels, amount = 1): void {
    this.#series.at(labels).value += amount
  }

  samples(): Sample[] {
    return this.#series.all.map(({ labels, state }) => ({ labels, value: state.value }))
  }
}

export class Histogram {
  readonly #bounds: readonly number[]
  /** The count of each bucket, followed by the count of larger values. */
  readonly #series: Series<{ readonly counts: number[]; sum: number }>

  constructor(bounds: readonly number[]) {
    this.#bounds = bounds
    this.#series = new Series(() => ({ counts: Array<number>(bounds.length + 1).fill(0), sum: 0 }))
  }

  observe(labels: Labels, value: number): void {
    const bounds = this.#bounds
    const state = this.#series.at(labels)
    let bucket = 0
    while (bucket < bounds.length && value > bounds[bucket]!) bucket++
    state.counts[bucket]!++
    state.sum += value
  }

  /** Returns the non-empty buckets. Unlike in Prometheus, a bucket's count excludes the buckets below it. */
  buckets(): { readonly labels: Labels; readonly bound: number; readonly count: number }[] {
    return this.#series.all.flatMap(({ labels, state }) =>
      state.counts.flatMap((count, i) => (count > 0 ? { labels, bound: this.#bounds[i] ?? Infinity, count } : [])),
    )
  }

  samples(name: string): Sample[] {
    return this.#series.all.flatMap(({ labels, state }) => {
      // Prometheus buckets are cumulative, so `value` is a running total.
      let value = 0
      const buckets = state.counts.map((count, i) => {
        value += count
        return { metricName: `${name}_bucket`, labels: { le: this.#bounds[i] ?? '+Inf', ...labels }, value }
      })
      const sum = { metricName: `${name}_sum`, labels, value: state.sum }
      return [...buckets, sum, { metricName: `${name}_count`, labels, value }]
    })
  }
}

export class Instruments {
  readonly all: Metric[] = []

  /** @param labels the known values of each label, whose counts start at 0 */
  counter(name: string, help: string, labels: { readonly [label: string]: readonly string[] }): Counter {
    const counter = new Counter()
    let combinations: Labels[] = [{}]
    for (const [label, values] of Object.entries(labels))
      combinations = combinations.flatMap((partial) => values.map((value) => ({ ...partial, [label]: value })))
    for (const combination of combinations) counter.inc(combination, 0)
    this.all.push({ name, help, type: 'counter', aggregator: 'sum', samples: () => counter.samples() })
    return counter
  }

  histogram(name: string, help: string, bounds: readonly number[]): Histogram {
    const histogram = new Histogram(bounds)
    this.all.push({ name, help, type: 'histogram', aggregator: 'sum', samples: () => histogram.samples(name) })
    return histogram
  }

  gauge(name: string, help: string, collect: Collect, aggregator: Aggregator = 'sum'): void {
    this.all.push({ name, help, type: 'gauge', aggregator, samples: () => samplesOf(collect) })
  }

  /** Adds a counter whose value is read from elsewhere. */
  total(name: string, help: string, collect: Collect): void {
    this.all.push({ name, help, type: 'counter', aggregator: 'sum', samples: () => samplesOf(collect) })
  }
}

const samplesOf = async (collect: Collect): Promise<Sample[]> => {
  const samples: Sample[] = []
  const unlabelledValue = await collect((labels, value) => void samples.push({ labels, value }))
  return typeof unlabelledValue === 'number' ? [{ labels: {}, value: unlabelledValue }] : samples
}

/** Reports one series for each entry of an object, with the key as a label. Undefined values are left out. */
export const byLabel =
  <T>(
    label: string,
    entries: () => { readonly [key: string]: T },
    pick: (entry: T) => unknown = (entry) => entry,
  ): Collect =>
  (set) => {
    for (const [key, entry] of Object.entries(entries())) {
      const value = pick(entry)
      if (typeof value === 'number') set({ [label]: key }, value)
    }
  }
