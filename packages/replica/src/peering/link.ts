/**
 * An established link to one peer. Each side sends its *feed* (its writes, numbered by sequence) through `Outbound`,
 * and receives the peer's through `Inbound`. `Overtaking` sends what must not wait behind a backlog, and `Lanes` paces
 * them. This file connects these parts, sends heartbeats, and dispatches all other messages.
 *
 * The *head* of a feed is its last sequence, and a *vector* says how far a region has each feed.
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
  type AheadItems,
  decodeMessage,
  encodeMessage,
  type Heartbeat,
  type Lane,
  type LinkCapability,
  type Message,
  NEEDED_CAPABILITIES,
  type Records,
  type VersionQuery,
  type Versions,
} from '@sojourn/wire'
import { answerQuestion } from '../agreement/record-repair.js'
import type { Backlog } from './backlogs.js'
import type { AuthenticatedPeer } from './handshake.js'
import { LinkHeartbeat } from './heartbeat.js'
import { Inbound } from './inbound.js'
import { Lanes, PartJoiner } from './lanes.js'
import type { LinkContext, LinkHost } from './link-host.js'
import { Outbound } from './outbound.js'
import { Overtaking, storeAhead } from './overtaking.js'
import type { Peer } from './peer.js'
import { PeerHead } from './peer-head.js'
import { KEY_WIRE_BYTES, RecordSupply } from './record-supply.js'
import { AckReporter } from './replication-progress.js'
import { differingOptions, type OptionHashes } from './shared-options.js'

/** The reason for closing the links of a replica that may have lost its shard. */
export const LEASE_LAPSED = 'the process cannot renew its lease in the database'

/** An acknowledgement is late if it takes this much longer than a round trip. */
const LATE_ACK_MS = 200

export class Link {
  readonly peer: Peer
  /** True if this side opened the connection. */
  readonly dialed: boolean
  readonly #agreement: Agreement
  readonly #context: LinkContext
  readonly #host: LinkHost<Link>
  readonly #connection: Connection
  readonly #lanes: Lanes
  readonly #parts: PartJoiner
  readonly #backlog: Backlog
  readonly #outbound: Outbound
  /** Undefined for a peer of an earlier version. */
  readonly #overtaking: Overtaking | undefined
  readonly #supply: RecordSupply
  readonly inbound: Inbound
  readonly peerHead: PeerHead
  /** The sequence through which the peer had our feed, according to its hello. */
  readonly #peerResumeSequence: number
  readonly #acks: AckReporter
  #heartbeatTimer: Timer | undefined
  readonly heartbeat: LinkHeartbeat
  /** The `ahead` messages of the peer that are not stored yet. */
  #storingAhead = 0
  /** The state that the host was last told. */
  #reportedState: 'live' | 'lagging' | undefined
  /** True if the peer's last `backlog` message from us said that it lacks nothing. */
  #hasReportedLevel = false
  #isPumping = false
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
    const { store, progress, settings, backlogs } = context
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
    this.peerHead = new PeerHead(context, hello.feed)
    const window = this.can('lanes') ? settings.windows.to(peer.region) : undefined
    const lanes = new Lanes({ connection, window, limits: settings.limits, onIdle: () => this.pump() })
    const listener = { onProgress: () => this.pump(), onError: (error: unknown) => this.#fail(error) }
    this.#lanes = lanes
    this.#parts = new PartJoiner(settings.limits.maxFrameBytes)
    this.#supply = new RecordSupply(context, lanes, listener)
    this.inbound = new Inbound(context, {
      link: this,
      host,
      from,
      onAcknowledged: (isUrgent, coversWholeFeed) => {
        this.#acks.scheduleReport(isUrgent)
        if (coversWholeFeed) host.onFullyReceived(this)
      },
      onError: listener.onError,
    })
    this.#peerResumeSequence = this.#compareWithOwnFeed(hello.vector)
    this.#backlog = backlogs.of(peer.region, hello.feed)
    this.#backlog.resumeAt(this.#peerResumeSequence)
    const scanned = hello.scanned.find(({ feed }) => feed === store.actor)?.through ?? 0
    const sending = { lanes, peer: this.peer, backlog: this.#backlog }
    this.#outbound = new Outbound(context, {
      ...sending,
      frameCache: host.frameCache,
      start: { from: this.#peerResumeSequence, scanned, isPaused: false },
      mustYield: () => this.#supply.isBusy || this.#overtaking?.hasEarlierEnds === true,
      onStateChange: () => this.#onOutboundChange(),
    })
    const overtakingOptions = {
      ...sending,
      isDelayed: () => this.#outbound.isDelayed,
      isLate: () => this.#areAcksLate,
      ...listener,
    }
    this.#overtaking = window && new Overtaking(context, overtakingOptions, this.#peerResumeSequence)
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
    return {
      state: this.#state,
      unacked: this.#outbound.unacked,
      unackedBytes: this.#outbound.unackedBytes,
      lag: this.#outbound.lagMs,
      endsHeld: this.#overtaking?.endsStoredThrough ?? this.#backlog.acked,
      rtt: this.heartbeat.rttMs,
      skew: this.heartbeat.skewMs,
      bufferedBytes: this.#connection.bufferedBytes,
      ...this.peerHead.status,
      differingOptions: this.#differingOptions,
      ...this.#agreement,
    }
  }

