/**
 * The part of a server that records activity for the console and `sojourn activity`. It samples this process every
 * second. Every five minutes it sums the samples of all the region's servers into one step of the history.
 */
import { type Clock, isSojournError, type Timer } from '@sojourn/core/internal'
import { jsonIn } from '@sojourn/net'
import { ActivityRecorder, addUp, joinActivities, SAMPLE_MS } from '@sojourn/region/admin'
import { readIfThere } from '@sojourn/store'
import type { ActivitySample, AdminAnswer } from '@sojourn/wire'
import type { DataPaths } from '../data-paths.js'
import { writeUnsynced } from '../files.js'
import type { LogThrottle } from '../log-throttle.js'
import type { Part } from '../part.js'
import type { OpenedRegion } from '../shards/open-region.js'
import type { ServerCalls } from '../shards/server-calls.js'
import { ActivityHistory, STEP_MS, stepBefore } from './history.js'

/** A step is recorded this long after its end, so that every server has taken its last sample. */
const SETTLE_MS = 3_000

export interface ActivityOptions {
  readonly clock: Clock
  /** Returns the Redis and Memcached commands since the previous call. */
  readonly takeCommands: () => ActivitySample['calls']
  readonly paths: DataPaths
  readonly throttle: LogThrottle
  /** Returns the open region. It is only called once the region is open. */
  readonly opened: () => OpenedRegion
}

export class ActivityPart implements Part {
  readonly name = 'activity'
  readonly #options: ActivityOptions
  #recorder: ActivityRecorder | undefined
  readonly #history = new ActivityHistory()
  #timer: Timer | undefined

  constructor(options: ActivityOptions) {
    this.#options = options
  }

  /** Handlers for the requests of the region's other servers. */
  readonly calls: Pick<ServerCalls, 'activity' | 'history'> = {
    activity: async (after) => this.#recorder?.after(after) ?? { samples: [], servers: [] },
    history: () => this.#history.entries,
  }

  start(): void {
    this.#recorder = new ActivityRecorder(this.#options.opened().meter, this.#options)
    this.#recorder.start()
    this.#load().catch(this.#logFailure)
    this.#scheduleNextStep()
  }

  stop(): void {
    this.#recorder?.stop()
    this.#timer?.cancel()
  }

  lastDay(): AdminAnswer<'history'> {
    return this.#history.lastDay(this.#options.clock.now() - SETTLE_MS)
  }

  /** Servers on a database have no history file. They load it from each other, so it survives a rolling restart. */
  async #load(): Promise<void> {
    const { paths, opened } = this.#options
    if (paths.history !== undefined) this.#history.add(jsonIn(readIfThere(paths.history) ?? ''))
    else this.#history.add([...(await opened().whole.onProcesses('history')).values()].flat())
  }

  #scheduleNextStep(): void {
    const { clock } = this.#options
    const at = stepBefore(clock.now()) + STEP_MS
    this.#timer = clock.after(at + SETTLE_MS - clock.now(), () => {
      this.#scheduleNextStep()
      this.#record(at).catch(this.#logFailure)
    })
  }

  async #record(at: number): Promise<void> {
    const { paths, opened } = this.#options
    const { whole, region } = opened()
    const { samples } = joinActivities([...(await whole.onProcesses('activity', 0)).values()])
    const step = samples.filter((sample) => sample.at > at - STEP_MS && sample.at <= at)
    // Skip a step that was only partly sampled, because it would look like a drop in traffic.
    if (step.length === 0 || samples[0]!.at > at - STEP_MS + SAMPLE_MS) return
    const { created, ended, expired } = addUp(step)
    const live = addUp([...(await whole.onShards('status', [])).values()].map(({ sessions }) => sessions))
    this.#history.add([[at, { live, created, ended, expired }]])
    // Servers may share the directory, so only the owner of the first shard writes.
    if (paths.history !== undefined && region.replicas.has(0))
      await writeUnsynced(paths.history, JSON.stringify(this.#history.entries))
  }

  readonly #logFailure = (error: unknown): void => {
    // Expected while the servers of a region are upgraded.
    if (isSojournError(error, 'LINK_VERSION')) return
    const message = 'the history of session figures has a gap'
    this.#options.throttle.write({ name: 'history', level: 'warn', body: { why: String(error) }, message })
  }
}
