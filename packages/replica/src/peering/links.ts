/**
 * Manages a replica's links to the other regions. It listens and dials, wraps each connection in a `PendingLink` for
 * the handshake, and then registers the resulting `Link`. It keeps at most one link per region, whichever side dialed.
 */
import type { Connection, ConnectionHandler, FeedId, Listener, Random, Transport } from '@sojourn/core/internal'
import { messageOf, parseError, quoted, SojournError } from '@sojourn/core/internal'
import type { Hello, LinkFailure, ProtocolOffer } from '@sojourn/wire'
import { SplitGate, type SplitGateOptions } from '../moving/split-gate.js'
import { Dialers } from './dialers.js'
import { DuplicateRegionDetector } from './duplicate-regions.js'
import { FirstLinks } from './first-links.js'
import { FormatGate, type FormatGateOptions } from './format-gate.js'
import { type AuthenticatedPeer, Handshake } from './handshake.js'
import { settleAcknowledgements } from './inbound.js'
import { LEASE_LAPSED, Link } from './link.js'
import { type LinkChange, type LinkFailures, LinkHistory, type Traffic } from './link-history.js'
import type { LinkHost } from './link-host.js'
import { type ConnectionEnd, PendingLink } from './pending-link.js'
import { type OptionHashes, SharedOptions } from './shared-options.js'
import { StallDetector } from './stalls.js'
import type { Succession } from './succession.js'

export interface LinksOptions
  extends Pick<FormatGateOptions, 'maxFormat' | 'formatHost'>,
    Pick<SplitGateOptions, 'move'>,
    Pick<LinkHost<Link>, 'copiesEnded'> {
  readonly region: string
  readonly peers: ReadonlyMap<string, string | null>
  readonly secret: string
  readonly acceptedSecret: string | undefined
  readonly subjectKeyFingerprint: string | undefined
  readonly protocolOffer: ProtocolOffer
  readonly sharedOptions: OptionHashes
  readonly random: Random
  readonly transport: Transport
  readonly maxReconnectDelayMs: number
  readonly succession: Succession
  readonly createHello: () => Omit<Hello, 'linked'>
  /** The part of the link host that this class does not provide. */
  readonly host: Omit<
    LinkHost<Link>,
    | 'sharedOptions'
    | 'format'
    | 'split'
    | 'directFeeds'
    | 'onStateChange'
    | 'onPeerProgress'
    | 'settleAcks'
    | 'onFullyReceived'
    | 'copiesEnded'
  >
  /** Called when a newer connection to the same region replaces a link. */
  readonly onReplaced: (old: Link, link: Link) => void
  readonly onChange: (change: LinkChange) => void
}

const withoutErrorCode = (why: string): string => {
  const error = parseError(why)
  return error ? messageOf(error) : why
}

/** A link that has lasted this long counts as steady, and is redialed without backoff. */
const STEADY_LINK_MS = 100

/**
 * A link that has lasted this long shows that the peer accepts us. A peer that is linked with another process of our
 * region may accept us briefly, until that process reconnects.
 */
const ACCEPTED_LINK_MS = 2_000

export class Links {
  readonly #options: LinksOptions
  readonly #host: LinkHost<Link>
  readonly #links = new Map<string, Link>()
  readonly #dialers: Dialers
  readonly #history = new LinkHistory()
  readonly #duplicates: DuplicateRegionDetector
  readonly #stalls: StallDetector
  readonly firstLinks: FirstLinks
  readonly format: FormatGate
  readonly split: SplitGate
  /** Unauthenticated connections, oldest first. */
  readonly #pendingLinks = new Set<PendingLink>()
  #listener: Listener | undefined
  #isIsolated = false
  #isClosed = false