  /** `lagging` while either side reads its feed from the storage, or is more than `links.timeout` behind. */
  get #state(): 'live' | 'lagging' {
    const { report, waitedMs } = this.peerHead
    const isReceiverLagging = report?.isLagging ?? waitedMs > this.#context.settings.linkTimeoutMs
    return this.#isSenderLagging || isReceiverLagging ? 'lagging' : 'live'
  }

  get #isSenderLagging(): boolean {
    const { heartbeatMs, linkTimeoutMs } = this.#context.settings
    // The commits of a cut are old when a link opens, however few they are.
    return !this.#outbound.isLive || (this.heartbeat.ageMs >= heartbeatMs && this.#outbound.lagMs > linkTimeoutMs)
  }

  /** True if the peer is not acknowledging our commits as they are made. */
  get #areAcksLate(): boolean {
    return !this.#outbound.isLive || this.#outbound.lagMs > (this.heartbeat.rttMs ?? 0) + LATE_ACK_MS
  }

  /** True if each side has what the other has, except for the commits of the last moment. */
  get isLevel(): boolean {
    return !this.#areAcksLate && this.peerHead.waitedMs <= this.#context.settings.heartbeatMs + LATE_ACK_MS
  }

  /** True if a write that waits for this peer needs about a round trip, and not the time of a catch-up. */
  get confirmsPromptly(): boolean {
    return this.can('lanes') || this.#outbound.isLive
  }

  /** Returns true if both sides have the capability. Otherwise it must not be used. */
  can(capability: LinkCapability): boolean {
    return this.#agreement.capabilities.includes(capability)
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** True if our commits go out as they are made. */
  get isLive(): boolean {
    return this.#outbound.isLive
  }

  /** True if this replica has everything that the peer had when the link opened. */
  get hasCaughtUp(): boolean {
    return this.peerHead.hasCaughtUp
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
    this.pump()
    this.#heartbeatTick()
  }

  /** Sends whatever the link has room for. It is called after each commit, and whenever there may be more room. */
  pump(): void {
    // A lane that becomes idle during a pump calls it again.
    if (this.#isPumping || this.#isClosed) return
    this.#isPumping = true
    try {
      this.#supply.pump()
      this.#outbound.pump()
      this.#overtaking?.pump()
    } finally {
      this.#isPumping = false
    }
  }

  /**
   * Sends a response or notification. A peer that requests more than it reads is disconnected.
   * @param lane for a message that can be large. Without one, it passes all that wait
   */
  send(message: Message, lane?: Lane): void {
    if (this.#isClosed) return
    const { maxBufferedBytes, maxFrameBytes } = this.#context.settings.limits
    const limit = maxBufferedBytes + maxFrameBytes
    if (this.#connection.bufferedBytes + (lane ? this.#lanes.waitingBytes : 0) > limit)
      this.close(new SojournError('LINK_OVERLOADED', `${limit} bytes wait for a peer that does not read`, { limit }))
    else if (lane) this.#lanes.send(lane, encodeMessage(message))
    else this.#connection.send(encodeMessage(message))
  }

  /** True if the socket's buffer is below its limit, or the link is closed. */
  get hasCapacity(): boolean {
    return this.#isClosed || this.#connection.bufferedBytes <= this.#context.settings.limits.maxBufferedBytes
  }

  /** Handles a frame. @throws an error after which the connection must be closed */
  received(frame: Uint8Array): void {
    this.heartbeat.frameReceived()
    this.#dispatch(decodeMessage(frame, this.#context.settings.limits.maxFrameBytes))
  }

  #dispatch(message: Message): void {
    const needed = NEEDED_CAPABILITIES[message.type]
    if (needed && !this.can(needed))
      throw new SojournError('FRAME_UNEXPECTED', `a ${message.type} frame without an agreed capability ${needed}`)
    if (!this.#dispatchFeedMessage(message) && !this.#dispatchOtherMessage(message))
      throw new SojournError('FRAME_UNEXPECTED', `a ${message.type} frame on an established link`)
  }

  /** Handles the messages that carry the two feeds and pace them. Returns false for any other. */
  #dispatchFeedMessage(message: Message): boolean {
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
        this.#outbound.handleReceipt(message.through, message.epoch)
        this.pump()
        break
      case 'resume':
      case 'seek':
        this.#setDirectFeeds(message.linked)
        this.#outbound.resume({ scanned: 0, isPaused: false, ...message }, message.epoch)
        this.pump()
        break
      case 'mark':
        this.send({ type: 'reached', number: message.number })
        break
      case 'reached':
        this.#lanes.reached(message.number)
        break
      case 'part':
        this.#handleJoined(this.#parts.add(message))
        break
      case 'ahead':
        this.#handleAhead(message)
        break
      case 'stored':
        this.#overtaking!.stored(message)
        this.pump()
        break
      case 'backlog':
        this.peerHead.report = message
        this.#reportState()
        break
      default:
        return false
    }
    return true
  }

  /** Handles the messages of questions, repairs and the other parts of a replica. Returns false for any other. */
  #dispatchOtherMessage(message: Message): boolean {
    const { reads, digests, outbox } = this.#context
    switch (message.type) {
      case 'ask':
        this.#closeOnFailure(this.#answer(message))
        break
      case 'search':
        this.#closeOnFailure(reads.fetchFor(this.peer, message.key).then(() => this.#answer(message)))
        break
      case 'tell':
        this.#closeOnFailure(
          reads.handleResponse(this.peer, message).then((repair) => this.#sendIfAny(repair, 'answers')),
        )
        break
      case 'want':
        this.#supply.add(message.keys, true)
        break
      case 'records':
        this.#handleRecords(message)
        break
      case 'digest':
        // Do not respond to a peer that is behind, or has not read our earlier messages. It will compare again.
        if (this.isLevel && this.#lanes.isIdle('bulk'))
          this.#sendIfAny(digests.compareDigest(this.peer, message), 'bulk')
        break
      case 'versions':
        this.#closeOnFailure(this.#repairDifferences(message))
        break
      case 'options':
        this.#compareOptions(message.hashes)
        break
      case 'format':
        this.#host.format.received(this, message)
        break
      case 'split':
        this.#host.split.received(this, message)
        break
      case 'delivered':
        outbox.received(this, message)
        break
      default:
        return false
    }
    return true
  }

  #handleJoined(frame: Uint8Array | undefined): void {
    const message = frame && decodeMessage(frame, frame.length)
    if (message?.type === 'part') throw new SojournError('FRAME_UNEXPECTED', 'a part within a part')
    if (message) this.#dispatch(message)
  }

  /** @throws LINK_OVERLOADED */
  #handleAhead(message: AheadItems): void {
    const limit = this.#context.settings.limits.maxPendingFrames
    if (++this.#storingAhead > limit)
      throw new SojournError('LINK_OVERLOADED', `${limit} frames wait for the disk (limits.maxPendingFrames)`, {
        limit,
      })
    const confirming = storeAhead(this.#context, this.peer, message).then((reply) => {
      this.#storingAhead--
      this.send(reply)
    })
    this.#closeOnFailure(confirming)
  }

  /** Answers a question with our copy of a record. */
  async #answer(question: Omit<VersionQuery, 'type'>): Promise<void> {
    const reply = await answerQuestion(this.#context, question)
    // If we may have lost the shard, we stay silent, and the peer asks again when the next owner has linked.
    if (!this.#context.settings.isOwner()) return
    // Behind so many others, the answer would come too late. The peer goes on without it.
    const isTooLate = reply.record && this.#lanes.waitingBytes > this.#context.settings.limits.maxBufferedBytes / 2
    if (!isTooLate) this.send(reply, reply.record && 'answers')
  }

  #handleAcks(holdings: Acks['holdings']): void {
    const { progress } = this.#context
    const advanced = holdings.filter((report) => progress.recordProgress(report))
    if (advanced.length > 0) this.#host.onPeerProgress(this)
    this.#outbound.handleAck(this.#backlog.acked)
    this.pump()
  }

  /** Exchanges the records that differ from the peer's list. */
  async #repairDifferences(message: Versions): Promise<void> {
    const { digests, totals, settings } = this.#context
    const keys = (await digests.compareVersions(this.peer, message)) ?? []
    const keysPerFrame = Math.max(1, Math.floor(settings.limits.targetFrameBytes / KEY_WIRE_BYTES))
    totals.repaired.digest += keys.length
    for (let start = 0; start < keys.length; start += keysPerFrame)
      this.send({ type: 'want', keys: keys.slice(start, start + keysPerFrame) }, 'bulk')
    this.#supply.add(keys, false)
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

  #sendIfAny(message: Message | undefined, lane: Lane): void {
    if (message) this.send(message, lane)
  }

  /** Closes the link if the work that a frame started fails. */
  #closeOnFailure(work: Promise<void>): void {
    work.catch((error: unknown) => this.#fail(error))
  }

  /** Called when this replica has more of a feed, which the peer may need to know. */
  onFeedAdvanced(feed: FeedId): void {
    if (feed !== this.peer.feed) {
      this.#outbound.onFeedAdvanced(feed)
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
      this.#lanes.tick()
      this.sendHeartbeat()
      this.#reportState()
      this.#heartbeatTimer = this.#context.clock.after(heartbeatMs, () => this.#heartbeatTick())
    }
  }

  /** Sends a heartbeat, which the peer echoes in its next one. `heartbeat.answeredSince` shows whether it has. */
  sendHeartbeat(): void {
    const { store, progress } = this.#context
    // Do not add heartbeats to a full send buffer.
    if (!this.hasCapacity) return
    this.#outbound.flushLeftOut()
    this.send({
      type: 'heartbeat',
      ...this.heartbeat.timingFields(),
      head: store.committed,
      sum: this.#context.digests.sum,
      vector: progress.vectorEntries(),
      linked: this.#host.directFeeds,
    })
    this.#reportBacklog()
  }

  /** Tells the peer how much it lacks, which only we know. A level link says so once. */
  #reportBacklog(): void {
    if (!this.can('lanes') || this.#isStarting) return
    const isLagging = this.#isSenderLagging
    const isLevel = !isLagging && !this.#areAcksLate
    if (isLevel && this.#hasReportedLevel) return
    const { unackedBytes: bytes, lagMs } = isLevel ? { unackedBytes: 0, lagMs: 0 } : this.#outbound
    this.#hasReportedLevel = isLevel
    this.send({ type: 'backlog', bytes, lagMs: Math.round(lagMs), isLagging })
  }

  /** True while a new link sends a few commits from memory, which is not worth a report that it lags. */
  get #isStarting(): boolean {
    return !this.#outbound.hasStarted && this.heartbeat.ageMs < this.#context.settings.heartbeatMs
  }

  #onOutboundChange(): void {
    this.#reportBacklog()
    this.#reportState()
  }

  #reportState(): void {
    const state = this.#state
    if (state === this.#reportedState || this.#isStarting) return
    this.#reportedState = state
    this.#host.onStateChange(this, state)
  }

  /** True if the peer has none of our feed yet. */
  get needsWholeFeed(): boolean {
    return !this.#outbound.isLive && this.#backlog.acked === 0
  }

  #handleHeartbeat(message: Heartbeat): void {
    const { progress } = this.#context
    this.heartbeat.received(message)
    this.#setDirectFeeds(message.linked)
    const { region, feed: holder } = this.peer
    this.#handleAcks(message.vector.map(({ feed, through }) => ({ region, holder, feed, through })))
    this.peerHead.announce(message.head)
    this.inbound.receivedHead(message.head, message.vector)
    if (progress.through(this.peer.feed) >= message.head) this.#host.onFullyReceived(this)
    if (this.isLevel && this.can('digest'))
      this.#sendIfAny(this.#context.digests.receivedSum(this.peer, message.sum), 'bulk')
  }

  #fail(error: unknown): void {
    const closeError = isSojournError(error)
      ? error
      : new SojournError('FRAME_INVALID', String(error), { cause: error })
    this.#context.reportFault(error)
    this.close(closeError)
  }

  drained(): void {
    this.#lanes.resume()
    this.pump()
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
    this.#outbound.close()
    this.#overtaking?.close()
    this.#supply.close()
    this.inbound.close()
    this.#acks.close()
    this.#heartbeatTimer?.cancel()
    this.#lanes.close()
  }
}
