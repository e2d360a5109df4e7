/**
 * Makes a write above the level `local` wait until enough regions have acknowledged it. Each commit has a sequence
 * number in this replica's *feed*. Acknowledgements are cumulative, so one can complete many writes. A peer
 * that is behind confirms each write by itself instead, which its link sends ahead (`peering/sending/overtaking.ts`).
 * So does a peer that is *skipping*: it also acknowledges the commits that it cannot accept, such as those dated far ahead.
 *
 * A logout, and a save whose browser cannot name it, also wait for all *linked* regions, at any level. That wait never
 * fails. It goes on beyond the timeout for a region that is still heard, because a write that is confirmed too early
 * can be overwritten there. It ends for a region that falls silent or loses its link, and at the call's deadline. A region
 * that is heard, and yet misses the longest wait that any call gets, is left out until it has caught up.
 */
import {
  withAnswer as addAnswer,
  invariant,
  isThenable,
  type QuorumTally,
  quorumUnmet,
  rejection,
  type SessionKey,
  type SojournError,
  startTally,
  type Timer,
  verdictOf,
} from '@sojourn/core/internal'
import type { CommitResult } from '@sojourn/store'
import type { ReplicaContext } from '../context.js'
import { patienceMsOf, tooManyWaiting } from '../options.js'
import type { PeerLink } from '../peering/peer.js'

/** A write that waits for other regions. */
export interface AwaitedWrite {
  readonly sequence: number
  /** The records that it has changed. */
  readonly keys: readonly SessionKey[]
  /** The regions that have the write so far, and how many are needed. */
  readonly tally: QuorumTally
}

interface PendingWrite extends AwaitedWrite {
  readonly commit: CommitResult
  tally: QuorumTally
  /** The linked regions that it waits for, even beyond its quorum. */
  readonly linked: Set<string>
  /** See {@link WriteWait.deadline}. */
  readonly deadline: number | undefined
  /** The part of the quorum's timeout that lies beyond the deadline. */
  overtimeMs: number
  /** When a linked region that is heard has missed the wait, by the blame clock. */
  readonly missedAt: number
  timer: Timer
  /** The result of the write, which a QUORUM_UNMET error carries. */
  readonly result: unknown
  /** The caller of the write, if known. */
  readonly caller: object | undefined
  readonly resolve: () => void
  readonly reject: (error: SojournError) => void
}

/** The regions that a write waits for, and for how long. */
export interface WriteWait {
  /** The number of regions without which the write fails. */
  readonly need: number
  /** True to wait for the linked regions, too. */
  readonly awaitsLinks?: boolean | undefined
  readonly timeoutMs: number
  /** When the wait for linked regions ends, by the blame clock. Undefined: after `timeoutMs`. */
  readonly deadline?: number | undefined
  readonly caller?: object | undefined
}

export class WriteQuorum {
  readonly #context: ReplicaContext
  readonly #onWaitStarted: () => void
  /** For each region, the sequence through which it has acknowledged this replica's feed. */
  readonly #ackedThrough = new Map<string, number>()
  readonly #skipping = new Set<string>()
  /** The waiting writes. They are not ordered by sequence, because a no-op write waits for an earlier commit. */
  readonly #waitingWrites = new Set<PendingWrite>()
  #pendingCount = 0
  /** Encoded size of the results, which are kept for QUORUM_UNMET errors. */
  #pendingBytes = 0
  /**
   * The regions that had a commit when its wait ended. A receipt needs them, because a region can have a commit that
   * was sent ahead without having acknowledged it.
   */
  readonly #holders = new WeakMap<CommitResult, readonly string[]>()
  /** For each link: a write whose wait has ended without it. From `missedAt` until its ack, no write waits for the link. */
  readonly #owed = new WeakMap<PeerLink, Pick<PendingWrite, 'sequence' | 'missedAt'>>()
  readonly #disconnectedCallers = new WeakSet<object>()

  /** @param onWaitStarted called when a write starts to wait for acks */
  constructor(context: ReplicaContext, onWaitStarted: () => void) {
    this.#context = context
    this.#onWaitStarted = onWaitStarted
  }

  /** The number of writes that have not been answered yet. */
  get pending(): number {
    return this.#pendingCount
  }

  /** False at a limit. A write that only wants the linked regions then goes on without them. */
  get hasRoom(): boolean {
    const { limits } = this.#context.settings
    return this.#pendingCount < limits.maxPendingQuorums && this.#pendingBytes < limits.maxPendingQuorumBytes
  }

