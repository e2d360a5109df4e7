/**
 * Reads a client's frames with backpressure. It handles a bounded number of messages per tick, so that one client
 * cannot block the others, and stops reading while the client leaves its answers unread.
 */
import type { Clock } from '@sojourn/core/internal'
import type { SocketConnection } from '@sojourn/net'
import type { FromClient } from '@sojourn/wire'

const MAX_MESSAGES_PER_TICK = 256

export interface FrameReaderOptions {
  readonly clock: Clock
  readonly socket: SocketConnection
  /** The limit on unread answers. Reading resumes when they have fallen to half of it. */
  readonly maxBufferedBytes: number
  /** Handles one message. Called in order of arrival. */
  readonly onMessage: (message: FromClient) => void
  /** Called if a frame is invalid, or if handling a message throws. */
  readonly onError: (error: unknown) => void
  /** Reports the total size of unhandled and incomplete frames. */
  readonly onBufferedBytes: (bytes: number) => void
}

export class FrameReader {
  readonly #options: FrameReaderOptions
  /** The frames whose messages have not all been handled. */
  #frames: { readonly messages: Iterator<FromClient>; readonly bytes: number }[] = []
  #frameBytes = 0
  #partialBytes = 0
  #handledInTick = 0
  #isPaused = false
  /** True after this tick's last message. Reading waits for the next tick, when unread answers can be measured. */
  #isTickQuotaUsed = false
  #isClosed = false

  constructor(options: FrameReaderOptions) {
    this.#options = options
  }

  addFrame(messages: Iterator<FromClient>, bytes: number): void {
    this.#frames.push({ messages, bytes })
    this.#frameBytes += bytes
    if (!this.#isPaused) this.#handleMessages()
    this.#reportBytes()
  }

  /** @param bytes the received part of an incomplete frame */
  setPartialBytes(bytes: number): void {
    this.#partialBytes = bytes
    this.#reportBytes()
  }

  #reportBytes(): void {
    if (!this.#isClosed) this.#options.onBufferedBytes(this.#partialBytes + this.#frameBytes)
  }

  /** Handles messages, and pauses after each tick's share to see whether the client reads its answers. */
  #handleMessages(): void {
    try {
      for (let frame = this.#frames[0]; frame !== undefined && !this.#isClosed;) {
        const { done, value } = frame.messages.next()
        if (done) {
          this.#frames.shift()
          this.#frameBytes -= frame.bytes
          frame = this.#frames[0]
          continue
        }
        this.#options.onMessage(value)
        if (++this.#handledInTick < MAX_MESSAGES_PER_TICK) continue
        this.pause()
        this.#isTickQuotaUsed = true
        this.#options.clock.soon(() => {
          this.#isTickQuotaUsed = false
          this.onTick()
          this.resume()
        })
        return
      }
    } catch (error) {
      this.#options.onError(error)
    }
  }

  onTick(): void {
    this.#handledInTick = 0
  }

  pause(): void {
    if (!this.#isPaused) this.#options.socket.pause()
    this.#isPaused = true
  }

  /** Resumes reading, provided that the client has read most of its answers. */
  resume(): void {
    const { socket, maxBufferedBytes } = this.#options
    if (!this.#isPaused || this.#isTickQuotaUsed || this.#isClosed) return
    if (socket.bufferedBytes > maxBufferedBytes / 2) return
    this.#isPaused = false
    this.#handleMessages()
    this.#reportBytes()
    if (!this.#isPaused) socket.resume()
  }

  close(): void {
    this.#isClosed = true
    this.#frames = []
  }
}
