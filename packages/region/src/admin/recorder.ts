/** Samples this process's meter every second, so that the console can show recent activity without Prometheus. */
import { availableMemory, type Timer } from '@sojourn/core/internal'
import { type Activity, type ActivitySample, shownLagOf } from '@sojourn/wire'
import { addUp, max } from './joined-status.js'
import type { Meter } from './meter.js'
import { directoryOf, diskUsage, processName } from './resources.js'

export const SAMPLE_MS = 1_000
/** Ten minutes of samples. */
const MAX_SAMPLES = 600
/** Measuring the disk reads every directory of the store, so the result is reused for this long. */
const DISK_CACHE_MS = 10_000

export interface ActivityRecorderOptions {
  /** Returns the Redis and Memcached commands since its previous call. */
  readonly takeCommands?: () => ActivitySample['calls']
  /** True to sample only while the samples are requested at least every ten minutes. */
  readonly isOnDemand?: boolean
}

export class ActivityRecorder {
  readonly #meter: Meter
  readonly #options: ActivityRecorderOptions
  /** The previous value of each series. Callers cannot create series, so their number is bounded. */
  readonly #previousValues = new Map<string, number>()
  #samples: readonly ActivitySample[] = []
  #samplesSinceRequest = 0
  #diskUsageCache: { readonly until: number; readonly usage: ReturnType<typeof diskUsage> } | undefined
  #timer: Timer | undefined

  constructor(meter: Meter, options: ActivityRecorderOptions) {
    this.#meter = meter
    this.#options = options
  }

  start(): void {
    // A sample holds the increase since the previous one. This one is dropped, and only sets the baseline.
    this.#sample(0)
    this.#scheduleSample()
  }

  /** Samples on whole seconds, so that the samples of several processes line up. */
  #scheduleSample(): void {
    const { clock } = this.#meter.region.settings
    const nearestSecond = () => Math.round(clock.now() / SAMPLE_MS) * SAMPLE_MS
    this.#timer = clock.after(nearestSecond() + SAMPLE_MS - clock.now(), () => {
      const sample = this.#sample(nearestSecond())
      this.#samples = [...this.#samples.filter(({ at }) => at < sample.at), sample].slice(-MAX_SAMPLES)
      if (this.#options.isOnDemand && ++this.#samplesSinceRequest > MAX_SAMPLES) this.stop()
      else this.#scheduleSample()
    })
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    if (this.#options.isOnDemand) this.#samples = []
  }

  /** Returns the samples after a time. A time in the future means that the clock was set back, and gets all. */
  async activitySince(time: number): Promise<Activity> {
    const now = this.#meter.region.settings.clock.now()
    this.#samplesSinceRequest = 0
    if (this.#timer === undefined && this.#options.isOnDemand) this.start()
    const memory = { bytes: process.memoryUsage.rss(), limitBytes: availableMemory() }
    const servers = [{ host: processName(), memory, disk: await this.#diskUsage() }]
    return { samples: this.#samples.filter(({ at }) => at > time || time > now + 10 * SAMPLE_MS), servers }
  }

  #diskUsage() {
    const { settings } = this.#meter.region
    const directory = directoryOf(this.#meter.region)
    if (directory === undefined) return undefined
    if (this.#diskUsageCache === undefined || this.#diskUsageCache.until <= settings.clock.monotonic())
      this.#diskUsageCache = { until: settings.clock.monotonic() + DISK_CACHE_MS, usage: diskUsage(directory) }
    return this.#diskUsageCache.usage
  }

  #sample(at: number): ActivitySample {
    const { region, ownShards, sessionCounters, requests } = this.#meter
    const { links, sessions, totals } = ownShards.status()
    const increaseOfSessions = (kind: keyof typeof sessionCounters) =>
      this.#increase(kind, addUp([0, ...sessionCounters[kind].samples().map(({ value }) => value)]))
    const calls = requests.buckets().map(({ labels, bound, count: total }): ActivitySample['calls'] => {
      const count = this.#increase(`${Object.values(labels)} ${bound}`, total)
      const errors = labels.outcome === 'ok' || labels.outcome === 'absent' ? 0 : count
      return count > 0 ? { [labels.operation!]: { count, errors, seconds: { [bound]: count } } } : {}
    })
    return {
      at,
      calls: addUp([this.#options.takeCommands?.() ?? {}, ...calls]),
      lag: Object.fromEntries(
        Object.entries(links).flatMap(([peer, link]) =>
          shownLagOf(link) === undefined ? [] : [[peer, Math.round(link.lag)]],
        ),
      ),
      live: { sessions, share: ownShards.shards / region.storage.shards },
      created: increaseOfSessions('created'),
      ended: increaseOfSessions('ended'),
      expired: this.#increase('expired', totals.expired ?? 0),
    }
  }

  /** Returns the growth of a series since the previous sample. */
  #increase(key: string, value: number): number {
    const previous = this.#previousValues.get(key) ?? 0
    this.#previousValues.set(key, value)
    return value - previous
  }
}

/** Adds up the samples of a region's processes, up to the last second that all have. The worst lag counts. */
export const joinActivities = (parts: readonly Activity[]): Activity => {
  const lastCommonSecond = Math.min(...parts.map(({ samples }) => samples.at(-1)?.at ?? 0))
  const joined = new Map<number, ActivitySample>()
  for (const sample of parts.flatMap(({ samples }) => samples).filter(({ at }) => at <= lastCommonSecond))
    joined.set(sample.at, addUp([joined.get(sample.at), sample], { at: max, lag: { '*': max } })!)
  return { samples: [...joined.values()].sort((a, b) => a.at - b.at), servers: parts.flatMap(({ servers }) => servers) }
}
