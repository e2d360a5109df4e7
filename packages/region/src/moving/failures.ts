/** Tracks the consecutive failures of a step that a move retries: its last error for the status, and its backoff. */
import { backoffMs } from '@sojourn/core/internal'
import type { MoveContext } from './target.js'

const MIN_RETRY_MS = 1_000
const MAX_RETRY_MS = 60_000

export const textOf = (error: unknown): string => (error instanceof Error ? error.message : String(error))

export class Failures {
  /** The message of the last error. Undefined after a success. */
  text: string | undefined
  /** The time to wait before the next attempt. */
  pauseMs = 0
  readonly #context: MoveContext
  #count = 0
  #failedAt = 0

  constructor(context: MoveContext) {
    this.#context = context
  }

  get isBackingOff(): boolean {
    return this.text !== undefined && this.#context.settings.clock.monotonic() < this.#failedAt + this.pauseMs
  }

  /** Reports the error as a fault, unless it repeats the previous one. */
  add(error: unknown, text = textOf(error)): void {
    if (text !== this.text) this.#context.failed(error)
    this.#count = this.text === undefined ? 1 : this.#count + 1
    this.text = text
    this.pauseMs = backoffMs(this.#count, MIN_RETRY_MS, MAX_RETRY_MS)
    this.#failedAt = this.#context.settings.clock.monotonic()
  }
}
