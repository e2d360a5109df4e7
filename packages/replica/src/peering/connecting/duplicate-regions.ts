/**
 * Detects two processes that run under the same region name, and keeps the link of the one that came first. Each run of
 * a store has its own *feed* (its stream of writes), so the feed id tells the two processes apart.
 */
import type { FeedId } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'
import type { ReplicaContext } from '../../context.js'
import type { Link } from '../link.js'

/** The maximum number of feeds that are remembered per region. Each restart of its store creates one. */
const MAX_FEEDS_PER_REGION = 32

/** How long a probed process may take to answer, in addition to the heartbeat interval: it answers by heartbeat. */
const PROBE_MARGIN_MS = 1_000

/**
 * A restarted process has a new feed, and its old feed never returns. So there are two processes if an earlier feed
 * returns, or if the linked feed still responds when a new one connects. The feed that connected first wins, because
 * the other regions already know it. Once its process is gone, the second one is accepted.
 */
export class DuplicateRegionDetector {
  readonly #context: ReplicaContext
  /** The feeds of each region in the order of their first connection. */
  readonly #feeds = new Map<string, FeedId[]>()
  /** The links whose process was asked for a sign of life, and when (monotonic). */
  readonly #probedAt = new WeakMap<Link, number>()

  constructor(context: ReplicaContext) {
    this.#context = context
  }

  recordFeed(region: string, feed: FeedId): void {
    const feeds = this.#feeds.get(region) ?? []
    if (feeds.includes(feed)) return
    feeds.push(feed)
    if (feeds.length > MAX_FEEDS_PER_REGION) feeds.shift()
    this.#feeds.set(region, feeds)
  }

  /**
   * Decides between an existing link and a new connection from the same region. Call it before creating the new link,
   * which retires earlier feeds. Returns an error with which to close the existing link, if that is the second process.
   * @throws LINK_REGION_TAKEN if the new connection is the second process; LINK_DUPLICATE until the probe has a result
   */
  resolveDuplicate(existing: Link, feed: FeedId): SojournError | undefined {
    const { region } = existing.peer
    if (existing.isClosed || existing.peer.feed === feed) return undefined
    const isKnown = this.#feeds.get(region)?.includes(feed) ?? false
    if (!isKnown && !this.#isAlive(existing)) return undefined
    this.recordFeed(region, feed)
    const feeds = this.#feeds.get(region)!
    const error = new SojournError(
      'LINK_REGION_TAKEN',
      `another process runs as region ${JSON.stringify(region)} and was linked first. Stop one of them, or rename it`,
    )
    const isNewConnectionSecond = feeds.indexOf(feed) > feeds.indexOf(existing.peer.feed)
    if (isNewConnectionSecond) throw error
    return error
  }

  /**
   * Probes the process behind the existing link with a heartbeat. Usually it is dead: the region has restarted, and the
   * old link has not timed out yet.
   * @throws LINK_DUPLICATE while the answer is pending, which makes the new process dial again
   */
  #isAlive(link: Link): boolean {
    const { clock, settings } = this.#context
    const probedAt = this.#probedAt.get(link)
    if (probedAt !== undefined && link.heartbeat.answeredSince(probedAt)) return true
    if (probedAt !== undefined && clock.monotonic() - probedAt > settings.heartbeatMs + PROBE_MARGIN_MS) return false
    if (probedAt === undefined) {
      this.#probedAt.set(link, clock.monotonic())
      link.sendHeartbeat()
    }
    throw new SojournError(
      'LINK_DUPLICATE',
      `a link with ${link.peer.region} is open, and its process was asked for a sign of life`,
    )
  }

  forget(region: string): void {
    this.#feeds.delete(region)
  }
}
