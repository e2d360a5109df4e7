/**
 * The life of a connection to another region. {@link Dialers} dials each peer that has an address, and redials with
 * exponential backoff until it is linked. {@link PendingLink} takes each dialed or accepted connection through its
 * handshake, and then passes its frames to the link.
 */
import {
  blameClockOf,
  type Connection,
  type ConnectionFault,
  type ConnectionHandler,
  type ErrorCode,
  isSojournError,
  messageOf,
  parseError,
  quoted,
  SojournError,
  type Timer,
  type TransportOptions,
} from '@sojourn/core/internal'
import { Backoff, interceptClose } from '@sojourn/net'
import type { ReplicaSettings } from '../../options.js'
import type { Link } from '../link.js'
import { type AuthenticatedPeer, Handshake, type HandshakeOptions } from './handshake.js'

/** The delay before the first retry; it doubles with each further one. */
const MIN_RECONNECT_DELAY_MS = 50
/** How often a replica whose shard lease has lapsed checks whether it may dial again. */
const LEASE_POLL_MS = 100

/**
 * @internal The longest time for a step of a handshake, in periods of `links.timeout`. A dialer doubles its limit up to
 * this after each timeout, because the peer may only be short of CPU. A listener allows it at once, and leaves it to the
 * dialer to give up.
 */
export const MAX_TIMEOUT_FACTOR = 4

/**
 * @internal Returns the time limit of a transport, for a connection whose handler has its own. The transport's is only a
 * backstop, because it also counts the time in which this process gets no CPU.
 * @example transportTimeoutMs(5_000) // 40_000
 */
export const transportTimeoutMs = (linkTimeoutMs: number): number => 2 * MAX_TIMEOUT_FACTOR * linkTimeoutMs

export interface DialersOptions {
  readonly settings: ReplicaSettings
  readonly transportOptions: TransportOptions
  readonly shouldDial: (region: string) => boolean
  /** Returns the handler for a connection to a dialed region. */
  readonly handleConnection: (connection: Connection, region: string) => ConnectionHandler
}

interface Dialer {
  readonly region: string
  readonly url: string
  readonly backoff: Backoff
  /** The time for each step of the next attempt, in periods of `links.timeout`. */
  timeoutFactor: number
  /** The next attempt, with its time in milliseconds since the epoch; undefined while dialing or linked. */
  nextTry?: { readonly at: number; readonly timer: Timer } | undefined
  connection?: Connection | undefined
}

export class Dialers {
  readonly #options: DialersOptions
  readonly #dialers = new Map<string, Dialer>()

  constructor(options: DialersOptions) {
    this.#options = options
    for (const [region, url] of options.settings.peers) this.add(region, url)
  }

  /** @param url `null` if the region is not dialed from here */
  add(region: string, url: string | null): void {
    if (url === null) return
    const { ports, maxReconnectDelayMs: maxMs } = this.#options.settings
    const backoff = new Backoff({ random: ports.random, minMs: MIN_RECONNECT_DELAY_MS, maxMs })
    this.#dialers.set(region, { region, url, backoff, timeoutFactor: 1 })
  }

  has(region: string): boolean {
    return this.#dialers.has(region)
  }

  nextTryAt(region: string): number | undefined {
    return this.#dialers.get(region)?.nextTry?.at
  }

  /** Returns the time for each step of a handshake with a dialed region. */
  stepTimeoutMsOf(region: string): number {
    return this.#options.settings.linkTimeoutMs * (this.#dialers.get(region)?.timeoutFactor ?? 1)
  }

  /** Gives the next attempts more time after a timeout, and the usual time after a quick handshake. */
  adjustTimeout(region: string, outcome: 'timeout' | 'quick'): void {
    const dialer = this.#dialers.get(region)
    if (dialer) dialer.timeoutFactor = outcome === 'quick' ? 1 : Math.min(MAX_TIMEOUT_FACTOR, 2 * dialer.timeoutFactor)
  }

  /** Removes a region. Returns the connection to it, if there is one. */
  remove(region: string): Connection | undefined {
    const dialer = this.#dialers.get(region)
    this.#dialers.delete(region)
    dialer?.nextTry?.timer.cancel()
    return dialer?.connection
  }

  dialAll(): void {
    for (const dialer of this.#dialers.values()) this.#dial(dialer)
  }

  dial(region: string): void {
    const dialer = this.#dialers.get(region)
    if (dialer) this.#dial(dialer)
  }

  /** Cancels the planned attempts and resets the backoff, so that the next {@link dialAll} starts at once. */
  reset(): void {
    for (const dialer of this.#dialers.values()) {
      dialer.nextTry?.timer.cancel()
      dialer.nextTry = undefined
      dialer.backoff.reset()
    }
  }

  /**
   * Schedules a redial after a link was lost.
   * @param wasSteady true if the link had lasted for a while, which resets the backoff
   */
  onLinkLost(region: string, wasSteady: boolean): void {
    const dialer = this.#dialers.get(region)
    if (dialer === undefined) return
    if (wasSteady) dialer.backoff.reset()
    this.#redial(dialer)
  }

  #dial(dialer: Dialer): void {
    const { settings, shouldDial, handleConnection } = this.#options
    if (dialer.connection || dialer.nextTry || !shouldDial(dialer.region)) return
    // Peers would keep a link from a former owner whose lease has lapsed, and refuse the shard's next owner.
    if (!settings.isOwner()) {
      this.#scheduleDial(dialer, LEASE_POLL_MS)
      return
    }
    dialer.connection = this.connect(dialer.url, (connection) => {
      const handler = handleConnection(connection, dialer.region)
      return interceptClose(handler, (...closeDetails) => {
        dialer.connection = undefined
        handler.closed(...closeDetails)
        this.#redial(dialer)
      })
    })
  }

