/**
 * The receiving side of a link. A peer sends its *feed* (its writes, numbered by sequence) in *segments*.
 *
 * Quorums rely on acknowledgements, so a sequence is acknowledged only when everything up to it is on disk here. That
 * takes more than storing the segment: the sender leaves out entries that we get from another region (`needs`), and a
 * delta may lack its base record, which we then request. Each segment therefore queues pending acknowledgements, which
 * complete in order.
 */
import type { FeedId, MaybePromise, SessionKey, VectorEntry } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'
import type { Segment } from '@sojourn/wire'
import type { Peer } from './handshake.js'
import type { AppliedItems, ReceivedItems } from './intake.js'
import type { ReplicationProgress } from './replication-progress.js'

/** An acknowledgement of the feed through `through`, which waits for the conditions below. */
interface PendingAck {
  through: number
  /** The number of its segments whose commits are not on disk yet. */
  unwrittenSegments: number
  /** The sequences of other feeds that we must have first, because the sender left out entries from them. */
  readonly needs: Map<FeedId, number>
  /** The base records that we requested for received deltas, and that have not arrived yet. */
  readonly missingRecords: Set<SessionKey>
  /** The sequences of other feeds that we also have once this is acknowledged. */
  readonly holds: Map<FeedId, number>
  /** True if the sender waits for the ack. */
  isUrgent: boolean
  /** True if we then have the whole feed through `through`. False if only an unfinished scan has reached it. */
  coversWholeFeed: boolean
}

/** The maximum number of requested records per pending frame. */
const MAX_REQUESTS_PER_FRAME = 16

export interface InboundOptions {
  readonly peer: Peer
  readonly progress: ReplicationProgress
  /** The sequence through which we already have the peer's feed. */
  readonly from: number
  readonly maxPending: number
  /** The maximum size of the segments that are queued while records are being read. */
  readonly maxPendingBytes: number
  /** Commits the items of a segment, all or none. */
  readonly apply: (items: ReceivedItems) => MaybePromise<AppliedItems>
  readonly requestRecords: (keys: readonly SessionKey[]) => void
  /** Asks the peer to send its feed again after `from`, under a new epoch. */
  readonly requestResend: (from: number, epoch: number) => void
  /** Called when a segment is on disk but cannot be acknowledged yet, so that the peer can keep sending. */
  readonly sendReceipt: (through: number, epoch: number) => void
  /** Called when acknowledgements may have become possible on any link. See {@link settleAcknowledgements}. */
  readonly settleAcks: () => void
  /** Called after an acknowledgement. `coversWholeFeed` is false if it only records the progress of a scan. */
  readonly onAcknowledged: (prompt: boolean, whole: boolean) => void
  /** Called when a commit has failed. Later segments can then never be acknowledged. */
  readonly onError: (error: unknown) => void
}

/** Commits the segments of one peer's feed, and acknowledges them when they are complete and on disk. */
export class Inbound {
  readonly #options: InboundOptions
  /** The end of the last consecutive segment. */
  #receivedThrough: number
  #pendingAcks: PendingAck[] = []
  /** Incremented with each request to resend. Segments from an earlier epoch are not acknowledged. */
  #epoch = 0
  /** Segments that arrived while the records of an earlier one were being read. */
  #queuedSegments: Segment[] = []
  #queuedBytes = 0
  #isReading = false

  constructor(options: InboundOptions) {
    this.#options = options
    this.#receivedThrough = Math.max(options.from, options.progress.scannedThrough(options.peer.feed))
  }

  /**
   * Handles a segment.
   * @throws FRAME_INVALID and other codes for malformed items; the link must then be closed
   */
  received(segment: Segment): void {
    if (segment.through < segment.from) throw new SojournError('FRAME_INVALID', 'a segment ends before it begins')
    if (this.#isReading) this.#queueSegment(segment)
    else this.#apply(segment)
  }

  /** Queues a segment, because they are applied in order. @throws LINK_OVERLOADED */
  #queueSegment(segment: Segment): void {
    const { maxPending, maxPendingBytes } = this.#options
    this.#queuedSegments.push(segment)
    this.#queuedBytes += bytesOf(segment)
    if (this.#queuedSegments.length <= maxPending && this.#queuedBytes <= maxPendingBytes) return
    const problem = `${this.#queuedSegments.length} frames with ${this.#queuedBytes} bytes wait for records to be read`
    throw new SojournError('LINK_OVERLOADED', `${problem} (limits.maxPendingFrames, limits.maxPendingBytes)`)
  }

  #apply(segment: Segment): void {
    const { peer, onError, apply } = this.#options
    const { region, feed } = peer
    const applied = apply({
      region,
      items: segment.items,
      origin: { feed, sequence: segment.through },
      isCatchUp: segment.mode === 'catchup' || segment.mode === 'caughtup',
    })
    if (!(applied instanceof Promise)) {
      this.#afterApply(segment, applied)
      return
    }
    this.#isReading = true
    applied
      .then((result) => {
        this.#isReading = false
        this.#afterApply(segment, result)
        while (this.#queuedSegments.length > 0 && !this.#isReading) this.#applyNext()
      })
      .catch(onError)
  }

  #applyNext(): void {
    const next = this.#queuedSegments.shift()!
    this.#queuedBytes -= bytesOf(next)
    this.#apply(next)
  }

