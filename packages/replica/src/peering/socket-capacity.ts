/** Backpressure for a link's responses: it makes them wait while the socket's send buffer is full. */
import type { Clock, Connection } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'

const MAX_WAITING_RESPONSES = 64

export interface SocketCapacityOptions {
  readonly connection: Connection
  readonly clock: Clock
  readonly maxBufferedBytes: number
  /** Called if the peer sends requests without reading the answers; the link must be closed. */
  readonly onOverload: (error: SojournError) => void
}

export class SocketCapacity {
  readonly #options: SocketCapacityOptions
  readonly #waitingResponses: (() => void)[] = []
  #isClosed = false

  constructor(options: SocketCapacityOptions) {
    this.#options = options
  }

  /** True if the send buffer is below its limit, or the link is closed. */
  get hasCapacity(): boolean {
    return this.#isClosed || this.#options.connection.bufferedBytes <= this.#options.maxBufferedBytes
  }

  /** Resolves when the socket has capacity, or the link is closed. */
  async wait(): Promise<void> {
    while (!this.hasCapacity) {
      if (this.#waitingResponses.length < MAX_WAITING_RESPONSES)
        await new Promise<void>((resolve) => this.#waitingResponses.push(resolve))
      else {
        const problem = `${MAX_WAITING_RESPONSES} answers wait for a peer that does not read`
        this.#options.onOverload(new SojournError('LINK_OVERLOADED', problem, { limit: MAX_WAITING_RESPONSES }))
      }
    }
  }

  /**
   * Called when the socket has drained. It resumes one waiting response at a time, so that each sees the buffer as the
   * previous one left it.
   */
  drained(): void {
    if (!this.hasCapacity) return
    this.#waitingResponses.shift()?.()
    if (this.#waitingResponses.length > 0) this.#options.clock.soon(() => this.drained())
  }

  close(): void {
    this.#isClosed = true
    for (const resolve of this.#waitingResponses.splice(0)) resolve()
  }
}