  /**
   * Opens one connection, without retries.
   * @param address one of the addresses of the URL's host. Default: any
   */
  connect(url: string, createHandler: (connection: Connection) => ConnectionHandler, address?: string): Connection {
    const { settings, transportOptions } = this.#options
    let connection: Connection | undefined
    // The handler must exist before the transport dials, so it gets a proxy for the connection that is created below.
    const handler = createHandler({
      send: (frame) => connection?.send(frame),
      get bufferedBytes() {
        return connection?.bufferedBytes ?? 0
      },
      close: (reason) => connection?.close(reason),
      authenticated: () => connection?.authenticated?.(),
      refusalOf: (region) => connection?.refusalOf?.(region),
      explainTimeout: (message) => connection?.explainTimeout?.(message) ?? message,
    })
    const connectTimeoutMs = transportTimeoutMs(transportOptions.connectTimeoutMs)
    connection = settings.ports.transport.dial(url, handler, { ...transportOptions, connectTimeoutMs, address })
    return connection
  }

  #redial(dialer: Dialer): void {
    const { settings, shouldDial } = this.#options
    const { region } = dialer
    if (dialer.nextTry || this.#dialers.get(region) !== dialer || !shouldDial(region)) return
    // The backoff has full jitter, so that two regions that lost each other do not keep dialing simultaneously.
    this.#scheduleDial(dialer, settings.isOwner() ? 1 + dialer.backoff.next() : LEASE_POLL_MS)
  }

  #scheduleDial(dialer: Dialer, delayMs: number): void {
    const { clock } = this.#options.settings.ports
    const at = clock.now() + Math.ceil(delayMs)
    const timer = clock.after(delayMs, () => {
      dialer.nextTry = undefined
      this.#dial(dialer)
    })
    dialer.nextTry = { at, timer }
  }
}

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
  /** The time that the other side has for each step of the handshake. */
  readonly stepTimeoutMs: number
  /** Returns a promise if {@link createLink} must wait for it. The peer's frames are kept meanwhile. */
  readonly prepareLink?: (peer: AuthenticatedPeer) => Promise<unknown> | undefined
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

/**
 * Handles one connection to another region from start to end. It runs the handshake under a timeout, and then forwards
 * frames to the resulting link.
 */
export class PendingLink implements ConnectionHandler {
  readonly #options: PendingLinkOptions
  readonly #handshake: Handshake
  #handshakeTimer: Timer | undefined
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
      this.#handshakeTimer?.cancel()
      this.#held = { frames: [], bytes: 0 }
      preparing.then(() => this.#held && openLink()).catch((error: unknown) => this.refuse(error))
    }
    this.#handshake = new Handshake({ ...options, onReady })
    this.#awaitNextStep()
  }

  /**
   * Starts the time limit of the other side's next step. On a machine that is short of CPU, each step waits for a long
   * turn of an event loop. A limit for the whole handshake would throw that work away, and the next dials would add to
   * the load. For the same reason, the time in which our own event loop is blocked does not count.
   */
  #awaitNextStep(): void {
    const { settings, stepTimeoutMs } = this.#options
    this.#handshakeTimer?.cancel()
    this.#handshakeTimer = blameClockOf(settings.ports.clock).after(stepTimeoutMs, () => {
      const [code, stage] = this.#isConnecting
        ? (['LINK_UNREACHABLE', 'connection'] as const)
        : (['LINK_TIMEOUT', 'handshake'] as const)
      const message = `no ${stage} within ${stepTimeoutMs} ms`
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
    this.#handshakeTimer?.cancel()
    this.#options.onHandshakeOver(this)
  }

  opened(): void {
    this.#isConnecting = false
    if (!this.#refusal) this.#awaitNextStep()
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
      else this.#continueHandshake(frame)
    } catch (error) {
      this.refuse(error)
    }
  }

  #continueHandshake(frame: Uint8Array): void {
    const { step } = this.#handshake
    this.#handshake.received(frame)
    if (!this.#hasHello && this.#handshake.step !== step) this.#awaitNextStep()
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
    const isReasonTrusted =
      this.#link !== undefined ||
      dialedRegion !== undefined ||
      (this.#handshake.isAuthenticated && parseError(why)?.code === 'LINK_CLUSTER')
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
