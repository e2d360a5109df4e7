/**
 * Handles one connection to another region from start to end. It runs the handshake under a timeout, and then forwards
 * frames to the resulting link.
 */
import type { Connection, ConnectionFault, ConnectionHandler, ErrorCode, Timer } from '@sojourn/core/internal'
import { isSojournError, messageOf, parseError, quoted, SojournError } from '@sojourn/core/internal'
import type { Link } from '../link.js'
import { type AuthenticatedPeer, Handshake, type HandshakeOptions } from './handshake.js'

/** The memory that a held frame needs in addition to its bytes. */
const HELD_FRAME_BYTES = 256

/** The messages of these errors speak of "the process" or "the storage", and do not say whose it is. */
const LOCAL_CODES = new Set<ErrorCode>(['LINK_CLOSED', 'LINK_TIMEOUT', 'LINK_OVERLOADED', 'STORE_FAILED'])

/** Adds the peer's name to its reason for closing, if that would otherwise read as our own fault. */
const attributed = (why: string, region: string): string => {
  const error = parseError(why)
  return error && LOCAL_CODES.has(error.code) ? `${error.code}: ${quoted(region)} reports: ${messageOf(error)}` : why
}

export interface ConnectionEnd {
  readonly region: string
  readonly code?: ErrorCode | undefined
  /** The kind of network failure, if the transport reported one. */
  readonly fault?: ConnectionFault | undefined
  readonly why: string
  /** True if we have refused the store at the other end, which may be a clone. That says nothing about the region. */
  readonly isStoreRefused?: boolean
}

export interface PendingLinkOptions extends Omit<HandshakeOptions, 'onReady'> {
  /** Returns a promise if {@link createLink} must wait for it. The peer's frames are kept meanwhile. */
  readonly prepareLink?: (peer: AuthenticatedPeer) => Promise<void> | undefined
  /**
   * Creates the link once the peer is authenticated.
   * @param helloAgeMs the maximum age of the peer's first message
   * @throws an error that refuses the peer
   */
  readonly createLink: (peer: AuthenticatedPeer, helloAgeMs: number) => Link
  readonly onFrame?: (region: string, bytes: number) => void
  /** Called when the handshake is over: the connection has ended or become a link. */
  readonly onHandshakeOver: (pending: PendingLink) => void
  readonly onClosed: (link: Link | undefined, ended: ConnectionEnd) => void
  /** Called with unexpected errors. */
  readonly onError: (error: unknown) => void
}

export class PendingLink implements ConnectionHandler {
  readonly #options: PendingLinkOptions
  readonly #handshake: Handshake
  readonly #handshakeTimer: Timer
  /** True until a connection that we dialed has opened. */
  #isConnecting: boolean
  /** The frames that have arrived since the peer's hello, while the link is being prepared. */
  #held: { readonly frames: Uint8Array[]; bytes: number } | undefined
  #hasHello = false
  #link: Link | undefined
  #refusal: SojournError | undefined

  constructor(options: PendingLinkOptions) {
    const { dialedRegion, settings } = options
    const { clock } = settings.ports
    this.#options = options
    this.#isConnecting = dialedRegion !== undefined
    const startedAt = clock.monotonic()
    const onReady = (peer: AuthenticatedPeer) => {
      const openLink = () => this.#openLink(peer, clock.monotonic() - startedAt)
      const preparing = options.prepareLink?.(peer)
      this.#hasHello = true
      if (preparing === undefined) return openLink()
      this.#handshakeTimer.cancel()
      this.#held = { frames: [], bytes: 0 }
      preparing.then(() => this.#held && openLink()).catch((error: unknown) => this.refuse(error))
    }
    this.#handshake = new Handshake({ ...options, onReady })
    this.#handshakeTimer = clock.after(settings.linkTimeoutMs, () => {
      const [code, stage] = this.#isConnecting
        ? (['LINK_UNREACHABLE', 'connection'] as const)
        : (['LINK_TIMEOUT', 'handshake'] as const)
      const message = `no ${stage} within ${settings.linkTimeoutMs} ms`
      this.refuse(new SojournError(code, this.connection.explainTimeout?.(message) ?? message))
    })
  }

  get connection(): Connection {
    return this.#options.connection
  }

  get isIncoming(): boolean {
    return this.#options.dialedRegion === undefined
  }

  #openLink(peer: AuthenticatedPeer, helloAgeMs: number): void {
    const frames = this.#held?.frames ?? []
    this.#finishHandshake()
    this.#link = this.#options.createLink(peer, helloAgeMs)
    for (const frame of frames) this.received(frame)
  }

  /** @throws LINK_OVERLOADED */
  #hold(frame: Uint8Array): void {
    const held = this.#held!
    const { maxBufferedBytes, maxFrameBytes } = this.#options.settings.limits
    const limit = maxBufferedBytes + maxFrameBytes
    held.bytes += HELD_FRAME_BYTES + frame.length
    if (held.bytes > limit)
      throw new SojournError('LINK_OVERLOADED', `${limit} bytes have arrived before the link is open`, { limit })
    held.frames.push(new Uint8Array(frame))
  }

  #finishHandshake(): void {
    this.#held = undefined
    this.#handshakeTimer.cancel()
    this.#options.onHandshakeOver(this)
  }

  opened(): void {
    this.#isConnecting = false
    this.#handshake.opened()
  }

  received(frame: Uint8Array): void {
    // A socket keeps delivering frames while it closes.
    if (this.#refusal || this.#link?.isClosed) return
    try {
      if (this.#link) {
        this.#options.onFrame?.(this.#link.peer.region, frame.length)
        this.#link.received(frame)
      } else if (this.#held) this.#hold(frame)
      else this.#handshake.received(frame)
    } catch (error) {
      this.refuse(error)
    }
  }

  drained(): void {
    this.#link?.drained()
  }

  /** Closes the connection because of `error`. */
  refuse(error: unknown): void {
    const isExpected = isSojournError(error)
    this.#refusal = isExpected ? error : new SojournError('FRAME_INVALID', String(error), { cause: error })
    // Free the handshake slot at once, without waiting for the other side to disconnect.
    this.#finishHandshake()
    if (!isExpected) this.#options.onError(error)
    this.#link?.stop()
    this.connection.close(this.#refusal.message)
  }

  closed(why: string, transportCode?: ErrorCode, fault?: ConnectionFault): void {
    this.#finishHandshake()
    const { dialedRegion, onClosed } = this.#options
    // Trust the close reason only of peers and of servers that we dialed, not of unauthenticated callers.
    const isReasonTrusted = this.#link !== undefined || dialedRegion !== undefined
    const ownError = this.#refusal ?? this.#link?.closeError
    const code = ownError?.code ?? transportCode ?? (isReasonTrusted ? parseError(why)?.code : undefined)
    const connectionFault = ownError?.code === 'LINK_UNREACHABLE' ? 'timeout' : fault
    const region = dialedRegion ?? this.#handshake.peerRegion
    onClosed(this.#link, {
      region,
      code,
      fault: connectionFault,
      why: ownError?.message ?? (isReasonTrusted ? attributed(why, region) : why),
      isStoreRefused: this.#hasHello && !this.#link && (code === 'LINK_REGION_TAKEN' || code === 'LINK_REGION'),
    })
  }
}
