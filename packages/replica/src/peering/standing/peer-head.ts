/**
 * Tracks how far this replica is behind one peer. Each heartbeat names the *head*, the last sequence of the peer's
 * feed. Once we have that, we have everything that the peer had when it sent the heartbeat.
 */
import type { FeedId } from '@sojourn/core/internal'
import type { BacklogReport } from '@sojourn/wire'
import type { LinkContext } from '../link-host.js'

/** A head, and when its heartbeat arrived (monotonic). */
interface Announcement {
  readonly head: number
  readonly at: number
}

export class PeerHead {
  readonly #context: Pick<LinkContext, 'progress' | 'clock'>
  readonly #feed: FeedId
  /**
   * The head that we must reach to have caught up: the one in the link's first heartbeat. The latest head would not do,
   * because it is never reached while the peer keeps writing.
   */
  target: number | undefined
  #latest: Announcement | undefined
  /** The announcement that we are waiting to reach. Those between it and the latest one are not kept. */
  #awaited: Announcement | undefined
  /** The arrival time of the last announcement that we have reached. */
  #completeAt = Number.NEGATIVE_INFINITY
  /** The peer's latest report of our backlog. Only the peer knows the size and the age of the commits that we lack. */
  report: BacklogReport | undefined

  constructor(context: Pick<LinkContext, 'progress' | 'clock'>, feed: FeedId) {
    this.#context = context
    this.#feed = feed
  }

  /** The sequence through which we have the peer's feed. */
  get #receivedThrough(): number {
    return this.#context.progress.through(this.#feed)
  }

  /** Records the head in a heartbeat that has just arrived. */
  announce(head: number): void {
    this.target = Math.min(this.target ?? head, head)
    this.#advance()
    this.#latest = { head, at: this.#context.clock.monotonic() }
    this.#awaited ??= this.#latest
  }

  /** Moves past the announcements that we have reached by now. */
  #advance(): void {
    while (this.#awaited && this.#receivedThrough >= this.#awaited.head) {
      this.#completeAt = this.#awaited.at
      this.#awaited = this.#awaited === this.#latest ? undefined : this.#latest
    }
  }

  /** True if this replica has everything that the peer had when the link opened. */
  get hasCaughtUp(): boolean {
    return this.target !== undefined && this.#receivedThrough >= this.target
  }

  /** True if this replica has everything that the peer had sent or committed before a time (monotonic). */
  isCompleteAt(time: number): boolean {
    this.#advance()
    return this.#completeAt >= time
  }

  /** For how long we have known of a commit that is still missing. */
  get waitedMs(): number {
    this.#advance()
    return this.#awaited ? this.#context.clock.monotonic() - this.#awaited.at : 0
  }

  /** The receiving side's part of a link's status. */
  get status() {
    const held = this.#receivedThrough
    const head = this.#latest?.head
    const isBehind = head !== undefined && held < head
    // An unfinished scan counts as progress, but never as the last commit, so that `toReceive` stays above 0.
    const copied = isBehind ? Math.min(this.#context.progress.scannedThrough(this.#feed), head - 1) - held : 0
    return {
      held,
      copied,
      toReceive: head === undefined ? undefined : Math.max(0, head - held - copied),
      toReceiveBytes: this.report && (isBehind ? this.report.bytes : 0),
      receiveLag: head === undefined ? undefined : isBehind ? this.report?.lagMs || this.waitedMs : 0,
    }
  }
}
