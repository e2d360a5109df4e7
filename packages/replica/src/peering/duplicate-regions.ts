/**
 * Detects two processes that run under the same region name, and keeps the link of the one that came first. Each run of
 * a store has its own *feed* (its stream of writes), whose id tells the two apart.
 */
import type { Clock, FeedId } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'
import type { Link } from './link.js'

/** The maximum number of feeds that are remembered per region. Each restart of its store creates one. */
const MAX_FEEDS_PER_REGION = 32

/** How long to wait for a sign of life beyond the heartbeat interval. The response comes with the next heartbeat. */
const ANSWER_MS = 1_000

type ExistingLink = Pick<Link, 'peer' | 'isClosed' | 'sendHeartbeat'> & {
  readonly heartbeat: Pick<Link['heartbeat'], 'answeredSince'>
}

export interface DuplicateRegionsOptions {
  readonly clock: Clock
  readonly heartbeatMs: number
}

/**
 * A restarted process has a new feed, and its old feed never returns. So if a feed returns after another one, or still
 * responds when another one connects, there are two processes. The feed that connected first wins, because the other
 * regions already know it. Once it is gone, the other one is accepted.
 */
export class DuplicateRegions {
  readonly #options: DuplicateRegionsOptions
  /** The feeds of each region in the order of their first connection. */
  readonly #feeds = new Map<string, FeedId[]>()
  /** The links whose process was asked for a sign of life, and when (monotonic). */
  readonly #probedAt = new WeakMap<ExistingLink, number>()

  constructor(options: DuplicateRegionsOptions) {
    this.#options = options
  }

  /** Records the feed of a link that was accepted. */
  recordFeed(region: string, feed: FeedId): void {
    const feeds = this.#feeds.get(region) ?? []
    if (feeds.includes(feed)) return
    feeds.push(feed)
    if (feeds.length > MAX_FEEDS_PER_REGION) feeds.shift()
    this.#feeds.set(region, feeds)
  }

  /**
   * Decides between an existing link and a new connection from the same region with a different feed. Call it before
   * creating the new link, which retires earlier feeds. Returns an error if the existing link belongs to the second
   * process and must be closed.
   * @throws LINK_REGION_TAKEN if this is the second process; LINK_DUPLICATE if it is not known yet whether the first
   * one is alive
   */
  resolveDuplicate(current: ExistingLink, feed: FeedId): SojournError | undefined {
    const { region } = current.peer
    if (current.isClosed || current.peer.feed === feed) return undefined
    const isKnown = this.#feeds.get(region)?.includes(feed) ?? false
    if (!isKnown && !this.#isAlive(current)) return undefined
    this.recordFeed(region, feed)
    const feeds = this.#feeds.get(region)!
    const error = new SojournError(
      'LINK_REGION_TAKEN',
      `another process runs as region ${JSON.stringify(region)} and was linked first. Stop one of them, or rename it`,
    )
    if (feeds.indexOf(feed) > feeds.indexOf(current.peer.feed)) throw error
    return error
  }

  /**
   * Returns true if the process behind the existing link is alive. Usually it is not: the region has restarted, and the
   * old link has not timed out yet.
   * @throws LINK_DUPLICATE while waiting for the answer; the caller will retry
   */
  #isAlive(link: ExistingLink): boolean {
    const { clock, heartbeatMs } = this.#options
    const askedAt = this.#probedAt.get(link)
    if (askedAt !== undefined && link.heartbeat.answeredSince(askedAt)) return true
    if (askedAt !== undefined && clock.monotonic() - askedAt > heartbeatMs + ANSWER_MS) return false
    if (askedAt === undefined) {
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
