/** A connection with bytes that wait for the bottleneck. */
export interface Flow {
  readonly waitingBytes: number
  /** Lets this many of them through. */
  release(bytes: number): void
}

const TICK_MS = 5
/** A tick that a busy machine has delayed makes up for at most this much time. */
const MAX_TICK_MS = 500

export class Bottleneck {
  /** It may change at any time, and may be infinite. */
  bytesPerMs: number
  readonly #flows = new Set<Flow>()
  #lastTickAt = 0
  #timer: NodeJS.Timeout | undefined

  constructor(bytesPerMs: number) {
    this.bytesPerMs = bytesPerMs
  }

  /** Serves the flow until it has no more bytes. Time in which no flow waits is lost, as on a real wire. */
  serve(flow: Flow): void {
    this.#flows.add(flow)
    if (this.#timer) return
    this.#lastTickAt = performance.now()
    this.#timer = setInterval(() => this.#tick(), TICK_MS)
  }

  #tick(): void {
    const now = performance.now()
    let budget = this.bytesPerMs * Math.min(now - this.#lastTickAt, MAX_TICK_MS)
    this.#lastTickAt = now
    // Small flows come first, so that the others get the rest of their shares.
    const flows = [...this.#flows].sort((a, b) => a.waitingBytes - b.waitingBytes)
    for (const [index, flow] of flows.entries()) {
      const bytes = Math.min(flow.waitingBytes, Math.floor(budget / (flows.length - index)))
      budget -= bytes
      flow.release(bytes)
      if (flow.waitingBytes === 0) this.#flows.delete(flow)
    }
    if (this.#flows.size > 0) return
    clearInterval(this.#timer)
    this.#timer = undefined
  }
}
