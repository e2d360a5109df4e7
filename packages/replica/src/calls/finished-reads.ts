/**
 * Remembers the latest prior reads of each session, for the changes that a client has held back.
 *
 * A client holds back its calls while an update with a function is open. If each then made its own read, a session
 * would take one write in each round trip, and the queue would time out, including a logout at its end. But a read that
 * *began after a call was made* has seen every write that was confirmed before that call, as the call's own read would.
 * So a client says how long a call has waited, and one read serves all the calls that were in its queue. A read that
 * began earlier must not serve a call, even if they overlap: it can miss a confirmed write, such as a revocation.
 */
import type { QuorumTally, SessionKey } from '@sojourn/core/internal'
import { verdictOf } from '@sojourn/core/internal'

/** Its times are monotonic. */
export interface FinishedRead {
  readonly tally: QuorumTally
  readonly startedAt: number
  readonly endedAt: number
  readonly timeoutMs: number
}

interface LatestReads {
  met?: FinishedRead
  missed?: FinishedRead
}

export class FinishedReads {
  readonly #maxEntries: number
  /** By quorum and session, the oldest first. A call whose entry is gone makes its own read. */
  readonly #reads = new Map<string, LatestReads>()

  constructor(maxEntries: number) {
    this.#maxEntries = maxEntries
  }

  add(key: SessionKey, need: number, read: FinishedRead): void {
    const name = `${need} ${key}`
    const latest = this.#reads.get(name) ?? {}
    if (verdictOf(read.tally) !== 'met') latest.missed = read
    else if (latest.met === undefined || latest.met.startedAt < read.startedAt) latest.met = read
    this.#reads.delete(name)
    this.#reads.set(name, latest)
    if (this.#reads.size > this.#maxEntries) this.#reads.delete(this.#reads.keys().next().value!)
  }

  /** Returns the outcome of a read that serves a change which was made at `madeAt`, if there is one. */
  find(key: SessionKey, need: number, madeAt: number, timeoutMs: number): QuorumTally | undefined {
    const { met, missed } = this.#reads.get(`${need} ${key}`) ?? {}
    if (met && madeAt <= met.startedAt) return met.tally
    // A miss shows no stale data, so it also serves the calls that were made during it. But the short timeout of one
    // call must not fail another.
    return missed && madeAt <= missed.endedAt && timeoutMs <= missed.timeoutMs ? missed.tally : undefined
  }
}
