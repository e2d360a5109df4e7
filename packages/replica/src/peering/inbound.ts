/** Receives a peer's feed, and claims its segments. */
import type { FeedId, MaybePromise, SessionKey, VectorEntry } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'
import type { Segment } from '@sojourn/wire'
import type { Peer } from './handshake.js'
import type { Applied, Arrived } from './intake.js'
import type { ReplicationProgress } from './replication-progress.js'

/** A pending claim: the feed is held up to `through` when the conditions are met. Claims are made in order. */
interface Claim {
  through: number
  /** Segments whose commits are not on the disk yet. */
  unwritten: number
  /** Sequences of other feeds that must be held first, because the sender left out entries that come from there. */
  readonly needs: Map<FeedId, number>
  /** Requested records on which received deltas build. */
  readonly wants: Set<SessionKey>
  /** Sequences of other feeds that are held with this claim. */
  readonly holds: Map<FeedId, number>
  /** True if the sender waits for the ack. */
  prompt: boolean
  /** True if the feed is then held up to `through`; false if only a scan has reached it. */
  whole: boolean
}

/** The limit of requested records per pending frame. */
const WANTED_A_FRAME = 16

export interface InboundOptions {
  readonly peer: Peer
  readonly progress: ReplicationProgress
  /** The sequence through which the peer's feed is held here. */
  readonly from: number
  readonly maxPending: number
  /** The limit of items that wait for records to be read, in bytes. */
  readonly maxPendingBytes: number
  /** Commits the items of a segment, all or none. */
  readonly apply: (arrived: Arrived) => MaybePromise<Applied>
  readonly want: (keys: readonly SessionKey[]) => void
  readonly resume: (from: number, epoch: number) => void
  /** Called when a segment is on the disk but cannot be claimed yet. */
  readonly received: (through: number, epoch: number) => void
  /** Called when claims may have become possible on any link: see {@link settleAcknowledgements}. */
  readonly settle: () => void
  /** Called after claims. `whole`: the feed is now held as far as it was received. */
  readonly onAcknowledged: (prompt: boolean, whole: boolean) => void
  /** Called when a commit has failed. Later segments cannot be claimed. */
  readonly failed: (error: unknown) => void
}

/** Commits the segments of one peer's feed, and claims them when they are complete and on the disk. */
export class Inbound {
  readonly #options: InboundOptions
  /** The end of the last consecutive segment. */
  #through: number
  #claims: Claim[] = []
  /** Counts the requests to send again. Segments sent before the last request are ignored. */
  #epoch = 0
  /** Segments that arrived while records for the previous one were read. */
  #waiting: Segment[] = []
  #waitingBytes = 0
  #isReading = false

  constructor(options: InboundOptions) {
    this.#options = options
    this.#through = Math.max(options.from, options.progress.scannedThrough(options.peer.feed))
  }

