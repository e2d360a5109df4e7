/** Records the activity and the history of a region, together with its other servers. */
import { isSojournError, type Timer } from '@sojourn/core/internal'
import { jsonIn } from '@sojourn/net'
import { readIfThere } from '@sojourn/store'
import type { Activity, AdminAnswer } from '@sojourn/wire'
import { diskUsage, writeUnsynced } from '../files.js'
import { givenMemory } from '../given-memory.js'
import type { LogThrottle } from '../log-throttle.js'
import type { Part } from '../part.js'
import type { Places } from '../places.js'
import { addUp } from '../shards/joined-status.js'
import type { OpenedRegion } from '../shards/open-region.js'
import { processName, type ServerCalls } from '../shards/server-calls.js'
import { History, STEP_MS, stepBefore } from './history.js'
import { ActivityRecorder, joinActivities, type RecorderOptions, SAMPLE_MS } from './recorder.js'

/** A step is recorded this long after its end, when every server has its last sample. */
const SETTLE_MS = 3_000
/** Measuring the disk reads every directory of the store, so the result is reused for this long. */
const DISK_MS = 10_000

export interface ActivityOptions extends RecorderOptions {
  readonly places: Places
  readonly throttle: LogThrottle
  /** Called after the start. */
  readonly opened: () => OpenedRegion
}

export class ActivityPart implements Part {
  readonly name = 'activity'
  readonly #options: ActivityOptions
  readonly #recorder: ActivityRecorder
  readonly #history = new History()
  #disk: { readonly until: number; readonly usage: ReturnType<typeof diskUsage> } | undefined
  #timer: Timer | undefined

  constructor(options: ActivityOptions) {
    this.#options = options
    this.#recorder = new ActivityRecorder(options)
  }

  /** The answers to the other servers of the region. */
  readonly calls: Pick<ServerCalls, 'activity' | 'history'> = {
    activity: async (after) => {
      const memory = { bytes: process.memoryUsage.rss(), limitBytes: givenMemory().memory }
      const servers = [{ host: processName(), memory, disk: await this.#diskUsage() }]
      return { samples: this.#recorder.samplesAfter(after), servers }
    },
    history: () => this.#history.entries,
  }

  start(): void {
    this.#recorder.start(() => this.#options.opened().own.status())
    this.#load().catch(this.#failed)
    this.#plan()
  }

  stop(): void {
    this.#recorder.stop()
    this.#timer?.cancel()
  }

  /** The activity of all servers of the region. */
  async after(sampledAt = 0): Promise<Activity> {
    return joinActivities([...(await this.#options.opened().whole.onServers('activity', sampledAt)).values()])
  }

  lastDay(): AdminAnswer<'history'> {
    return this.#history.lastDay(this.#options.clock.now() - SETTLE_MS)
  }

  #diskUsage() {
    const { places, clock } = this.#options
    if (places.history === undefined) return undefined
    if (this.#disk === undefined || this.#disk.until <= clock.monotonic())
      this.#disk = { until: clock.monotonic() + DISK_MS, usage: diskUsage(places.store) }
    return this.#disk.usage
  }

  /** Servers on a database have no file. They pass the history on, so it survives a rolling restart. */
  async #load(): Promise<void> {
    const { places, opened } = this.#options
    if (places.history !== undefined) this.#history.add(jsonIn(readIfThere(places.history) ?? ''))
    else this.#history.add([...(await opened().whole.onServers('history')).values()].flat())
  }

  #plan(): void {
    const { clock } = this.#options
    const at = stepBefore(clock.now()) + STEP_MS
    this.#timer = clock.after(at + SETTLE_MS - clock.now(), () => {
      this.#plan()
      this.#record(at).catch(this.#failed)
    })
  }

  async #record(at: number): Promise<void> {
    const { places, opened } = this.#options
    const { whole, region } = opened()
    const { samples } = await this.after()
    const step = samples.filter((sample) => sample.at > at - STEP_MS && sample.at <= at)
    // A part of a step would look like a drop in traffic.
    if (step.length === 0 || samples[0]!.at > at - STEP_MS + SAMPLE_MS) return
    const { created, ended, expired } = addUp(step)
    const live = addUp([...(await whole.onShards('status', [])).values()].map(({ sessions }) => sessions))
    this.#history.add([[at, { live, created, ended, expired }]])
    // Servers may share the directory, so only the owner of the first shard writes.
    if (places.history !== undefined && region.replicas.has(0))
      await writeUnsynced(places.history, JSON.stringify(this.#history.entries))
  }

  readonly #failed = (error: unknown): void => {
    // Expected while the servers of a region are upgraded.
    if (isSojournError(error, 'LINK_VERSION')) return
    const message = 'the history of session figures has a gap'
    this.#options.throttle.write({ name: 'history', level: 'warn', body: { why: String(error) }, message })
  }
}
