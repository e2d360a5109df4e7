/**
 * The receiving side of a link. A peer sends its *feed* (its writes, numbered by sequence) in *segments*.
 *
 * Quorums rely on acknowledgements, so a sequence is acknowledged only when everything up to it is on disk here. That
 * takes more than storing the segment: the sender leaves out entries that we get from another region (`needs`), and a
 * delta may lack its base record (`wants`). Each segment therefore queues pending acknowledgements, which complete in
 * order.
 */
import type { FeedId, MaybePromise, SessionKey, VectorEntry } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'
import type { Segment } from '@sojourn/wire'
import type { Peer } from './handshake.js'
import type { Applied, ReceivedItems } from './intake.js'
import type { ReplicationProgress } from './replication-progress.js'

/** An acknowledgement of the feed through `through`, which waits for the conditions below. */
interface PendingAck {
  through: number
  /** The number of its segments whose commits are not on disk yet. */
  unwritten: number
  /** The sequences of other feeds that we must have first, because the sender left out entries from them. */
  readonly needs: Map<FeedId, number>
  /** The base records that we requested for received deltas, and that have not arrived yet. */
  readonly wants: Set<SessionKey>
  /** The sequences of other feeds that we also have once this is acknowledged. */
  readonly holds: Map<FeedId, number>
  /** True if the sender waits for the ack. */
  prompt: boolean
  /** True if we then have the whole feed through `through`. False if only an unfinished scan has reached it. */
  whole: boolean
}

/** The maximum number of requested records per pending frame. */
const WANTS_PER_FRAME = 16

export interface InboundOptions {
  readonly peer: Peer
  readonly progress: ReplicationProgress
  /** The sequence through which we already have the peer's feed. */
  readonly from: number
  readonly maxPending: number
  /** The maximum size of the segments that are queued while records are being read. */
  readonly maxPendingBytes: number
  /** Commits the items of a segment, all or none. */
  readonly apply: (arrived: ReceivedItems) => MaybePromise<Applied>
  readonly want: (keys: readonly SessionKey[]) => void
  readonly resume: (from: number, epoch: number) => void
  /** Called when a segment is on disk but cannot be acknowledged yet, so that the peer can keep sending. */
  readonly received: (through: number, epoch: number) => void
  /** Called when acknowledgements may have become possible on any link. See {@link settleAcknowledgements}. */
  readonly settle: () => void
  /** Called after an acknowledgement. `whole` is false if it only records the progress of a scan. */
  readonly onAcknowledged: (prompt: boolean, whole: boolean) => void
  /** Called when a commit has failed. Later segments can then never be acknowledged. */
  readonly failed: (error: unknown) => void
}

/** Commits the segments of one peer's feed, and acknowledges them when they are complete and on disk. */
export class Inbound {
  readonly #options: InboundOptions
  /** The end of the last consecutive segment. */
  #through: number
  #pending: PendingAck[] = []
  /** Incremented with each request to resend. Segments from an earlier epoch are not acknowledged. */
  #epoch = 0
  /** Segments that arrived while the records of an earlier one were being read. */
  #waiting: Segment[] = []
  #waitingBytes = 0
  #isReading = false

  constructor(options: InboundOptions) {
    this.#options = options
    this.#through = Math.max(options.from, options.progress.scannedThrough(options.peer.feed))
  }

  /**
   * Handles a segment.
   * @throws FRAME_INVALID and other codes for malformed items; the link must then be closed
   */
  received(segment: Segment): void {
    if (segment.through < segment.from) throw new SojournError('FRAME_INVALID', 'a segment ends before it begins')
    if (this.#isReading) this.#wait(segment)
    else this.#apply(segment)
  }

  /** Queues a segment, because they are applied in order. @throws LINK_OVERLOADED */
  #wait(segment: Segment): void {
    const { maxPending, maxPendingBytes } = this.#options
    this.#waiting.push(segment)
    this.#waitingBytes += bytesOf(segment)
    if (this.#waiting.length <= maxPending && this.#waitingBytes <= maxPendingBytes) return
    const what = `${this.#waiting.length} frames with ${this.#waitingBytes} bytes wait for records to be read`
    throw new SojournError('LINK_OVERLOADED', `${what} (limits.maxPendingFrames, limits.maxPendingBytes)`)
  }

  #apply(segment: Segment): void {
    const { peer, failed, apply } = this.#options
    const { region, feed } = peer
    const applied = apply({
      region,
      items: segment.items,
      origin: { feed, sequence: segment.through },
      isCatchUp: segment.mode === 'catchup' || segment.mode === 'caughtup',
    })
    if (!(applied instanceof Promise)) {
      this.#applied(segment, applied)
      return
    }
    this.#isReading = true
    applied
      .then((late) => {
        this.#isReading = false
        this.#applied(segment, late)
        while (this.#waiting.length > 0 && !this.#isReading) this.#applyNext()
      })
      .catch(failed)
  }

  #applyNext(): void {
    const next = this.#waiting.shift()!
    this.#waitingBytes -= bytesOf(next)
    this.#apply(next)
  }

