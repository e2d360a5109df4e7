/** Backpressure for a link's responses: it makes them wait while the socket's send buffer is full. */
import type { Connection } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'
import type { ReplicaContext } from '../context.js'

const MAX_WAITING_RESPONSES = 64

export class SocketCapacity {
  readonly #context: ReplicaContext
  readonly #connection: Connection
  readonly #onOverload: (error: SojournError) => void
  readonly #waitingResponses: (() => void)[] = []
  #isClosed = false

  /** @param onOverload called if the peer sends requests without reading the answers; the link must be closed */
  constructor(context: ReplicaContext, connection: Connection, onOverload: (error: SojournError) => void) {
    this.#context = context
    this.#connection = connection
    this.#onOverload = onOverload
  }

  /** True if the send buffer is below its limit, or the link is closed. */
  get hasCapacity(): boolean {
    return this.#isClosed || this.#connection.bufferedBytes <= this.#context.settings.limits.maxBufferedBytes
  }

  /** Resolves when the socket has capacity, or the link is closed. */
  async wait(): Promise<void> {
    while (!this.hasCapacity) {
      if (this.#waitingResponses.length < MAX_WAITING_RESPONSES)
        await new Promise<void>((resolve) => this.#waitingResponses.push(resolve))
      else {
        const problem = `${MAX_WAITING_RESPONSES} answers wait for a peer that does not read`
        this.#onOverload(new SojournError('LINK_OVERLOADED', problem, { limit: MAX_WAITING_RESPONSES }))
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
    if (this.#waitingResponses.length > 0) this.#context.clock.soon(() => this.drained())
  }

  close(): void {
    this.#isClosed = true
    for (const resolve of this.#waitingResponses.splice(0)) resolve()
  }
}