  #afterApply(segment: Segment, { writes, missingRecords }: AppliedItems): void {
    const { onError, settleAcks } = this.#options
    if (missingRecords.length > 0) this.#options.requestRecords(missingRecords)
    if (segment.epoch !== this.#epoch) return
    if (segment.from > this.#receivedThrough) {
      this.restart()
      return
    }
    this.#receivedThrough = Math.max(this.#receivedThrough, segment.through)
    const acks = this.#queueAcks(segment, missingRecords)
    const onWritten = () => {
      for (const ack of acks) ack.unwrittenSegments--
      settleAcks()
      if (this.#pendingAcks.includes(acks.at(-1)!) || segment.mode === 'catchup')
        this.#options.sendReceipt(segment.through, segment.epoch)
    }
    if (writes.length === 0) onWritten()
    else Promise.all(writes).then(onWritten, onError)
  }

  /** Drops the queued segments. The peer resends them on the next link. */
  close(): void {
    this.#queuedSegments = []
  }

  /**
   * Queues the acknowledgements of a segment: one for its end and, for a live segment, one before each entry that has
   * further needs.
   */
  #queueAcks(segment: Segment, wants: readonly SessionKey[]): PendingAck[] {
    const { maxPending } = this.#options
    const isLive = segment.mode === 'live' || segment.mode === 'prompt'
    const segmentAck = pendingAckOf(segment.through, segment, {
      needs: raiseAll(new Map(), segment.needs),
      holds: raiseAll(new Map(), segment.holds),
      missingRecords: new Set(wants),
      coversWholeFeed: segment.mode !== 'catchup',
    })
    const lastAck = this.#pendingAcks.at(-1)
    const half = maxPending / 2
    // Long scans and delayed needs could overflow the queue, so merge into the last entry once it is half full.
    if (this.#pendingAcks.length > half && lastAck && (segmentAck.coversWholeFeed || !lastAck.coversWholeFeed)) {
      mergeAcks(lastAck, segmentAck)
      this.#checkMissingRecords(lastAck)
      return [lastAck]
    }
    const isSplit = isLive && wants.length === 0 && this.#pendingAcks.length + segment.needs.length <= half
    const acks = isSplit ? splitAtNeeds(segment, segmentAck) : [segmentAck]
    this.#pendingAcks.push(...acks)
    this.#checkMissingRecords(segmentAck)
    return acks
  }

