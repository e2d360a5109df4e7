/**
 * Identifies a write that a client or a process sends to the owner of a shard (ADR 41). The shard stores the id
 * with the commit, so a write that is retried after a failure or a handover is applied only once.
 */

export interface WriteId {
  /** The calling client or process: 16 hex digits. */
  readonly caller: string
  /** The sequence number of this write among the caller's writes, from 1. A process counts each shard separately. */
  readonly number: number
  /** The caller's oldest pending write number. It will not retry any write with a lower one. */
  readonly settled: number
  /** True if an earlier attempt may have been applied. */
  readonly isRepeated?: boolean | undefined
  /** The random id or secret that the write issues. The caller chooses it, because stores do not keep secrets. */
  readonly newId?: string | undefined
  /** For `update` with a draft function: the function's latest run, shared by all retries. It is never sent. */
  readonly draft?: { run?: unknown } | undefined
}

export const CALLER_BYTES = 8

/** For this long after a write, a shard either recognizes its retry, or knows that it cannot tell. */
export const WRITE_ID_MEMORY_MS = 60_000

/** Numbers the writes of one caller, and tracks which of them may still be retried. */
export class WriteNumbers {
  readonly #caller: string
  /** The number of the oldest unanswered write, as of the latest {@link next}. */
  #oldestOpen = 1
  readonly #unanswered = new Set<number>()
  #lastNumber = 0

  constructor(caller: string) {
    this.#caller = caller
  }

  /** Returns the id for a new write. Pass it to {@link settle} at the end. */
  next(newId?: string, draft?: WriteId['draft']): WriteId {
    const number = ++this.#lastNumber
    this.#unanswered.add(number)
    while (!this.#unanswered.has(this.#oldestOpen)) this.#oldestOpen++
    return { caller: this.#caller, number, settled: this.#oldestOpen, newId, draft }
  }

  /** Records that a write will not be retried, so that its shard may forget it. Ignores the ids of other callers. */
  settle(writeId: WriteId | undefined): void {
    if (writeId?.caller === this.#caller) this.#unanswered.delete(writeId.number)
  }
}
