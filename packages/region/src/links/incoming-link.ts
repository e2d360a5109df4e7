/** A link for a shard that another process runs. Passes its frames on in both directions. */
import {
  type Clock,
  type Connection,
  type ConnectionFault,
  type ConnectionHandler,
  type ErrorCode,
  SojournError,
  type Timer,
} from '@sojourn/core/internal'
import { decodeMessage } from '@sojourn/wire'
import { encodeHeader } from './relayed-links.js'

/** The links of a process, and the ways to the others. */
export interface IncomingLinkHost {
  readonly clock: Clock
  /** How long it may take until the process that runs the shard has answered. */
  readonly timeoutMs: number
  /** Bytes that wait in one direction before the process stops reading. */
  readonly maxBufferedBytes: number
  readonly maxFrameBytes: number
  readonly token: string
  /** The replica of the shard, if this process runs it now. */
  accept(shard: number, connection: Connection): ConnectionHandler | undefined
  /** Connects to the process that runs the shard. Undefined while there is none. */
  dial(shard: number, handler: ConnectionHandler): Connection | undefined
  /** Reads the roster. Resolves after the next change of a shard or a process. */
  changed(): Promise<void>
}

export class IncomingLink implements ConnectionHandler {
  readonly #host: IncomingLinkHost
  readonly #connection: Connection
  readonly #shard: number
  readonly #timeout: Timer
  #greeting: Uint8Array | undefined
  /** Takes the frames of the other side, once a process has answered its greeting. */
  #next: Pick<ConnectionHandler, 'received' | 'drained'> | undefined
  /** Ends the other connection of the relay. */
  #hangUp: ConnectionHandler['closed'] | undefined
  #isOver = false

  constructor(host: IncomingLinkHost, connection: Connection, shard: number) {
    this.#host = host
    this.#connection = connection
    this.#shard = shard
    const { clock, timeoutMs } = host
    this.#timeout = clock.after(timeoutMs, () =>
      this.#close(
        new SojournError('LINK_TIMEOUT', `no process answered for shard ${shard} within ${timeoutMs} ms`).message,
      ),
    )
  }

  opened(): void {}

  received(frame: Uint8Array): void {
    if (this.#isOver) return
    if (this.#next) this.#next.received(frame)
    else if (this.#greeting) this.#close('FRAME_UNEXPECTED: a second frame before the answer to the first')
    else {
      this.#greeting = frame
      void this.#find(frame)
    }
  }

  drained(): void {
    this.#next?.drained()
  }

  closed(why: string, code?: ErrorCode, fault?: ConnectionFault): void {
    this.#isOver = true
    this.#timeout.cancel()
    const hangUp = this.#hangUp
    this.#hangUp = undefined
    hangUp?.(why, code, fault)
  }

  /** Ends the connection to the other region, which dials again. */
  #close(why: string): void {
    if (this.#isOver) return
    this.closed(why)
    // A connection that reads nothing would not notice the answer to the close.
    this.#connection.resume?.()
    this.#connection.close(why)
  }

  /** Tries the process that runs the shard, until one has answered. */
  async #find(greeting: Uint8Array): Promise<void> {
    while (!this.#isOver) {
      const changed = this.#host.changed()
      const own = this.#host.accept(this.#shard, this.#connection)
      if (own) {
        this.#timeout.cancel()
        this.#next = own
        this.#hangUp = (...why) => own.closed(...why)
        own.received(greeting)
        return
      }
      if (await this.#relay(greeting)) return
      await changed
    }
  }

  /** Resolves with true when the owner has answered, or with false when it ended before. */
  #relay(greeting: Uint8Array): Promise<boolean> {
    const host = this.#host
    const peer = this.#connection
    return new Promise((resolve) => {
      const owner = host.dial(this.#shard, {
        opened: () => {
          const refusal = peer.refusalOf?.(regionIn(greeting))
          owner!.send(encodeHeader({ token: host.token, shard: this.#shard, refusal }))
          owner!.send(greeting)
        },
        received: (frame) => {
          if (frame.length === 0) peer.authenticated?.()
          else this.#pass(frame, owner!, peer)
          if (this.#next) return
          this.#timeout.cancel()
          this.#next = {
            received: (next) => this.#pass(next, peer, owner!),
            drained: () => this.#resume(owner!, peer),
          }
          resolve(true)
        },
        drained: () => this.#resume(peer, owner!),
        closed: (why, _code, fault) => {
          this.#hangUp = undefined
          const isAway = fault !== undefined || why.startsWith('SHARD_MOVED')
          if (this.#next || !isAway)
            this.#close(isAway ? `LINK_CLOSED: the process of shard ${this.#shard} ended` : why)
          resolve(false)
        },
      })
      if (owner === undefined) return resolve(false)
      this.#hangUp = (why, code) => owner.close(code === undefined ? why : `${code}: ${why}`)
    })
  }

  /** Sends a frame on, and stops reading while too much waits. */
  #pass(frame: Uint8Array, from: Connection, to: Connection): void {
    const { maxBufferedBytes, maxFrameBytes } = this.#host
    to.send(frame)
    if (to.bufferedBytes <= maxBufferedBytes) return
    from.pause?.()
    // Only a transport without flow control gets here.
    if (to.bufferedBytes > 2 * maxBufferedBytes + maxFrameBytes)
      this.#close('LINK_OVERLOADED: the other side of the link reads too slowly')
  }

  /** Called when `to` has sent some data. */
  #resume(from: Connection, to: Connection): void {
    if (to.bufferedBytes <= this.#host.maxBufferedBytes) from.resume?.()
  }
}

/** The region for which a greeting speaks. Empty for an invalid one, which the owner of the shard refuses. */
const regionIn = (greeting: Uint8Array): string => {
  try {
    const message = decodeMessage(greeting, greeting.length)
    return message.type === 'greet' ? message.region : ''
  } catch {
    return ''
  }
}
