/**
 * Reads a session from a quorum before a write changes it (ADR 114).
 *
 * A write is decided on the local record. If the previous write's quorum left this region out, that record is stale: an
 * update would compute from old data, or find no session. So if both the write's level and the region's read level are
 * above `local`, the write makes a *prior read*, and later calls on its session wait for that.
 *
 * If the prior read misses its quorum, the write is stored nevertheless. It succeeds only if the regions return within
 * its timeout, and turn out to have nothing that it has missed.
 */
import type { MaybePromise, MissedRead, PriorRead, QuorumTally, SessionKey, WriteOptions } from '@sojourn/core/internal'
import {
  contextOf,
  deferred,
  isAboveLocal,
  isSojournError,
  NO_SESSION,
  parseWritePosition,
  quorumUnmet,
  regionsNeeded,
  startTally,
  verdictOf,
  withContext,
  yieldToLoop,
} from '@sojourn/core/internal'
import type { CommitResult } from '@sojourn/store'
import { callTimeoutMs } from '../options.js'
import type { Runtime } from '../runtime.js'
import { withOwnValues } from './arguments.js'
import type { CallOrder } from './call-order.js'
import { fetchFromQuorum } from './cutoff-records.js'

/** The longest wait for a record in a prior read, whatever the call's timeout, because a logout may be waiting behind it. */
const MAX_READ_MS = 2_000
/** How long a missed read is still shared after the answer to its update, which can follow the commit at once. */
const SHARED_MISS_MS = 1_000

export class PriorReads {
  readonly #runtime: Runtime
  readonly #order: CallOrder
  /** Ends each pending read early. `limits.maxPendingQuorums` bounds their number. */
  readonly #cancels = new Set<() => void>()
  /** For each client, the reads of its unanswered updates. See {@link share}. */
  readonly #shared = new WeakMap<object, Map<SessionKey, PriorRead>>()

  constructor(runtime: Runtime, order: CallOrder) {
    this.#runtime = runtime
    this.#order = order
  }