  /** Bounds the requested records. A correct peer supplies them promptly. */
  #checkMissingRecords({ missingRecords }: PendingAck): void {
    const limit = this.#options.maxPending * MAX_REQUESTS_PER_FRAME
    if (missingRecords.size > limit)
      throw new SojournError('LINK_OVERLOADED', `${limit} requested records have not arrived`, { limit })
  }

  /** The leading acknowledgements that wait for nothing except, possibly, other feeds. */
  get writtenAcks(): readonly PendingAck[] {
    const blocked = this.#pendingAcks.findIndex((ack) => !isWritten(ack))
    return blocked < 0 ? this.#pendingAcks : this.#pendingAcks.slice(0, blocked)
  }

  /** The feed that the next acknowledgement waits for, if it waits for nothing else. */
  get awaitedFeed(): FeedId | undefined {
    const { nextAck } = this
    return nextAck && isWritten(nextAck) ? unmetNeed(nextAck, this.progress) : undefined
  }

  /** The next pending acknowledgement. It stays the same object until it completes. */
  get nextAck(): PendingAck | undefined {
    return this.#pendingAcks[0]
  }

  /** Everything up to this sequence was received. */
  get position(): number {
    return this.#receivedThrough
  }

  /** True if received commits are not on the disk yet. */
  get isWriting(): boolean {
    return this.#isReading || this.#pendingAcks.some(({ unwrittenSegments }) => unwrittenSegments > 0)
  }

  get feed(): FeedId {
    return this.#options.peer.feed
  }

  get progress(): ReplicationProgress {
    return this.#options.progress
  }

  /** Completes the first `count` pending acknowledgements. */
  acknowledge(count: number): void {
    const { progress, onAcknowledged } = this.#options
    const done = this.#pendingAcks.splice(0, count)
    for (const { through, coversWholeFeed } of done) {
      if (coversWholeFeed) progress.advance(this.feed, through)
      else progress.recordScan(this.feed, through)
    }
    for (const { holds } of done) for (const [feed, through] of holds) progress.advance(feed, through)
    onAcknowledged(
      done.some(({ isUrgent }) => isUrgent),
      done.at(-1)?.coversWholeFeed === true,
    )
  }

  /** Called when requested records are on disk, or the sender has reported that it lacks them. */
  onRecordsSupplied(keys: ReadonlySet<SessionKey>): void {
    for (const { missingRecords } of this.#pendingAcks) for (const key of keys) missingRecords.delete(key)
    this.#options.settleAcks()
  }

  /**
   * Handles the head and vector in a peer's heartbeat. If we have its feed up to that head, we also have everything
   * that its vector covers.
   */
  receivedHead(head: number, vector: readonly VectorEntry[]): void {
    const { progress } = this.#options
    if (this.#pendingAcks.length === 0 && this.#receivedThrough >= head) {
      for (const { feed, through } of vector) progress.advance(feed, through)
      progress.advance(this.feed, head)
    }
    this.#options.settleAcks()
  }

  /** Asks the peer to resend from the last acknowledgement, after a frame or a link with needed entries was lost. */
  restart(): void {
    const { progress, from, requestResend } = this.#options
    this.#pendingAcks = []
    progress.forgetScan(this.feed)
    this.#receivedThrough = Math.max(from, progress.through(this.feed))
    requestResend(this.#receivedThrough, ++this.#epoch)
  }
}

const bytesOf = ({ items }: Segment): number => items.reduce((sum, { length }) => sum + length, 0)

const pendingAckOf = (through: number, { mode }: Segment, more: Partial<PendingAck> = {}): PendingAck => ({
  through,
  unwrittenSegments: 1,
  needs: new Map(),
  missingRecords: new Set(),
  holds: new Map(),
  // Catch-ups wait for acks too, because the amount of unacknowledged data is limited.
  isUrgent: mode !== 'live',
  coversWholeFeed: true,
  ...more,
})

/** Splits an acknowledgement before each entry with needs, so that the earlier entries need not wait for them. */
const splitAtNeeds = (segment: Segment, segmentAck: PendingAck): PendingAck[] => {
  const acks: PendingAck[] = []
  let needs = new Map<FeedId, number>()
  for (const { at, feed, through } of segment.needs) {
    acks.push(pendingAckOf(at - 1, segment, { needs }))
    needs = new Map([[feed, through]])
  }
  return [...acks, { ...segmentAck, needs }]
}

/** Merges `next` into `last`. */
const mergeAcks = (lastAck: PendingAck, next: PendingAck): void => {
  lastAck.through = Math.max(lastAck.through, next.through)
  lastAck.unwrittenSegments += next.unwrittenSegments
  lastAck.coversWholeFeed = next.coversWholeFeed
  lastAck.isUrgent ||= next.isUrgent
  raiseAll(lastAck.needs, entriesOf(next.needs))
  raiseAll(lastAck.holds, entriesOf(next.holds))
  for (const key of next.missingRecords) lastAck.missingRecords.add(key)
}

const entriesOf = (vector: ReadonlyMap<FeedId, number>): VectorEntry[] =>
  [...vector].map(([feed, through]) => ({ feed, through }))

const raiseAll = (vector: Map<FeedId, number>, more: readonly VectorEntry[]): Map<FeedId, number> => {
  for (const { feed, through } of more) vector.set(feed, Math.max(vector.get(feed) ?? 0, through))
  return vector
}

/** Returns true if all data that an acknowledgement expects from its own link is on disk. */
const isWritten = ({ unwrittenSegments, missingRecords }: PendingAck): boolean =>
  unwrittenSegments === 0 && missingRecords.size === 0

const unmetNeed = (
  { needs }: PendingAck,
  progress: ReplicationProgress,
  assumed: ReadonlyMap<FeedId, number> = new Map(),
): FeedId | undefined => {
  for (const [feed, through] of needs)
    if (Math.max(progress.through(feed), assumed.get(feed) ?? 0) < through) return feed
  return undefined
}

/**
 * Completes all possible acknowledgements on all links together: the largest set whose needs are either met already or
 * met by the set itself.
 *
 * Links cannot be settled one by one. Two peers may each leave out entries that we get from the other, so each feed can
 * need a part of the other. Together they are complete, because an entry is left out only if it came from the named
 * feed and was there earlier, and this chain ends at a peer that sent it. Only entries sent over a link count: `holds`
 * is derived from the segment, so it cannot satisfy the segment's own needs.
 */
export const settleAcknowledgements = (inbounds: readonly Inbound[]): void => {
  const links = inbounds.map((inbound) => ({ inbound, ready: inbound.writtenAcks, count: 0 }))
  for (const link of links) link.count = link.ready.length
  for (let isStable = false; !isStable; ) {
    isStable = true
    const assumed = new Map<FeedId, number>()
    const assume = (feed: FeedId, through: number) => assumed.set(feed, Math.max(assumed.get(feed) ?? 0, through))
    for (const { inbound, ready, count } of links)
      for (const { through, coversWholeFeed } of ready.slice(0, count))
        if (coversWholeFeed) assume(inbound.feed, through)
    for (const link of links) {
      const { progress } = link.inbound
      const unmet = link.ready.slice(0, link.count).findIndex((ack) => unmetNeed(ack, progress, assumed) !== undefined)
      if (unmet < 0) continue
      link.count = unmet
      isStable = false
    }
  }
  for (const { inbound, count } of links) if (count > 0) inbound.acknowledge(count)
}
