/**
 * Tracks the consecutive failures of a step that a move retries. A move never gives up, because the region serves on in
 * its old location. So a failure shows in the move's status, is reported once, and delays the next attempt.
 */
import { backoffMs, errorMessage } from '@sojourn/core/internal'
import type { MoveContext } from './target.js'

const MIN_RETRY_MS = 1_000
const MAX_RETRY_MS = 60_000

export class RetryState {
  /** The message of the last error. The caller resets it to undefined after a success. */
  lastMessage: string | undefined
  /** The time to wait before the next attempt. */
  pauseMs = 0
  readonly #context: MoveContext
  #failureCount = 0
  #failedAt = 0

  constructor(context: MoveContext) {
    this.#context = context
  }

  get isBackingOff(): boolean {
    return this.lastMessage !== undefined && this.#context.settings.clock.monotonic() < this.#failedAt + this.pauseMs
  }

  /** Counts a failure, and lengthens the pause. The error is reported unless its message repeats the previous one. */
  recordFailure(error: unknown, message = errorMessage(error)): void {
    if (message !== this.lastMessage) this.#context.onError(error)
    this.#failureCount = this.lastMessage === undefined ? 1 : this.#failureCount + 1
    this.lastMessage = message
    this.pauseMs = backoffMs(this.#failureCount, MIN_RETRY_MS, MAX_RETRY_MS)
    this.#failedAt = this.#context.settings.clock.monotonic()
  }
}
