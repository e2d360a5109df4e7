/** Backpressure for a link's responses: it makes them wait while the socket's send buffer is full. */
import type { Clock, Connection } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'

/** The maximum number of waiting responses per link. */
const MAX_WAITING = 64

export interface SocketCapacityOptions {
  readonly connection: Connection
  readonly clock: Clock
  readonly maxBufferedBytes: number
  /** Called if the peer sends requests without reading the answers; the link must be closed. */
  readonly onOverload: (error: SojournError) => void
}

export class SocketCapacity {
  readonly #options: SocketCapacityOptions
  readonly #waiting: (() => void)[] = []
  #closed = false

  constructor(options: SocketCapacityOptions) {
    this.#options = options
  }

  /** True if the send buffer is below its limit, or the link is closed. */
  get hasCapacity(): boolean {
    return this.#closed || this.#options.connection.bufferedBytes <= this.#options.maxBufferedBytes
  }

  /** Resolves when the socket has capacity, or the link is closed. */
  async wait(): Promise<void> {
    while (!this.hasCapacity) {
      if (this.#waiting.length < MAX_WAITING) await new Promise<void>((resolve) => this.#waiting.push(resolve))
      else {
        const problem = `${MAX_WAITING} answers wait for a peer that does not read`
        this.#options.onOverload(new SojournError('LINK_OVERLOADED', problem, { limit: MAX_WAITING }))
      }
    }
  }

  /**
   * Called when the socket has drained. It resumes one waiting response at a time, so that each sees the buffer as the
   * previous one left it.
   */
  drained(): void {
    if (!this.hasCapacity) return
    this.#waiting.shift()?.()
    if (this.#waiting.length > 0) this.#options.clock.soon(() => this.drained())
  }

  close(): void {
    this.#closed = true
    for (const resolve of this.#waiting.splice(0)) resolve()
  }
}