  #applied(segment: Segment, { writes, wants }: Applied): void {
    const { failed, settle } = this.#options
    if (wants.length > 0) this.#options.want(wants)
    if (segment.epoch !== this.#epoch) return
    if (segment.from > this.#through) {
      this.restart()
      return
    }
    this.#through = Math.max(this.#through, segment.through)
    const own = this.#enqueue(segment, wants)
    const written = () => {
      for (const ack of own) ack.unwritten--
      settle()
      if (this.#pending.includes(own.at(-1)!) || segment.mode === 'catchup')
        this.#options.received(segment.through, segment.epoch)
    }
    if (writes.length === 0) written()
    else Promise.all(writes).then(written, failed)
  }

  /** Drops the queued segments. The peer resends them on the next link. */
  close(): void {
    this.#waiting = []
  }

  /**
   * Queues the acknowledgements of a segment: one for its end and, for a live segment, one before each entry that has
   * further needs.
   */
  #enqueue(segment: Segment, wants: readonly SessionKey[]): PendingAck[] {
    const { maxPending } = this.#options
    const isLive = segment.mode === 'live' || segment.mode === 'prompt'
    const all = pendingAckOf(segment.through, segment, {
      needs: raiseAll(new Map(), segment.needs),
      holds: raiseAll(new Map(), segment.holds),
      wants: new Set(wants),
      whole: segment.mode !== 'catchup',
    })
    const last = this.#pending.at(-1)
    const half = maxPending / 2
    // Long scans and delayed needs could overflow the queue, so merge into the last entry once it is half full.
    if (this.#pending.length > half && last && (all.whole || !last.whole)) {
      extend(last, all)
      this.#checkWants(last)
      return [last]
    }
    const isSplit = isLive && wants.length === 0 && this.#pending.length + segment.needs.length <= half
    const own = isSplit ? splitAtNeeds(segment, all) : [all]
    this.#pending.push(...own)
    this.#checkWants(all)
    return own
  }

