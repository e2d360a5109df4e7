/** Reads the frames of a client: a bounded number of messages per turn, and none while the client leaves its answers unread. */
import type { Clock } from '@sojourn/core/internal'
import type { SocketConnection } from '@sojourn/net'
import type { FromClient } from '@sojourn/wire'

/** Messages of one client that are handled in one turn. */
const MAX_PER_TURN = 256

export interface IncomingOptions {
  readonly clock: Clock
  readonly socket: SocketConnection
  /** Bytes of unread answers. Reading resumes when half of them are taken. */
  readonly maxBufferedBytes: number
  /** Handles a message. Called in the order of arrival. */
  readonly heard: (message: FromClient) => void
  /** A frame is invalid, or a message could not be handled. */
  readonly failed: (error: unknown) => void
  /** Reports the bytes of unread and incomplete frames. */
  readonly holds: (bytes: number) => void
}

export class Incoming {
  readonly #options: IncomingOptions
  /** The unread frames. */
  #frames: { readonly messages: Iterator<FromClient>; readonly bytes: number }[] = []
  #frameBytes = 0
  #partBytes = 0
  /** Messages handled in this turn. */
  #heardInTurn = 0
  #isPaused = false
  /** True after the last message of a turn. Their answers must be made before it is known whether the client reads them. */
  #isTurnOver = false
  #isClosed = false

  constructor(options: IncomingOptions) {
    this.#options = options
  }

  received(messages: Iterator<FromClient>, bytes: number): void {
    this.#frames.push({ messages, bytes })
    this.#frameBytes += bytes
    if (!this.#isPaused) this.#read()
    this.#note()
  }

  /** @param bytes of an incomplete frame */
  receiving(bytes: number): void {
    this.#partBytes = bytes
    this.#note()
  }

  #note(): void {
    if (!this.#isClosed) this.#options.holds(this.#partBytes + this.#frameBytes)
  }

  /** Handles messages, with a pause after each turn to see whether the client reads its answers. */
  #read(): void {
    try {
      for (let first = this.#frames[0]; first !== undefined && !this.#isClosed; ) {
        const { done, value } = first.messages.next()
        if (done) {
          this.#frames.shift()
          this.#frameBytes -= first.bytes
          first = this.#frames[0]
          continue
        }
        this.#options.heard(value)
        if (++this.#heardInTurn < MAX_PER_TURN) continue
        this.pause()
        this.#isTurnOver = true
        this.#options.clock.soon(() => {
          this.#isTurnOver = false
          this.turned()
          this.resume()
        })
        return
      }
    } catch (error) {
      this.#options.failed(error)
    }
  }

  /** A new turn has begun. */
  turned(): void {
    this.#heardInTurn = 0
  }

  pause(): void {
    if (!this.#isPaused) this.#options.socket.pause()
    this.#isPaused = true
  }

  /** Continues if the client has read most of its answers. */
  resume(): void {
    const { socket, maxBufferedBytes } = this.#options
    if (!this.#isPaused || this.#isTurnOver || this.#isClosed) return
    if (socket.bufferedBytes > maxBufferedBytes / 2) return
    this.#isPaused = false
    this.#read()
    this.#note()
    if (!this.#isPaused) socket.resume()
  }

  close(): void {
    this.#isClosed = true
    this.#frames = []
  }
}
