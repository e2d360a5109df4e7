/**
 * Tracks each peer's *backlog*: the part of this replica's *feed* (its numbered writes) that the peer lacks.
 *
 * A link could keep that itself, but it would forget it just when it matters: when the connection is lost. So the
 * backlog outlives single links. The journal keeps the commits for a peer that is cut off, the status shows how much it
 * lacks, and a new link continues the work of the last one.
 */
import type { FeedId, VectorEntry } from '@sojourn/core/internal'
import type { FeedSnapshot } from '@sojourn/store'
import type { ReplicaContext } from '../../context.js'
import type { ReplicationProgress } from '../sync/replication-progress.js'

/**
 * A transfer of whole records, for a peer that lacks commits which the journal no longer has. Its end is fixed when it
 * begins, or it would never reach the end of a busy feed.
 */
export interface Scan {
  /** The scan has the records whose last commit is after `from`, and not after `end`. */
  readonly from: number
  readonly end: number
  readonly records: FeedSnapshot
  /** Our progress on the other feeds at `end`, which the peer shares once it has the whole scan. */
  readonly vector: readonly VectorEntry[]
  /** The peer has stored the records up to this sequence. */
  storedThrough: number
}

interface BacklogContext extends Pick<ReplicaContext, 'settings' | 'store' | 'clock'> {
  readonly progress: ReplicationProgress
}

/** The part of our feed that one peer lacks. A restart of the peer begins a new backlog. */
export class Backlog {
  readonly #context: BacklogContext
  /** The peer's own feed, which identifies its current run. Undefined until the peer has linked. */
  readonly feed: FeedId | undefined
  /** The sequence at which the latest link began. */
  #resumedAt = 0
  #scan: Scan | undefined
  /**
   * The sequence at which the journal began when the peer paused our feed. The peer then copies the past from another
   * region, which brings it to a position that we do not know yet. So the journal must keep all that it had.
   */
  #keptAfter: number | undefined
  /**
   * The peer has stored all ends of sessions up to this sequence. They are sent ahead (`overtaking.ts`), so this may be
   * far beyond its acknowledgement.
   */
  endsStoredThrough = 0
  /** The monotonic time of the oldest commit that the peer lacks, as far as it is known. */
  #oldestAt: number

  constructor(context: BacklogContext, feed: FeedId | undefined) {
    this.#context = context
    this.feed = feed
    this.#oldestAt = context.clock.monotonic()
  }

