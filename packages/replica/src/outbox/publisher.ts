/**
 * A *publisher* sends one shard's events to one sink (a destination such as Kafka), in batches. It retries each batch
 * until the sink accepts it, forwards rejected events to the dead-letter sink, and keeps the counters for the status.
 */
import type { CloudEvent, EventSink, RejectedEvent } from '@sojourn/core/internal'
import { quoted, SojournError } from '@sojourn/core/internal'
import { SinkConnection, type SinkConnectionOptions } from './sink-connection.js'

const MAX_ERROR_CHARS = 500

export interface PublisherOptions extends SinkConnectionOptions {
  readonly maxBatchEvents: number
  readonly onError: (error: unknown) => void
}

const errorMessageOf = (error: unknown): string =>
  String(error instanceof Error ? error.message : error)
    .replace(/^SINK_FAILED: /, '')
    .slice(0, MAX_ERROR_CHARS)

export class Publisher {
  readonly sink: EventSink
  readonly maxBatchEvents: number
  readonly totals = { delivered: 0, failures: 0, deadLetters: 0, gaps: 0, takenOver: 0 }
  readonly #options: PublisherOptions
  readonly #connection: SinkConnection
  readonly #deadLetterPublisher: Publisher | undefined
  #lastError: string | undefined
  #isClosed = false

  /** @param deadLetters the sink for rejected events */
  constructor(sink: EventSink, options: PublisherOptions, deadLetters?: EventSink) {
    this.sink = sink
    this.maxBatchEvents = Math.min(options.maxBatchEvents, sink.maxBatchEvents ?? options.maxBatchEvents)
    this.#options = options
    this.#connection = SinkConnection.acquire(sink, options)
    this.#deadLetterPublisher = deadLetters && new Publisher(deadLetters, options)
  }

  /** The error of the last attempt, or undefined if it succeeded. */
  get lastError(): string | undefined {
    return this.#lastError ?? this.#deadLetterPublisher?.lastError
  }

  /** @throws REPLICA_CLOSED after {@link close} */
  readonly throwIfClosed = (): void => {
    if (this.#isClosed) throw new SojournError('REPLICA_CLOSED', 'the replica was closed')
  }

  /**
   * Resolves when the sink is open, so that a wrong address is reported before the first event.
   * @throws REPLICA_CLOSED
   */
  async connect(): Promise<void> {
    await this.#send([], Number.POSITIVE_INFINITY)
  }

  /**
   * Resolves when every event was delivered, or sent to the dead-letter sink.
   * @throws REPLICA_CLOSED; SINK_FAILED after the last attempt
   */
  async deliver(events: readonly CloudEvent[], maxAttempts = Number.POSITIVE_INFINITY): Promise<void> {
    for (let start = 0; start < events.length; start += this.maxBatchEvents) {
      const batch = events.slice(start, start + this.maxBatchEvents)
      const deadLetters = this.#deadLettersOf(batch, await this.#send(batch, maxAttempts))
      this.totals.delivered += batch.length - deadLetters.length
      if (deadLetters.length === 0) continue
      this.totals.deadLetters += deadLetters.length
      this.warn(`rejected ${deadLetters.length} events: ${deadLetters[0]!.data.rejected!.reason}`)
      await this.#deadLetterPublisher?.deliver(deadLetters, maxAttempts)
    }
    this.throwIfClosed()
  }

  #deadLettersOf(batch: readonly CloudEvent[], rejected: readonly RejectedEvent[]): CloudEvent[] {
    if (rejected.length === 0) return []
    const { name: sink } = this.sink
    const reasons = new Map(rejected.map((rejection) => [rejection?.id, errorMessageOf(rejection?.reason)]))
    return batch
      .filter(({ id }) => reasons.has(id))
      .map((event) => ({ ...event, data: { ...event.data, rejected: { sink, reason: reasons.get(event.id)! } } }))
  }

  async #send(batch: readonly CloudEvent[], maxAttempts: number): Promise<readonly RejectedEvent[]> {
    for (let attempt = 1; ; attempt++) {
      this.throwIfClosed()
      try {
        const rejected = await this.#connection.send(batch, this.throwIfClosed)
        this.#lastError = undefined
        return rejected
      } catch (error) {
        this.throwIfClosed()
        this.totals.failures++
        const text = errorMessageOf(error)
        if (attempt >= maxAttempts) throw this.#sinkError(`failed: ${text}`)
        if (text !== this.#lastError) this.warn(`failed, and its events wait in the journal: ${text}`)
        this.#lastError = text
      }
    }
  }

  #sinkError(problem: string): SojournError {
    return new SojournError('SINK_FAILED', `the sink ${quoted(this.sink.name)} ${problem}`)
  }

  warn(problem: string): void {
    this.#options.onError(this.#sinkError(problem))
  }

  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    await Promise.all([this.#connection.release(), this.#deadLetterPublisher?.close()])
  }
}
