/**
 * An established link to one peer. Each side sends its *feed* (its writes, numbered by sequence) through `Outbound`,
 * and receives the peer's through `Inbound`. This file connects the two, sends heartbeats, and dispatches all other
 * messages. The *head* of a feed is its last sequence, and a *vector* says how far a region has each feed.
 */
import type { Connection, FeedId, Timer } from '@sojourn/core/internal'
import {
  andThen,
  heldThrough,
  isSojournError,
  quoted,
  resumeFrom,
  SojournError,
  type VectorEntry,
} from '@sojourn/core/internal'
import {
  type Acks,
  type Agreement,
  decodeMessage,
  encodeMessage,
  type Heartbeat,
  type LinkCapability,
  type Message,
  NEEDED_CAPABILITIES,
  type Records,
  type Versions,
} from '@sojourn/wire'
import { answerQuestion, exchangeRecords, supplyRecords } from '../agreement/record-repair.js'
import type { AuthenticatedPeer } from './handshake.js'
import { LinkHeartbeat } from './heartbeat.js'
import { Inbound } from './inbound.js'
import type { LinkContext, LinkHost } from './link-host.js'
import { Outbound } from './outbound.js'
import type { Peer } from './peer.js'
import { AckReporter } from './replication-progress.js'
import { differingOptions, type OptionHashes } from './shared-options.js'
import { SocketCapacity } from './socket-capacity.js'

/** The reason for closing the links of a replica that may have lost its shard. */
export const LEASE_LAPSED = 'the process cannot renew its lease in the database'

export class Link {
  readonly peer: Peer
  /** True if this side opened the connection. */
  readonly dialed: boolean
  readonly #agreement: Agreement
  readonly #context: LinkContext
  readonly #host: LinkHost<Link>
  readonly #connection: Connection
  readonly outbound: Outbound
  readonly inbound: Inbound
  /** The sequence through which the peer had our feed, according to its hello. */
  readonly #peerResumeSequence: number
  readonly #acks: AckReporter
  readonly #capacity: SocketCapacity
  #heartbeatTimer: Timer | undefined
  readonly heartbeat: LinkHeartbeat
  /** The head of the peer's feed in its latest heartbeat. */
  #peerHead: number | undefined
  /** The head in the peer's first heartbeat. The latest head would never be reached while the peer keeps writing. */
  #catchUpTarget = Number.POSITIVE_INFINITY
  /** The shared options that differ at the peer. Undefined until it has sent its hashes. */
  #differingOptions: readonly string[] | undefined
  #isClosed = false
  #closeError: SojournError | undefined

  /** @param helloAgeMs the maximum age of the peer's hello */
  constructor(
    context: LinkContext,
    host: LinkHost<Link>,
    connection: Connection,
    peer: AuthenticatedPeer,
    helloAgeMs: number,
  ) {
    const { hello } = peer
    const { store, progress } = context
    this.#context = context
    this.#host = host
    this.#connection = connection
    this.dialed = peer.dialed
    this.#agreement = peer.agreement
    this.peer = { region: peer.region, feed: hello.feed, directFeeds: new Set([hello.feed, ...hello.linked]) }
    this.heartbeat = new LinkHeartbeat(context, peer.region, helloAgeMs)
    this.heartbeat.checkSkew(hello, helloAgeMs)
    progress.recordHello(peer.region, hello.feed, hello.vector)
    // If the peer has restarted, its new feed continues its earlier ones (`lineage`), so our progress carries over.
    const from = resumeFrom(progress.vector, hello.feed, hello.lineage)
    progress.advance(hello.feed, from)
    progress.retireFeeds(peer.region, hello.feed, hello.lineage)
    this.#acks = new AckReporter(context, this, () => host.directFeeds)
    this.#capacity = new SocketCapacity(context, connection, (error) => this.close(error))
    this.inbound = new Inbound(context, {
      link: this,
      host,
      from,
      onAcknowledged: (isUrgent, coversWholeFeed) => {
        this.#acks.scheduleReport(isUrgent)
        if (coversWholeFeed) host.onFullyReceived(this)
      },
      onError: (error) => this.#fail(error),
    })
    this.#peerResumeSequence = this.#compareWithOwnFeed(hello.vector)
    this.outbound = new Outbound(context, {
      frameCache: host.frameCache,
      connection,
      peer: this.peer,
      from: this.#peerResumeSequence,
      scannedThrough: Math.min(hello.scanned.find(({ feed }) => feed === store.actor)?.through ?? 0, store.committed),
      onStateChange: (state) => host.onStateChange(this, state),
    })
  }

