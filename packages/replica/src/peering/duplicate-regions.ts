/** Detects two processes that run as the same region, and keeps the links of the first one. */
import type { Clock, FeedId } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'
import type { Link } from './link.js'

/** The limit of remembered feeds per region. Each incarnation of its store creates one. */
const MAX_FEEDS_A_REGION = 32

/**
 * The time allowed for a sign of life in addition to the heartbeat interval, because the answer is sent with the next
 * heartbeat. Milliseconds.
 */
const ANSWER_MS = 1_000

type KnownLink = Pick<Link, 'peer' | 'isClosed' | 'challenge'> & {
  readonly heartbeat: Pick<Link['heartbeat'], 'answeredSince'>
}

export interface DuplicateRegionsOptions {
  readonly clock: Clock
  readonly heartbeatMs: number
}

/**
 * A restarted process has a new feed, and its old one never returns. So a feed that returns after another one, or still
 * answers when another one connects, belongs to a second process. The region keeps the feed that was there first, which
 * the other regions know. When that is gone, the other one is accepted.
 */
export class DuplicateRegions {
  readonly #options: DuplicateRegionsOptions
  /** The feeds of each region in the order of their first connection. */
  readonly #feeds = new Map<string, FeedId[]>()
  /** Links whose processes were asked for a sign of life, with the monotonic time. */
  readonly #challenges = new WeakMap<KnownLink, number>()

  constructor(options: DuplicateRegionsOptions) {
    this.#options = options
  }

  /** Called when a link with a region was accepted. */
  met(region: string, feed: FeedId): void {
    const feeds = this.#feeds.get(region) ?? []
    if (feeds.includes(feed)) return
    feeds.push(feed)
    if (feeds.length > MAX_FEEDS_A_REGION) feeds.shift()
    this.#feeds.set(region, feeds)
  }

  /**
   * Call it when a region that is already linked connects with another feed, before the link is created, because
   * creating it retires the earlier feeds. Returns an error if the existing link belongs to the second process and must
   * be closed.
   * @throws LINK_REGION_TAKEN if this is the second process; LINK_DUPLICATE if it is not known yet whether the first
   * one is alive
   */
  settle(current: KnownLink, feed: FeedId): SojournError | undefined {
    const { region } = current.peer
    if (current.isClosed || current.peer.feed === feed) return undefined
    const isKnown = this.#feeds.get(region)?.includes(feed) ?? false
    if (!isKnown && !this.#lives(current)) return undefined
    this.met(region, feed)
    const feeds = this.#feeds.get(region)!
    const error = new SojournError(
      'LINK_REGION_TAKEN',
      `another process runs as region ${JSON.stringify(region)} and was linked first. Stop one of them, or rename it`,
    )
    if (feeds.indexOf(feed) > feeds.indexOf(current.peer.feed)) throw error
    return error
  }

  /**
   * True if the process behind the existing link is alive. Usually it is not: the region was restarted, and the old
   * link has not been closed yet.
   * @throws LINK_DUPLICATE while waiting for the answer; the caller will retry
   */
  #lives(link: KnownLink): boolean {
    const { clock, heartbeatMs } = this.#options
    const askedAt = this.#challenges.get(link)
    if (askedAt !== undefined && link.heartbeat.answeredSince(askedAt)) return true
    if (askedAt !== undefined && clock.monotonic() - askedAt > heartbeatMs + ANSWER_MS) return false
    if (askedAt === undefined) {
      this.#challenges.set(link, clock.monotonic())
      link.challenge()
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
