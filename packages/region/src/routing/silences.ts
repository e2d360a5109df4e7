/**
 * Measures how long each other process has left this one's pings unanswered.
 *
 * The time since the last answer would be wrong after this process was blocked itself: everybody would look silent,
 * while their answers lie unread in its sockets. So a timer counts its own ticks, which pass only while this process runs.
 */
import type { Client } from '@sojourn/client'
import { type Clock, Task } from '@sojourn/core/internal'

/** Longer than the pause between two pings, so that a process that works answers between any two ticks. */
const TICK_MS = 250
/** A shorter silence may be a late ping, or a connection that is being opened. */
const MIN_SILENCE_MS = 1_000

interface Silence {
  readonly client: Client
  lastAnsweredPingAt: number | undefined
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
  watch(id: string, client: Client): void {
    this.#byProcess.set(id, { client, lastAnsweredPingAt: undefined, ms: 0, calledUsAtMs: undefined })
    if (!this.#task.timer) this.#task.every(TICK_MS, () => this.#tick())
  }

  forget(id: string): void {
    this.#byProcess.delete(id)
    if (this.#byProcess.size === 0) this.#task.cancel()
  }

  #tick(): void {
    for (const silence of this.#byProcess.values()) {
      const { lastAnsweredPingAt } = silence.client
      if (lastAnsweredPingAt === undefined || lastAnsweredPingAt === silence.lastAnsweredPingAt) silence.ms += TICK_MS
      else Object.assign(silence, { lastAnsweredPingAt, ms: 0, calledUsAtMs: undefined })
    }
  }

  /** Returns 0 for a process that answers, or is not watched. */
  #msOf(id: string): number {
    return this.#byProcess.get(id)?.ms ?? 0
  }

  /** @param forMs requires a silence of at least this length */
  isSilent(id: string, forMs = 0): boolean {
    return this.#msOf(id) >= Math.max(MIN_SILENCE_MS, forMs)
  }

  /** Records that a process has sent a request, which shows that it runs. */
  onCalledBy(id: string): void {
    if (this.isSilent(id)) this.#byProcess.get(id)!.calledUsAtMs ??= this.#msOf(id)
  }

  /** True if a process runs, and still does not answer. The network is then at fault, and its lease will not expire. */
  isOutOfReach(id: string): boolean {
    const calledUsAtMs = this.#byProcess.get(id)?.calledUsAtMs
    return calledUsAtMs !== undefined && this.isSilent(id, calledUsAtMs + MIN_SILENCE_MS)
  }

  close(): void {
    this.#task.close()
  }
}
