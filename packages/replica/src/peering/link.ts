/** The link to a peer: feeds in both directions, acks, heartbeats and questions. */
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
import type { Met, Peer } from './handshake.js'
import { LinkHeartbeat } from './heartbeat.js'
import { Inbound } from './inbound.js'
import type { Applied } from './intake.js'
import type { LinkHost } from './link-host.js'
import { Outbound } from './outbound.js'
import { Acknowledgements } from './replication-progress.js'
import { SocketCapacity } from './socket-capacity.js'

/** Why a replica that may have lost its shard has no links. */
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
  /** The sequence through which the peer held our feed, according to its hello. */
  readonly #heldFrom: number
  readonly #acks: Acknowledgements
  readonly #room: SocketCapacity
  #heartbeatTimer: Timer | undefined
  readonly heartbeat: LinkHeartbeat
  /** The last reported end of the peer's feed. */
  #peerHead: number | undefined
  /** The first one. With continuous writes, the last one is always ahead. */
  #goal = Number.POSITIVE_INFINITY
  #closed = false
  #closedFor: SojournError | undefined

  /** @param greetedMs the highest possible age of the hello */
  constructor(host: LinkHost<Link>, connection: Connection, peer: Met, greetedMs: number) {
    const { hello } = peer
    this.#host = host
    this.#connection = connection
    this.dialed = peer.dialed
    this.#agreement = peer.agreement
    this.peer = { region: peer.region, feed: hello.feed, linked: new Set([hello.feed, ...hello.linked]) }
    this.heartbeat = new LinkHeartbeat({ ...host, region: peer.region, greetedMs })
    this.heartbeat.checkSkew(hello, greetedMs)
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
    this.#room = new SocketCapacity({ connection, clock, maxBufferedBytes, overloaded: (error) => this.close(error) })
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
        this.#acks.owe(prompt)
        if (whole) host.delivered(this)
      },
      failed: (error) => this.#fail(error),
    })
    const theirVector = new Map(hello.vector.map(({ feed, through }) => [feed, through]))
    this.#heldFrom = resumeFrom(theirVector, store.actor, store.lineage)
    this.#outbound = new Outbound({
      frames: host.frames,
      connection,
      peer: this.peer,
      store,
      progress,
      limits,
      clock,
      from: this.#heldFrom,
      scanned: Math.min(hello.scanned.find(({ feed }) => feed === store.actor)?.through ?? 0, store.committed),
      isAwaited: () => host.isAwaited(),
      awaits: (after, through) => host.awaits(after, through),
      moved: (state) => host.moved(this, state),
      failed: (error) => host.failed(error),
    })
  }

  get status() {
    const { store, progress, clock } = this.#host
    const unacked = this.#outbound.owed
    const since = unacked > 0 ? store.tail.firstAfter(progress.heldBy(this.peer.feed, store.actor)) : undefined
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

  /** True if both sides have the capability. Others must not be used. */
  can(capability: LinkCapability): boolean {
    return this.#agreement.capabilities.includes(capability)
  }

  get isClosed(): boolean {
    return this.#closed
  }

  get isLive(): boolean {
    return this.#outbound.state === 'live'
  }

  /** True if this replica holds all that the peer had when they were linked. */
  get hasCaughtUp(): boolean {
    return this.#host.progress.through(this.peer.feed) >= this.#goal
  }

  /** Everything up to this sequence was sent. */
  get position(): number {
    return this.#outbound.position
  }

  /** Starts to send. Call it after the link was registered with the host. */
  start(): void {
    this.#host.format.greet(this)
    // The holdings in the hello count as an acknowledgement of the current feed.
    const { store, progress } = this.#host
    progress.learn({ region: this.peer.region, holder: this.peer.feed, feed: store.actor, through: this.#heldFrom })
    // The holdings of other feeds were read when the link was created.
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

  /** Sends an answer or a notification. A peer that requests more than it reads is disconnected. */
  send(message: Message): void {
    if (this.#closed) return
    const { maxBufferedBytes, maxFrameBytes } = this.#host.limits
    const limit = maxBufferedBytes + maxFrameBytes
    if (this.#connection.bufferedBytes > limit)
      this.close(new SojournError('LINK_OVERLOADED', `${limit} bytes wait for a peer that does not read`, { limit }))
    else this.#connection.send(encodeMessage(message))
  }

  /** True if the socket has room for more data. */
  get hasCapacity(): boolean {
    return this.#room.hasCapacity
  }

  /** @throws an error after which the connection must be closed */
  received(frame: Uint8Array): void {
    this.heartbeat.heard()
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
        // The peer asks again when the next owner has linked.
        this.#reply(host.repair.answer(message).then((reply) => (host.isOwner() ? reply : undefined)))
        break
      case 'tell':
        this.#reply(host.reads.answered(this.peer, message))
        break
      case 'want':
        this.#follow(this.#sendAll(host.repair.wanted(message.keys)))
        break
      case 'records':
        this.#supplied(message)
        break
      case 'digest':
        // A peer that has not read earlier messages gets no answer. It will compare again.
        if (this.hasCapacity) this.#answer(host.digests.received(this.peer, message))
        break
      case 'versions':
        this.#follow(host.digests.compared(this.peer, message).then((messages) => messages && this.#sendAll(messages)))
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
        host.outbox.heard(this, message)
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
    this.#follow(joined.then(() => andThen(this.#host.copiesEnded?.(), () => this.inbound.supplied(keys))))
  }

  /** A write may be a logout, so it is acknowledged only when no process of this region shows an older copy. */
  #afterCopies(applied: Applied): Applied {
    const { copiesEnded } = this.#host
    if (copiesEnded === undefined) return applied
    const written = Promise.all(applied.writes).then(copiesEnded) as Promise<void>
    // Nobody waits for a segment that the peer sends again.
    written.catch(() => {})
    return { wants: applied.wants, writes: [written] }
  }

  #answer(message: Message | undefined): void {
    if (message) this.send(message)
  }

  #reply(message: Promise<Message | undefined>): void {
    this.#follow(message.then((reply) => this.#answer(reply)))
  }

  /** Sends messages one after the other, as there is room. */
  async #sendAll(messages: AsyncIterable<Message>): Promise<void> {
    for await (const message of messages) {
      this.send(message)
      await this.#room.wait()
      if (this.#closed) return
    }
  }

  /** Closes the link if the work that a frame started fails. */
  #follow(work: Promise<void>): void {
    work.catch((error: unknown) => this.#fail(error))
  }

  /** Called when a feed is held further here, so that left-out entries may be claimable. */
  onFeedAdvanced(feed: FeedId): void {
    if (feed !== this.peer.feed) {
      this.#outbound.onFeedAdvanced(feed)
      if (!this.peer.linked.has(feed)) this.#acks.owe(false)
    }
  }

  /** Called when another link has brought the peer's holdings. */
  learned(): void {
    this.#acks.owe(false)
  }

  /** Called when the linked feeds have changed. `lost`: entries that this peer left out may be lost. */
  linksChanged(lost: boolean): void {
    // Acknowledgements that can no longer be sent directly must go through the peer.
    this.#acks.owe(false)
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

  /** Sends a heartbeat, which the peer answers with its next one; {@link heartbeat} shows if that has arrived. */
  challenge(): void {
    const { store, progress } = this.#host
    // A socket without room needs no additional heartbeats.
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
    this.#goal = Math.min(this.#goal, message.head)
    this.inbound.heard(message.head, message.vector)
    if (progress.through(this.peer.feed) >= message.head) this.#host.delivered(this)
    if (this.isLive && this.can('digest')) this.#answer(this.#host.digests.heard(this.peer, message.sum))
  }

  #fail(error: unknown): void {
    const known = isSojournError(error) ? error : new SojournError('FRAME_INVALID', String(error), { cause: error })
    this.#host.failed(error)
    this.close(known)
  }

  drained(): void {
    this.#outbound.pump()
    this.#room.drained()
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
    this.#room.close()
  }
}
