/**
 * Enforces the rules that span the sessions of a *subject* (a user): cutoffs and the session limit.
 *
 * A *cutoff* is a record that ends all sessions with an earlier login in its *scope*: a subject, or a *provider
 * session* (the `sid` of an identity provider). Reads apply cutoffs immediately. A background task then ends those
 * sessions one by one, and also those above `session.maxPerSubject`. All regions end the same sessions.
 *
 * The *end of an id* (`id-end.ts` of core) is applied in the same way. To check a single session, its key
 * stands in for a scope.
 *
 * {@link Subjects} ends the sessions, and {@link Cutoffs} finds the records that apply to one.
 */
import {
  type Authentication,
  andThen,
  type Cutoff,
  type CutoffEntry,
  compareTimestamps,
  cutoffKey,
  cutoffThatEnds,
  decodeDetails,
  endByCutoff,
  entryThatEnds,
  everyProviderSession,
  firstHandleOf,
  type Identity,
  type IdleDeadline,
  idEndKey,
  idEndThatEnds,
  isFarAhead,
  isThenable,
  isVisible,
  joinRecords,
  type LifetimeLimit,
  type LiveRecord,
  LONG_LIFETIME_MS,
  lifetimeEndOf,
  type MaybePromise,
  NO_SESSION,
  type ProviderSession,
  providerSessionOf,
  providerSubjectOf,
  providerSubjectRecord,
  rejectOnThrow,
  type SessionKey,
  type SessionRecord,
  type SubjectHash,
  sameIdentity,
  sameRecord,
  secretsIn,
  sessionOfIdEnd,
  Task,
  type Timestamp,
  withRetention,
  yieldToLoop,
} from '@sojourn/core/internal'
import type { Commit, RecordRead, RecordStore } from '@sojourn/store'
import { readIfSync } from '../calls/call-order.js'
import type { ReplicaContext } from '../context.js'
import { ExcessSessions } from './excess-sessions.js'
import { WaitingLogouts } from './waiting-logouts.js'

/** How many sessions are checked before yielding to the event loop. */
const SESSIONS_PER_TICK = 64
/** How many scopes are checked concurrently. One at a time, a database's round trips would fall behind the logouts. */
const SCOPES_AT_ONCE = 64
/** The delay before a failed end is retried. */
const RETRY_MS = 1_000

/** How many sessions are remembered as cut off. */
const MAX_JUST_CUT_OFF = 256

/** A live session of a subject, without its data, because the data of all its sessions may not fit into memory. */
export interface SubjectEntry {
  readonly key: SessionKey
  readonly idle: IdleDeadline
  /** Its deadline includes a prolongation. */
  readonly limit: LifetimeLimit
  readonly authentication: Authentication
  readonly providerSession: ProviderSession | undefined
  readonly firstHandle: SessionKey | undefined
}

/** A login with a provider session. The mapping from that session to its subject is stored until `retainUntil`. */
interface ProviderLogin {
  readonly subject: SubjectHash
  readonly timestamp: Timestamp
  readonly retainUntil: number
}

/** Finds the sessions in a scope, and runs the background task. */
export class Subjects {
  readonly cutoffs: Cutoffs
  readonly waitingLogouts: WaitingLogouts
  readonly #context: ReplicaContext
  readonly #displace: (key: SessionKey) => Promise<void>
  /** The scopes whose sessions must be checked. The number of sessions bounds this set. */
  readonly #scopesToCheck = new Set<SubjectHash>()
  /** Those of them in which a peer has written a cutoff. */
  readonly #scopesOfPeers = new Set<SubjectHash>()
  /** The logins whose provider session is not stored yet. The number of sessions bounds this map. */
  readonly #providerLogins = new Map<ProviderSession, ProviderLogin>()
  /** The last sessions that a cutoff has ended, oldest first. Their tombstones do not show that. */
  readonly #justCutOff = new Set<SessionKey>()
  readonly #task: Task
  /** Applies the cutoffs that the previous process has left. */
  readonly #resumeTask: Task
  /** Undefined without a limit. */
  readonly #excess: ExcessSessions | undefined