  /** @throws FRAME_INVALID and other codes for malformed items; the link must then be closed */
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
      for (const claim of own) claim.unwritten--
      settle()
      if (this.#claims.includes(own.at(-1)!) || segment.mode === 'catchup')
        this.#options.received(segment.through, segment.epoch)
    }
    if (writes.length === 0) written()
    else Promise.all(writes).then(written, failed)
  }

  /** Drops waiting segments, which the next link will bring again. */
  close(): void {
    this.#waiting = []
  }

  /**
   * Converts a segment to claims: one for its end and, for a live segment, one before each entry with additional needs.
   */
  #enqueue(segment: Segment, wants: readonly SessionKey[]): Claim[] {
    const { maxPending } = this.#options
    const isLive = segment.mode === 'live' || segment.mode === 'prompt'
    const all = claimOf(segment.through, segment, {
      needs: raiseAll(new Map(), segment.needs),
      holds: raiseAll(new Map(), segment.holds),
      wants: new Set(wants),
      whole: segment.mode !== 'catchup',
    })
    const last = this.#claims.at(-1)
    const half = maxPending / 2
    // Scans and delayed needs can exceed the limit of the queue. Then claims are combined.
    if (this.#claims.length > half && last && (all.whole || !last.whole)) {
      extend(last, all)
      this.#checkWants(last)
      return [last]
    }
    const isCut = isLive && wants.length === 0 && this.#claims.length + segment.needs.length <= half
    const own = isCut ? cut(segment, all) : [all]
    this.#claims.push(...own)
    this.#checkWants(all)
    return own
  }

  /** A correct peer soon answers requests for records. */
  #checkWants({ wants }: Claim): void {
    const limit = this.#options.maxPending * WANTED_A_FRAME
    if (wants.size > limit)
      throw new SojournError('LINK_OVERLOADED', `${limit} requested records have not arrived`, { limit })
  }

  /** The claims that this link could make now, in order. */
  get ready(): readonly Claim[] {
    const blocked = this.#claims.findIndex((claim) => !isComplete(claim))
    return blocked < 0 ? this.#claims : this.#claims.slice(0, blocked)
  }

  /** The feed for which the next claim waits, if that is its only condition. */
  get awaited(): FeedId | undefined {
    const { next } = this
    return next && isComplete(next) ? unmetNeed(next, this.progress) : undefined
  }

  /** The next claim. It is the same object until a claim is made. */
  get next(): Claim | undefined {
    return this.#claims[0]
  }

  /** Everything up to this sequence was received. */
  get position(): number {
    return this.#through
  }

  /** True if received commits are not on the disk yet. */
  get isWriting(): boolean {
    return this.#isReading || this.#claims.some(({ unwritten }) => unwritten > 0)
  }

  get feed(): FeedId {
    return this.#options.peer.feed
  }

  get progress(): ReplicationProgress {
    return this.#options.progress
  }

  /** Makes the first `count` claims. */
  acknowledge(count: number): void {
    const { progress, onAcknowledged: claimed } = this.#options
    const done = this.#claims.splice(0, count)
    for (const { through, whole } of done) {
      if (whole) progress.advance(this.feed, through)
      else progress.scanned(this.feed, through)
    }
    for (const { holds } of done) for (const [feed, through] of holds) progress.advance(feed, through)
    claimed(
      done.some(({ prompt }) => prompt),
      done.at(-1)?.whole === true,
    )
  }

  /** Called when requested records are on the disk, or the sender does not have them. */
  supplied(keys: ReadonlySet<SessionKey>): void {
    for (const { wants } of this.#claims) for (const key of keys) wants.delete(key)
    this.#options.settle()
  }

  /**
   * Handles the end of the peer's feed and its vector. If the feed is held up to that end, so is everything in the
   * vector.
   */
  heard(head: number, vector: readonly VectorEntry[]): void {
    const { progress } = this.#options
    if (this.#claims.length === 0 && this.#through >= head) {
      for (const { feed, through } of vector) progress.advance(feed, through)
      progress.advance(this.feed, head)
    }
    this.#options.settle()
  }

  /** Requests the feed again after the last claim, because a frame or the link with left-out entries was lost. */
  restart(): void {
    const { progress, from, resume } = this.#options
    this.#claims = []
    progress.forgetScan(this.feed)
    this.#through = Math.max(from, progress.through(this.feed))
    resume(this.#through, ++this.#epoch)
  }
}

const bytesOf = ({ items }: Segment): number => items.reduce((sum, { length }) => sum + length, 0)

const claimOf = (through: number, { mode }: Segment, more: Partial<Claim> = {}): Claim => ({
  through,
  unwritten: 1,
  needs: new Map(),
  wants: new Set(),
  holds: new Map(),
  // Catch-ups wait for acks as well, because the amount of unacknowledged data is limited.
  prompt: mode !== 'live',
  whole: true,
  ...more,
})

/** Splits the claim before each entry with needs, so that earlier ones can be claimed without them. */
const cut = (segment: Segment, all: Claim): Claim[] => {
  const own: Claim[] = []
  let needs = new Map<FeedId, number>()
  for (const { at, feed, through } of segment.needs) {
    own.push(claimOf(at - 1, segment, { needs }))
    needs = new Map([[feed, through]])
  }
  return [...own, { ...all, needs }]
}

/** Combines two claims. */
const extend = (last: Claim, next: Claim): void => {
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

/** True if the claim is complete and on the disk, as far as its own link is concerned. */
const isComplete = ({ unwritten, wants }: Claim): boolean => unwritten === 0 && wants.size === 0

const unmetNeed = (
  { needs }: Claim,
  progress: ReplicationProgress,
  assumed: ReadonlyMap<FeedId, number> = new Map(),
): FeedId | undefined => {
  for (const [feed, through] of needs)
    if (Math.max(progress.through(feed), assumed.get(feed) ?? 0) < through) return feed
  return undefined
}

/**
 * Makes all possible claims over all links together: the largest set of claims whose needs are already held or in the
 * set.
 *
 * Links cannot be settled one after the other. Two peers may each leave out entries that the receiver gets from the
 * other, so each feed can need a part of the other one. Together they are complete, because an entry is only left out
 * if it came from the named feed, and was there earlier; this chain ends at a peer that sent it. Only entries sent over
 * a link count: `holds` is derived from the segment, so it cannot satisfy the segment's own needs.
 */
export const settleAcknowledgements = (inbounds: readonly Inbound[]): void => {
  const claims = inbounds.map((inbound) => ({ inbound, ready: inbound.ready, count: 0 }))
  for (const claim of claims) claim.count = claim.ready.length
  for (let settled = false; !settled; ) {
    settled = true
    const assumed = new Map<FeedId, number>()
    const assume = (feed: FeedId, through: number) => assumed.set(feed, Math.max(assumed.get(feed) ?? 0, through))
    for (const { inbound, ready, count } of claims)
      for (const { through, whole } of ready.slice(0, count)) if (whole) assume(inbound.feed, through)
    for (const claim of claims) {
      const { progress } = claim.inbound
      const unmet = claim.ready
        .slice(0, claim.count)
        .findIndex((claim) => unmetNeed(claim, progress, assumed) !== undefined)
      if (unmet < 0) continue
      claim.count = unmet
      settled = false
    }
  }
  for (const { inbound, count } of claims) if (count > 0) inbound.acknowledge(count)
}
