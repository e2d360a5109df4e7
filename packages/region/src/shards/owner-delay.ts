/**
 * Measures how long the calls of other processes wait for this one, which answers only between its own request handlers.
 *
 * The caller cannot measure that, because its own event loop may be busy, too. But a busy loop here delays a timer just
 * as it delays an incoming call. So while calls arrive, a timer runs at a fixed rate, and its lateness is the sample.
 */
import { type Clock, Task } from '@sojourn/core/internal'

const SAMPLE_MS = 100
/**
 * Sampling stops after this many samples without a call. This also limits the samples that one long stall adds, as in a
 * debugger.
 */
const SAMPLES_PER_CALL = 10
/** The owner is *busy* if more than a tenth of the samples of half a minute exceed `LONG_WAIT_MS`. */
const WINDOW_SAMPLES = 300
const BUSY_SHARE = 0.1
const LONG_WAIT_MS = 50

export interface OwnerDelayHooks {
  readonly onSample: (seconds: number) => void
  /** Called at most once, with the text of the warning. */
  readonly onBusy: (text: string) => void
}

export class OwnerDelay {
  readonly #clock: Clock
  readonly #task: Task
  readonly #hooks: OwnerDelayHooks
  #samplesLeft = 0
  #window = { samples: 0, longWaits: 0 }
  #hasWarned = false

  constructor(clock: Clock, hooks: OwnerDelayHooks) {
    this.#clock = clock
    this.#task = new Task(clock)
    this.#hooks = hooks
  }

  readonly onCalled = (): void => {
    this.#samplesLeft = SAMPLES_PER_CALL
    if (!this.#task.timer) this.#sampleAfter(SAMPLE_MS)
  }

  #sampleAfter(delayMs: number): void {
    const dueAt = this.#clock.monotonic() + delayMs
    this.#task.after(delayMs, () => {
      // If the timer is late by several intervals, also record the samples that it has missed.
      let waitMs = Math.max(0, this.#clock.monotonic() - dueAt)
      for (; waitMs >= 0 && this.#samplesLeft > 0; waitMs -= SAMPLE_MS, this.#samplesLeft--) this.#record(waitMs)
      if (this.#samplesLeft > 0) this.#sampleAfter(-waitMs)
    })
  }

  #record(waitMs: number): void {
    this.#hooks.onSample(waitMs / 1_000)
    if (waitMs > LONG_WAIT_MS) this.#window.longWaits++
    if (++this.#window.samples < WINDOW_SAMPLES) return
    const share = this.#window.longWaits / WINDOW_SAMPLES
    this.#window = { samples: 0, longWaits: 0 }
    if (share <= BUSY_SHARE || this.#hasWarned) return
    this.#hasWarned = true
    this.#hooks.onBusy(
      `this process runs shards, and is so busy that ${Math.round(100 * share)} % of the other processes' calls wait over ${LONG_WAIT_MS} ms for it. If it serves web requests, set processes.runsShards to false, and let \`sojourn serve\` run the shards ("Add servers" in docs/operations/databases.md). Otherwise, give it more CPU`,
    )
  }

  close(): void {
    this.#task.close()
  }
}
