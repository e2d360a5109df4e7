/** The last commits of the feed in memory, from which links in step are served. */
import type { Limits, SessionKey } from '@sojourn/core/internal'
import type { Origin } from '../index/session-index.js'

/** A commit as sent to links in step. */
export interface TailCommit {
  readonly sequence: number
  readonly key: SessionKey
  /** The encoded item. */
  readonly item: Uint8Array
  readonly origin: Origin | undefined
  /** The monotonic time of the commit, milliseconds. */
  readonly committedAt: number
}

type TailLimits = Pick<Limits, 'maxRecentCommits' | 'maxRecentBytes'>

/** A link that lags further behind receives records in feed order instead. */
export class JournalTail {
  readonly #limits: TailLimits
  /** In feed order. The first `#start` are removed when they are half of the array. */
  #commits: TailCommit[] = []
  #start = 0
  #bytes = 0
  /** All commits after this sequence are in the tail. */
  #floor: number

  constructor(limits: TailLimits, head: number) {
    this.#limits = limits
    this.#floor = head
  }

  get bytes(): number {
    return this.#bytes
  }

  push(commit: TailCommit): void {
    this.#commits.push(commit)
    this.#bytes += commit.item.length
    while (
      this.#commits.length - this.#start > this.#limits.maxRecentCommits ||
      this.#bytes > this.#limits.maxRecentBytes
    ) {
      const dropped = this.#commits[this.#start++]!
      this.#bytes -= dropped.item.length
      this.#floor = dropped.sequence
    }
    if (this.#start * 2 > this.#commits.length && this.#start > 1_024) {
      this.#commits = this.#commits.slice(this.#start)
      this.#start = 0
    }
  }

  /** True if all commits after a sequence are in the tail. */
  covers(after: number): boolean {
    return after >= this.#floor
  }

  /** The commits after a sequence, in order. */
  *after(sequence: number): Iterable<TailCommit> {
    for (let index = this.#indexAfter(sequence); index < this.#commits.length; index++) yield this.#commits[index]!
  }

  /** The time of the first commit after a sequence, if it is known. */
  firstAfter(sequence: number): number | undefined {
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
