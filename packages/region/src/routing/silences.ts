/**
 * Measures how long each other process has left this one's pings unanswered.
 *
 * The time since the last answer would be wrong after this process was blocked itself: everybody would look silent,
 * while their answers lie unread in its sockets. So a timer counts its own ticks, which pass only while this process
 * runs.
 */
import type { Client } from '@sojourn/client'
import { type Clock, Task } from '@sojourn/core/internal'

/** The timer ticks three times for each ping, but no more often than this. */
const MIN_TICK_MS = 250
const TICKS_PER_PING = 3
/** The shortest silence that counts. A shorter one may be a late ping, or a connection that is being opened. */
const MIN_SILENCE_MS = 1_000

/** The current silence of one other process. */
interface Silence {
  readonly client: Client
  /** The client's value at the previous tick. If it has not advanced, no ping was answered since. */
  unansweredSince: number | undefined
  /** The length of the silence, counted in ticks. */
  ms: number
  /** The length of this silence when the other process first sent a request of its own. */
  calledUsAtMs: number | undefined
}

export class Silences {
  readonly #task: Task
  readonly #byProcess = new Map<string, Silence>()

  constructor(clock: Clock) {
    this.#task = new Task(clock)
  }

  /** Begins to watch the pings of a process's client. */
  watch(id: string, client: Client, heartbeatMs: number): void {
    this.#byProcess.set(id, { client, unansweredSince: client.unansweredSince, ms: 0, calledUsAtMs: undefined })
    const tickMs = Math.max(MIN_TICK_MS, heartbeatMs / TICKS_PER_PING)
    if (!this.#task.timer) this.#task.every(tickMs, () => this.#tick(tickMs))
  }

  forget(id: string): void {
    this.#byProcess.delete(id)
    if (this.#byProcess.size === 0) this.#task.cancel()
  }

  #tick(tickMs: number): void {
    for (const silence of this.#byProcess.values()) {
      const { unansweredSince } = silence.client
      if ((unansweredSince ?? Infinity) <= (silence.unansweredSince ?? -Infinity)) silence.ms += tickMs
      else Object.assign(silence, { unansweredSince, ms: 0, calledUsAtMs: undefined })
    }
  }

  /** Returns how long a process has been silent: 0 if it answers, or is not watched. */
  #msOf(id: string): number {
    return this.#byProcess.get(id)?.ms ?? 0
  }

  /** True if a process has been silent for `forMs`, and at least for {@link MIN_SILENCE_MS}. */
  isSilent(id: string, forMs = 0): boolean {
    return this.#msOf(id) >= Math.max(MIN_SILENCE_MS, forMs)
  }

  /** Records that a process has sent a request, which shows that it runs. */
  onCalledBy(id: string): void {
    if (this.isSilent(id)) this.#byProcess.get(id)!.calledUsAtMs ??= this.#msOf(id)
  }

  /**
   * True if a process has called us, and still does not answer our pings. The network is then at fault, and waiting for
   * its lease to expire would be in vain.
   */
  isOutOfReach(id: string): boolean {
    const calledUsAtMs = this.#byProcess.get(id)?.calledUsAtMs
    return calledUsAtMs !== undefined && this.isSilent(id, calledUsAtMs + MIN_SILENCE_MS)
  }

  close(): void {
    this.#task.close()
  }
}
