/** Detects a hanging peer before its link times out, so that it does not block the quorums of other regions. */
import type { Clock, Timer } from '@sojourn/core/internal'
import type { Link } from './link.js'

/**
 * The time without progress after which a peer counts as stalled. It is longer than any reasonable difference between
 * two paths, and short compared with the timeout of a quorum.
 */
const STALL_MS = 250

export interface StallsOptions {
  readonly clock: Clock
  /** The shortest time for which a peer counts as stalled. */
  readonly minStallMs: number
  readonly links: () => Iterable<Link>
}

/** A link whose next acknowledgement waits for entries from another link, the blocker. */
interface BlockedAck {
  readonly link: Link
  readonly pendingAck: unknown
  readonly blocker: Link
  /** How far the blocker's feed had been received. If this advances, the blocker is not stalled. */
  readonly blockerPosition: number
}

const isUnchanged = (before: BlockedAck, now: BlockedAck | undefined): boolean =>
  now !== undefined &&
  before.pendingAck === now.pendingAck &&
  before.blocker === now.blocker &&
  before.blockerPosition === now.blockerPosition

/**
 * Peers leave out the entries that this replica gets directly from another peer. If that peer hangs, their segments
 * cannot be acknowledged, which blocks even quorums that do not need it. So a hanging peer is treated as unlinked: the
 * others are notified, and send its entries themselves.
 */
export class Stalls {
  readonly #options: StallsOptions
  /** The stalled links, and when each stalled (monotonic). */
  readonly #stalled = new Map<Link, number>()
  #timer: Timer | undefined

  constructor(options: StallsOptions) {
    this.#options = options
  }

  isStalled(link: Link): boolean {
    return this.#stalled.has(link)
  }

  /** Starts a timer for the acknowledgements that are still blocked. Call it after all possible ones were made. */
  watchBlockedAcks(): void {
    if (this.#timer) return
    const blockedAcks = [...this.#options.links()].flatMap((link) => this.#blockedAckOf(link) ?? [])
    if (blockedAcks.length === 0) return
    this.#timer = this.#options.clock.after(STALL_MS, () => {
      this.#timer = undefined
      this.#markStalled(blockedAcks.filter((blocked) => isUnchanged(blocked, this.#blockedAckOf(blocked.link))))
      this.watchBlockedAcks()
    })
  }

  /** Describes what blocks a link's next acknowledgement, if another link does. */
  #blockedAckOf(link: Link): BlockedAck | undefined {
    const feed = link.isClosed ? undefined : link.inbound.awaitedFeed
    if (feed === undefined) return undefined
    const blocker = [...this.#options.links()].find((other) => other.peer.feed === feed)
    // The peer is not at fault if its data is merely being written here, or if it waits for another feed itself.
    if (blocker === undefined || blocker.inbound.isWriting || blocker.inbound.awaitedFeed !== undefined)
      return undefined
    return { link, pendingAck: link.inbound.nextAck, blocker, blockerPosition: blocker.inbound.position }
  }

  /** Marks the blockers as stalled, and notifies all peers. */
  #markStalled(blockedAcks: readonly BlockedAck[]): void {
    const { clock, links } = this.#options
    if (blockedAcks.length === 0) return
    for (const { blocker } of blockedAcks) this.#stalled.set(blocker, clock.monotonic())
    const stuck = new Set(blockedAcks.map(({ link }) => link))
    for (const link of links()) link.linksChanged(stuck.has(link))
  }

  /** Clears the stall of a peer once we have everything that it has sent, but not before `minStallMs`. */
  onFullyReceived(link: Link): void {
    const since = this.#stalled.get(link)
    const { clock, minStallMs, links } = this.#options
    if (since === undefined || clock.monotonic() - since < minStallMs) return
    this.#stalled.delete(link)
    for (const other of links()) if (other !== link) other.linksChanged(false)
  }

  /** Called when a link is closed. */
  forget(link: Link): void {
    this.#stalled.delete(link)
  }

  close(): void {
    this.#timer?.cancel()
  }
}
