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
interface Wait {
  readonly link: Link
  readonly next: unknown
  readonly blocker: Link
  readonly position: number
}

const isSame = (before: Wait, now: Wait | undefined): boolean =>
  now !== undefined && before.next === now.next && before.blocker === now.blocker && before.position === now.position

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
  watch(): void {
    if (this.#timer) return
    const waits = [...this.#options.links()].flatMap((link) => this.#waitOf(link) ?? [])
    if (waits.length === 0) return
    this.#timer = this.#options.clock.after(STALL_MS, () => {
      this.#timer = undefined
      this.#markStalled(waits.filter((wait) => isSame(wait, this.#waitOf(wait.link))))
      this.watch()
    })
  }

  /** Describes what blocks a link's next acknowledgement, if another link does. */
  #waitOf(link: Link): Wait | undefined {
    const feed = link.isClosed ? undefined : link.inbound.awaited
    if (feed === undefined) return undefined
    const blocker = [...this.#options.links()].find((other) => other.peer.feed === feed)
    // The peer is not at fault if its data is merely being written here, or if it waits for another feed itself.
    if (blocker === undefined || blocker.inbound.isWriting || blocker.inbound.awaited !== undefined) return undefined
    return { link, next: link.inbound.next, blocker, position: blocker.inbound.position }
  }

  /** Marks the blockers as stalled, and notifies all peers. */
  #markStalled(waits: readonly Wait[]): void {
    const { clock, links } = this.#options
    if (waits.length === 0) return
    for (const { blocker } of waits) this.#stalled.set(blocker, clock.monotonic())
    const stuck = new Set(waits.map(({ link }) => link))
    for (const link of links()) link.linksChanged(stuck.has(link))
  }

  /** Clears the stall of a peer once we have everything that it has sent, but not before `minStallMs`. */
  delivered(link: Link): void {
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