  /** Returns the sequence through which the peer has this store's feed, and notices commits that the store has lost. */
  #compareWithOwnFeed(vector: readonly VectorEntry[]): number {
    const { actor, lineage, writeIds } = this.#context.store
    const peerVector = new Map(vector.map(({ feed, through }) => [feed, through]))
    // After a failover, the peer sends the lost commits back, but not the ids of their writes.
    if (lineage.some(({ feed, through }) => heldThrough(peerVector, feed) > through)) writeIds.markIncomplete()
    return resumeFrom(peerVector, actor, lineage)
  }

  get status() {
    const { store, progress, clock } = this.#context
    const unacked = this.outbound.unacked
    const oldestUnackedAt =
      unacked > 0 ? store.tail.firstCommitTimeAfter(progress.ackedBy(this.peer.feed, store.actor)) : undefined
    return {
      state: this.outbound.state,
      unacked,
      lagMs: oldestUnackedAt === undefined ? 0 : Math.max(0, clock.monotonic() - oldestUnackedAt),
      rttMs: this.heartbeat.rttMs,
      skewMs: this.heartbeat.skewMs,
      bufferedBytes: this.#connection.bufferedBytes,
      toReceive:
        this.#peerHead === undefined ? undefined : Math.max(0, this.#peerHead - progress.through(this.peer.feed)),
      held: progress.through(this.peer.feed),
      differingOptions: this.#differingOptions,
      ...this.#agreement,
    }
  }

  /** Returns true if both sides have the capability. Otherwise it must not be used. */
  can(capability: LinkCapability): boolean {
    return this.#agreement.capabilities.includes(capability)
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  get isLive(): boolean {
    return this.outbound.state === 'live'
  }

  /** True if this replica has everything that the peer had when the link opened. */
  get hasCaughtUp(): boolean {
    return this.#context.progress.through(this.peer.feed) >= this.#catchUpTarget
  }

  /** Starts to send. Call it after the link was registered with the host. */
  start(): void {
    this.#host.format.announce(this)
    // The vector in the hello counts as an acknowledgement of our current feed.
    const { store, progress } = this.#context
    progress.recordProgress({
      region: this.peer.region,
      holder: this.peer.feed,
      feed: store.actor,
      through: this.#peerResumeSequence,
    })
    // Pass on the peer's progress on other feeds, which the constructor recorded.
    this.#host.onPeerProgress(this)
    if (this.can('options')) this.send({ type: 'options', hashes: this.#context.settings.sharedOptions })
    this.#context.outbox.greet(this)
    this.#host.split.sendState(this)
    this.outbound.pump()
    this.#heartbeatTick()
  }

  /** Sends a response or notification. A peer that requests more than it reads is disconnected. */
  send(message: Message): void {
    if (this.#isClosed) return
    const { maxBufferedBytes, maxFrameBytes } = this.#context.settings.limits
    const limit = maxBufferedBytes + maxFrameBytes
    if (this.#connection.bufferedBytes > limit)
      this.close(new SojournError('LINK_OVERLOADED', `${limit} bytes wait for a peer that does not read`, { limit }))
    else this.#connection.send(encodeMessage(message))
  }

  get hasCapacity(): boolean {
    return this.#capacity.hasCapacity
  }

  /** Handles a frame. @throws an error after which the connection must be closed */
  received(frame: Uint8Array): void {
    this.heartbeat.frameReceived()
    this.#dispatch(decodeMessage(frame, this.#context.settings.limits.maxFrameBytes))
  }

  #dispatch(message: Message): void {
    const host = this.#host
    const { settings, store, reads, digests, outbox } = this.#context
    const needed = NEEDED_CAPABILITIES[message.type]
    if (needed && !this.can(needed))
      throw new SojournError('FRAME_UNEXPECTED', `a ${message.type} frame without an agreed capability ${needed}`)
    switch (message.type) {
      case 'segment':
        this.inbound.received(message)
        break
      case 'acks':
        this.#handleAcks(message.holdings)
        break
      case 'heartbeat':
        this.#handleHeartbeat(message)
        break
      case 'received':
        this.outbound.handleReceipt(message.through, message.epoch)
        break
      case 'resume':
        this.#setDirectFeeds(message.linked)
        this.outbound.resume(Math.min(message.from, store.committed), message.epoch)
        break
      case 'ask':
        // `ask` requests our copy of a record, and `tell` is the response. If we may have lost the shard, we stay
        // silent, and the peer asks again when the next owner has linked.
        this.#sendWhenReady(
          answerQuestion(this.#context, message).then((reply) => (settings.isOwner() ? reply : undefined)),
        )
        break
      case 'tell':
        this.#sendWhenReady(reads.handleResponse(this.peer, message))
        break
      case 'want':
        this.#closeOnFailure(this.#sendAll(supplyRecords(this.#context, message.keys)))
        break
      case 'records':
        this.#handleRecords(message)
        break
      case 'digest':
        // Do not respond to a peer that has not read our earlier messages. It will compare again.
        if (this.hasCapacity) this.#sendIfAny(digests.compareDigest(this.peer, message))
        break
      case 'versions':
        this.#handleVersions(message)
        break
      case 'options':
        this.#compareOptions(message.hashes)
        break
      case 'format':
        host.format.received(this, message)
        break
      case 'split':
        host.split.received(this, message)
        break
      case 'delivered':
        outbox.received(this, message)
        break
      default:
        throw new SojournError('FRAME_UNEXPECTED', `a ${message.type} frame on an established link`)
    }
  }

  #handleAcks(holdings: Acks['holdings']): void {
    const { progress } = this.#context
    const advanced = holdings.filter((report) => progress.recordProgress(report))
    if (advanced.length > 0) this.#host.onPeerProgress(this)
    this.outbound.handleAck(progress.ackedBy(this.peer.feed, this.#context.store.actor))
  }

  #handleVersions(message: Versions): void {
    const comparing = this.#context.digests.compareVersions(this.peer, message)
    this.#closeOnFailure(comparing.then((keys) => keys && this.#sendAll(exchangeRecords(this.#context, keys))))
  }

  #handleRecords(message: Records): void {
    const keys = new Set([...message.records.map(({ key }) => key), ...message.absent])
    const merging = this.#context.intake.mergeRecords(message.records, this.peer.region)
    this.#closeOnFailure(
      merging.then(() => andThen(this.#context.settings.copiesEnded?.(), () => this.inbound.onRecordsSupplied(keys))),
    )
  }

  #compareOptions(peerHashes: OptionHashes): void {
    const differing = differingOptions(this.#context.settings.sharedOptions, peerHashes)
    this.#differingOptions = differing
    if (differing.length === 0) return
    const text = `${quoted(this.peer.region)} has other values for ${differing.join(', ')}. Set the same in all regions`
    this.#context.reportFault(new SojournError('OPTIONS_DIFFER', text))
  }

  #sendIfAny(message: Message | undefined): void {
    if (message) this.send(message)
  }

  #sendWhenReady(message: Promise<Message | undefined>): void {
    this.#closeOnFailure(message.then((reply) => this.#sendIfAny(reply)))
  }

  /** Sends messages one at a time, waiting for the socket to drain in between. */
  async #sendAll(messages: AsyncIterable<Message>): Promise<void> {
    for await (const message of messages) {
      this.send(message)
      await this.#capacity.wait()
      if (this.#isClosed) return
    }
  }

  /** Closes the link if the work that a frame started fails. */
  #closeOnFailure(work: Promise<void>): void {
    work.catch((error: unknown) => this.#fail(error))
  }

  /** Called when this replica has more of a feed, which the peer may need to know. */
  onFeedAdvanced(feed: FeedId): void {
    if (feed !== this.peer.feed) {
      this.outbound.onFeedAdvanced(feed)
      if (!this.peer.directFeeds.has(feed)) this.#acks.scheduleReport(false)
    }
  }

  /** Called when another link has reported progress, which may have to be relayed to this peer. */
  relayProgress(): void {
    this.#acks.scheduleReport(false)
  }

  /**
   * Called when another link has opened, closed or stalled, which changes the feeds that we receive directly.
   * @param mayHaveLostEntries true if this peer left out entries that were due over a link that is gone or stalled
   */
  linksChanged(mayHaveLostEntries: boolean): void {
    // This peer must relay our acks to the regions that we cannot reach directly.
    this.#acks.scheduleReport(false)
    if (mayHaveLostEntries) this.inbound.restart()
    else this.sendHeartbeat()
  }

  #setDirectFeeds(linkedFeeds: readonly FeedId[]): void {
    this.peer.directFeeds = new Set([this.peer.feed, ...linkedFeeds])
  }

  #heartbeatTick(): void {
    const { heartbeatMs, linkTimeoutMs, isOwner } = this.#context.settings
    if (this.#isClosed) return
    if (this.heartbeat.isSilent())
      this.close(new SojournError('LINK_TIMEOUT', `the peer was silent for ${linkTimeoutMs} ms`))
    else if (!isOwner()) this.close(new SojournError('LINK_CLOSED', LEASE_LAPSED))
    else {
      this.sendHeartbeat()
      this.#heartbeatTimer = this.#context.clock.after(heartbeatMs, () => this.#heartbeatTick())
    }
  }

  /** Sends a heartbeat, which the peer echoes in its next one. `heartbeat.answeredSince` shows whether it has. */
  sendHeartbeat(): void {
    const { store, progress } = this.#context
    // Do not add heartbeats to a full send buffer.
    if (!this.hasCapacity) return
    this.outbound.flushLeftOut()
    this.send({
      type: 'heartbeat',
      ...this.heartbeat.timingFields(),
      head: store.committed,
      sum: this.#context.digests.sum,
      vector: progress.vectorEntries(),
      linked: this.#host.directFeeds,
    })
  }

  #handleHeartbeat(message: Heartbeat): void {
    const { progress } = this.#context
    this.heartbeat.received(message)
    this.#setDirectFeeds(message.linked)
    const { region, feed: holder } = this.peer
    this.#handleAcks(message.vector.map(({ feed, through }) => ({ region, holder, feed, through })))
    this.#peerHead = message.head
    this.#catchUpTarget = Math.min(this.#catchUpTarget, message.head)
    this.inbound.receivedHead(message.head, message.vector)
    if (progress.through(this.peer.feed) >= message.head) this.#host.onFullyReceived(this)
    if (this.isLive && this.can('digest')) this.#sendIfAny(this.#context.digests.receivedSum(this.peer, message.sum))
  }

  #fail(error: unknown): void {
    const closeError = isSojournError(error)
      ? error
      : new SojournError('FRAME_INVALID', String(error), { cause: error })
    this.#context.reportFault(error)
    this.close(closeError)
  }

  drained(): void {
    this.outbound.pump()
    this.#capacity.drained()
  }

  close(error: SojournError): void {
    if (this.#isClosed) return
    this.#closeError = error
    this.stop()
    this.#connection.close(error.message)
  }

  /** The reason why this side closed the link. */
  get closeError(): SojournError | undefined {
    return this.#closeError
  }

  /** Called when the connection is closed or about to be. */
  stop(): void {
    this.#isClosed = true
    this.outbound.close()
    this.inbound.close()
    this.#acks.close()
    this.#heartbeatTimer?.cancel()
    this.#capacity.close()
  }
}
