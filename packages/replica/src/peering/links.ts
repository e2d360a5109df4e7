/**
 * Manages a replica's links to the other regions: it listens, dials, authenticates, and keeps at most one link for each
 * region, whichever side dialed.
 */
import type { Connection, ConnectionHandler, FeedId, Listener, Random, Transport } from '@sojourn/core/internal'
import { messageOf, parseError, quoted, SojournError } from '@sojourn/core/internal'
import type { Hello, LinkFailure, ProtocolOffer } from '@sojourn/wire'
import { SplitGate, type SplitGateOptions } from '../moving/split-gate.js'
import { Dialers } from './dialers.js'
import { DuplicateRegions } from './duplicate-regions.js'
import { FirstLinks } from './first-links.js'
import { FormatGate, type FormatGateOptions } from './format-gate.js'
import { type AuthenticatedPeer, Handshake } from './handshake.js'
import { settleAcknowledgements } from './inbound.js'
import { LAPSED, Link } from './link.js'
import { type LinkChange, type LinkFailures, LinkHistory, type Traffic } from './link-history.js'
import type { LinkHost } from './link-host.js'
import { type ConnectionEnd, PendingLink } from './pending-link.js'
import { type OptionHashes, SharedOptions } from './shared-options.js'
import { Stalls } from './stalls.js'
import type { Succession } from './succession.js'

export interface LinksOptions
  extends Pick<FormatGateOptions, 'maxFormat' | 'formatHost'>,
    Pick<SplitGateOptions, 'move'>,
    Pick<LinkHost<Link>, 'copiesEnded'> {
  readonly region: string
  readonly peers: ReadonlyMap<string, string | null>
  readonly secret: string
  readonly acceptedSecret: string | undefined
  /** The protocol versions of this side. */
  readonly protocolOffer: ProtocolOffer
  readonly sharedOptions: OptionHashes
  readonly random: Random
  readonly transport: Transport
  readonly maxReconnectDelayMs: number
  readonly succession: Succession
  readonly hello: () => Omit<Hello, 'linked'>
  /** The part of the link host that this class does not provide. */
  readonly host: Omit<
    LinkHost<Link>,
    'options' | 'format' | 'split' | 'linked' | 'moved' | 'learned' | 'settle' | 'delivered' | 'copiesEnded'
  >
  /** Called when a newer connection to the same region replaces a link. */
  readonly replaced: (old: Link, link: Link) => void
  readonly changed: (change: LinkChange) => void
}

/** Strips the error code from a close reason. */
const textOf = (why: string): string => {
  const error = parseError(why)
  return error ? messageOf(error) : why
}

/** A link that has lasted this long counts as steady, and is redialed without backoff. */
const STEADY_MS = 100

/**
 * A link that has lasted this long shows that the peer accepts us. A peer that is linked with another process of our
 * region may accept us briefly, until that process reconnects.
 */
const ACCEPTED_MS = 2_000

export class Links {
  readonly #options: LinksOptions
  readonly #host: LinkHost<Link>
  readonly #links = new Map<string, Link>()
  readonly #dialers: Dialers
  readonly #history = new LinkHistory()
  readonly #duplicates: DuplicateRegions
  readonly #stalls: Stalls
  readonly first: FirstLinks
  readonly format: FormatGate
  readonly split: SplitGate
  /** Unauthenticated connections, oldest first. */
  readonly #pending = new Set<PendingLink>()
  #listener: Listener | undefined
  #isolated = false
  #closed = false