  /** Bounds the requested records. A correct peer supplies them promptly. */
  #checkWants({ wants }: PendingAck): void {
    const limit = this.#options.maxPending * WANTS_PER_FRAME
    if (wants.size > limit)
      throw new SojournError('LINK_OVERLOADED', `${limit} requested records have not arrived`, { limit })
  }

  /** The leading acknowledgements that wait for nothing except, possibly, other feeds. */
  get ready(): readonly PendingAck[] {
    const blocked = this.#pending.findIndex((ack) => !isComplete(ack))
    return blocked < 0 ? this.#pending : this.#pending.slice(0, blocked)
  }

  /** The feed that the next acknowledgement waits for, if it waits for nothing else. */
  get awaited(): FeedId | undefined {
    const { next } = this
    return next && isComplete(next) ? unmetNeed(next, this.progress) : undefined
  }

  /** The next pending acknowledgement. It stays the same object until it completes. */
  get next(): PendingAck | undefined {
    return this.#pending[0]
  }

  /** Everything up to this sequence was received. */
  get position(): number {
    return this.#through
  }

  /** True if received commits are not on the disk yet. */
  get isWriting(): boolean {
    return this.#isReading || this.#pending.some(({ unwritten }) => unwritten > 0)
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
    const done = this.#pending.splice(0, count)
    for (const { through, whole } of done) {
      if (whole) progress.advance(this.feed, through)
      else progress.scanned(this.feed, through)
    }
    for (const { holds } of done) for (const [feed, through] of holds) progress.advance(feed, through)
    onAcknowledged(
      done.some(({ prompt }) => prompt),
      done.at(-1)?.whole === true,
    )
  }

  /** Called when requested records are on disk, or the sender has reported that it lacks them. */
  supplied(keys: ReadonlySet<SessionKey>): void {
    for (const { wants } of this.#pending) for (const key of keys) wants.delete(key)
    this.#options.settle()
  }

  /**
   * Handles the head and vector in a peer's heartbeat. If we have its feed up to that head, we also have everything
   * that its vector covers.
   */
  receivedHead(head: number, vector: readonly VectorEntry[]): void {
    const { progress } = this.#options
    if (this.#pending.length === 0 && this.#through >= head) {
      for (const { feed, through } of vector) progress.advance(feed, through)
      progress.advance(this.feed, head)
    }
    this.#options.settle()
  }

  /** Asks the peer to resend from the last acknowledgement, after a frame or a link with needed entries was lost. */
  restart(): void {
    const { progress, from, resume } = this.#options
    this.#pending = []
    progress.forgetScan(this.feed)
    this.#through = Math.max(from, progress.through(this.feed))
    resume(this.#through, ++this.#epoch)
  }
}

const bytesOf = ({ items }: Segment): number => items.reduce((sum, { length }) => sum + length, 0)

const pendingAckOf = (through: number, { mode }: Segment, more: Partial<PendingAck> = {}): PendingAck => ({
  through,
  unwritten: 1,
  needs: new Map(),
  wants: new Set(),
  holds: new Map(),
  // Catch-ups wait for acks too, because the amount of unacknowledged data is limited.
  prompt: mode !== 'live',
  whole: true,
  ...more,
})

/** Splits an acknowledgement before each entry with needs, so that the earlier entries need not wait for them. */
const splitAtNeeds = (segment: Segment, all: PendingAck): PendingAck[] => {
  const own: PendingAck[] = []
  let needs = new Map<FeedId, number>()
  for (const { at, feed, through } of segment.needs) {
    own.push(pendingAckOf(at - 1, segment, { needs }))
    needs = new Map([[feed, through]])
  }
  return [...own, { ...all, needs }]
}

/** Merges `next` into `last`. */
const extend = (last: PendingAck, next: PendingAck): void => {
  last.through = Math.max(last.through, next.through)
  last.unwritten += next.unwritten
  last.whole = next.whole
  last.prompt ||= next.prompt
  raiseAll(last.needs, entriesOf(next.needs))
  raiseAll(last.holds, entriesOf(next.holds))
  for (const key of next.wants) last.wants.add(key)
}

const entriesOf = (held: ReadonlyMap<FeedId, number>): VectorEntry[] =>
  [...held].map(([feed, through]) => ({ feed, through }))

const raiseAll = (held: Map<FeedId, number>, more: readonly VectorEntry[]): Map<FeedId, number> => {
  for (const { feed, through } of more) held.set(feed, Math.max(held.get(feed) ?? 0, through))
  return held
}

/** Returns true if all data that an acknowledgement expects from its own link is on disk. */
const isComplete = ({ unwritten, wants }: PendingAck): boolean => unwritten === 0 && wants.size === 0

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
  const links = inbounds.map((inbound) => ({ inbound, ready: inbound.ready, count: 0 }))
  for (const link of links) link.count = link.ready.length
  for (let settled = false; !settled; ) {
    settled = true
    const assumed = new Map<FeedId, number>()
    const assume = (feed: FeedId, through: number) => assumed.set(feed, Math.max(assumed.get(feed) ?? 0, through))
    for (const { inbound, ready, count } of links)
      for (const { through, whole } of ready.slice(0, count)) if (whole) assume(inbound.feed, through)
    for (const link of links) {
      const { progress } = link.inbound
      const unmet = link.ready.slice(0, link.count).findIndex((ack) => unmetNeed(ack, progress, assumed) !== undefined)
      if (unmet < 0) continue
      link.count = unmet
      settled = false
    }
  }
  for (const { inbound, count } of links) if (count > 0) inbound.acknowledge(count)
}
