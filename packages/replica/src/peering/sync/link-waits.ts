/**
 * Lets calls wait for a link that is about to open.
 *
 * After a start or a pause, every call waits briefly for a first link. The loss of a link makes only those calls wait
 * that need the peer. Otherwise, one region's failure would stall all others. Times are monotonic.
 */
import { type FeedId, pause } from '@sojourn/core/internal'
import type { ReplicaContext } from '../../context.js'
import { tooManyWaiting } from '../../options.js'
import type { Link } from '../link.js'
import { absentFrom, isOutOfReach, type SyncState } from './sync-state.js'

/** How long calls wait for a link after a start or a pause. */
export const LINK_WAIT_MS = 2_000

/** A peer, as `SyncTracker` knows it. */
export interface AwaitedPeer {
  syncState: SyncState
  link: Link | undefined
  /** The time until which every call waits for a link. */
  callsWaitUntil: number
}

interface LinkWaitsOptions {
  /** Returns the peers that may link. A replica that has isolated itself has none. */
  readonly peers: () => Iterable<Readonly<AwaitedPeer>>
  readonly noticePause: () => void
}

export class LinkWaits {
  /** The number of links that have opened. It tells a caller whether asking again could help. */
  linksOpened = 0
  /**
   * The peers' feeds as of the start or the last pause. A peer with a new feed has restarted, and may be lagging, too.
   */
  knownFeeds: ReadonlySet<FeedId>
  readonly #context: ReplicaContext
  readonly #options: LinkWaitsOptions
  /** Each wakes one waiting call. */
  readonly #waiters = new Set<() => void>()
  #isClosed = false

  constructor(context: ReplicaContext, options: LinkWaitsOptions) {
    this.#context = context
    this.#options = options
    const { vector } = context.store.recovered.progress
    this.knownFeeds = new Set(vector.flatMap(({ feed, through }) => (through > 0 ? feed : [])))
  }

  get #now(): number {
    return this.#context.clock.monotonic()
  }

  /** For how long calls still wait, because no peer that is likely to be up to date has linked since the start or pause. */
  get #firstLinkMs(): number {
    const { knownFeeds } = this
    let until = -Infinity
    for (const { link, syncState, callsWaitUntil } of this.#options.peers())
      if (link?.isClosed !== false) until = Math.max(until, callsWaitUntil)
      else if ((knownFeeds.size === 0 || knownFeeds.has(link.peer.feed)) && !isOutOfReach(syncState, this.#now))
        return 0
    return Math.max(0, until - this.#now)
  }

  get isAwaitingLink(): boolean {
    return this.#firstLinkMs > 0
  }

  /** Resolves when {@link isAwaitingLink} is false. */
  waitForLink(): Promise<void> {
    return this.#wait(() => this.#firstLinkMs)
  }

  /**
   * Asks the linked peers, and again whenever a link opens, as long as a missing peer is expected back.
   * @param deadline the end of the wait for links
   * @param ask returns true if it has the answers that it needs
   * @throws OVERLOADED
   */
  async askUntil(deadline: number, ask: () => Promise<boolean>): Promise<boolean> {
    const { limits } = this.#context.settings
    this.#options.noticePause()
    for (;;) {
      const { linksOpened } = this
      if (await ask()) return true
      if (this.#waiters.size >= limits.maxPendingQuorums)
        throw tooManyWaiting(limits, 'maxPendingQuorums', 'reads wait for links')
      await this.#wait(() =>
        linksOpened === this.linksOpened ? Math.min(deadline, this.#expectedUntil) - this.#now : 0,
      )
      if (linksOpened === this.linksOpened || this.#now >= deadline) return false
    }
  }

  /** The time until which a missing link is expected. */
  get #expectedUntil(): number {
    return Math.max(...[...this.#options.peers()].flatMap(({ link, syncState }) => (link ? [] : absentFrom(syncState))))
  }

  async #wait(remainingMs: () => number): Promise<void> {
    for (let ms = remainingMs(); ms > 0 && !this.#isClosed; ms = remainingMs()) {
      const { timer, over, end } = pause(this.#context.clock, ms)
      timer.hold()
      this.#waiters.add(end)
      await over
      this.#waiters.delete(end)
    }
  }

  onLinked(): void {
    this.linksOpened++
    this.wake()
  }

  /** Makes the waiting calls look at the peers again. */
  wake(): void {
    for (const wake of this.#waiters) wake()
  }

  close(): void {
    this.#isClosed = true
    this.wake()
  }
}