  constructor(options: LinksOptions) {
    this.#options = options
    this.format = new FormatGate({ ...options, ...options.host, links: this.#links })
    this.split = new SplitGate({ ...options, ...options.host, links: this.#links })
    this.#host = {
      ...options.host,
      copiesEnded: options.copiesEnded,
      format: this.format,
      split: this.split,
      options: new SharedOptions(options.sharedOptions, options.host.failed),
      linked: () => this.linked,
      settle: () => {
        settleAcknowledgements([...this.#links.values()].map((link) => link.inbound))
        this.#stalls.watch()
      },
      delivered: (link) => this.#stalls.delivered(link),
      learned: (from) => {
        for (const link of this.#links.values()) if (link !== from) link.learned()
      },
      moved: (link, state) => {
        if (this.#links.get(link.peer.region) === link) {
          const whole = state === 'lagging' && { whole: link.position === 0 }
          options.changed({ region: link.peer.region, state, ...whole })
        }
      },
    }
    this.#stalls = new Stalls({
      clock: options.host.clock,
      minStallMs: options.host.linkTimeoutMs,
      links: () => this.#links.values(),
    })
    const { clock, heartbeatMs, linkTimeoutMs, limits } = options.host
    const linked = () => this.#links.size
    this.first = new FirstLinks({ clock, linked, linkTimeoutMs, maxWaiting: limits.maxPendingQuorums })
    this.#duplicates = new DuplicateRegions({ clock, heartbeatMs })
    const { random, transport, maxReconnectDelayMs } = options
    this.#dialers = new Dialers({
      clock,
      random,
      transport,
      transportOptions: this.#transport,
      maxReconnectDelayMs,
      isWanted: (region) => !this.#closed && !this.#isolated && !this.#links.has(region),
      isOwner: () => options.host.isOwner(),
      handleConnection: (connection, region) => this.#handle(connection, region),
    })
    for (const [region, url] of options.peers) this.#dialers.add(region, url)
  }

  /** Adds a region or changes its address. An existing link is kept. */
  add(region: string, url: string | null): void {
    this.#dropDialer(region)
    this.#dialers.add(region, url)
    this.#dialers.dial(region)
  }

  /** Removes a region. */
  remove(region: string): void {
    this.#dropDialer(region)
    this.#history.forget(region)
    this.#duplicates.forget(region)
    this.#links.get(region)?.close(new SojournError('LINK_REGION', `${quoted(region)} was removed from the regions`))
  }

  #dropDialer(region: string): void {
    const connection = this.#dialers.drop(region)
    // If the connection has become the link, it stays open.
    if (connection && !this.#links.has(region)) connection.close('LINK_REGION: the address changed')
  }

  /** The feeds that are received directly, so that others need not relay them. */
  get linked(): FeedId[] {
    return [...this.#links.values()].filter((link) => !this.#stalls.isStalled(link)).map((link) => link.peer.feed)
  }

  [Symbol.iterator](): IterableIterator<Link> {
    return this.#links.values()
  }

  get(region: string): Link | undefined {
    return this.#links.get(region)
  }

  /** The incoming connections that have not authenticated yet. */
  get #incoming(): PendingLink[] {
    return [...this.#pending].filter(({ isCaller }) => isCaller)
  }

  get address(): Listener['address'] | undefined {
    return this.#listener?.address
  }

  get unauthenticated(): NonNullable<Listener['unauthenticated']> {
    return this.#listener?.unauthenticated ?? { connections: this.#incoming.length, evicted: 0 }
  }

  /** Returns the bytes exchanged with a region since the replica was opened. */
  trafficWith(region: string): Traffic {
    return { ...this.#history.trafficWith(region) }
  }

  get isIsolated(): boolean {
    return this.#isolated
  }

  /** Starts accepting links. @throws INVALID_OPTION if it cannot listen on the address */
  async listen(at: { host: string; port: number }): Promise<void> {
    this.#listener = await this.#options.transport.listen(at, (connection) => this.#accept(connection), this.#transport)
  }

  get #transport() {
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
  get takenAt(): string[] {
    return this.#history.takenAt((region) => (this.#links.get(region)?.heartbeat.ageMs ?? 0) >= ACCEPTED_MS)
  }

  dialAll(): void {
    this.#dialers.dialAll()
  }

  /** Closes all links and refuses new ones until {@link rejoin}. */
  isolate(why = 'the region isolates itself'): void {
    this.#isolated = true
    this.#closeAll(new SojournError('LINK_CLOSED', why))
  }

  rejoin(): void {
    this.#isolated = false
    this.dialAll()
  }

  #closeAll(why: SojournError): void {
    this.#dialers.reset()
    for (const { connection } of this.#pending) connection.close(why.message)
    for (const link of [...this.#links.values()]) link.close(why)
  }

  async close(): Promise<void> {
    this.#closed = true
    this.#stalls.close()
    this.format.close()
    this.#closeAll(new SojournError('LINK_CLOSED', 'the replica closes'))
    await this.#listener?.close()
  }

  #accept(connection: Connection): ConnectionHandler {
    return this.#handle(connection, undefined)
  }

  /** Handles a connection from its first frame to its end. */
  #handle(connection: Connection, dials: string | undefined): ConnectionHandler {
    const { clock, limits, linkTimeoutMs, failed } = this.#host
    const { succession } = this.#options
    const pending = new PendingLink({
      connection,
      dials,
      clock,
      timeoutMs: linkTimeoutMs,
      handshake: (ready) => this.#handshake(connection, dials, ready),
      createLink: (peer, helloAgeMs) => {
        this.format.admit(peer.agreement)
        this.#resolveDuplicate(peer.region, peer.hello.feed)
        succession.greeted(peer.region, peer.hello)
        return this.#admit(new Link(this.#host, this.#countingTraffic(connection, peer.region), peer, helloAgeMs))
      },
      frameReceived: (region, bytes) => {
        this.#history.trafficWith(region).received += bytes
        succession.answered(region)
      },
      settled: (settled) => this.#pending.delete(settled),
      ended: (link, ended) => {
        if (link) this.#lost(link, ended)
        else this.#refused(ended, dials !== undefined)
      },
      failed,
    })
    this.#pending.add(pending)
    // Refuse on a later tick, because the handler is not attached to an incoming connection yet.
    if (pending.isCaller && (this.#isolated || !this.#host.isOwner()))
      clock.soon(() =>
        pending.refuse(new SojournError('LINK_CLOSED', this.#isolated ? 'the region is isolated' : LAPSED)),
      )
    else if (this.#incoming.length > limits.maxHandshakes) this.#refuseOldest()
    return pending
  }

  #handshake(connection: Connection, dials: string | undefined, ready: (peer: AuthenticatedPeer) => void): Handshake {
    const { region, secret, acceptedSecret, random, peers, hello } = this.#options
    return new Handshake({
      connection,
      region,
      secret,
      acceptedSecret,
      protocolOffer: this.format.protocolOffer,
      random,
      dials,
      isMember: (name) => peers.has(name),
      hello: () => ({ ...hello(), linked: this.linked }),
      maxFrameBytes: this.#host.limits.maxFrameBytes,
      authenticated: () => connection.authenticated?.(),
      ready,
    })
  }

  /**
   * Evicts the oldest unauthenticated connection. It has had time to authenticate, and the newest may be a real peer.
   */
  #refuseOldest(): void {
    this.#incoming[0]?.refuse(new SojournError('OVERLOADED', 'too many handshakes at a time (limits.maxHandshakes)'))
  }

  /** Called when a connection ended before it became a link. */
  #refused({ region, code, fault, why }: ConnectionEnd, isDialed: boolean): void {
    // These failures are expected after closing, isolating, or changing an address.
    if (isDialed && (this.#closed || this.#isolated || !this.#dialers.has(region))) return
    if (code === 'LINK_DUPLICATE') return
    const known = code ?? (isDialed ? 'LINK_UNREACHABLE' : undefined)
    if (known === undefined || (known === 'LINK_CLOSED' && !isDialed)) return
    // Report it only once, because every further dial fails in the same way.
    const isRepeated = this.#history.failuresOf(region).lastError?.code === known
    if (known === 'OPTIONS_DIFFER' && this.split.reports(region, isRepeated))
      this.#host.failed(new SojournError(known, `no link with ${quoted(region)}, because ${textOf(why)}`))
    const failure = this.#recordFailure({ region, code: known, fault, why })
    this.#options.changed({ region, state: known === 'LINK_UNREACHABLE' ? 'unreachable' : 'refused', ...failure })
  }

  #recordFailure({ region, code = 'LINK_CLOSED', fault, why }: ConnectionEnd): Omit<LinkFailure, 'at'> {
    const isUnreachable = code === 'LINK_UNREACHABLE' || (code === 'LINK_CLOSED' && fault !== undefined)
    const failure = { code, reason: isUnreachable ? (fault ?? 'other') : code, why }
    if (this.#options.peers.has(region)) this.#history.failed(region, { ...failure, at: this.#host.clock.now() })
    return failure
  }

  #countingTraffic(connection: Connection, region: string): Connection {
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

  /**
   * Handles a second process of a region. See {@link DuplicateRegions.settle}.
   * @throws LINK_REGION_TAKEN, LINK_DUPLICATE
   */
  #resolveDuplicate(region: string, feed: FeedId): void {
    const current = this.#links.get(region)
    const second = current && this.#duplicates.settle(current, feed)
    if (!second) return
    const failure = this.#recordFailure({ region, code: second.code, why: second.message })
    this.#options.changed({ region, state: 'refused', ...failure })
    current.close(second)
  }

  /**
   * Registers and starts a new link, replacing any current one. If two regions dial each other at the same time, both
   * keep the connection that the region whose name sorts first opened.
   */
  #admit(link: Link): Link {
    const { region } = link.peer
    // The region may have been removed during the handshake.
    if (!this.#options.peers.has(region))
      throw new SojournError('LINK_REGION', `${quoted(region)} is no longer a member`)
    const current = this.#links.get(region)
    if (current) {
      const rival = current.peer.feed === link.peer.feed && current.dialed !== link.dialed
      const shouldDial = this.#options.region < region
      if (rival && link.dialed !== shouldDial)
        throw new SojournError('LINK_DUPLICATE', `a link with ${quoted(region)} is open already`)
      current.close(
        rival
          ? new SojournError('LINK_DUPLICATE', 'the other connection is kept')
          : new SojournError('LINK_REPLACED', 'a newer connection'),
      )
    }
    this.#links.set(region, link)
    this.#duplicates.recordFeed(region, link.peer.feed)
    this.first.changed()
    if (!current) this.#options.changed({ region, state: 'up' })
    link.start()
    if (current) this.#options.replaced(current, link)
    const lost = current !== undefined && current.peer.feed !== link.peer.feed
    for (const other of this.#links.values()) if (other !== link) other.linksChanged(lost)
    return link
  }

  #lost(link: Link, { code, fault, why }: ConnectionEnd): void {
    link.stop()
    this.#stalls.forget(link)
    const { region } = link.peer
    // A replaced connection ends after its replacement was registered.
    if (this.#links.get(region) !== link) return
    this.#links.delete(region)
    for (const other of this.#links.values()) other.linksChanged(true)
    const { reason } = this.#recordFailure({ region, code, fault, why })
    this.#options.changed({ region, state: 'down', ...(code && { code }), reason, why })
    // Keep the backoff for a link that fails at once, for example because of a full disk, or it would be redialed in a
    // tight loop.
    this.#dialers.lost(region, link.heartbeat.ageMs >= STEADY_MS && code !== 'LINK_VERSION')
  }
}