  /** @param displace ends a session that exceeds the limit */
  constructor(context: ReplicaContext, displace: (key: SessionKey) => Promise<void>) {
    const { settings, clock } = context
    this.#context = context
    this.#displace = displace
    this.#task = new Task(clock)
    this.#resumeTask = new Task(clock)
    this.cutoffs = new Cutoffs(context.store, (key) => this.scheduleCheck(key))
    this.waitingLogouts = new WaitingLogouts(context)
    this.waitingLogouts.onRecount((_, { identity }) => this.scheduleCheck(identity!.authentication!.subject!))
    const { maxPerSubject } = settings
    const recheck = (subject: SubjectHash) => this.scheduleCheck(subject)
    if (maxPerSubject !== undefined)
      this.#excess = new ExcessSessions({ ...settings, clock, maxPerSubject, task: this.#task, recheck })
  }

  /** Resumes applying cutoffs in the background, in case the previous process did not finish. */
  start(): void {
    this.#resumeTask.track(this.#resume()).catch((error: unknown) => {
      this.#context.reportFault(error)
      this.#resumeTask.after(RETRY_MS, () => this.start())
    })
  }

  async #resume(): Promise<void> {
    const { store, clock } = this.#context
    const keys = [...store.index.unappliedCutoffKeys()]
    for (const [index, key] of keys.entries()) {
      if (index % SESSIONS_PER_TICK === 0) await yieldToLoop(clock)
      if (this.#resumeTask.isClosed) return
      store.readAhead(keys, index)
      const reading = await store.readCommitted(key, 'scan')
      if (reading.state !== 'held' || reading.record.kind !== 'ended' || !reading.record.cutoff) continue
      await this.#endCutOffSessions(this.#keysInReachOf(key, reading.record, reading.record.cutoff))
      store.markApplied(key, reading.sequence)
    }
  }

  /** Called when commits are in the journal. */
  onCommitted(commits: readonly Commit[]): void {
    for (const { key, sequence, entry, event, source } of commits) {
      if (entry === undefined) continue
      if (entry.record.kind === 'ended') {
        const { cutoff } = entry.record
        if (!cutoff) continue
        this.cutoffs.onCommitted(sequence)
        const scope = sessionOfIdEnd(key, cutoff) ?? cutoff.subject
        if (source !== 'local') this.#scopesOfPeers.add(scope)
        this.scheduleCheck(scope)
      } else {
        const isLogin = event?.name === 'created' || event?.name === 'elevated'
        const subject = isLogin && source === 'local' && entry.record.identity?.authentication?.subject
        if (subject) this.#excess?.onLocalLogin(subject)
        this.#checkSession(key, entry.record, isLogin, event === undefined)
      }
    }
  }

  /** Checks a changed session: an earlier cutoff may end it, or it may exceed the limit. */
  #checkSession(key: SessionKey, record: LiveRecord, isLogin: boolean, isRenewal: boolean): void {
    this.cutoffs.loadInBackground(key, record)
    const { timestamp, subject } = record.identity?.authentication ?? {}
    if (timestamp === undefined || subject === undefined) return
    // The provider session is stored in `others`, which most records lack.
    const providerSession = record.others && providerSessionOf(record)
    if (this.#context.settings.maxPerSubject !== undefined) this.scheduleCheck(subject)
    if (!providerSession) return
    // The provider's logout must find the session for as long as it lives, also if a renewal has prolonged it.
    const retainUntil = lifetimeEndOf(record)
    if (!isLogin && !(isRenewal && retainUntil > record.limit.deadline)) return
    // Sessions can share a provider session, and the mapping that waits to be stored may be that of a longer one.
    const waitingUntil = this.#providerLogins.get(providerSession)?.retainUntil ?? 0
    this.#providerLogins.set(providerSession, { subject, timestamp, retainUntil: Math.max(retainUntil, waitingUntil) })
    this.scheduleCheck(providerSession)
  }

  /**
   * Returns the keys of the sessions that some commits may affect, for cache invalidation. For a cutoff, these are all
   * sessions that it may end, even before those ends are committed.
   */
  keysAffectedBy(commits: readonly Commit[]): readonly SessionKey[] {
    const keys: SessionKey[] = []
    for (const { key, entry } of commits) {
      if (entry === undefined) continue
      keys.push(key)
      const cutoff = entry.record.kind === 'ended' ? entry.record.cutoff : undefined
      if (cutoff) for (const sessionKey of this.#keysInReachOf(key, entry.record, cutoff)) keys.push(sessionKey)
    }
    return keys
  }

  /** Returns the keys of the sessions that the cutoff in a record may end. */
  #keysInReachOf(key: SessionKey, record: SessionRecord, cutoff: Cutoff): readonly SessionKey[] {
    const session = sessionOfIdEnd(key, cutoff)
    if (session) return [session]
    const subject = this.#providerLogins.get(cutoff.subject)?.subject ?? providerSubjectOf(record) ?? cutoff.subject
    return this.#context.store.index.keysOfSubject(subject)
  }

  /** Returns true if a session is live at `now` and no cutoff has ended it. */
  isLive(key: SessionKey, record: SessionRecord, now: number): record is LiveRecord {
    return isVisible(record, now) && this.cutoffFor(key, record) === undefined
  }

  /** Returns the cutoff that ends a session, if there is one. */
  cutoffFor(key: SessionKey, record: LiveRecord): CutoffEntry | undefined {
    return this.cutoffs.endOf(key, record)
  }

  wasJustCutOff(key: SessionKey): boolean {
    return this.#justCutOff.has(key)
  }

  /** Returns true if this region knows a login with this provider session, which may belong to `subject`. */
  async knowsProviderSession(session: ProviderSession, subject: SubjectHash | undefined): Promise<boolean> {
    if ((await this.#subjectOfProviderSession(session)) !== undefined) return true
    if (subject === undefined) return false
    const login = (await this.liveSessionsOf(subject)).find(({ providerSession }) => providerSession === session)
    if (login === undefined) return false
    const { authentication, limit } = login
    this.#providerLogins.set(session, { subject, timestamp: authentication.timestamp, retainUntil: limit.deadline })
    return true
  }

  /** Returns the keys that may belong to a scope, as far as they are known without waiting for the disk. */
  candidateKeysSync(scope: SubjectHash): readonly SessionKey[] {
    const { store } = this.#context
    const owningSubject =
      this.#providerLogins.get(scope)?.subject ?? providerSubjectIn(readIfSync(store, cutoffKey(scope)))
    return store.index.keysOfSubject(owningSubject ?? scope)
  }

  async #subjectOfProviderSession(scope: SubjectHash): Promise<SubjectHash | undefined> {
    return (
      this.#providerLogins.get(scope)?.subject ??
      providerSubjectIn(await this.#context.store.read(cutoffKey(scope), 'scan'))
    )
  }

  /** Returns the keys that may belong to a scope. The index is by subject, so a provider session is resolved first. */
  async #candidateKeys(scope: SubjectHash): Promise<readonly SessionKey[]> {
    return this.#context.store.index.keysOfSubject((await this.#subjectOfProviderSession(scope)) ?? scope)
  }

  /** Returns the sessions that count for a subject: the live ones, except those whose logout is waiting. */
  countedSessionsOf(subject: SubjectHash): Promise<SubjectEntry[]> {
    return this.liveSessionsOf(subject, (key, record) => this.waitingLogouts.omit(key, record))
  }

  /** Returns the live sessions of a subject or provider session, oldest login first. */
  async liveSessionsOf(scope: SubjectHash, omit?: WaitingLogouts['omit']): Promise<SubjectEntry[]> {
    const { store, clock } = this.#context
    const liveSessions: SubjectEntry[] = []
    const keys = await this.#candidateKeys(scope)
    for (const [index, key] of keys.entries()) {
      if (index % SESSIONS_PER_TICK === SESSIONS_PER_TICK - 1) await yieldToLoop(clock)
      store.readAhead(keys, index)
      const entry = await store.readCommitted(key, 'scan')
      if (entry.state !== 'held' || !isVisible(entry.record, clock.now())) continue
      const { idle, limit, identity } = entry.record
      const authentication = identity?.authentication
      // The result omits the credentials, which share memory with the record and would keep all its data alive.
      const providerSession = providerSessionOf(entry.record)
      const isInScope = authentication?.subject === scope || providerSession === scope
      if (authentication && isInScope && this.cutoffFor(key, entry.record) === undefined && !omit?.(key, entry.record))
        liveSessions.push({
          key,
          idle,
          limit: { ...limit, deadline: lifetimeEndOf(entry.record) },
          authentication,
          providerSession,
          firstHandle: firstHandleOf(entry.record),
        })
    }
    return liveSessions.sort(byLogin)
  }

  /** Applies the cutoffs and the limit to a scope, in the background. */
  scheduleCheck(scope: SubjectHash): void {
    this.#scopesToCheck.add(scope)
    if (!this.#task.isClosed && !this.#task.isBusy) void this.#checkScheduledScopes()
  }

  async #checkScheduledScopes(): Promise<void> {
    this.#task.enter()
    await yieldToLoop(this.#context.clock)
    while (this.#scopesToCheck.size > 0 && !this.#task.isClosed) {
      const scopes: SubjectHash[] = []
      for (const scope of this.#scopesToCheck) if (scopes.push(scope) === SCOPES_AT_ONCE) break
      if ((await Promise.all(scopes.map((scope) => this.#checkScope(scope)))).includes(false)) break
    }
    this.#task.leave()
  }

  /** Returns false if the check has failed, and will be retried. */
  async #checkScope(scope: SubjectHash): Promise<boolean> {
    // Delete it first, so that a change during the work schedules it again.
    this.#scopesToCheck.delete(scope)
    try {
      await this.#recordProviderSession(scope)
      if (this.#scopesOfPeers.has(scope)) await this.#prolongCutoff(scope)
      await this.#applyCutoff(scope)
      if (this.#scopesOfPeers.has(scope)) await this.#endFutureLogins(scope)
      await this.#enforceLimit(scope)
      return true
    } catch (error) {
      this.#context.reportFault(error)
      this.#scopesToCheck.add(scope)
      this.#task.after(RETRY_MS, () => this.scheduleCheck(scope))
      return false
    }
  }

  /** Records the subject of a provider's session, so that a logout that names only this session finds it. */
  async #recordProviderSession(session: ProviderSession): Promise<void> {
    const login = this.#providerLogins.get(session)
    if (login === undefined) return
    const committed = await this.#context.store.transact(cutoffKey(session), (reading) => {
      const current = reading.state === 'held' ? reading.record : undefined
      const subjectRecord = providerSubjectRecord(login.subject, login.timestamp, login.retainUntil)
      const next = current ? joinRecords(current, subjectRecord) : subjectRecord
      return current && sameRecord(current, next) ? NO_SESSION : { next, item: undefined, event: undefined }
    })
    await committed.done
    if (this.#providerLogins.get(session) === login) this.#providerLogins.delete(session)
  }

  /**
   * Keeps a peer's cutoff until this region's longest session has expired. A peer that has no long sessions itself
   * keeps it for only 30 days. A region that is partitioned for longer would then miss the logout.
   */
  async #prolongCutoff(scope: SubjectHash): Promise<void> {
    const { store, settings } = this.#context
    if (!settings.lifetimes.hasDefaultLifetime) return
    const committed = await store.transact(cutoffKey(scope), (reading) => {
      if (reading.state !== 'held' || reading.record.kind !== 'ended' || !reading.record.cutoff) return NO_SESSION
      const { record } = reading
      const cutoff = withRetention(reading.record.cutoff, LONG_LIFETIME_MS)
      if (cutoff === record.cutoff) return NO_SESSION
      const retainUntil = Math.max(record.end.retainUntil, ...cutoff.entries.map((entry) => entry.retainUntil))
      return { next: { ...record, end: { ...record.end, retainUntil }, cutoff }, item: undefined, event: undefined }
    })
    await committed.done
  }

  /** Ends the sessions to which a cutoff applies, so that their data is removed. */
  async #applyCutoff(scope: SubjectHash): Promise<void> {
    const { store } = this.#context
    if (store.index.has(scope)) await this.#endCutOffSessions([scope])
    const key = cutoffKey(scope)
    const indexed = store.index.get(key)
    if (!indexed?.isCutoff) return
    await this.#endCutOffSessions(await this.#candidateKeys(scope))
    store.markApplied(key, indexed.sequence)
  }

  async #endCutOffSessions(keys: readonly SessionKey[]): Promise<void> {
    const { store, clock } = this.#context
    for (const [index, key] of keys.entries()) {
      if (index % SESSIONS_PER_TICK === SESSIONS_PER_TICK - 1) await yieldToLoop(clock)
      const committed = await store.transact(key, (reading) => {
        if (reading.state !== 'held' || reading.record.kind !== 'live') return NO_SESSION
        const entry = this.cutoffFor(key, reading.record)
        if (!entry) return NO_SESSION
        if (this.#justCutOff.add(key).size > MAX_JUST_CUT_OFF)
          this.#justCutOff.delete(this.#justCutOff.values().next().value!)
        return endByCutoff(key, reading.record, entry)
      })
      await committed.done
    }
  }

  /**
   * A login that a wrong clock has timestamped is later than a peer's cutoff, and that peer has refused to store it.
   */
  async #endFutureLogins(scope: SubjectHash): Promise<void> {
    const { store, clock } = this.#context
    const entry = (await store.readCutoff(cutoffKey(scope), 'scan'))?.entries.at(-1)
    for (const { key, authentication } of await this.liveSessionsOf(scope)) {
      if (!entry || !isFarAhead(authentication, clock.now()) || entry.except.some((each) => each.key === key)) continue
      const committed = await store.transact(key, (reading) =>
        reading.state === 'held' && reading.record.kind === 'live'
          ? endByCutoff(key, reading.record, entry)
          : NO_SESSION,
      )
      await committed.done
    }
    this.#scopesOfPeers.delete(scope)
  }

  /** Ends the sessions above the limit, chosen by login timestamp and key, so that all regions end the same ones. */
  async #enforceLimit(subject: SubjectHash): Promise<void> {
    if (!this.#excess) return
    const { store, settings } = this.#context
    // Fast path: the index usually shows that there are not too many, and no record is read.
    const list = async () =>
      store.index.keysOfSubject(subject).length <= settings.maxPerSubject!
        ? []
        : (await this.countedSessionsOf(subject)).map(({ key, firstHandle, authentication }) => ({
            handle: key,
            firstHandle,
            loggedInAt: authentication.timestamp.time,
          }))
    for (const key of await this.#excess.select(subject, list)) await this.#displace(key)
  }

  async close(): Promise<void> {
    await Promise.all([this.#task.close(), this.#resumeTask.close()])
  }
}

const providerSubjectIn = (reading: RecordRead | undefined): SubjectHash | undefined =>
  reading?.state === 'held' ? providerSubjectOf(reading.record) : undefined

const byLogin = (a: SubjectEntry, b: SubjectEntry): number =>
  compareTimestamps(a.authentication.timestamp, b.authentication.timestamp) || (a.key < b.key ? -1 : 1)

interface Verdict {
  readonly key: SessionKey
  /** The login and the secrets that were checked. */
  identity: Identity
  /** All cutoffs through this sequence were checked. -1 before the first check. */
  checkedThrough: number
  end: CutoffEntry | undefined
}

/**
 * Finds the *cutoff* that ends a session: a logout of its subject, of its session at an identity provider, or of one of
 * its ids.
 *
 * Cutoffs stay as long as the longest session, in every shard, so they are too many to keep in memory. They are read
 * like other records, by keys that follow from the session. The index shows which of these exist, and usually none does.
 *
 * Decisions cannot wait for a database, though. So the store calls {@link Cutoffs.load} before it returns a live record.
 * That leaves a *verdict*, which lasts while the record is in memory, and is checked again after each new cutoff.
 *
 * A cutoff cannot be forgotten once its sessions have ended, because more of them may still arrive from a peer.
 */
class Cutoffs {
  readonly #store: RecordStore
  readonly #onEnded: (key: SessionKey) => void
  /** By the login of a record, which its writes pass on. A visitor has none, and is checked again after each write. */
  readonly #verdicts = new WeakMap<Authentication | Identity, Verdict>()
  /** The sequence of the latest cutoff that was committed since the store was opened. */
  #latestSequence = 0

  /** @param onEnded called when a live record turns out to have been ended by a cutoff */
  constructor(store: RecordStore, onEnded: (key: SessionKey) => void) {
    this.#store = store
    this.#onEnded = onEnded
  }

  /** Called when the journal has a new or changed cutoff. */
  onCommitted(sequence: number): void {
    this.#latestSequence = sequence
  }

  /** Reads the cutoffs that apply to a login. @throws STORE_FAILED */
  ofLogin(subject: SubjectHash, providerSession: ProviderSession | undefined): MaybePromise<readonly Cutoff[]> {
    return this.#store.index.cutoffCount === 0 ? [] : this.#read(keysOfLogin(subject, providerSession))
  }

  /** Returns the entry that ends a session. The record must come from a read of the store, or have passed `load`. */
  endOf(key: SessionKey, record: LiveRecord): CutoffEntry | undefined {
    const verdict = this.#verdictOf(key, record)
    // A cutoff that has arrived since the read is nearly always cached. If not, the call counts as the earlier one.
    if (verdict && !this.#isSettled(verdict)) this.loadInBackground(key, record)
    return verdict?.end
  }

  /** True if {@link endOf} knows of all cutoffs. */
  isCurrent(key: SessionKey, record: LiveRecord): boolean {
    const verdict = this.#verdictOf(key, record)
    return verdict === undefined || this.#isSettled(verdict)
  }

  /** Brings the verdict on a session up to date. Returns a promise only if it must wait. @throws STORE_FAILED */
  load(key: SessionKey, record: LiveRecord): Promise<void> | undefined {
    const verdict = this.#verdictOf(key, record)
    if (verdict === undefined || this.#isSettled(verdict)) return undefined
    const { index, committed } = this.#store
    const { identity } = verdict
    const keys = cutoffKeysFor(key, record)
    const changedKeys = keys.filter((each) => (index.get(each)?.sequence ?? -1) > verdict.checkedThrough)
    return andThen(this.#read(changedKeys), (cutoffs): undefined => {
      if (sameIdentity(verdict.identity, identity)) verdict.checkedThrough = Math.max(verdict.checkedThrough, committed)
      verdict.end ??= endAmong(cutoffs, key, record)
      if (verdict.end) this.#onEnded(key)
    })
  }

  /** Like {@link load}, but ignores a failure, which the session's next read will meet again. */
  loadInBackground(key: SessionKey, record: LiveRecord): void {
    this.load(key, record)?.catch(() => {})
  }

  /** Returns undefined if no cutoff can end the session. */
  #verdictOf(key: SessionKey, record: LiveRecord): Verdict | undefined {
    const identity = this.#store.index.cutoffCount > 0 ? record.identity : undefined
    if (identity === undefined) return undefined
    const owner = identity.authentication ?? identity
    let verdict = this.#verdicts.get(owner)
    if (verdict?.key !== key) {
      verdict = { key, identity, checkedThrough: -1, end: undefined }
      this.#verdicts.set(owner, verdict)
    } else if (!sameIdentity(verdict.identity, identity)) verdict.checkedThrough = -1
    verdict.identity = identity
    return verdict
  }

  #isSettled({ end, checkedThrough }: Verdict): boolean {
    return end !== undefined || checkedThrough >= this.#latestSequence
  }

  #read(keys: readonly SessionKey[]): MaybePromise<readonly Cutoff[]> {
    const reads = keys.map((key) => rejectOnThrow(() => this.#store.readCutoff(key)))
    const cutoffs = reads.some((read) => isThenable(read)) ? Promise.all(reads) : (reads as (Cutoff | undefined)[])
    return andThen(cutoffs, (found) => found.filter((cutoff) => cutoff !== undefined))
  }
}

/** Returns the scopes of a provider's logouts: of one of its sessions, and of all sessions of the user. */
const providerScopesOf = (subject: SubjectHash, providerSession: ProviderSession | undefined): ProviderSession[] =>
  providerSession ? [providerSession, everyProviderSession(subject)] : [everyProviderSession(subject)]

const keysOfLogin = (subject: SubjectHash, providerSession: ProviderSession | undefined): SessionKey[] =>
  [subject, ...providerScopesOf(subject, providerSession)].map(cutoffKey)

/** Returns the keys of all cutoffs that could end a session. */
export const cutoffKeysFor = (key: SessionKey, record: LiveRecord): SessionKey[] => {
  const { authentication, credentials } = record.identity ?? {}
  const keys = credentials ? secretsIn(credentials).map((secret) => idEndKey(key, secret)) : []
  if (authentication?.subject !== undefined)
    keys.push(...keysOfLogin(authentication.subject, providerSessionOf(record)))
  return keys
}

/** Returns the first entry of a session's cutoffs that ends it. */
export const endAmong = (cutoffs: readonly Cutoff[], key: SessionKey, record: LiveRecord): CutoffEntry | undefined =>
  cutoffs.map((cutoff) => endBy(cutoff, key, record)).find(Boolean)

const endBy = (cutoff: Cutoff, key: SessionKey, record: LiveRecord): CutoffEntry | undefined => {
  const identity = record.identity!
  const login = identity.authentication
  if (cutoff.subject === login?.subject) return cutoffThatEnds(cutoff, key, record)
  const isOfProvider =
    login?.subject && providerScopesOf(login.subject, providerSessionOf(record)).includes(cutoff.subject)
  if (!isOfProvider) return idEndThatEnds(cutoff, identity)
  // A provider's logout also ends the logins that it had granted earlier, even if they were stored later.
  const grantTimestamp = {
    ...login.timestamp,
    time: decodeDetails(login.details).time,
    count: Number.POSITIVE_INFINITY,
  }
  return entryThatEnds(cutoff.entries, key, login) ?? entryThatEnds(cutoff.entries, key, { timestamp: grantTimestamp })
}
