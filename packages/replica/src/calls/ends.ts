/**
 * Ends sessions (logout): a single one, even if only other regions have it, or all sessions of this replica. If a
 * session has already ended, the storage must confirm that, because a failover may have lost the earlier end.
 */

import type {
  DecisionOrRefusal,
  EndReason,
  LiveRecord,
  MaybePromise,
  ResolvedId,
  SessionKey,
  WriteOptions,
} from '@sojourn/core/internal'
import {
  addCutoff,
  andThen,
  contextOf,
  ENDS_SUCCESSOR,
  endByCutoff,
  idEndKey,
  isSojournError,
  matchSecret,
  NO_SESSION,
  nextTimestamp,
  notFound,
  regionsNeeded,
  withContext,
} from '@sojourn/core/internal'
import type { CommitResult, Entry, RecordRead } from '@sojourn/store'
import { DIGEST_SLICES } from '@sojourn/wire'
import { questionMsOf } from '../options.js'
import type { Runtime } from '../runtime.js'
import { readIfSync } from './call-order.js'
import { type Commits, UNREADABLE } from './commits.js'
import { endAll } from './end-all.js'

/** Additional time that `endAll` allows between two ends, for a busy disk. */
const STALL_MARGIN_MS = 10_000

/** The result for a session that was already counted, or that was created after the `endAll`. */
const NOT_COUNTED = Promise.resolve(false)

/** The ends that the store or a login makes on the side. No user is told that they are logged out. */
const isHousekeeping = (reason: EndReason): boolean => reason === 'rotated' || reason === 'displaced'

/** Makes a logout wait for the linked regions, unless its caller has chosen a level, or knows that it has no user. */
const withLinkWait = (reason: EndReason, options: WriteOptions): WriteOptions => {
  const { isDefaultLevel, isVisitor } = contextOf(options)
  const hasChosenLevel = options.write !== undefined && !isDefaultLevel
  return hasChosenLevel || isHousekeeping(reason) || isVisitor ? options : withContext(options, { awaitsLinks: true })
}

export class Ends {
  readonly #runtime: Runtime
  readonly #commits: Commits

  constructor(runtime: Runtime, commits: Commits) {
    this.#runtime = runtime
    this.#commits = commits
  }

  /** Ends a session by its id. If the session is stored here, the id must open it, here or in another region. */
  endById(id: ResolvedId, reason: EndReason, options: WriteOptions): Promise<boolean> {
    if (!contextOf(options).hasSuccessor || this.#runtime.settings.peers.size === 0)
      return this.#endInOrder(id, reason, options)
    // Ask before this call takes its place in the order. Otherwise, a logout would wait behind it, and find nothing.
    return this.#fetchLogout(id.key).then(() => this.#endInOrder(id, reason, options))
  }

  /**
   * Fetches a logout that a linked region has answered, and that is still on its way here. A region that has missed
   * a question is not asked, so that its failure does not delay every step-up.
   */
  async #fetchLogout(key: SessionKey): Promise<void> {
    const { catchUp } = this.#commits
    const links = [...this.#runtime.links].filter(catchUp.isResponsive)
    try {
      await Promise.all(links.map((link) => catchUp.ask(link, key)))
    } catch (error) {
      // With too many open questions, the local state decides, as it does for a region that does not answer.
      if (!isSojournError(error, 'OVERLOADED')) throw error
    }
  }

  /** Returns true if a session was ended in a way that its successor must share. */
  #isLoggedOut(key: SessionKey, reading: RecordRead): boolean {
    if (reading.state !== 'held') return false
    const { record } = reading
    const end = record.kind === 'ended' ? record.end : this.#runtime.subjects.cutoffFor(key, record)
    return end !== undefined && ENDS_SUCCESSOR[end.reason]
  }

