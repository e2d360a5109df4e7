/**
 * Chooses the actor for the next change of a record. An *actor* is the author id under which a record's document (a
 * CRDT) numbers its changes. An *incarnation* is one run of a store, from open to close.
 *
 * If an actor used one number for two changes, the regions would differ for ever. So one actor for each region is not
 * enough: a restored disk has forgotten its last numbers. No actor is ever dropped from a record, because the
 * overwritten values of an old replica would then look new. {@link Succession} decides when an incarnation may go on
 * with the actors of the previous one.
 */
import {
  type ActorId,
  ByteReader,
  ByteWriter,
  type Decision,
  type FeedId,
  frontierOf,
  KEY_BYTES,
  type LiveRecord,
  type SessionKey,
} from '@sojourn/core/internal'
import type { RecordStore } from '@sojourn/store'
import type { Hello } from '@sojourn/wire'
import type { ReplicaContext } from './context.js'

/** An actor has 32 hex digits. This many of them identify the incarnation, and the rest is a counter. */
const INCARNATION_DIGITS = 16

/** The maximum number of earlier incarnations whose actors may be reused. */
const MAX_INHERITED_INCARNATIONS = 32

/** The maximum number of retired actors to hand over. With more, the next incarnation starts with new actors. */
const MAX_RETIRED_ACTORS = 1_024

export const isSameIncarnation = (a: ActorId, b: ActorId): boolean => a.startsWith(b.slice(0, INCARNATION_DIGITS))

type ActorStore = Pick<RecordStore, 'actor' | 'inherited' | 'progress' | 'index' | 'whenJournaled'>

/**
 * Each incarnation writes to each record under its own actor. A record that was purged, corrupt or lost here and then
 * returns from a peer may lack some of our changes, whose numbers are already taken. Its actor is therefore retired and
 * a new one is created, so that no change number is used twice.
 *
 * A record lists every actor that has written to it. To keep records small, a region reuses the actors of its previous
 * incarnation once it is certain that the store was neither copied nor rolled back.
 */
export class Actors {
  readonly #store: ActorStore
  readonly #succession: Pick<Succession, 'isAlone' | 'isConfirmed'>
  #previousRunHadPeers = false
  /** This incarnation and the earlier ones whose actors may be reused, latest first. */
  readonly #incarnations: string[]
  #mintedCount = 0
  /** For each record that returned from a peer, our actor in it, which must not write again. */
  readonly #retired = new Map<SessionKey, ActorId>()

  constructor(store: ActorStore, succession: Pick<Succession, 'isAlone' | 'isConfirmed'>) {
    this.#store = store
    this.#succession = succession
    this.#incarnations = [store.actor.slice(0, INCARNATION_DIGITS)]
    if (store.inherited) this.#readHandover(new ByteReader(store.inherited, 'STORE_CORRUPT'))
  }

  #readHandover(reader: ByteReader): void {
    for (let count = reader.uint(); count > 0; count--) this.#incarnations.push(reader.hex(INCARNATION_DIGITS / 2))
    for (let count = reader.uint(); count > 0; count--)
      this.#retired.set(reader.hex(KEY_BYTES), reader.hex(INCARNATION_DIGITS))
    this.#previousRunHadPeers = reader.left > 0
  }

  /** Encodes the incarnations and retired actors, which the next incarnation needs. Undefined if there are too many. */
  encodeHandover(): Uint8Array | undefined {
    if (this.#retired.size > MAX_RETIRED_ACTORS) return undefined
    const incarnations = this.#incarnations.slice(0, this.#mayReuseActors ? MAX_INHERITED_INCARNATIONS : 1)
    const writer = new ByteWriter().uint(incarnations.length)
    for (const incarnation of incarnations) writer.hex(incarnation)
    writer.uint(this.#retired.size)
    for (const [key, actor] of this.#retired) writer.hex(key).hex(actor)
    // A trailing byte means that the region has had peers.
    if (!this.#hasAlwaysBeenAlone) writer.uint(1)
    return writer.finish()
  }

  /** True if no other region has ever received anything from this one. */
  get #hasAlwaysBeenAlone(): boolean {
    return this.#succession.isAlone && !this.#previousRunHadPeers && this.#store.progress.vector.length === 0
  }

  /** True if this store is known to have all changes that the actors of earlier incarnations made. */
  get #mayReuseActors(): boolean {
    return this.#hasAlwaysBeenAlone || this.#succession.isConfirmed
  }

  mint(): ActorId {
    return this.#incarnations[0] + (++this.#mintedCount).toString(16).padStart(32 - INCARNATION_DIGITS, '0')
  }

  /** Returns the actor for the next change of a record whose document lists `actors`. */
  actorFor(key: SessionKey, actors: Iterable<ActorId>): ActorId {
    const latest = this.#latestOwnActorIn(actors)
    if (latest === undefined || latest === this.#retired.get(key)) return this.mint()
    return latest.startsWith(this.#incarnations[0]!) || this.#mayReuseActors ? latest : this.mint()
  }

  /** Retires our actor in a record that arrived from a peer and did not exist here. */
  retireActorIn(key: SessionKey, actors: Iterable<ActorId>): void {
    const latest = this.#latestOwnActorIn(actors)
    if (latest !== undefined) this.#retired.set(key, latest)
  }

  /**
   * Retires our actor if a merge has added it to a record. We have then purged its changes, and more of them may return.
   */
  retireReturnedActor(key: SessionKey, before: LiveRecord, { next, item, change }: Decision): void {
    if (next?.kind !== 'live' || item?.type === 'lease') return
    if (change && this.#incarnationIndexOf(change.actor) < 0) return
    const latest = this.#latestOwnActorIn(frontierOf(next).seen.keys())
    if (latest !== undefined && !frontierOf(before).seen.has(latest)) this.#retired.set(key, latest)
  }

  /** Forgets the retired actor of a removed record, unless the record returned while its removal was being written. */
  onRecordRemoved(key: SessionKey): void {
    if (!this.#store.index.has(key) && !this.#store.whenJournaled(key)) this.#retired.delete(key)
  }

  /** Returns -1 for an actor that is not ours. */
  #incarnationIndexOf(actor: ActorId): number {
    return this.#incarnations.findIndex((incarnation) => actor.startsWith(incarnation))
  }

  /** Returns our most recent actor among `actors`: the last one of the latest incarnation. */
  #latestOwnActorIn(actors: Iterable<ActorId>): ActorId | undefined {
    let latest: ActorId | undefined
    let latestIndex = this.#incarnations.length
    for (const actor of actors) {
      const incarnationIndex = this.#incarnationIndexOf(actor)
      if (
        incarnationIndex < 0 ||
        incarnationIndex > latestIndex ||
        (incarnationIndex === latestIndex && actor < latest!)
      )
        continue
      latest = actor
      latestIndex = incarnationIndex
    }
    return latest
  }
}

/** How long a peer may need to persist that it has met this incarnation. It stores its progress every second. */
const PEER_PERSIST_MS = 5_000

/** The state of our feeds and those of other regions, according to a peer's latest hello. */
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
