/** Batches the messages of one event-loop tick into few frames, which saves system calls for clients and servers. */
import { ByteWriter } from '@sojourn/core/internal'

export interface FrameBatchOptions {
  /** Schedules a callback for the end of the tick: `endOfTurn` or `soon` of a clock. */
  readonly later: (callback: () => void) => void
  /** Initial size of the buffer, which grows. */
  readonly initialBytes: number
  /** A batch of this size is sent before the tick ends, so that the other side can start working on it. */
  readonly targetBytes: number
  /** Sends the content of `out`, and clears it. */
  readonly flush: () => void
  /** Called before `flush` at the end of a tick in which messages were written. */
  readonly onTickEnd?: () => void
}

/**
 * A buffer to which callers append messages, and which is flushed when it is full or the tick ends.
 * @example batch.out.raw(message); batch.scheduleFlush()
 */
export class FrameBatch {
  readonly out: ByteWriter
  readonly #options: FrameBatchOptions
  #isFlushScheduled = false

  constructor(options: FrameBatchOptions) {
    this.#options = options
    this.out = new ByteWriter(options.initialBytes)
  }

  /** Call it after writing a message to `out`. A full batch is flushed at once, any other at the end of the tick. */
  scheduleFlush(): void {
    const { later, targetBytes, flush, onTickEnd } = this.#options
    if (this.out.length >= targetBytes) {
      flush()
      return
    }
    if (this.#isFlushScheduled) return
    this.#isFlushScheduled = true
    later(() => {
      this.#isFlushScheduled = false
      onTickEnd?.()
      flush()
    })
  }
}
