/** Combines the messages of one turn of the event loop into few frames. */
import { ByteWriter } from '@sojourn/core/internal'

export interface FrameBatchOptions {
  /** Calls back when the turn is over: `endOfTurn` or `soon` of a clock. */
  readonly later: (callback: () => void) => void
  /** Initial size of the buffer, which grows. */
  readonly initialBytes: number
  /** A batch of this size is sent before the turn ends, so that the other side can start on it. */
  readonly targetBytes: number
  /** Sends `out.borrow()`. */
  readonly flush: () => void
  /** Called at the end of a turn with messages, before `flush`. */
  readonly turned?: () => void
}

/**
 * @example
 * const batch = new FrameBatch({ later, initialBytes: 4_096, targetBytes: 1_024, flush: () => socket.send(batch.out.borrow()) })
 * writeFromClient(batch.out, message)
 * batch.written()
 */
export class FrameBatch {
  readonly out: ByteWriter
  readonly #options: FrameBatchOptions
  #isAwaited = false

  constructor(options: FrameBatchOptions) {
    this.#options = options
    this.out = new ByteWriter(options.initialBytes)
  }

  /** Call it after each message: flushes a full batch now, and any other at the end of the turn. */
  written(): void {
    const { later, targetBytes, flush, turned } = this.#options
    if (this.out.length >= targetBytes) {
      flush()
      return
    }
    if (this.#isAwaited) return
    this.#isAwaited = true
    later(() => {
      this.#isAwaited = false
      turned?.()
      flush()
    })
  }
}
