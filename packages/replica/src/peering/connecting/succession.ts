/**
 * Decides whether this *incarnation* (one run of a store) directly follows the last one that wrote. Only then may it
 * reuse that incarnation's actors, the ids under which it wrote to records (see `Actors`).
 *
 * A disk that was rolled back to a snapshot knows nothing of later incarnations, but the peers do. Each incarnation has
 * its own *feed* of writes, and a peer's hello lists the feeds that it has (its *vector*). A peer drops a feed from
 * that list when it meets the next incarnation, so a peer that still lists our previous feed has met no later one.
 *
 * This fails if the peers have forgotten the later incarnation, too: if they were all reset to snapshots, or if the
 * snapshot is from before the region had peers. Sessions that both sides have changed can then differ until they end.
 */
import type { FeedId } from '@sojourn/core/internal'
import type { Hello } from '@sojourn/wire'
import type { ReplicaContext } from '../../context.js'

/** How long a peer may need to persist that it has met this incarnation. It stores its progress every second. */
const PEER_PERSIST_MS = 5_000

/** What a peer's latest hello said about our feeds and those of other regions. */
interface PeerReport {
  /** The current feed of the peer. */
  readonly feed: FeedId
  /** False if the peer may know an incarnation between the previous one and this one. It never becomes true again. */
  readonly confirmsSuccession: boolean
  readonly vectorFeeds: readonly FeedId[]
  /** The current and earlier feeds of the peer's own store. */
  readonly ownFeeds: ReadonlySet<FeedId>
  /** When the peer first responded to this incarnation (monotonic). */
  readonly answeredAt: number | undefined
}

export class Succession {
  readonly #context: ReplicaContext
  readonly #reports = new Map<string, PeerReport>()
  /** The feeds of this store, and those that the last incarnation knew. */
  readonly #knownFeeds: ReadonlySet<FeedId>

  constructor(context: ReplicaContext) {
    this.#context = context
    const { actor, lineage, recovered } = context.store
    this.#knownFeeds = new Set([actor, ...[...lineage, ...recovered.progress.vector].map(({ feed }) => feed)])
  }

  recordHello(region: string, { feed, lineage, vector }: Pick<Hello, 'feed' | 'lineage' | 'vector'>): void {
    const { actor } = this.#context.store
    const [previousIncarnation] = this.#context.store.lineage
    const earlierReport = this.#reports.get(region)
    const previousFeedEntry = vector.find((entry) => entry.feed === previousIncarnation?.feed)
    // If the peer already met this incarnation over an earlier connection, it has removed our previous feed, so the
    // absence of that feed proves nothing.
    const isInconclusive = previousFeedEntry === undefined && vector.some((entry) => entry.feed === actor)
    if (isInconclusive && earlierReport === undefined) return
    this.#reports.set(region, {
      feed,
      // The peer must list our previous feed, and have no more of it than our own disk has.
      confirmsSuccession:
        earlierReport?.confirmsSuccession !== false &&
        (isInconclusive ||
          (previousFeedEntry !== undefined && previousFeedEntry.through <= previousIncarnation!.through)),
      vectorFeeds: vector.map((entry) => entry.feed),
      ownFeeds: new Set([feed, ...lineage.map((entry) => entry.feed)]),
      // A peer that has restarted and still lists our previous feed has forgotten this incarnation, so wait again.
      answeredAt: isInconclusive || earlierReport?.feed === feed ? earlierReport?.answeredAt : undefined,
    })
  }

  /** Called when a peer has sent something over a link, which proves that it has met this incarnation. */
  recordResponse(region: string): void {
    const report = this.#reports.get(region)
    if (report && report.answeredAt === undefined)
      this.#reports.set(region, { ...report, answeredAt: this.#context.clock.monotonic() })
  }

  get isAlone(): boolean {
    return this.#context.settings.peers.size === 0
  }

  /**
   * True if there are peers, and each has shown that it knows no incarnation after our previous one, and has had time
   * to persist this one.
   */
  get isConfirmed(): boolean {
    if (this.isAlone) return false
    const persistedIfBefore = this.#context.clock.monotonic() - PEER_PERSIST_MS
    for (const region of this.#context.settings.peers.keys()) {
      const report = this.#reports.get(region)
      if (!report?.confirmsSuccession || report.answeredAt === undefined) return false
      if (report.answeredAt > persistedIfBefore || !report.vectorFeeds.every((feed) => this.#isKnown(feed)))
        return false
    }
    return true
  }

  /** Returns true if the feed is accounted for, and so cannot belong to a later incarnation of this store. */
  #isKnown(feed: FeedId): boolean {
    if (this.#knownFeeds.has(feed)) return true
    for (const { ownFeeds } of this.#reports.values()) if (ownFeeds.has(feed)) return true
    return false
  }
}
