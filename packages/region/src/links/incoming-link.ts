/**
 * Relays a *link*, a connection from another region, to the process that runs its shard. A region has one address, so a
 * link can arrive at any process. The relay finds the owner, and passes frames both ways with backpressure.
 */
import type { Clock, Connection, ConnectionFault, ConnectionHandler, ErrorCode, Timer } from '@sojourn/core/internal'
import { tryParseJson } from '@sojourn/net'
import { decodeMessage } from '@sojourn/wire'

/** Tells a relay header from the first frame of a client. */
const MAGIC = Buffer.from('sojourn-relay ')

interface RelayHeader {
  /** Proves that the sender is a process of the region. */
  readonly token: string
  readonly shard: number
  /** Set if the relaying process has a reason to refuse the link, such as a certificate of another region. */
  readonly refusal?: string | undefined
}

const encodeHeader = (header: RelayHeader): Uint8Array => Buffer.concat([MAGIC, Buffer.from(JSON.stringify(header))])

/** Returns undefined if the frame is no relay header. */
export const decodeHeader = (frame: Uint8Array): RelayHeader | undefined => {
  const bytes = Buffer.from(frame.buffer, frame.byteOffset, frame.byteLength)
  if (!bytes.subarray(0, MAGIC.length).equals(MAGIC)) return undefined
  const { token, shard, refusal } = (tryParseJson(bytes.toString('utf8', MAGIC.length)) ?? {}) as Partial<RelayHeader>
  const isHeader =
    typeof token === 'string' && Number.isInteger(shard) && ['string', 'undefined'].includes(typeof refusal)
  return isHeader ? { token, shard: shard!, refusal } : undefined
}

/** The owner sends this empty frame when it has authenticated the other region. Links send no empty frames. */
export const AUTHENTICATED = new Uint8Array()

/** The relay's access to this process's replicas, and to the other processes. */
export interface IncomingLinkHost {
  readonly clock: Clock
  /** How long the shard's owner may take to answer. */
  readonly timeoutMs: number
  /** The relay stops reading when this many bytes wait in one direction. */
  readonly maxBufferedBytes: number
  readonly maxFrameBytes: number
  readonly token: string
  /** Hands the connection to the shard's replica. Returns undefined if this process does not run it. */
  accept(shard: number, connection: Connection): ConnectionHandler | undefined
  /** Connects to the shard's owner. Returns undefined while there is none. */
  dial(shard: number, handler: ConnectionHandler): Connection | undefined
  /** Refreshes the list of shard owners, and resolves after the next change of a shard or a process. */
  nextRosterChange(): Promise<void>
}

export class IncomingLink implements ConnectionHandler {
  readonly #host: IncomingLinkHost
  readonly #peerConnection: Connection
  readonly #shard: number
  readonly #timeout: Timer
  /** The link's first frame. It is kept, so that it can be offered to one owner after another. */
  #firstFrame: Uint8Array | undefined
  /** Receives the other region's frames, once an owner has answered its first frame. */
  #receiver: Pick<ConnectionHandler, 'received' | 'drained'> | undefined
  /** Closes the relay's connection to the owner. */
  #closeOwnerSide: ConnectionHandler['closed'] | undefined
  #isClosed = false

  constructor(host: IncomingLinkHost, connection: Connection, shard: number) {
    this.#host = host
    this.#peerConnection = connection
    this.#shard = shard
    const { clock, timeoutMs } = host
    const reason = `LINK_TIMEOUT: no process answered for shard ${shard} within ${timeoutMs} ms`
    this.#timeout = clock.after(timeoutMs, () => this.#close(reason))
  }

  opened(): void {}

