/** Delays messages until a link's socket has room. */
import type { Clock, Connection } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'

/** The limit of waiting answers per link. */
const MAX_WAITING = 64

export interface SocketCapacityOptions {
  readonly connection: Connection
  readonly clock: Clock
  readonly maxBufferedBytes: number
  /** Called if the peer sends requests without reading the answers; the link must be closed. */
  readonly overloaded: (error: SojournError) => void
}

export class SocketCapacity {
  readonly #options: SocketCapacityOptions
  readonly #waiting: (() => void)[] = []
  #closed = false

  constructor(options: SocketCapacityOptions) {
    this.#options = options
  }

  /** True if the socket has room, or the link is closed. */
  get hasCapacity(): boolean {
    return this.#closed || this.#options.connection.bufferedBytes <= this.#options.maxBufferedBytes
  }

  /** Resolves when there is room, or the link is closed. */
  async wait(): Promise<void> {
    while (!this.hasCapacity) {
      if (this.#waiting.length < MAX_WAITING) await new Promise<void>((resolve) => this.#waiting.push(resolve))
      else {
        const what = `${MAX_WAITING} answers wait for a peer that does not read`
        this.#options.overloaded(new SojournError('LINK_OVERLOADED', what, { limit: MAX_WAITING }))
      }
    }
  }

  /**
   * Called when the socket has drained. Continues one waiting message at a time, so that each checks the room after the
   * previous one.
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
