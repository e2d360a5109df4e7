/**
 * Remembers the latest commits in memory, so that a request's save can be put in an order with those that its session
 * has had since the request read it (ADR 143).
 *
 * Commits are numbered without gaps, so a ring needs no keys: each slot has the sequence of the previous commit of the
 * same session. Following those links from a session's entry either reaches the request's read, or leaves the ring,
 * which shows that a commit has been forgotten.
 */
import { type Decision, type OrderedSave, sameKeys } from '@sojourn/core/internal'

/** At 100 commits a second in one shard, this covers nearly three minutes. */
const MAX_COMMITS = 16_384
/** Bounds the names of fields that the saves in the ring hold, in characters. */
const MAX_CHARS = 4 * 1_024 * 1_024
/** The characters that a save's objects count as, and each name's place in its list. */
const SAVE_CHARS = 128
const NAME_CHARS = 4
/** The most commits that one save is compared with. Earlier ones count as forgotten. */
const MAX_OVERLAPS = 1_024
/** An app has few kinds of requests, so most saves are equal to an earlier one, and share its object. */
const MAX_SHARED_SAVES = 64
const MAX_SHARED_CHARS = 1_024

/** A request's save, a renewal, which leaves the data alone, or any other write. */
type CommitKind = OrderedSave | 'renewal' | 'other'

export interface RecentCommit {
  readonly sequence: number
  readonly kind: Exclude<CommitKind, 'renewal'>
  /** The request that made a save. */
  readonly request: number
}

const isSameList = (a: readonly string[] | undefined, b: readonly string[] | undefined): boolean =>
  a && b ? sameKeys(a, b) : a === b

const isSameSave = (a: OrderedSave, b: OrderedSave): boolean =>
  sameKeys(a.writes, b.writes) &&
  isSameList(a.reads, b.reads) &&
  sameKeys(a.replaced, b.replaced) &&
  a.prevails === b.prevails &&
  a.follows === b.follows

const charsOf = ({ reads = [], writes, replaced }: OrderedSave): number =>
  [...reads, ...writes, ...replaced].reduce((chars, name) => chars + name.length + NAME_CHARS, SAVE_CHARS)

export class RecentCommits {
  readonly #previous: number[] = []
  readonly #kinds: CommitKind[] = []
  readonly #requests: number[] = []
  /** The characters that each slot has added. A shared save counts only in its first slot. */
  readonly #chars: number[] = []
  readonly #shared: OrderedSave[] = []
  readonly #first: number
  /** The sequence of the earliest commit that is remembered. */
  #oldest: number
  #totalChars = 0

  /** @param head the sequence of the last commit before this run of the store */
  constructor(head: number) {
    this.#first = this.#oldest = head + 1
  }

  /** Call it for every commit, in order. @param previous the sequence of the session's previous commit, or 0 */
  add(sequence: number, previous: number, { save, request = 0, item }: Decision): void {
    const shared = save && this.#shared.find((other) => isSameSave(other, save))
    const chars = save && !shared ? charsOf(save) : 0
    this.#totalChars += chars
    while (this.#oldest < sequence && (sequence - this.#oldest >= MAX_COMMITS || this.#totalChars > MAX_CHARS))
      this.#forgetOldest()
    if (save && !shared && save.follows === undefined && chars <= MAX_SHARED_CHARS) {
      if (this.#shared.length === MAX_SHARED_SAVES) this.#shared.length = 0
      this.#shared.push(save)
    }
    const slot = this.#slotOf(sequence)
    this.#previous[slot] = previous
    this.#kinds[slot] = shared ?? save ?? (item?.type === 'lease' ? 'renewal' : 'other')
    this.#requests[slot] = request
    this.#chars[slot] = chars
  }

  #forgetOldest(): void {
    const slot = this.#slotOf(this.#oldest++)
    this.#totalChars -= this.#chars[slot]!
    this.#kinds[slot] = 'other'
  }

  #slotOf(sequence: number): number {
    return (sequence - this.#first) % MAX_COMMITS
  }

  /** Returns the commits of one session after `read`, up to its `latest`, without renewals. The latest comes first. */
  between(read: number, latest: number): { readonly commits: RecentCommit[]; readonly isComplete: boolean } {
    const commits: RecentCommit[] = []
    let sequence = latest
    for (let steps = 0; sequence > read && sequence >= this.#oldest && steps < MAX_OVERLAPS; steps++) {
      const slot = this.#slotOf(sequence)
      const kind = this.#kinds[slot]!
      if (kind !== 'renewal') commits.push({ sequence, kind, request: this.#requests[slot]! })
      sequence = this.#previous[slot]!
    }
    return { commits, isComplete: sequence === read }
  }
}