  /** The sequence through which the peer has acknowledged our feed. */
  get acked(): number {
    const { progress, store } = this.#context
    return this.feed === undefined ? 0 : Math.max(this.#resumedAt, progress.ackedBy(this.feed, store.actor))
  }

  /**
   * Records the sequence at which a new link begins. After our restart, the peer's acknowledgements do not show it yet,
   * because they are about our previous feed.
   */
  resumeAt(sequence: number): void {
    this.#resumedAt = sequence
  }

  /** The scan that the peer has not acknowledged yet. */
  get scan(): Scan | undefined {
    if (this.#scan && this.#scan.end <= this.acked) this.#scan = undefined
    return this.#scan
  }

  /** Returns a scan that has the records after a position: the unfinished one if it does, and otherwise a new one. */
  scanAfter(position: number): Scan {
    const { store, progress } = this.#context
    const unfinished = this.scan
    if (unfinished && unfinished.from <= position && position < unfinished.end) return unfinished
    const records = store.index.snapshotFeed(position)
    const vector = progress.vectorEntries()
    this.#scan = { from: position, end: store.committed, records, vector, storedThrough: position }
    return this.#scan
  }

  /** Records whether the peer has paused our feed (`sources.ts`). A paused peer needs no scan of ours. */
  pause(isPaused: boolean): void {
    this.#keptAfter = isPaused ? (this.#keptAfter ?? this.#context.store.feedLog.start) : undefined
    if (isPaused) this.#scan = undefined
  }

  /** The sequence after which the journal should keep the commits. Undefined until the peer has linked. */
  get journalPosition(): number | undefined {
    return this.feed === undefined ? undefined : (this.scan?.end ?? Math.max(this.acked, this.#keptAfter ?? 0))
  }

  /**
   * Estimates the bytes of the commits after a sequence. Where the journal lacks them, each counts as a whole record.
   */
  bytesAfter(after: number): number {
    const { feedLog, index, committed } = this.#context.store
    const { scan } = this
    const bytesOf = (records: number) => Math.round(records * feedLog.recordBytes)
    if (scan === undefined)
      return feedLog.sizeAfter(after)?.bytes ?? bytesOf(Math.min(index.size, Math.max(0, committed - after)))
    const recordsLeft = scan.records.length - scan.records.indexAfter(scan.storedThrough)
    return bytesOf(recordsLeft) + (feedLog.sizeAfter(scan.end)?.bytes ?? 0)
  }

  /**
   * Returns the age of the first commit after a sequence. If the journal lacks that commit, it counts from the last
   * time that was known.
   */
  lagAfter(after: number): number {
    const { store, clock } = this.#context
    const now = clock.monotonic()
    if (store.tail.covers(after)) this.#oldestAt = store.tail.firstCommitTimeAfter(after) ?? now
    else {
      const logged = store.feedLog.sizeAfter(after)
      if (logged) this.#oldestAt = now - Math.max(0, clock.now() - logged.since)
    }
    return now - this.#oldestAt
  }
}

/** The backlogs of all peers. */
export class Backlogs {
  readonly #context: BacklogContext
  readonly #byRegion = new Map<string, Backlog>()
  /** The position that is assumed for a peer that has not reported since the start: the journal kept the rest for it. */
  readonly #positionAtStart: number
  readonly #acksAtStart: Map<string, number>

  constructor(context: BacklogContext) {
    this.#context = context
    this.#positionAtStart = context.store.feedLog.start
    this.#acksAtStart = new Map(context.store.feedLog.acksAtOpening)
    for (const region of context.settings.peers.keys()) this.of(region)
  }

  /**
   * Returns the backlog of a region.
   * @param feed its current feed, if a link has just shown it
   */
  of(region: string, feed?: FeedId): Backlog {
    const known = this.#byRegion.get(region)
    if (known && (feed === undefined || known.feed === feed)) return known
    const backlog = new Backlog(this.#context, feed)
    this.#byRegion.set(region, backlog)
    return backlog
  }

  /** Returns the sequence through which a region has our feed, as far as we know. It needs no link. */
  heldBy(region: string): number {
    return this.ackedBy(region) ?? this.#positionAtStart
  }

  /** Returns a region's last acknowledgement, which may be from before our start. Undefined if none is known. */
  ackedBy(region: string): number | undefined {
    const { feed, acked } = this.of(region)
    const relayed = this.#context.progress.ackedByRegion(region)
    return feed === undefined && relayed === 0 ? this.#acksAtStart.get(region) : Math.max(acked, relayed)
  }

  /** The known acknowledgements of all peers, which each checkpoint stores. */
  get acks(): Map<string, number> {
    const acks = new Map<string, number>()
    for (const region of this.#context.settings.peers.keys()) {
      const acked = this.ackedBy(region)
      if (acked !== undefined) acks.set(region, acked)
    }
    return acks
  }

  /** Each peer's {@link Backlog.journalPosition}. The store keeps the journal for the slowest peer. */
  get journalPositions(): (number | undefined)[] {
    const { settings, progress } = this.#context
    return [...settings.peers.keys()].map((region) => {
      const { journalPosition } = this.of(region)
      // A peer that never links may acknowledge through a third region.
      const relayed = progress.ackedByRegion(region)
      return relayed > (journalPosition ?? 0) ? relayed : journalPosition
    })
  }

  forget(region: string): void {
    this.#byRegion.delete(region)
    this.#acksAtStart.delete(region)
  }
}
