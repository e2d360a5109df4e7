/**
 * Detects a hanging peer before its link times out, so that it does not block the quorums of other regions.
 *
 * For example, peer A does not relay the writes of peer B, because we get them from B directly. If B hangs, we cannot
 * acknowledge the later writes of A, even for a quorum that does not need B. So we mark B as *stalled* and announce it
 * as unlinked, which makes A send those writes itself.
 */
import type { Timer } from '@sojourn/core/internal'
import type { ReplicaContext } from '../../context.js'
import type { Link } from '../link.js'

/**
 * A peer is stalled after this time without progress. It exceeds normal differences in latency between two paths, but
 * is short compared with the timeout of a quorum.
 */
const STALL_MS = 250

interface StallContext extends Pick<ReplicaContext, 'settings' | 'clock'> {
  readonly links: Iterable<Link>
}

/** A link whose next acknowledgement waits for entries from another link, the blocker. */
interface BlockedAck {
  readonly link: Link
  readonly pendingAck: unknown
  readonly blocker: Link
  /** How far the blocker's feed had been received. If this advances, the blocker is not stalled. */
  readonly blockerPosition: number
}

const isUnchanged = (before: BlockedAck, current: BlockedAck | undefined): boolean =>
  current !== undefined &&
  before.pendingAck === current.pendingAck &&
  before.blocker === current.blocker &&
  before.blockerPosition === current.blockerPosition

export class StallDetector {
  readonly #context: StallContext
  /** The stalled links, and when each stalled (monotonic). */
  readonly #stalled = new Map<Link, number>()
  #timer: Timer | undefined

  constructor(context: StallContext) {
    this.#context = context
  }

  isStalled(link: Link): boolean {
    return this.#stalled.has(link)
  }

  /** Starts a timer that checks if the blocked acks stay blocked. Call it after all possible acks were completed. */
  watchBlockedAcks(): void {
    if (this.#timer) return
    const blockedAcks = [...this.#context.links].flatMap((link) => this.#blockedAckOf(link) ?? [])
    if (blockedAcks.length === 0) return
    this.#timer = this.#context.clock.after(STALL_MS, () => {
      this.#timer = undefined
      this.#markStalled(blockedAcks.filter((blocked) => isUnchanged(blocked, this.#blockedAckOf(blocked.link))))
      this.watchBlockedAcks()
    })
  }

  /** Describes what blocks a link's next acknowledgement, if another link does. */
  #blockedAckOf(link: Link): BlockedAck | undefined {
    const feed = link.isClosed ? undefined : link.inbound.awaitedFeed
    if (feed === undefined) return undefined
    const blocker = [...this.#context.links].find((other) => other.peer.feed === feed)
    // The peer is not at fault if its data is merely being written here, or if it waits for another feed itself.
    if (blocker === undefined || blocker.inbound.isWriting || blocker.inbound.awaitedFeed !== undefined)
      return undefined
    return { link, pendingAck: link.inbound.nextAck, blocker, blockerPosition: blocker.inbound.position }
  }

  /** Marks the blockers as stalled, and notifies all peers. The blocked ones are asked to resend. */
  #markStalled(blockedAcks: readonly BlockedAck[]): void {
    const { clock, links } = this.#context
    if (blockedAcks.length === 0) return
    for (const { blocker } of blockedAcks) this.#stalled.set(blocker, clock.monotonic())
    const blockedLinks = new Set(blockedAcks.map(({ link }) => link))
    for (const link of links) link.linksChanged({ mustResend: blockedLinks.has(link) })
  }

  /**
   * Clears the stall of a peer once we have everything that it has sent. A stall lasts at least `links.timeout`, so
   * that the state of a slow peer does not flap.
   */
  onFullyReceived(link: Link): void {
    const stalledAt = this.#stalled.get(link)
    const { clock, settings, links } = this.#context
    if (stalledAt === undefined || clock.monotonic() - stalledAt < settings.linkTimeoutMs) return
    this.#stalled.delete(link)
    for (const other of links) if (other !== link) other.linksChanged({ mustResend: false })
  }

  forget(link: Link): void {
    this.#stalled.delete(link)
  }

  close(): void {
    this.#timer?.cancel()
  }
}
