/**
 * Records a server's activity for the console and `sojourn activity`. It samples this process every second. Every five
 * minutes it sums the samples of all the region's servers into one step of the history.
 */
import type { Timer } from '@sojourn/core/internal'
import { tryParseJson } from '@sojourn/net'
import { ActivityRecorder, addUp, joinActivities, SAMPLE_MS } from '@sojourn/region/admin'
import { readIfExists } from '@sojourn/store'
import type { ActivitySample, AdminAnswer } from '@sojourn/wire'
import type { ServerContext } from '../context.js'
import { writeUnsynced } from '../files.js'
import type { Part } from '../part.js'
import type { ServerCalls } from '../shards/server-calls.js'
import { ActivityHistory, lastStepEnd, STEP_MS } from './history.js'

/** A step is recorded this long after its end, so that every server has taken its last sample. */
const RECORD_DELAY_MS = 3_000

export class ActivityPart implements Part {
  readonly #server: ServerContext
  /** Returns the Redis and Memcached commands since the previous call. */
  readonly #takeCommands: () => ActivitySample['calls']
  #recorder: ActivityRecorder | undefined
  readonly #history = new ActivityHistory()
  #timer: Timer | undefined

  constructor(server: ServerContext, takeCommands: () => ActivitySample['calls']) {
    this.#server = server
    this.#takeCommands = takeCommands
  }

  /** Answers the region's other servers when they request this one's samples or history. */
  readonly calls: Pick<ServerCalls, 'activity' | 'history'> = {
    activity: async (after) => this.#recorder?.activitySince(after) ?? { samples: [], servers: [] },
    history: () => this.#history.entries,
  }

  start(): void {
    this.#recorder = new ActivityRecorder(this.#server.opened.meter, { takeCommands: this.#takeCommands })
    this.#recorder.start()
    this.#loadHistory().catch(this.#logFailure)
    this.#scheduleNextStep()
  }

  stop(): void {
    this.#recorder?.stop()
    this.#timer?.cancel()
  }

  lastDay(): AdminAnswer<'history'> {
    return this.#history.lastDay(this.#server.clock.now() - RECORD_DELAY_MS)
  }

  /** Servers on a database have no history file. They load it from each other, so it survives a rolling restart. */
  async #loadHistory(): Promise<void> {
    const { paths, opened } = this.#server
    if (paths.historyFile !== undefined) this.#history.add(tryParseJson(readIfExists(paths.historyFile) ?? ''))
    else this.#history.add([...(await opened.wholeRegion.onProcesses('history')).values()].flat())
  }

  #scheduleNextStep(): void {
    const { clock } = this.#server
    const stepEnd = lastStepEnd(clock.now()) + STEP_MS
    this.#timer = clock.after(stepEnd + RECORD_DELAY_MS - clock.now(), () => {
      this.#scheduleNextStep()
      this.#recordStep(stepEnd).catch(this.#logFailure)
    })
  }

  async #recordStep(stepEnd: number): Promise<void> {
    const { paths, opened } = this.#server
    const { wholeRegion, region } = opened
    const { samples } = joinActivities([...(await wholeRegion.onProcesses('activity', 0)).values()])
    const stepSamples = samples.filter((sample) => sample.at > stepEnd - STEP_MS && sample.at <= stepEnd)
    // Skip a step that was only partly sampled, because it would look like a drop in traffic.
    if (stepSamples.length === 0 || samples[0]!.at > stepEnd - STEP_MS + SAMPLE_MS) return
    const { created, ended, expired } = addUp(stepSamples)
    const live = addUp([...(await wholeRegion.onShards('status', [])).values()].map(({ sessions }) => sessions))
    this.#history.add([[stepEnd, { live, created, ended, expired }]])
    // Servers may share the directory, so only the owner of the first shard writes.
    if (paths.historyFile !== undefined && region.replicas.has(0))
      await writeUnsynced(paths.historyFile, JSON.stringify(this.#history.entries))
  }

  readonly #logFailure = (error: unknown): void => {
    this.#server.throttle.warn(
      'history',
      { why: String(error) },
      "the history of session figures has a gap, which affects only the console's charts. Check the storage",
    )
  }
}
