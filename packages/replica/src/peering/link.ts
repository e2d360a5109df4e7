/**
 * An established link to one peer. Each side sends its *feed* (its writes in order) through `Outbound`, and receives
 * the other's through `Inbound`. This file connects the two, sends heartbeats, and dispatches all other messages:
 * acknowledgements, quorum reads, repairs and digests.
 */
import type { Connection, FeedId, Timer } from '@sojourn/core/internal'
import { andThen, isSojournError, resumeFrom, SojournError } from '@sojourn/core/internal'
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
} from '@sojourn/wire'
import type { AuthenticatedPeer, Peer } from './handshake.js'
import { LinkHeartbeat } from './heartbeat.js'
import { Inbound } from './inbound.js'
import type { Applied } from './intake.js'
import type { LinkHost } from './link-host.js'
import { Outbound } from './outbound.js'
import { Acknowledgements } from './replication-progress.js'
import { SocketCapacity } from './socket-capacity.js'

/** The reason for closing the links of a replica that may have lost its shard. */
export const LAPSED = 'the process cannot renew its lease in the database'

/** An authenticated connection to a peer. */
export class Link {
  readonly peer: Peer
  /** True if this side opened the connection. */
  readonly dialed: boolean
  /** The agreed protocol version and capabilities. */
  readonly #agreement: Agreement
  readonly #host: LinkHost<Link>
  readonly #connection: Connection
  readonly #outbound: Outbound
  readonly inbound: Inbound
  /** The sequence through which the peer had our feed, according to its hello. */
  readonly #peerStart: number
  readonly #acks: Acknowledgements
  readonly #capacity: SocketCapacity
  #heartbeatTimer: Timer | undefined
  readonly heartbeat: LinkHeartbeat
  /** The head of the peer's feed in its latest heartbeat. */
  #peerHead: number | undefined
  /** The head in the peer's first heartbeat. The latest head is no target, because continuous writes keep it ahead. */
  #catchUpTarget = Number.POSITIVE_INFINITY
  #closed = false
  #closedFor: SojournError | undefined