  #endInOrder(id: ResolvedId, reason: EndReason, options: WriteOptions): Promise<boolean> {
    const { store, settings, clock, reads, subjects } = this.#runtime
    const writeOptions = this.#commits.fetchForWrite(id.key, withLinkWait(reason, options))
    const mustWait = this.#commits.order.isPending(id.key)
    const answer = this.#commits.order.runUntilCommitted([id.key], writeOptions, async (orderedOptions) => {
      let reading = await store.readCommitted(id.key)
      if (contextOf(options).hasSuccessor && this.#isLoggedOut(id.key, reading)) throw notFound().refusal
      if (settings.peers.size > 0 && this.#lacksSecret(id, reading)) {
        // A login or rotation may not have arrived yet.
        const { answered } = await reads.askRegions(
          id.key,
          'linked',
          questionMsOf(settings, options),
          contextOf(options).caller,
        )
        reading = await store.readCommitted(id.key)
        if (answered.length < settings.members && this.#lacksSecret(id, reading))
          return this.#storeIdEnd(id, reading.record, reason, orderedOptions)
      }
      if (reading.state !== 'held' || this.#commits.idOpensSession(id, reading, clock.now()))
        return this.endByKey(id.key, reason, orderedOptions, undefined, /* mayBeMadeUp */ true)
      await store.confirmStored()
      return this.#confirmRetired(id.key, reading, orderedOptions)
    })
    // The end of a step-up's original frees no place, and a logout of that device must still find it.
    if (mustWait && !contextOf(options).hasSuccessor) subjects.waitingLogouts.track(id.key, answer, id)
    return answer
  }

