/** Samples the metrics of this server every second, so that recent activity is known without Prometheus. */
import type { Clock, Timer } from '@sojourn/core/internal'
import type { Activity, ActivitySample, ReplicaStatus } from '@sojourn/wire'
import type { Registry } from 'prom-client'
import { addUp } from '../shards/joined-status.js'

export const SAMPLE_MS = 1_000
/** Ten minutes. */
const MAX_SAMPLES = 600

interface Series {
  readonly value: number
  readonly labels: { readonly [name: string]: string | number | undefined }
}

export interface RecorderOptions {
  readonly registry: Registry
  readonly clock: Clock
  /** The Redis and Memcached commands since the previous call. */
  readonly takeCommands: () => ActivitySample['calls']
}

export class ActivityRecorder {
  readonly #registry: Registry
  readonly #clock: Clock
  readonly #takeCommands: RecorderOptions['takeCommands']
  /** The previous value of each series. Callers cannot create series, so their number is bounded. */
  readonly #previous = new Map<string, number>()
  #samples: readonly ActivitySample[] = []
  #timer: Timer | undefined

  constructor({ registry, clock, takeCommands }: RecorderOptions) {
    this.#takeCommands = takeCommands
    this.#registry = registry
    this.#clock = clock
  }

  /** Samples on whole seconds, so that the samples of several servers line up. */
  start(status: () => Pick<ReplicaStatus, 'links'>): void {
    const clock = this.#clock
    const second = () => Math.round(clock.now() / SAMPLE_MS) * SAMPLE_MS
    this.#timer = clock.after(second() + SAMPLE_MS - clock.now(), () => {
      this.start(status)
      void this.#sample(second(), status())
    })
  }

  stop(): void {
    this.#timer?.cancel()
  }

  /** A time in the future is from before the clock was set back, and gets all samples. */
  samplesAfter(time: number): readonly ActivitySample[] {
    return time > this.#clock.now() + 10 * SAMPLE_MS ? this.#samples : this.#samples.filter(({ at }) => at > time)
  }

  async #sample(at: number, { links }: Pick<ReplicaStatus, 'links'>): Promise<void> {
    const sessions = async (what: string) =>
      (await this.#increases(`sojourn_sessions_${what}_total`)).reduce((sum, { value }) => sum + value, 0)
    const sample = {
      at,
      calls: { ...this.#takeCommands(), ...callsIn(await this.#increases('sojourn_request_seconds')) },
      lag: Object.fromEntries(Object.entries(links).map(([peer, { lag }]) => [peer, Math.round(lag)])),
      created: await sessions('created'),
      ended: await sessions('ended'),
      expired: await sessions('expired'),
    }
    this.#samples = [...this.#samples.filter((each) => each.at < at), sample].slice(-MAX_SAMPLES)
  }

  /** How much each series of a metric has grown since the previous sample. */
  async #increases(name: string): Promise<Series[]> {
    const { values } = await this.#registry.getSingleMetric(name)!.get()
    return values.map(({ labels, value }) => {
      const key = `${name} ${Object.values(labels)}`
      const previous = this.#previous.get(key) ?? 0
      this.#previous.set(key, value)
      return { labels, value: value - previous }
    })
  }
}

/** The buckets of a histogram are cumulative and in ascending order, and end with `+Inf`. */
const callsIn = (histogram: readonly Series[]): ActivitySample['calls'] => {
  const buckets: ActivitySample['calls'][] = [{}]
  let below = 0
  for (const { labels, value } of histogram) {
    const { le, operation, outcome } = labels
    if (le === undefined) continue
    const count = value - below
    below = le === '+Inf' ? 0 : value
    const errors = outcome === 'ok' || outcome === 'absent' ? 0 : count
    if (count > 0)
      buckets.push({ [operation!]: { count, errors, seconds: { [le === '+Inf' ? Infinity : le]: count } } })
  }
  return addUp(buckets)
}

/** Adds up the servers of a region, as far as all of them have sampled. Of their lags, the worst counts. */
export const joinActivities = (all: readonly Activity[]): Activity => {
  const through = Math.min(...all.map(({ samples }) => samples.at(-1)?.at ?? 0))
  const joined = new Map<number, ActivitySample>()
  for (const sample of all.flatMap(({ samples }) => samples)) {
    const { at } = sample
    const other = joined.get(at)
    const lag = { ...other?.lag }
    for (const [peer, ms] of Object.entries(sample.lag)) lag[peer] = Math.max(ms, lag[peer] ?? 0)
    if (at <= through) joined.set(at, other ? { ...addUp([other, sample]), at, lag } : sample)
  }
  return { samples: [...joined.values()].sort((a, b) => a.at - b.at), servers: all.flatMap(({ servers }) => servers) }
}