  received(frame: Uint8Array): void {
    if (this.#isClosed) return
    if (this.#receiver) this.#receiver.received(frame)
    else if (this.#firstFrame) this.#close('FRAME_UNEXPECTED: a second frame before the answer to the first')
    else {
      this.#firstFrame = frame
      void this.#connectToOwner(frame)
    }
  }

  drained(): void {
    this.#receiver?.drained()
  }

  closed(reason: string, code?: ErrorCode, fault?: ConnectionFault): void {
    this.#isClosed = true
    this.#timeout.cancel()
    const closeOwnerSide = this.#closeOwnerSide
    this.#closeOwnerSide = undefined
    closeOwnerSide?.(reason, code, fault)
  }

  /** Closes the connection to the other region, which then dials again. */
  #close(reason: string): void {
    if (this.#isClosed) return
    this.closed(reason)
    // A paused connection would not read the reply to its close frame.
    this.#peerConnection.resume?.()
    this.#peerConnection.close(reason)
  }

  /**
   * Offers the first frame to each owner of the shard in turn, until one answers. This process may become the owner.
   */
  async #connectToOwner(firstFrame: Uint8Array): Promise<void> {
    while (!this.#isClosed) {
      const rosterChange = this.#host.nextRosterChange()
      const localHandler = this.#host.accept(this.#shard, this.#peerConnection)
      if (localHandler) {
        this.#timeout.cancel()
        this.#receiver = localHandler
        this.#closeOwnerSide = (...reason) => localHandler.closed(...reason)
        localHandler.received(firstFrame)
        return
      }
      if (await this.#relay(firstFrame)) return
      await rosterChange
    }
  }

  /** Relays to another process. Resolves to true when it has answered, or to false if the connection closed first. */
  #relay(firstFrame: Uint8Array): Promise<boolean> {
    const host = this.#host
    const peer = this.#peerConnection
    return new Promise((resolve) => {
      const owner = host.dial(this.#shard, {
        opened: () => {
          const refusal = peer.refusalOf?.(regionIn(firstFrame))
          owner!.send(encodeHeader({ token: host.token, shard: this.#shard, refusal }))
          owner!.send(firstFrame)
        },
        received: (frame) => {
          // An empty frame is the owner's signal that it has authenticated the other region.
          if (frame.length === 0) peer.authenticated?.()
          else this.#forward(frame, owner!, peer)
          if (this.#receiver) return
          this.#timeout.cancel()
          this.#receiver = {
            received: (peerFrame) => this.#forward(peerFrame, peer, owner!),
            drained: () => this.#resumeIfDrained(owner!, peer),
          }
          resolve(true)
        },
        drained: () => this.#resumeIfDrained(peer, owner!),
        closed: (reason, _code, fault) => {
          this.#closeOwnerSide = undefined
          const isOwnerGone = fault !== undefined || reason.startsWith('SHARD_MOVED')
          if (this.#receiver || !isOwnerGone)
            this.#close(isOwnerGone ? `LINK_CLOSED: the process of shard ${this.#shard} ended` : reason)
          resolve(false)
        },
      })
      if (owner === undefined) return resolve(false)
      this.#closeOwnerSide = (reason, code) => owner.close(code === undefined ? reason : `${code}: ${reason}`)
    })
  }

  /** Forwards a frame, and stops reading while too many bytes wait. */
  #forward(frame: Uint8Array, from: Connection, to: Connection): void {
    const { maxBufferedBytes, maxFrameBytes } = this.#host
    to.send(frame)
    if (to.bufferedBytes <= maxBufferedBytes) return
    from.pause?.()
    // Only a transport without flow control gets here.
    if (to.bufferedBytes > 2 * maxBufferedBytes + maxFrameBytes)
      this.#close('LINK_OVERLOADED: the other side of the link reads too slowly')
  }

  #resumeIfDrained(from: Connection, to: Connection): void {
    if (to.bufferedBytes <= this.#host.maxBufferedBytes) from.resume?.()
  }
}

/** Returns the region that a link's first frame names. Empty for an invalid frame, which the shard's owner refuses. */
const regionIn = (firstFrame: Uint8Array): string => {
  try {
    const message = decodeMessage(firstFrame, firstFrame.length)
    return message.type === 'greet' ? message.region : ''
  } catch {
    return ''
  }
}