  constructor(options: LinksOptions) {
    this.#options = options
    this.format = new FormatGate({ ...options, ...options.host, links: this.#links })
    this.split = new SplitGate({ ...options, ...options.host, links: this.#links })
    this.#host = {
      ...options.host,
      copiesEnded: options.copiesEnded,
      format: this.format,
      split: this.split,
      sharedOptions: new SharedOptions(options.sharedOptions, options.host.onError),
      directFeeds: () => this.directFeeds,
      settleAcks: () => {
        settleAcknowledgements([...this.#links.values()].map((link) => link.inbound))
        this.#stalls.watchBlockedAcks()
      },
      onFullyReceived: (link) => this.#stalls.onFullyReceived(link),
      onPeerProgress: (source) => {
        for (const link of this.#links.values()) if (link !== source) link.relayProgress()
      },
      onStateChange: (link, state) => {
        if (this.#links.get(link.peer.region) === link) {
          const whole = state === 'lagging' && { whole: link.position === 0 }
          options.onChange({ region: link.peer.region, state, ...whole })
        }
      },
    }
    this.#stalls = new StallDetector({
      clock: options.host.clock,
      minStallMs: options.host.linkTimeoutMs,
      links: () => this.#links.values(),
    })
    const { clock, heartbeatMs, linkTimeoutMs, limits } = options.host
    const linkCount = () => this.#links.size
    this.firstLinks = new FirstLinks({ clock, linkCount, linkTimeoutMs, maxWaiting: limits.maxPendingQuorums })
    this.#duplicates = new DuplicateRegionDetector({ clock, heartbeatMs })
    const { random, transport, maxReconnectDelayMs } = options
    this.#dialers = new Dialers({
      clock,
      random,
      transport,
      transportOptions: this.#transportOptions,
      maxReconnectDelayMs,
      shouldDial: (region) => !this.#isClosed && !this.#isIsolated && !this.#links.has(region),
      isOwner: () => options.host.isOwner(),
      handleConnection: (connection, region) => this.#handleConnection(connection, region),
    })
    for (const [region, url] of options.peers) this.#dialers.add(region, url)
  }

  /** Adds a region or changes its address. An existing link is kept. */
  add(region: string, url: string | null): void {
    this.#dropDialer(region)
    this.#dialers.add(region, url)
    this.#dialers.dial(region)
  }

  remove(region: string): void {
    this.#dropDialer(region)
    this.#history.forget(region)
    this.#duplicates.forget(region)
    this.#links.get(region)?.close(new SojournError('LINK_REGION', `${quoted(region)} was removed from the regions`))
  }

  #dropDialer(region: string): void {
    const connection = this.#dialers.remove(region)
    // If the connection has become the link, it stays open.
    if (connection && !this.#links.has(region)) connection.close('LINK_REGION: the address changed')
  }

  /** The feeds (streams of writes) that arrive over our own links, so that other peers need not relay them. */
  get directFeeds(): FeedId[] {
    return [...this.#links.values()].filter((link) => !this.#stalls.isStalled(link)).map((link) => link.peer.feed)
  }

  [Symbol.iterator](): IterableIterator<Link> {
    return this.#links.values()
  }

  get(region: string): Link | undefined {
    return this.#links.get(region)
  }

  /** The incoming connections that have not authenticated yet. */
  get #unauthenticatedIncoming(): PendingLink[] {
    return [...this.#pendingLinks].filter(({ isIncoming }) => isIncoming)
  }

  get address(): Listener['address'] | undefined {
    return this.#listener?.address
  }

  get unauthenticated(): NonNullable<Listener['unauthenticated']> {
    return this.#listener?.unauthenticated ?? { connections: this.#unauthenticatedIncoming.length, evicted: 0 }
  }

  /** Returns the bytes exchanged with a region since the replica was opened. */
  trafficWith(region: string): Traffic {
    return { ...this.#history.trafficWith(region) }
  }

  get isIsolated(): boolean {
    return this.#isIsolated
  }

  /** Starts accepting links. @throws INVALID_OPTION if it cannot listen on the address */
  async listen(address: { host: string; port: number }): Promise<void> {
    this.#listener = await this.#options.transport.listen(
      address,
      (connection) => this.#accept(connection),
      this.#transportOptions,
    )
  }

  get #transportOptions() {
    const { maxFrameBytes, maxHandshakes, maxHandshakesPerAddress } = this.#host.limits
    return { maxFrameBytes, connectTimeoutMs: this.#host.linkTimeoutMs, maxHandshakes, maxHandshakesPerAddress }
  }

  /** Returns the connection failures of a region, and the time of the next dial in epoch milliseconds. */
  failuresOf(region: string): LinkFailures & { readonly nextTryAt: number | undefined } {
    // A planned dial is irrelevant if the other side has connected meanwhile.
    const nextTryAt = this.#links.has(region) ? undefined : this.#dialers.nextTryAt(region)
    return { ...this.#history.failuresOf(region), nextTryAt }
  }

  /** The peers that refuse us because they are linked with another process of this region. */
  get peersRefusingOurName(): string[] {
    return this.#history.peersRefusingOurName(
      (region) => (this.#links.get(region)?.heartbeat.ageMs ?? 0) >= ACCEPTED_LINK_MS,
    )
  }

  dialAll(): void {
    this.#dialers.dialAll()
  }

  /** Closes all links and refuses new ones until {@link rejoin}. */
  isolate(why = 'the region isolates itself'): void {
    this.#isIsolated = true
    this.#closeAll(new SojournError('LINK_CLOSED', why))
  }

  rejoin(): void {
    this.#isIsolated = false
    this.dialAll()
  }

  #closeAll(error: SojournError): void {
    this.#dialers.reset()
    for (const { connection } of this.#pendingLinks) connection.close(error.message)
    for (const link of [...this.#links.values()]) link.close(error)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#stalls.close()
    this.format.close()
    this.#closeAll(new SojournError('LINK_CLOSED', 'the replica closes'))
    await this.#listener?.close()
  }

  #accept(connection: Connection): ConnectionHandler {
    return this.#handleConnection(connection, undefined)
  }

  #handleConnection(connection: Connection, dialedRegion: string | undefined): ConnectionHandler {
    const { clock, limits, linkTimeoutMs, onError } = this.#host
    const { succession } = this.#options
    const pending = new PendingLink({
      connection,
      dialedRegion,
      clock,
      timeoutMs: linkTimeoutMs,
      createHandshake: (onReady) => this.#createHandshake(connection, dialedRegion, onReady),
      createLink: (peer, helloAgeMs) => {
        this.format.checkAgreement(peer.agreement)
        this.#resolveDuplicate(peer.region, peer.hello.feed)
        succession.recordHello(peer.region, peer.hello)
        return this.#register(new Link(this.#host, this.#withTrafficCount(connection, peer.region), peer, helloAgeMs))
      },
      onFrame: (region, bytes) => {
        this.#history.trafficWith(region).received += bytes
        succession.recordResponse(region)
      },
      onHandshakeOver: (finished) => this.#pendingLinks.delete(finished),
      onClosed: (link, end) => {
        if (link) this.#onLinkLost(link, end)
        else this.#onHandshakeFailed(end, dialedRegion !== undefined)
      },
      onError,
    })
    this.#pendingLinks.add(pending)
    // Refuse on a later tick, because the handler is not attached to an incoming connection yet.
    if (pending.isIncoming && (this.#isIsolated || !this.#host.isOwner()))
      clock.soon(() =>
        pending.refuse(new SojournError('LINK_CLOSED', this.#isIsolated ? 'the region is isolated' : LEASE_LAPSED)),
      )
    else if (this.#unauthenticatedIncoming.length > limits.maxHandshakes) this.#refuseOldestHandshake()
    return pending
  }

  #createHandshake(
    connection: Connection,
    dialedRegion: string | undefined,
    onReady: (peer: AuthenticatedPeer) => void,
  ): Handshake {
    const { region, secret, acceptedSecret, subjectKeyFingerprint, random, peers, createHello } = this.#options
    return new Handshake({
      connection,
      region,
      secret,
      acceptedSecret,
      subjectKeyFingerprint,
      protocolOffer: this.format.protocolOffer,
      random,
      dialedRegion,
      isMember: (name) => peers.has(name),
      createHello: () => ({ ...createHello(), linked: this.directFeeds }),
      maxFrameBytes: this.#host.limits.maxFrameBytes,
      onAuthenticated: () => connection.authenticated?.(),
      onReady,
    })
  }

  /** Evicts the oldest unauthenticated connection: it has had its chance, while the newest may be a real peer. */
  #refuseOldestHandshake(): void {
    this.#unauthenticatedIncoming[0]?.refuse(
      new SojournError('OVERLOADED', 'too many handshakes at a time (limits.maxHandshakes)'),
    )
  }

  /** Called when a connection ended before it became a link. */
  #onHandshakeFailed({ region, code, fault, why }: ConnectionEnd, isDialed: boolean): void {
    // These failures are expected after closing, isolating, or changing an address.
    if (isDialed && (this.#isClosed || this.#isIsolated || !this.#dialers.has(region))) return
    // Not a failure: both sides dialed at once, or the process behind an existing link is still being probed.
    if (code === 'LINK_DUPLICATE') return
    const failureCode = code ?? (isDialed ? 'LINK_UNREACHABLE' : undefined)
    if (failureCode === undefined || (failureCode === 'LINK_CLOSED' && !isDialed)) return
    // Emit a fault for differing options only once, because every further dial fails in the same way.
    const isRepeated = this.#history.failuresOf(region).lastError?.code === failureCode
    if (failureCode === 'OPTIONS_DIFFER' && this.split.shouldReportRefusal(region, isRepeated))
      this.#host.onError(
        new SojournError(failureCode, `no link with ${quoted(region)}, because ${withoutErrorCode(why)}`),
      )
    const failure = this.#recordFailure({ region, code: failureCode, fault, why })
    this.#options.onChange({
      region,
      state: failureCode === 'LINK_UNREACHABLE' ? 'unreachable' : 'refused',
      ...failure,
    })
  }

  #recordFailure({ region, code = 'LINK_CLOSED', fault, why }: ConnectionEnd): Omit<LinkFailure, 'at'> {
    const isUnreachable = code === 'LINK_UNREACHABLE' || (code === 'LINK_CLOSED' && fault !== undefined)
    const failure = { code, reason: isUnreachable ? (fault ?? 'other') : code, why }
    if (this.#options.peers.has(region)) this.#history.recordFailure(region, { ...failure, at: this.#host.clock.now() })
    return failure
  }

  #withTrafficCount(connection: Connection, region: string): Connection {
    return {
      send: (frame) => {
        this.#history.trafficWith(region).sent += frame.length
        connection.send(frame)
      },
      get bufferedBytes() {
        return connection.bufferedBytes
      },
      close: (why) => connection.close(why),
    }
  }

  /** Keeps out a second process that uses a peer's region name. @throws LINK_REGION_TAKEN, LINK_DUPLICATE */
  #resolveDuplicate(region: string, feed: FeedId): void {
    const current = this.#links.get(region)
    const duplicateError = current && this.#duplicates.resolveDuplicate(current, feed)
    if (!duplicateError) return
    const failure = this.#recordFailure({ region, code: duplicateError.code, why: duplicateError.message })
    this.#options.onChange({ region, state: 'refused', ...failure })
    current.close(duplicateError)
  }

  /**
   * Registers and starts a new link, replacing any current one. If two regions dial each other at the same time, both
   * keep the connection that the region whose name sorts first opened.
   */
  #register(link: Link): Link {
    const { region } = link.peer
    // The region may have been removed during the handshake.
    if (!this.#options.peers.has(region))
      throw new SojournError('LINK_REGION', `${quoted(region)} is no longer a member`)
    const current = this.#links.get(region)
    if (current) {
      const isSimultaneousDial = current.peer.feed === link.peer.feed && current.dialed !== link.dialed
      const isPreferredDialer = this.#options.region < region
      if (isSimultaneousDial && link.dialed !== isPreferredDialer)
        throw new SojournError('LINK_DUPLICATE', `a link with ${quoted(region)} is open already`)
      current.close(
        isSimultaneousDial
          ? new SojournError('LINK_DUPLICATE', 'the other connection is kept')
          : new SojournError('LINK_REPLACED', 'a newer connection'),
      )
    }
    this.#links.set(region, link)
    this.#duplicates.recordFeed(region, link.peer.feed)
    this.firstLinks.onLinked()
    if (!current) this.#options.onChange({ region, state: 'up' })
    link.start()
    if (current) this.#options.onReplaced(current, link)
    const hasFeedChanged = current !== undefined && current.peer.feed !== link.peer.feed
    for (const other of this.#links.values()) if (other !== link) other.linksChanged(hasFeedChanged)
    return link
  }

  #onLinkLost(link: Link, { code, fault, why }: ConnectionEnd): void {
    link.stop()
    this.#stalls.forget(link)
    const { region } = link.peer
    // A replaced connection ends after its replacement was registered.
    if (this.#links.get(region) !== link) return
    this.#links.delete(region)
    for (const other of this.#links.values()) other.linksChanged(true)
    const { reason } = this.#recordFailure({ region, code, fault, why })
    this.#options.onChange({ region, state: 'down', ...(code && { code }), reason, why })
    // Keep the backoff for a link that fails at once, for example because of a full disk, or it would be redialed in a
    // tight loop.
    this.#dialers.onLinkLost(region, link.heartbeat.ageMs >= STEADY_LINK_MS && code !== 'LINK_VERSION')
  }
}
