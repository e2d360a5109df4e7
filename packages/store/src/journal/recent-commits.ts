/**
 * Remembers the latest commits in memory, so that a request's save can be put in an order with those that its session
 * has had since the request read it (ADR 143).
 *
 * Commits are numbered without gaps, so a ring needs no keys: each slot has the sequence of the previous commit of the
 * same session. Following those links from a session's entry either reaches the request's read, or leaves the ring,
 * which shows that a commit has been forgotten.
 */
import type { Decision, OrderedSave } from '@sojourn/core/internal'

/** Bounds the memory of the distinct saves in the ring: the characters of their texts, on average for each slot. */
const CHARS_PER_SLOT = 16
const MIN_CHARS = 1_024 * 1_024
/** The characters that a save's objects count as. */
const SAVE_CHARS = 128
/** The most commits that one save is compared with. Earlier ones count as forgotten. */
const MAX_OVERLAPS = 1_024

/** An app has few kinds of requests, so most saves are equal to an earlier one, and share this object with it. */
interface SharedSave {
  readonly save: OrderedSave
  readonly text: string
  /** The sequence of the latest commit that has it. */
  latest: number
}

/** A request's save, a renewal, which leaves the data alone, or any other write. */
type CommitKind = SharedSave | 'renewal' | 'other'

export interface RecentCommit {
  readonly sequence: number
  readonly kind: OrderedSave | 'other'
  /** The request that made a save. */
  readonly request: number
}

export class RecentCommits {
  readonly #previous: number[] = []
  readonly #kinds: CommitKind[] = []
  readonly #requests: number[] = []
  readonly #savesByText = new Map<string, SharedSave>()
  readonly #slotCount: number
  readonly #first: number
  /** The sequence of the earliest commit that is remembered. */
  #oldest: number
  #freeChars: number

  /** @param head the sequence of the last commit before this run of the store */
  constructor(head: number, maxCommits: number) {
    this.#first = this.#oldest = head + 1
    this.#slotCount = maxCommits
    this.#freeChars = Math.max(MIN_CHARS, maxCommits * CHARS_PER_SLOT)
  }

  /** Call it for every commit, in order. @param previous the sequence of the session's previous commit, or 0 */
  add(sequence: number, previous: number, { save, request = 0, item }: Decision): void {
    const kind = save ? this.#share(save, sequence) : item?.type === 'lease' ? 'renewal' : 'other'
    while (this.#oldest < sequence && (sequence - this.#oldest >= this.#slotCount || this.#freeChars < 0))
      this.#forgetOldest()
    const slot = this.#slotOf(sequence)
    this.#previous[slot] = previous
    this.#kinds[slot] = kind
    this.#requests[slot] = request
  }

  #share(save: OrderedSave, sequence: number): SharedSave {
    const text = JSON.stringify(save)
    let shared = this.#savesByText.get(text)
    if (shared === undefined) {
      shared = { save, text, latest: sequence }
      this.#savesByText.set(text, shared)
      this.#freeChars -= text.length + SAVE_CHARS
    }
    shared.latest = sequence
    return shared
  }

  #forgetOldest(): void {
    const sequence = this.#oldest++
    const slot = this.#slotOf(sequence)
    const kind = this.#kinds[slot]!
    this.#kinds[slot] = 'other'
    if (typeof kind === 'string' || kind.latest > sequence) return
    this.#savesByText.delete(kind.text)
    this.#freeChars += kind.text.length + SAVE_CHARS
  }

  #slotOf(sequence: number): number {
    return (sequence - this.#first) % this.#slotCount
  }

  /** Returns the commits of one session after `read`, up to its `latest`, without renewals. The latest comes first. */
  between(read: number, latest: number): { readonly commits: RecentCommit[]; readonly isComplete: boolean } {
    const commits: RecentCommit[] = []
    let sequence = latest
    for (let steps = 0; sequence > read && sequence >= this.#oldest && steps < MAX_OVERLAPS; steps++) {
      const slot = this.#slotOf(sequence)
      const kind = this.#kinds[slot]!
      const request = this.#requests[slot]!
      if (kind !== 'renewal') commits.push({ sequence, kind: kind === 'other' ? kind : kind.save, request })
      sequence = this.#previous[slot]!
    }
    return { commits, isComplete: sequence === read }
  }
}