  /** Starts the prior read of a write, if it needs one. Returns the options with which the write must continue. */
  start<O extends WriteOptions>(key: SessionKey, options: O): O {
    if (!this.#isNeeded(options)) return options
    const { settings, clock } = this.#runtime
    const timeoutMs = callTimeoutMs(settings, options.timeout)
    const shared = this.#sharedReadsFor(options)?.get(key)
    if (shared) {
      const { missed } = shared
      return withContext(options, { priorRead: missed ? { missed: { ...missed, remainingMs: timeoutMs } } : shared })
    }
    const deadline = clock.monotonic() + timeoutMs
    const priorRead: PriorRead = { missed: undefined }
    const reading = this.#read(key, Math.min(timeoutMs, MAX_READ_MS), options).then((tally) => {
      if (verdictOf(tally) !== 'met')
        priorRead.missed = { key, tally, remainingMs: Math.max(0, deadline - clock.monotonic()) }
    })
    this.#order.blockUntil(key, reading)
    return withContext(withOwnValues(options), { priorRead })
  }

  /**
   * Lets the read of a client's update also serve its next updates of that session, until the first has its answer.
   *
   * A client sends an update with a function only once the previous one has committed. If each made its own read, their
   * waits would add up, and a logout behind them would time out before it is sent.
   */
  share(key: SessionKey, options: WriteOptions, answer: MaybePromise<unknown>): void {
    const { priorRead } = contextOf(options)
    if (priorRead === undefined) return
    const reads = this.#sharedReadsFor(options)
    if (reads === undefined || reads.has(key)) return
    reads.set(key, priorRead)
    const forget = () => void reads.delete(key)
    const onAnswered = () => (priorRead.missed ? this.#runtime.clock.after(SHARED_MISS_MS, forget) : forget())
    Promise.resolve(answer).then(onAnswered, onAnswered)
  }

  /** Returns undefined for any write other than a client's update with a function. */
  #sharedReadsFor(options: WriteOptions): Map<SessionKey, PriorRead> | undefined {
    const { caller, unlessAfter } = contextOf(options)
    if (caller === undefined || unlessAfter === undefined) return undefined
    if (!this.#shared.has(caller)) this.#shared.set(caller, new Map())
    return this.#shared.get(caller)
  }

  #isNeeded(options: WriteOptions): boolean {
    const { store } = this.#runtime
    if (this.#needOf(options) === 1) return false
    const { readAt, isNewId } = contextOf(options)
    // A read in another region has not updated this one.
    return !isNewId && (readAt === undefined || parseWritePosition(readAt).feed !== store.actor)
  }

  /**
   * Returns the number of regions that a prior read needs. It exceeds a majority only to overlap with the write quorum.
   * Otherwise, `read: 'all'` would make every write fail while one region is down.
   */
  #needOf(options: WriteOptions): number {
    const { read, write, members } = this.#runtime.settings
    const readers = regionsNeeded(read, members, 'read')
    const writers = readers === 1 ? 1 : regionsNeeded(options.write ?? write, members, 'write')
    if (writers === 1) return 1
    const fewestWriters = isAboveLocal(write) ? Math.min(writers, regionsNeeded(write, members, 'write')) : writers
    return Math.min(readers, Math.max(regionsNeeded('majority', members, 'read'), members - fewestWriters + 1))
  }

  /** Never rejects: a read that fails, as with OVERLOADED, counts as answered by this region only. */
  #read(key: SessionKey, timeoutMs: number, options: WriteOptions): Promise<QuorumTally> {
    const { settings, reportFault } = this.#runtime
    const { promise, resolve } = deferred<QuorumTally>()
    const need = this.#needOf(options)
    const cancel = () => resolve(startTally(need, settings.members, settings.region))
    this.#cancels.add(cancel)
    fetchFromQuorum(this.#runtime, key, need, timeoutMs, contextOf(options).caller).then(resolve, (error) => {
      if (!isSojournError(error)) reportFault(error)
      cancel()
    })
    return promise.finally(() => this.#cancels.delete(cancel))
  }

  /**
   * Commits a write whose prior read has missed its quorum. If `need` regions confirm the write, the read is repeated.
   * @throws QUORUM_UNMET, also if a peer's change of the session has arrived since the commit
   */
  async commitAfterMiss<T>(
    { key, tally, remainingMs }: MissedRead,
    options: WriteOptions,
    commit: () => MaybePromise<CommitResult>,
    toResult: (committed: CommitResult) => T,
    need: number,
  ): Promise<T> {
    let committed!: CommitResult
    const keepCommit = (made: CommitResult) => {
      committed = made
      return toResult(made)
    }
    const merges = this.#runtime.intake.watchMerges(key)
    try {
      const result = await this.#runtime.writes.run(commit, keepCommit, need, remainingMs, contextOf(options).caller)
      // A call that has found no session has stored nothing, and a logout holds whatever it has missed.
      if (committed.decision === NO_SESSION || committed.entry?.record.kind !== 'live') return result
      // A successor is a copy, and the tombstone of its original would hide a missed write.
      const isRead = committed.key === key && verdictOf(await this.#read(key, remainingMs, options)) === 'met'
      if (isRead && (await this.#isLive(key)) && merges.lastSequence <= committed.sequence) return result
      throw quorumUnmet(tally, true, result)
    } finally {
      merges.stop()
    }
  }

  /** False after a cutoff, which the write may have missed, and after any end, whose tombstone hides missed writes. */
  async #isLive(key: SessionKey): Promise<boolean> {
    const { store, subjects, clock } = this.#runtime
    const reading = await store.read(key)
    return reading.state === 'held' && subjects.isLive(key, reading.record, clock.now())
  }

  /** Ends the pending reads, and runs `close` once their writes have had their turn. */
  close(close: () => Promise<void>): Promise<void> {
    if (this.#cancels.size === 0) return close()
    for (const cancel of this.#cancels) cancel()
    return yieldToLoop(this.#runtime.clock).then(close)
  }
}
