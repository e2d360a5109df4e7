/**
 * Remembers, across restarts, which stores have linked as each peer, and which are clones of it.
 *
 * An id in the store would not tell them apart, because a dump has it, too. But each run of a store has a new *feed*,
 * and a hello lists the feeds of the earlier runs. So a store that was noted in one run is recognized in the later ones.
 */
import { ByteReader, ByteWriter, type FeedId } from '@sojourn/core/internal'
import { MAX_ANCESTORS } from '@sojourn/store'
import type { Hello } from '@sojourn/wire'
import type { LinkContext } from '../link-host.js'

/** The maximum number of feeds in each list about a region. */
const MAX_FEEDS = 128
const FEED_BYTES = 16

/** One run of a store, with the earlier ones. */
export type StoreRun = Pick<Hello, 'feed' | 'lineage'>

/** Returns the feeds of a store, the oldest first. */
export const feedsOf = ({ feed, lineage }: StoreRun): FeedId[] => [...lineage.map((run) => run.feed).reverse(), feed]

interface RegionFeeds {
  /** The feeds of the stores that have linked, in the order in which we learned of them. */
  readonly linked: readonly FeedId[]
  /** The feeds that have run beside the real region, and their later runs. */
  readonly clones: readonly FeedId[]
}

/** Appends the new feeds to a list. A full list keeps its first feed, which the oldest backups name. */
const withFeeds = (list: readonly FeedId[], feeds: readonly FeedId[]): FeedId[] => {
  const joined = [...new Set([...list, ...feeds])]
  return joined.toSpliced(1, joined.length - MAX_FEEDS)
}

export class KnownStores {
  readonly #context: LinkContext
  readonly #regions = new Map<string, RegionFeeds>()
  /** The content of the last write. Undefined if that has failed. */
  #saved: Uint8Array | undefined
  #saving: Promise<void> | undefined

  constructor(context: LinkContext) {
    const memo = context.store.memos.peers
    const reader = new ByteReader(memo.stored, 'STORE_CORRUPT')
    const readFeeds = () => Array.from({ length: reader.uint(reader.left) }, () => reader.hex(FEED_BYTES))
    while (reader.left > 0) this.#regions.set(reader.text(reader.left), { linked: readFeeds(), clones: readFeeds() })
    this.#context = context
    this.#saved = memo.stored
    memo.encode = () => this.#encode()
  }

  #of(region: string): RegionFeeds {
    return this.#regions.get(region) ?? { linked: [], clones: [] }
  }

  isClone(region: string, run: StoreRun): boolean {
    return feedsOf(run).some((feed) => this.#of(region).clones.includes(feed))
  }

  /** True if the region has linked before, and this store shares no run with it: it has started empty. */
  isStranger(region: string, run: StoreRun): boolean {
    const { linked } = this.#of(region)
    // A full lineage may have dropped the runs that we know, as in a crash loop.
    if (linked.length === 0 || run.lineage.length >= MAX_ANCESTORS) return false
    // The vector also has the feeds that a third region has relayed, or that a stored memo lacks.
    return !feedsOf(run).some((feed) => linked.includes(feed) || this.#context.progress.vector.has(feed))
  }

  /** True if a store lacks a run or commits that we know of its region. It is a dump, or has been rolled back. */
  isOutdated(region: string, run: StoreRun): boolean {
    const { progress } = this.#context
    const latest = this.#of(region).linked.at(-1)
    if (latest !== undefined && !feedsOf(run).includes(latest)) return true
    return run.lineage.some(({ feed, through }) => progress.through(feed) > through)
  }

  /** True if `feed` has linked, and did so before `other`. */
  hasLinkedBefore(region: string, feed: FeedId, other: FeedId): boolean {
    const { linked } = this.#of(region)
    return linked.includes(feed) && linked.indexOf(feed) < linked.indexOf(other)
  }

  /**
   * True if the histories of two stores show that `original` continues the region, and `run` does not: `run` has less of
   * their last common feed, or has started empty.
   */
  hasBranchedOff(region: string, run: StoreRun, original: StoreRun): boolean {
    for (const { feed, through } of run.lineage) {
      if (feed === original.feed) return true
      const common = original.lineage.find((ancestor) => ancestor.feed === feed)
      if (common) return common.through > through
    }
    return this.isStranger(region, run)
  }

  /** True if our store has begun empty and without its peers, also in an earlier run, and has never linked. */
  get hasBegunAlone(): boolean {
    return this.#regions.size === 1 && this.#regions.has(this.#context.settings.region)
  }

  /** Saves {@link hasBegunAlone} as an empty entry for our own region. */
  markBegunAlone(): void {
    this.#regions.set(this.#context.settings.region, { linked: [], clones: [] })
    this.#save()
  }

  addLinked(region: string, run: StoreRun): void {
    this.#regions.delete(this.#context.settings.region)
    const { linked, clones } = this.#of(region)
    const feeds = feedsOf(run)
    const otherClones = clones.filter((feed) => !feeds.includes(feed))
    this.#regions.set(region, { linked: withFeeds(linked, feeds), clones: otherClones })
    this.#save()
  }

  /** Notes only the clone's current feed, because its earlier ones may be those of the real region. */
  addClone(region: string, { feed }: StoreRun): void {
    const { linked, clones } = this.#of(region)
    this.#regions.set(region, { linked: linked.filter((other) => other !== feed), clones: withFeeds(clones, [feed]) })
    this.#save()
  }

  forget(region: string): void {
    if (this.#regions.delete(region)) this.#save()
  }

  #encode(): Uint8Array {
    const writer = new ByteWriter()
    for (const [region, { linked, clones }] of this.#regions) {
      writer.text(region)
      for (const feeds of [linked, clones]) {
        writer.uint(feeds.length)
        for (const feed of feeds) writer.hex(feed)
      }
    }
    return writer.finish()
  }

  /** Stores any changes, one write at a time. After a failure, the next connection of a peer or a clone tries again. */
  #save(): void {
    const content = this.#encode()
    if (this.#saving || (this.#saved && Buffer.compare(content, this.#saved) === 0)) return
    this.#saved = content
    this.#saving = this.#context.store.memos.peers.save().then(
      () => {
        this.#saving = undefined
        this.#save()
      },
      (error: unknown) => {
        this.#saving = undefined
        this.#saved = undefined
        this.#context.reportFault(error)
      },
    )
  }

  async flush(): Promise<void> {
    while (this.#saving) await this.#saving
  }
}
