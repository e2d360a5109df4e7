/** Keeps the latest commits in memory, so that links can send them to up-to-date peers without reading the disk. */
import type { Limits, SessionKey } from '@sojourn/core/internal'
import type { Origin } from '../index/session-index.js'

/** A commit in the form that links send. */
export interface TailCommit {
  readonly sequence: number
  readonly key: SessionKey
  /** The encoded delta or record. */
  readonly item: Uint8Array
  /** The peer's feed from which the item came. Links do not send it to regions that get that feed. */
  readonly origin: Origin | undefined
  /** The monotonic time of the commit, milliseconds. */
  readonly committedAt: number
}

type TailLimits = Pick<Limits, 'maxRecentCommits' | 'maxRecentBytes'>

/** A bounded queue of commits. A link that lags further behind reads them from the journal (`feed-log.ts`). */
export class JournalTail {
  readonly #limits: TailLimits
  readonly #isNeeded: () => boolean
  /** Oldest first. The first `#start` are already evicted and cleared, and are sliced off once they are half of the array. */
  #commits: TailCommit[] = []
  #start = 0
  #bytes = 0
  /** All commits after this sequence are in the tail. */
  #evictedThrough: number

  /** @param isNeeded returns false while the region has no peers */
  constructor(limits: TailLimits, head: number, isNeeded = () => true) {
    this.#isNeeded = isNeeded
    this.#limits = limits
    this.#evictedThrough = head
  }

  get bytes(): number {
    return this.#bytes
  }

  push(commit: TailCommit): void {
    this.#commits.push(commit)
    this.#bytes += commit.item.length
    const maxCommits = this.#isNeeded() ? this.#limits.maxRecentCommits : 0
    while (this.#commits.length - this.#start > maxCommits || this.#bytes > this.#limits.maxRecentBytes) {
      const evicted = this.#commits[this.#start]!
      this.#commits[this.#start++] = undefined as never
      this.#bytes -= evicted.item.length
      this.#evictedThrough = evicted.sequence
    }
    if (this.#start * 2 > this.#commits.length && this.#start > 1_024) {
      this.#commits = this.#commits.slice(this.#start)
      this.#start = 0
    }
  }

  /** Returns true if all commits after a sequence are in the tail. */
  covers(after: number): boolean {
    return after >= this.#evictedThrough
  }

  /** Yields the commits after a sequence, in order. */
  *after(sequence: number): Iterable<TailCommit> {
    for (let index = this.#indexAfter(sequence); index < this.#commits.length; index++) yield this.#commits[index]!
  }

  /** Returns the time of the first commit after a sequence that is still in the tail. */
  firstCommitTimeAfter(sequence: number): number | undefined {
    return this.#commits[this.#indexAfter(sequence)]?.committedAt
  }

  #indexAfter(sequence: number): number {
    let low = this.#start
    let high = this.#commits.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#commits[middle]!.sequence <= sequence) low = middle + 1
      else high = middle
    }
    return low
  }
}
