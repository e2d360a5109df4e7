/**
 * A process's single connection to a sink (a destination of events), which all its shards share by reference counting.
 * It makes one call at a time, applies the timeout, and reconnects with backoff after a failure.
 */
import type { Clock, CloudEvent, EventSink, Random, RejectedEvent } from '@sojourn/core/internal'
import { SojournError, sleep } from '@sojourn/core/internal'
import { Backoff } from '@sojourn/net'

const MIN_RETRY_MS = 100
const CLOSE_TIMEOUT_MS = 1_000

export interface SinkConnectionOptions {
  readonly region: string
  readonly clock: Clock
  readonly random: Random
  readonly timeoutMs: number
  readonly maxRetryDelayMs: number
}

/** Settles like `work`, or rejects after `ms`. With `keepsAlive`, the timer keeps the process running. */
export const withTimeout = <T>(clock: Clock, ms: number, work: Promise<T>, keepsAlive = false): Promise<T> =>
  new Promise((resolve, reject) => {
    const timeOut = () => reject(new SojournError('SINK_FAILED', `no answer within ${ms} ms (events.timeout)`))
    const timer = clock.after(ms, timeOut)
    if (keepsAlive) timer.hold()
    Promise.resolve(work)
      .then(resolve, reject)
      .finally(() => timer.cancel())
  })

const connections = new WeakMap<EventSink, SinkConnection>()

export class SinkConnection {
  readonly #sink: EventSink
  readonly #options: SinkConnectionOptions
  readonly #backoff: Backoff
  #userCount = 0
  #isOpen = false
  /** Resolves when the next call may start. The queue is bounded, because each user has at most one batch waiting. */
  #queue: Promise<void> = Promise.resolve()

  private constructor(sink: EventSink, options: SinkConnectionOptions, previous: SinkConnection | undefined) {
    const { random, maxRetryDelayMs: maxMs } = options
    this.#sink = sink
    this.#options = options
    this.#backoff = new Backoff({ random, minMs: MIN_RETRY_MS, maxMs, leastShare: 0.5 })
    if (previous) this.#queue = previous.#queue
  }

  /** Returns the shared connection of a sink. Call {@link release} when you are done. */
  static acquire(sink: EventSink, options: SinkConnectionOptions): SinkConnection {
    const existing = connections.get(sink)
    const connection = existing && existing.#userCount > 0 ? existing : new SinkConnection(sink, options, existing)
    connections.set(sink, connection)
    connection.#userCount++
    return connection
  }

  /**
   * Makes one attempt to send, after the backoff from earlier failures. With no events, it only connects.
   * @param throwIfCancelled throws if the batch is no longer wanted
   */
  send(events: readonly CloudEvent[], throwIfCancelled: () => void): Promise<readonly RejectedEvent[]> {
    const { clock, region, timeoutMs } = this.#options
    // Distinguishes a failure of the sink, which needs a reconnect, from a cancelled batch.
    let isSinkAtFault = false
    const callSink = async <T>(method: () => Promise<T>): Promise<T> => {
      throwIfCancelled()
      isSinkAtFault = true
      const result = await withTimeout(clock, timeoutMs, method())
      isSinkAtFault = false
      return result
    }
    const attempt = this.#queue.then(async () => {
      if (!this.#isOpen) await callSink(() => this.#sink.open({ region, clock }))
      this.#isOpen = true
      if (events.length === 0) return []
      const rejected = await callSink(() => this.#sink.send(events))
      this.#backoff.reset()
      return Array.isArray(rejected) ? rejected : []
    })
    this.#queue = attempt.then(
      () => {},
      () => (isSinkAtFault ? this.#closeAndBackOff() : undefined),
    )
    return attempt
  }

  async #closeAndBackOff(): Promise<void> {
    // Without users, a newer connection may have opened the sink by now, so do not close it.
    if (this.#userCount === 0) return
    await this.#close()
    await sleep(this.#options.clock, this.#backoff.next())
  }

  async #close(): Promise<void> {
    this.#isOpen = false
    try {
      await withTimeout(this.#options.clock, CLOSE_TIMEOUT_MS, this.#sink.close(), true)
    } catch {
      // No event is lost, because they stay in the journal. The next `open` reports a lasting fault.
    }
  }

  /** Releases the connection. The last user closes the sink, without waiting for a pending call. */
  async release(): Promise<void> {
    if (--this.#userCount > 0) return
    this.#queue = this.#close()
    await this.#queue
  }
}