  /** The links whose regions can be expected to confirm a write. */
  #promptLinks(): PeerLink[] {
    const { links, settings } = this.#context
    const now = settings.blameClock.monotonic()
    return [...links].filter(
      (link) => !link.isPausedByPeer && link.heartbeat.isHeard && this.#missesAt(link) - now >= 1,
    )
  }

  /** Returns when a link misses, or has missed, the write that it owes. */
  #missesAt(link: PeerLink): number {
    const owed = this.#owed.get(link)
    return owed && this.ackedBy(link.peer.region) < owed.sequence ? owed.missedAt : Number.POSITIVE_INFINITY
  }

  /**
   * Commits a write, and resolves when `need` regions have it.
   * @throws OVERLOADED before the commit; QUORUM_UNMET after `timeoutMs`; the errors of the commit
   */
  async run<T>(
    commit: () => CommitResult | Promise<CommitResult>,
    toResult: (committed: CommitResult) => T,
    wait: WriteWait,
  ): Promise<T> {
    const { limits } = this.#context.settings
    if (this.#pendingCount >= limits.maxPendingQuorums)
      throw tooManyWaiting(limits, 'maxPendingQuorums', 'writes wait for other regions')
    if (this.#pendingBytes >= limits.maxPendingQuorumBytes)
      throw tooManyWaiting(limits, 'maxPendingQuorumBytes', 'bytes of sessions wait for other regions')
    // While this is above 0, links send without batching, and ask their peers to acknowledge at once.
    this.#pendingCount++
    let resultBytes = 0
    try {
      // Avoid an await if possible, so that the next write in this tick already sees these bytes counted.
      const committing = commit()
      const committed = isThenable(committing) ? await committing : committing
      resultBytes = committed.bytes
      this.#pendingBytes += resultBytes
      const value = toResult(committed)
      await committed.done
      await this.#waitForAcks(committed, wait, value)
      return value
    } finally {
      this.#pendingCount--
      this.#pendingBytes -= resultBytes
    }
  }

  #waitForAcks(
    commit: CommitResult,
    { need, awaitsLinks, timeoutMs, deadline, caller }: WriteWait,
    result: unknown,
  ): Promise<void> {
    const { settings, clock, store, reportFault } = this.#context
    const { sequence, key, otherKeys = [] } = commit
    invariant(
      sequence <= store.committed,
      'a region counts toward a quorum only when its journal has the write',
      reportFault,
    )
    let tally = startTally(need, settings.members, settings.region)
    for (const [region, through] of this.#ackedThrough)
      if (through >= sequence && this.#countsAcksOf(region)) tally = addAnswer(tally, region)
    // Sequence 0 is that of a write that changes nothing in an empty feed, so there is nothing to acknowledge.
    if (sequence === 0) return Promise.resolve()
    const isMet = verdictOf(tally) === 'met'
    const promptRegions = awaitsLinks ? this.#promptLinks().map(({ peer }) => peer.region) : []
    const linked = new Set(promptRegions.filter((name) => !tally.answered.includes(name)))
    if (isMet && linked.size === 0) return Promise.resolve()
    if (caller !== undefined && this.#disconnectedCallers.has(caller))
      return isMet ? Promise.resolve() : rejection(quorumUnmet(tally, true, result))
    return new Promise((resolve, reject) => {
      const now = settings.blameClock.monotonic()
      const firstMs =
        awaitsLinks && deadline !== undefined ? Math.min(timeoutMs, Math.max(0, deadline - now)) : timeoutMs
      const timer = clock.after(firstMs, () => this.#onTimeout(write))
      timer.hold()
      const write: PendingWrite = {
        sequence,
        keys: [key, ...otherKeys],
        commit,
        tally,
        linked,
        deadline,
        overtimeMs: timeoutMs - firstMs,
        missedAt: now + patienceMsOf(settings),
        timer,
        result,
        caller,
        resolve,
        reject,
      }
      this.#waitingWrites.add(write)
      this.#onWaitStarted()
    })
  }

  /** True if a write waits for a commit after `after` and up to `through`. */
  isAwaitingRange(after: number, through: number): boolean {
    for (const { sequence } of this.#waitingWrites) if (sequence > after && sequence <= through) return true
    return false
  }

  /** Yields the writes that wait for a region, oldest first. */
  *awaiting(region: string): Iterable<AwaitedWrite> {
    for (const write of this.#waitingWrites) if (!write.tally.answered.includes(region)) yield write
  }

  /** Returns true if a region is known to have a commit. */
  isHeldBy(region: string, commit: CommitResult): boolean {
    return this.ackedBy(region) >= commit.sequence || this.#holders.get(commit)?.includes(region) === true
  }

  /** Returns the sequence through which a region has acknowledged this replica's feed, even while it is offline. */
  ackedBy(region: string): number {
    return this.#ackedThrough.get(region) ?? 0
  }

  /** Forgets the acknowledgements of a region that was removed. */
  forget(region: string): void {
    this.#ackedThrough.delete(region)
    this.#skipping.delete(region)
  }

  isSkipping(region: string): boolean {
    return this.#skipping.has(region)
  }

  /** Notes that a region has skipped a record. */
  recordSkipping(region: string): void {
    this.#skipping.add(region)
  }

  /** Notes that a region has the same records as this one, so that it lacks none that it has skipped. */
  recordEqual(region: string): void {
    if (this.#skipping.delete(region)) this.#countAck(region)
  }

  /** Records a region's acknowledgement of our feed. */
  recordAck(region: string, through: number): void {
    if (through <= this.ackedBy(region)) return
    this.#ackedThrough.set(region, through)
    if (this.#countsAcksOf(region)) this.#countAck(region)
  }

  /** A region behind a relay cannot confirm single writes, so its acknowledgements count even while it is skipping. */
  #countsAcksOf(region: string): boolean {
    return !this.isSkipping(region) || this.#context.links.relayOf(region) !== undefined
  }

  /** Counts a region for every waiting write that it has acknowledged. */
  #countAck(region: string): void {
    const through = this.ackedBy(region)
    for (const write of this.#waitingWrites) if (write.sequence <= through) this.recordStored(region, write)
  }

  /** Counts a region that has the records of a waiting write. */
  recordStored(region: string, awaited: AwaitedWrite): void {
    const write = awaited as PendingWrite
    if (!this.#waitingWrites.has(write) || !this.#context.settings.peers.has(region)) return
    write.tally = addAnswer(write.tally, region)
    this.#stopAwaiting(region, write)
  }

  /** Ends the waits for a region as a linked one. Its acknowledgement may still count toward a quorum later. */
  onLinkLost(region: string): void {
    for (const write of this.#waitingWrites) this.#stopAwaiting(region, write)
  }

  #stopAwaiting(region: string, write: PendingWrite): void {
    write.linked.delete(region)
    if (write.linked.size === 0 && verdictOf(write.tally) === 'met') this.#settle(write)
  }

  #onTimeout(write: PendingWrite): void {
    const { clock, settings } = this.#context
    const slowLinks = this.#promptLinks().filter(({ peer }) => write.linked.has(peer.region))
    const { deadline, sequence, missedAt, overtimeMs } = write
    const now = settings.blameClock.monotonic()
    const isOver = deadline === undefined || deadline - now < 1
    if (isOver)
      for (const link of slowLinks) if (missedAt < this.#missesAt(link)) this.#owed.set(link, { sequence, missedAt })
    const goesOn = !isOver && slowLinks.length > 0
    // The next look comes just after these links would have fallen silent.
    const heardForMs = Math.max(...slowLinks.map(({ heartbeat }) => heartbeat.heardForMs))
    const linkWaitMs = goesOn ? Math.min(heardForMs + 1, deadline - now) : 0
    const nextMs = verdictOf(write.tally) === 'met' ? linkWaitMs : overtimeMs
    if (nextMs === 0) {
      this.#settle(write)
      return
    }
    if (!goesOn) write.linked.clear()
    write.overtimeMs = 0
    write.timer = clock.after(nextMs, () => this.#onTimeout(write))
    write.timer.hold()
  }

  /** Ends a wait. The write fails if it lacks its quorum. */
  #settle(write: PendingWrite): void {
    this.#waitingWrites.delete(write)
    this.#holders.set(write.commit, write.tally.answered)
    write.timer.cancel()
    if (verdictOf(write.tally) === 'met') write.resolve()
    else write.reject(quorumUnmet(write.tally, true, write.result))
  }

  /** Fails the waiting writes of a disconnected caller, as if they had timed out. */
  abandon(caller: object): void {
    this.#disconnectedCallers.add(caller)
    for (const write of [...this.#waitingWrites]) if (write.caller === caller) this.#settle(write)
  }

  /** Fails all waiting writes, because no more acknowledgements will arrive. */
  close(): void {
    for (const write of [...this.#waitingWrites]) this.#settle(write)
  }
}