  /** @param helloAgeMs the maximum age of the peer's hello */
  constructor(host: LinkHost<Link>, connection: Connection, peer: AuthenticatedPeer, helloAgeMs: number) {
    const { hello } = peer
    this.#host = host
    this.#connection = connection
    this.dialed = peer.dialed
    this.#agreement = peer.agreement
    this.peer = { region: peer.region, feed: hello.feed, linked: new Set([hello.feed, ...hello.linked]) }
    this.heartbeat = new LinkHeartbeat({ ...host, region: peer.region, helloAgeMs })
    this.heartbeat.checkSkew(hello, helloAgeMs)
    const { store, progress, limits, clock } = host
    progress.introduce(peer.region, hello.feed, hello.vector)
    const from = resumeFrom(progress.vector, hello.feed, hello.lineage)
    progress.advance(hello.feed, from)
    progress.retire(peer.region, hello.feed, hello.lineage)
    this.#acks = new Acknowledgements({
      peer: this.peer,
      progress,
      linked: () => host.linked(),
      clock,
      maxHoldings: 8 * limits.maxVectorFeeds,
      send: (acks) => this.send(acks),
    })
    const { maxBufferedBytes } = limits
    this.#capacity = new SocketCapacity({
      connection,
      clock,
      maxBufferedBytes,
      overloaded: (error) => this.close(error),
    })
    this.inbound = new Inbound({
      peer: this.peer,
      progress,
      from,
      maxPending: limits.maxPendingFrames,
      maxPendingBytes: limits.maxPendingBytes,
      apply: (arrived) => andThen(host.intake.apply(arrived), (applied) => this.#afterCopies(applied)),
      want: (keys) => this.send({ type: 'want', keys }),
      resume: (position, epoch) => this.send({ type: 'resume', epoch, from: position, linked: host.linked() }),
      received: (through, epoch) => this.send({ type: 'received', through, epoch }),
      settle: () => host.settle(),
      onAcknowledged: (prompt, whole) => {
        this.#acks.scheduleReport(prompt)
        if (whole) host.delivered(this)
      },
      failed: (error) => this.#fail(error),
    })
    const theirVector = new Map(hello.vector.map(({ feed, through }) => [feed, through]))
    this.#peerStart = resumeFrom(theirVector, store.actor, store.lineage)
    this.#outbound = new Outbound({
      frames: host.frames,
      connection,
      peer: this.peer,
      store,
      progress,
      limits,
      clock,
      from: this.#peerStart,
      scanned: Math.min(hello.scanned.find(({ feed }) => feed === store.actor)?.through ?? 0, store.committed),
      isAwaited: () => host.isAwaited(),
      awaits: (after, through) => host.awaits(after, through),
      moved: (state) => host.moved(this, state),
      failed: (error) => host.failed(error),
    })
  }

  get status() {
    const { store, progress, clock } = this.#host
    const unacked = this.#outbound.unacked
    const since =
      unacked > 0 ? store.tail.firstCommitTimeAfter(progress.heldBy(this.peer.feed, store.actor)) : undefined
    return {
      state: this.#outbound.state,
      unacked,
      lagMs: since === undefined ? 0 : Math.max(0, clock.monotonic() - since),
      rttMs: this.heartbeat.rttMs,
      skewMs: this.heartbeat.skewMs,
      bufferedBytes: this.#connection.bufferedBytes,
      toReceive:
        this.#peerHead === undefined ? undefined : Math.max(0, this.#peerHead - progress.through(this.peer.feed)),
      held: progress.through(this.peer.feed),
      differingOptions: this.#host.options.differing(this.peer),
      ...this.#agreement,
    }
  }

  /** Returns true if both sides have the capability. Otherwise it must not be used. */
  can(capability: LinkCapability): boolean {
    return this.#agreement.capabilities.includes(capability)
  }

  get isClosed(): boolean {
    return this.#closed
  }

  get isLive(): boolean {
    return this.#outbound.state === 'live'
  }

  /** True if this replica has everything that the peer had when the link opened. */
  get hasCaughtUp(): boolean {
    return this.#host.progress.through(this.peer.feed) >= this.#catchUpTarget
  }

  /** Everything up to this sequence was sent. */
  get position(): number {
    return this.#outbound.position
  }

  /** Starts to send. Call it after the link was registered with the host. */
  start(): void {
    this.#host.format.greet(this)
    // The vector in the hello counts as an acknowledgement of our current feed.
    const { store, progress } = this.#host
    progress.learn({ region: this.peer.region, holder: this.peer.feed, feed: store.actor, through: this.#peerStart })
    // Pass on the peer's progress on other feeds, which the constructor recorded.
    this.#host.learned(this)
    this.#host.options.greet(this)
    this.#host.outbox.greet(this)
    this.#host.split.greet(this)
    this.#outbound.pump()
    this.#beat()
  }

  pump(): void {
    this.#outbound.pump()
  }

  /** Sends a response or notification. A peer that requests more than it reads is disconnected. */
  send(message: Message): void {
    if (this.#closed) return
    const { maxBufferedBytes, maxFrameBytes } = this.#host.limits
    const limit = maxBufferedBytes + maxFrameBytes
    if (this.#connection.bufferedBytes > limit)
      this.close(new SojournError('LINK_OVERLOADED', `${limit} bytes wait for a peer that does not read`, { limit }))
    else this.#connection.send(encodeMessage(message))
  }

  /** True if the socket's send buffer is below its limit. */
  get hasCapacity(): boolean {
    return this.#capacity.hasCapacity
  }

  /** Handles a frame. @throws an error after which the connection must be closed */
  received(frame: Uint8Array): void {
    this.heartbeat.frameReceived()
    this.#dispatch(decodeMessage(frame, this.#host.limits.maxFrameBytes))
  }

  #dispatch(message: Message): void {
    const host = this.#host
    const needed = NEEDED_CAPABILITIES[message.type]
    if (needed && !this.can(needed))
      throw new SojournError('FRAME_UNEXPECTED', `a ${message.type} frame without an agreed capability ${needed}`)
    switch (message.type) {
      case 'segment':
        this.inbound.received(message)
        break
      case 'acks':
        this.#acked(message.holdings)
        break
      case 'heartbeat':
        this.#heartbeat(message)
        break
      case 'received':
        this.#outbound.received(message.through, message.epoch)
        break
      case 'resume':
        this.#setLinked(message.linked)
        this.#outbound.resume(Math.min(message.from, host.store.committed), message.epoch)
        break
      case 'ask':
        // Do not respond if we may have lost the shard. The peer asks again when the next owner has linked.
        this.#reply(host.repair.answer(message).then((reply) => (host.isOwner() ? reply : undefined)))
        break
      case 'tell':
        this.#reply(host.reads.answered(this.peer, message))
        break
      case 'want':
        this.#closeOnFailure(this.#sendAll(host.repair.wanted(message.keys)))
        break
      case 'records':
        this.#supplied(message)
        break
      case 'digest':
        // Do not respond to a peer that has not read our earlier messages. It will compare again.
        if (this.hasCapacity) this.#answer(host.digests.received(this.peer, message))
        break
      case 'versions':
        this.#closeOnFailure(
          host.digests.compared(this.peer, message).then((messages) => messages && this.#sendAll(messages)),
        )
        break
      case 'options':
        host.options.received(this.peer, message.hashes)
        break
      case 'format':
        host.format.received(this, message)
        break
      case 'split':
        host.split.received(this, message)
        break
      case 'delivered':
        host.outbox.received(this, message)
        break
      default:
        throw new SojournError('FRAME_UNEXPECTED', `a ${message.type} frame on an established link`)
    }
  }

  #acked(holdings: Acks['holdings']): void {
    const { progress } = this.#host
    const news = holdings.filter((holding) => progress.learn(holding))
    if (news.length > 0) this.#host.learned(this)
    this.#outbound.acked(progress.heldBy(this.peer.feed, this.#host.store.actor))
  }

  #supplied(message: Records): void {
    const keys = new Set([...message.records.map(({ key }) => key), ...message.absent])
    const joined = this.#host.intake.join(message.records, this.peer.region)
    this.#closeOnFailure(joined.then(() => andThen(this.#host.copiesEnded?.(), () => this.inbound.supplied(keys))))
  }

  /**
   * Delays the acknowledgement until no process of this region caches an older copy, because a write may be a logout.
   */
  #afterCopies(applied: Applied): Applied {
    const { copiesEnded } = this.#host
    if (copiesEnded === undefined) return applied
    const written = Promise.all(applied.writes).then(copiesEnded) as Promise<void>
    // Avoid an unhandled rejection: nobody awaits a segment that the peer has to resend.
    written.catch(() => {})
    return { wants: applied.wants, writes: [written] }
  }

  #answer(message: Message | undefined): void {
    if (message) this.send(message)
  }

  #reply(message: Promise<Message | undefined>): void {
    this.#closeOnFailure(message.then((reply) => this.#answer(reply)))
  }

  /** Sends messages one at a time, waiting for the socket to drain in between. */
  async #sendAll(messages: AsyncIterable<Message>): Promise<void> {
    for await (const message of messages) {
      this.send(message)
      await this.#capacity.wait()
      if (this.#closed) return
    }
  }

  /** Closes the link if the work that a frame started fails. */
  #closeOnFailure(work: Promise<void>): void {
    work.catch((error: unknown) => this.#fail(error))
  }

  /** Called when this replica has more of a feed, which the peer may need to know. */
  onFeedAdvanced(feed: FeedId): void {
    if (feed !== this.peer.feed) {
      this.#outbound.onFeedAdvanced(feed)
      if (!this.peer.linked.has(feed)) this.#acks.scheduleReport(false)
    }
  }

  /** Called when another link has reported progress, which may have to be relayed to this peer. */
  learned(): void {
    this.#acks.scheduleReport(false)
  }

  /**
   * Called when the set of linked feeds has changed.
   * @param lost true if entries that this peer left out may now never arrive
   */
  linksChanged(lost: boolean): void {
    // Acknowledgements that can no longer be sent directly must be relayed by this peer.
    this.#acks.scheduleReport(false)
    if (lost) this.inbound.restart()
    else this.challenge()
  }

  #setLinked(linked: readonly FeedId[]): void {
    this.peer.linked = new Set([this.peer.feed, ...linked])
  }

  #beat(): void {
    const { clock, heartbeatMs, linkTimeoutMs } = this.#host
    if (this.#closed) return
    if (this.heartbeat.isSilent())
      this.close(new SojournError('LINK_TIMEOUT', `the peer was silent for ${linkTimeoutMs} ms`))
    else if (!this.#host.isOwner()) this.close(new SojournError('LINK_CLOSED', LAPSED))
    else {
      this.challenge()
      this.#heartbeatTimer = clock.after(heartbeatMs, () => this.#beat())
    }
  }

  /** Sends a heartbeat, which the peer echoes in its next one. `heartbeat.answeredSince` shows whether it has. */
  challenge(): void {
    const { store, progress } = this.#host
    // Do not add heartbeats to a full send buffer.
    if (!this.hasCapacity) return
    this.#outbound.flushLeftOut()
    this.send({
      type: 'heartbeat',
      ...this.heartbeat.beat(),
      head: store.committed,
      sum: this.#host.digests.sum,
      vector: progress.held(),
      linked: this.#host.linked(),
    })
  }

  #heartbeat(message: Heartbeat): void {
    const { progress } = this.#host
    this.heartbeat.received(message)
    this.#setLinked(message.linked)
    const { region, feed: holder } = this.peer
    this.#acked(message.vector.map(({ feed, through }) => ({ region, holder, feed, through })))
    this.#peerHead = message.head
    this.#catchUpTarget = Math.min(this.#catchUpTarget, message.head)
    this.inbound.receivedHead(message.head, message.vector)
    if (progress.through(this.peer.feed) >= message.head) this.#host.delivered(this)
    if (this.isLive && this.can('digest')) this.#answer(this.#host.digests.receivedSum(this.peer, message.sum))
  }

  #fail(error: unknown): void {
    const known = isSojournError(error) ? error : new SojournError('FRAME_INVALID', String(error), { cause: error })
    this.#host.failed(error)
    this.close(known)
  }

  drained(): void {
    this.#outbound.pump()
    this.#capacity.drained()
  }

  close(error: SojournError): void {
    if (this.#closed) return
    this.#closedFor = error
    this.stop()
    this.#connection.close(error.message)
  }

  /** The reason why this side closed the link. */
  get closedFor(): SojournError | undefined {
    return this.#closedFor
  }

  /** Called when the connection is closed or about to be. */
  stop(): void {
    this.#closed = true
    this.#outbound.close()
    this.inbound.close()
    this.#acks.close()
    this.#heartbeatTimer?.cancel()
    this.#capacity.close()
  }
}