  /**
   * For an id that no longer opens its session: waits until the write quorum has the rotation, login or cutoff that has
   * retired it. Until then, the id still works in other regions.
   */
  #confirmRetired(key: SessionKey, { record }: Entry, options: WriteOptions): MaybePromise<boolean> {
    const { store, settings, subjects } = this.#runtime
    const need = regionsNeeded(options.write ?? settings.write, settings.members, 'write')
    if (need === 1 && !contextOf(options).awaitsLinks) return false
    // A cutoff is a separate record, so the session gets its tombstone now, and not in the background.
    const cutoff = record.kind === 'live' && subjects.cutoffFor(key, record)
    if (cutoff) return this.endByKey(key, cutoff.reason, options)
    return this.#commits.commitLogout(
      options,
      () => store.transact(key, () => NO_SESSION),
      () => false,
    )
  }

  /**
   * True if the session is live here, but we have never seen the id's secret. Another region may just have issued it.
   */
  #lacksSecret({ key, secret }: ResolvedId, reading: RecordRead): reading is Entry & { readonly record: LiveRecord } {
    const { subjects, clock } = this.#runtime
    if (secret === undefined || reading.state !== 'held' || reading.record.kind !== 'live') return false
    const { record } = reading
    return (
      matchSecret(record.identity?.credentials, secret, clock.now()) === 'unknown' && !subjects.cutoffFor(key, record)
    )
  }

  /**
   * Stores the *end of an id* (`id-end.ts` of core), for a logout whose secret no reachable region knows. It ends the
   * session in every region in which that secret is valid, once it arrives there.
   */
  async #storeIdEnd(
    { key, secret }: ResolvedId,
    known: LiveRecord,
    reason: EndReason,
    options: WriteOptions,
  ): Promise<false> {
    const { store, settings, clock } = this.#runtime
    const timestamp = nextTimestamp(undefined, clock.now(), store.actor)
    const except = [{ key, since: known.identity?.authentication?.timestamp }]
    const retainUntil = Math.max(timestamp.time + settings.lifetimes.maxLifetimeMs, known.limit.retainUntil)
    const entry = { timestamp, reason, except, retainUntil }
    const decide = (reading: RecordRead): DecisionOrRefusal => {
      if (reading.state === 'corrupt') return UNREADABLE
      if (reading.state === 'held') return addCutoff(reading.record, secret!, entry)
      return this.#commits.unknownEnds.admitSecret(key) ?? addCutoff(undefined, secret!, entry)
    }
    return this.#commits.commitLogout(
      options,
      () => store.transact(idEndKey(key, secret!), decide),
      () => false as const,
    )
  }

  /**
   * Ends a session, and returns true if it was live. `onCommit` is called before the wait for other regions.
   * @param mayBeMadeUp true if the key comes from an id, which anybody may have sent
   * @throws OVERLOADED if there were too many ends of unknown ids (`unknown-ends.ts`)
   */
  async endByKey(
    key: SessionKey,
    reason: EndReason,
    options: WriteOptions,
    onCommit?: (commit: CommitResult) => void,
    mayBeMadeUp = false,
  ): Promise<boolean> {
    const { store, settings, clock, reads, subjects } = this.#runtime
    let mayExistElsewhere = false
    if ((await store.read(key)).state !== 'held') {
      // The session may exist elsewhere. Skip the tombstone only if every region says that it has no such session.
      const tally = await reads.askRegions(key, 'linked', questionMsOf(settings, options), contextOf(options).caller)
      mayExistElsewhere = tally.answered.length < settings.members
    }
    const decide = (reading: RecordRead): DecisionOrRefusal => {
      if (reading.state === 'absent' && !mayExistElsewhere) return NO_SESSION
      const refusal = mayBeMadeUp && reading.state === 'absent' && this.#commits.unknownEnds.admitId()
      if (refusal) return refusal
      // A record that cannot be read here may be readable elsewhere, so it is ended, too.
      const record = reading.state === 'held' ? reading.record : undefined
      // If a logout of all sessions of its user (a cutoff) has already ended the session, it gets that tombstone.
      const cutoff = record?.kind === 'live' && subjects.cutoffFor(key, record)
      return cutoff ? endByCutoff(key, record, cutoff) : this.#commits.decideEnd(key, record, clock.now(), reason)
    }
    const confirmed = (commit: CommitResult): CommitResult =>
      commit.entry && !commit.done ? { ...commit, done: store.confirmStored() } : commit
    const commit = () => andThen(store.transact(key, decide), confirmed)
    const wasLive = (committed: CommitResult) => {
      onCommit?.(committed)
      return committed.decision.wasVisible === true
    }
    const { isVisitor, isOneOfAll } = contextOf(options)
    return isHousekeeping(reason) || isVisitor || isOneOfAll
      ? this.#commits.commitAndWait(options, commit, wasLive)
      : this.#commits.commitLogout(options, commit, wasLive)
  }

  /**
   * Ends all sessions of this replica, and returns how many were live. It scans the keys in 256 *slices*. If a later
   * call uses a session before the scan reaches it, that session is ended early, so that the call sees it ended.
   * @param answersWithinMs the time limit of a single call
   */
  async endAll(
    reason: EndReason,
    given: WriteOptions,
    liveKeysIn: (slice: number) => Promise<readonly SessionKey[]>,
    answersWithinMs: number,
  ): Promise<number> {
    const { store, clock, subjects } = this.#runtime
    const { order } = this.#commits
    const options = withContext(given, { isOneOfAll: true })
    let lastEnd: CommitResult | undefined
    const onCommit = (commit: CommitResult) => {
      lastEnd = commit
    }
    const endedEarly = new Map<SessionKey, Promise<boolean>>()
    const spared = new Set<SessionKey>()
    const mustEnd = (key: SessionKey, reading: RecordRead) =>
      reading.state === 'held' && !spared.has(key) && subjects.isLive(key, reading.record, clock.now())
    const endEarly = (key: SessionKey) => {
      if (endedEarly.has(key)) return
      const reading = order.isPending(key) ? undefined : readIfSync(store, key)
      if (reading && !mustEnd(key, reading)) return
      // Set a placeholder first, because ordering the end may call `endEarly` for this key again.
      endedEarly.set(key, NOT_COUNTED)
      const ended = order.runUntilCommitted([key], options, async (orderedOptions) =>
        mustEnd(key, await store.read(key)) ? this.endByKey(key, reason, orderedOptions, onCommit) : false,
      )
      // The error is reported later, when the last slice counts this session.
      ended.catch(() => {})
      endedEarly.set(key, ended)
    }
    // The scan reads the index, which has a session that an earlier call created only once the journal has it.
    const firstSlice = () => andThen(store.whenIndexed(), () => liveKeysIn(0)) as Promise<readonly SessionKey[]>
    const slices = Array.from({ length: DIGEST_SLICES }, (_, slice) =>
      slice === 0 ? firstSlice : () => liveKeysIn(slice),
    )
    const end = (key: SessionKey) => {
      if (spared.has(key)) return NOT_COUNTED
      const earlyEnd = endedEarly.get(key)
      if (earlyEnd) endedEarly.set(key, NOT_COUNTED)
      return earlyEnd ?? this.endByKey(key, reason, options, onCommit)
    }
    const endedCount = await order.runEndAll({ endEarly, spared }, () =>
      endAll({
        clock,
        slices: [...slices, async () => [...endedEarly.keys()]],
        end,
        stallMs: STALL_MARGIN_MS + answersWithinMs,
      }),
    )
    // Ends reach the disk and the links in their order, so one wait covers all.
    const confirmLast = (last: CommitResult) =>
      this.#commits.commitLogout(
        withLinkWait(reason, given),
        () => last,
        () => endedCount,
      )
    return lastEnd ? confirmLast(lastEnd) : endedCount
  }
}
