/**
 * The common path of all session calls. A write takes four steps:
 * 1. Read the record. The reading is `held` (it exists), `absent` or `corrupt`; a corrupt one is fetched from peers.
 *    So is the record of an unknown id, and any record that needs a prior read (`prior-reads.ts`).
 * 2. Check that the id *opens* the session: its secret is valid, and no *cutoff* (a logout of all sessions of its user)
 *    applies.
 * 3. Let the call *decide*: a pure function returns the next record, or a refusal.
 * 4. Commit the decision, and wait for as many regions as the consistency level requires.
 */
import {
  ANY_SECRET,
  andThen,
  Cache,
  type Clock,
  contextOf,
  type DecisionOrRefusal,
  deferred,
  documentOf,
  documentWithOrder,
  type ElevateOptions,
  type EndReason,
  endSession,
  formatWritePosition,
  isSojournError,
  isThenable,
  isVisible,
  LazySession,
  type LiveRecord,
  LOST_RECORD_TEXT,
  type LoginInfo,
  longestLifetimeMs,
  type MaybePromise,
  matchSecret,
  NO_SESSION,
  notFound,
  opensUntil,
  type Refusal,
  type ResolvedId,
  regionsNeeded,
  rejection,
  resolveId,
  type Session,
  type SessionKey,
  type SessionRecord,
  type SessionSource,
  SojournError,
  UNCHANGED,
  UNREADABLE_TEXT,
  type UpdateOptions,
  type WriteId,
  type WriteOptions,
} from '@sojourn/core/internal'
import type { CommitResult, Entry, RecordBookmark, RecordRead, TransactOptions } from '@sojourn/store'
import { callTimeoutMs, deadlineOf } from '../options.js'
import type { Runtime } from '../runtime.js'
import { copyOptions } from './arguments.js'
import { reportReuse } from './automatic-ends.js'
import { CallOrder } from './call-order.js'
import { CatchUp } from './catch-up.js'
import { type CommitChange, PriorReads } from './prior-reads.js'
import { ReplacedIds } from './replaced-ids.js'
import { checkSize } from './size-limit.js'
import { UnknownEnds } from './unknown-ends.js'
import { UnknownIds } from './unknown-ids.js'

/** Decides what a call does to a record. `entry` is the store's cached form of that record. */
export type Decide = (record: SessionRecord | undefined, now: number, entry: Entry | undefined) => DecisionOrRefusal

export const UNREADABLE: Refusal = {
  refusal: new SojournError(
    'STORE_CORRUPT',
    `${UNREADABLE_TEXT}, and no peer could supply a good copy. Check the disk, and the links to any peers`,
  ),
}

/** Interrupts a write whose id the peers must first be asked about. No caller receives it. */
const UNKNOWN_ID = notFound()

export class Commits {
  readonly order = new CallOrder()
  readonly ids: IdCache
  readonly replacedIds: ReplacedIds
  readonly catchUp: CatchUp
  readonly unknownIds: UnknownIds
  readonly unknownEnds: UnknownEnds
  readonly priorReads: PriorReads
  readonly #runtime: Runtime
  readonly #checkSize: NonNullable<TransactOptions['checkSize']>
  /** The options of the calls for which {@link readForWrite} has asked the peers. */
  readonly #askedCalls = new WeakSet<WriteOptions>()

  constructor(runtime: Runtime) {
    this.#runtime = runtime
    const { limits, ports } = runtime.settings
    this.ids = new IdCache(limits.maxCacheEntries, ports.clock)
    this.replacedIds = new ReplacedIds(ports.clock)
    this.catchUp = new CatchUp(runtime)
    this.unknownIds = new UnknownIds(runtime, this.catchUp)
    this.unknownEnds = new UnknownEnds(runtime)
    this.priorReads = new PriorReads(runtime, this.order)
    this.#checkSize = (bytes, next, before, view) => checkSize(limits, bytes, next, before, view)
  }

  /** While the replica is lagging, makes the next calls on a session wait for its lookup. @throws UNAVAILABLE */
  fetchIfCatchingUp(key: SessionKey, options?: Pick<WriteOptions, 'timeout'>): void {
    const lookup = this.catchUp.lookUp(key, options?.timeout)
    if (lookup) this.order.blockUntil(key, lookup)
  }

  /**
   * Makes the next calls on a session wait until it is as current as a login or logout needs it. Call it before the write takes
   * its place in the order, and continue with the returned options.
   * @throws UNAVAILABLE
   */
  fetchForWrite<O extends WriteOptions>(key: SessionKey, options: O): O {
    this.fetchIfCatchingUp(key, options)
    return this.priorReads.start(key, this.order.isPending(key) ? copyOptions(options) : options)
  }

  /**
   * Runs a change of a session's data or idle deadline in its order, once the session is as current as it needs it.
   * @throws UNAVAILABLE
   */
  runChange<T>(key: SessionKey, options: UpdateOptions, write: CommitChange<T>): MaybePromise<T> {
    this.fetchIfCatchingUp(key, options)
    return this.priorReads.runChange(key, options, write)
  }

  /** True if a write must ask the peers about its id. It asks only once, and not after a missed prior read. */
  #mustAskPeers(id: ResolvedId, reading: RecordRead, options: WriteOptions): boolean {
    return (
      reading.state !== 'corrupt' &&
      !contextOf(options).priorRead?.missed &&
      !this.#askedCalls.has(options) &&
      this.unknownIds.mayOpenElsewhere(id, reading)
    )
  }

  /**
   * Reads the record for a write that needs it before its commit. The peers are asked about an unknown id.
   * @param options an object that only this call uses
   */
  async readForWrite(id: ResolvedId, options: WriteOptions): Promise<Entry | undefined> {
    const reading = await this.#runtime.store.read(id.key)
    if (!this.#mustAskPeers(id, reading, options)) return this.#readHealed(id.key, reading)
    this.#askedCalls.add(options)
    await this.unknownIds.lookUp(id, options.timeout, contextOf(options).waitsUntil)
    return this.#readHealed(id.key)
  }

  /** Runs `close` after the calls that are fetching their session have continued. */
  close(close: () => Promise<void>): Promise<void> {
    return this.priorReads.close(() => this.catchUp.close(close))
  }

  /**
   * Performs a local write: reads the record, decides, commits, and returns once enough regions have the commit. It is
   * synchronous at the level `local` if the record is in memory.
   * @param onDenied decides the outcome if the id does not open the session; undefined for a new session
   */
  write<T>(
    id: HashedId,
    options: WriteOptions,
    decide: Decide,
    toResult: (committed: CommitResult) => T,
    onDenied?: () => DecisionOrRefusal,
  ): MaybePromise<T> {
    const { store, clock, intake } = this.#runtime
    const { writeId } = contextOf(options)
    // A `rebind` keeps its id, so the secret does not show that it has applied.
    const nextId = (options as ElevateOptions).rebind ? undefined : contextOf(options).nextId
    const decideIfOpened = (reading: RecordRead): DecisionOrRefusal => {
      if (reading.state === 'corrupt') return UNREADABLE
      const entry = reading.state === 'held' ? reading : undefined
      const now = clock.now()
      // A client that lost its connection retries under the same write id, and must not apply the write twice.
      if (writeId && store.writeIds.has(writeId)) return this.decideRetry(id, writeId, reading)
      // So does a caller that repeats a login or rotation. Its old id must not count as reused.
      if (nextId && hasSecretOf(nextId, entry, now)) return this.decideRetry(id, { newId: nextId }, reading)
      if (onDenied && entry && !this.idOpensSession(id, entry, now)) return onDenied()
      return (entry && intake.refusedLogouts.refusalOf(id.key, entry.record)) ?? decide(entry?.record, now, entry)
    }
    const decideIfKnown = (reading: RecordRead): DecisionOrRefusal => {
      const decided = decideIfOpened(reading)
      const hasFailed = decided === NO_SESSION || 'refusal' in decided
      return hasFailed && onDenied && this.#mustAskPeers(id, reading, options) ? UNKNOWN_ID : decided
    }
    // Later calls also wait for `toResult` of a late commit, so that it sees a session's writes in their order.
    let reported: ReturnType<typeof deferred<void>> | undefined
    const commit = (mayHeal = true): MaybePromise<CommitResult> => {
      const transactOptions = { checkSize: this.#checkSize, writeId, bookmark: id }
      let committed: MaybePromise<CommitResult>
      let isPending = true
      try {
        committed = store.transact(id.key, decideIfKnown, transactOptions)
        if (!isThenable(committed)) return committed
      } catch (error) {
        isPending = error === UNKNOWN_ID.refusal
        committed = rejection(error)
      }
      if (isPending) {
        const { timeout } = options
        committed = committed.catch(async (error: unknown) => {
          if (error !== UNKNOWN_ID.refusal) throw error
          await this.unknownIds.lookUp(id, timeout, contextOf(options).waitsUntil)
          return store.transact(id.key, decideIfOpened, transactOptions)
        })
        reported = deferred()
        const { promise } = reported
        this.order.blockUntilCommitted(
          id.key,
          committed.then(() => promise),
        )
      }
      return mayHeal ? this.#retryAfterHealing(committed, id.key, () => commit(false)) : committed
    }
    return this.commitAndWait(options, commit, (committed) => {
      reported?.resolve()
      return toResult(committed)
    })
  }

  /** Returns true if the call retries a write that was already applied. @throws CONNECTION_LOST if that is unknown */
  wasApplied(options: WriteOptions): boolean {
    const { writeId } = contextOf(options)
    return writeId !== undefined && this.#runtime.store.writeIds.has(writeId)
  }

  /** Decides the outcome of a retried write: the caller gets the current session, if its id still opens it. */
  decideRetry({ key, secret }: ResolvedId, { newId }: Pick<WriteId, 'newId'>, reading: RecordRead): DecisionOrRefusal {
    const { subjects, clock } = this.#runtime
    const now = clock.now()
    if (reading.state !== 'held' || !subjects.isLive(key, reading.record, now)) return notFound()
    const latestSecret = newId === undefined ? secret : resolveId(newId).secret
    return matchSecret(reading.record.identity?.credentials, latestSecret, now) === 'open' ? UNCHANGED : notFound()
  }

  /** Returns true if a session is live in this region. It is synchronous if the record can be read at once. */
  isLive(key: SessionKey): MaybePromise<boolean> {
    const { store, subjects, clock } = this.#runtime
    const isLiveReading = (reading: RecordRead) =>
      reading.state === 'held' && subjects.isLive(key, reading.record, clock.now()) && this.#mayShow(key, reading)
    const readStored = () => andThen(store.readCommitted(key), isLiveReading)
    return store.whenJournaled(key) ? this.#afterJournal(key, isLiveReading, readStored) : readStored()
  }

  /**
   * Computes the result from a pending state, so that later calls do not overtake the read, but returns it only once
   * the journal has that state. A crash or a full disk must not undo a write that a caller has seen.
   * @param onRefused computes the result if the journal refuses the pending state
   */
  #afterJournal<T>(
    key: SessionKey,
    toResult: (reading: RecordRead) => T,
    onRefused: () => MaybePromise<T>,
  ): Promise<T> {
    const { store } = this.#runtime
    const journalWrite = store.whenJournaled(key)!
    const reading = store.read(key, 'call')
    // The session's cutoffs are still being read, so the pending state cannot be judged yet.
    if (isThenable(reading)) return reading.then(onRefused)
    const result = toResult(reading)
    return journalWrite.then(() => result, onRefused)
  }

  /**
   * Returns true if the id opens the session. It reports a rotated secret that is used after its grace period. For an
   * ended session it also returns true, since a tombstone has no secret to compare.
   */
  idOpensSession(id: ResolvedId, entry: Entry, now: number): boolean {
    const { key, secret } = id
    const { record } = entry
    if (record.kind === 'ended') return true
    if (this.#runtime.subjects.cutoffFor(key, record)) return false
    if (entry.verifiedId === id) return true
    const credentials = record.identity?.credentials
    const secretMatch = matchSecret(credentials, secret, now)
    // Cache the result: a secret that has not been superseded does not expire.
    if (secretMatch === 'open' && opensUntil(credentials, () => secret) === undefined) entry.verifiedId = id
    if (secretMatch === 'reused' && isVisible(record, now)) reportReuse(this.#runtime, key)
    return secretMatch === 'open'
  }

  /** Calls `commit` once, and returns its result when the journal and the write quorum have it. */
  commitAndWait<T>(
    options: WriteOptions,
    commit: () => CommitResult | Promise<CommitResult>,
    toResult: (committed: CommitResult) => T,
  ): MaybePromise<T> {
    const { settings, writes } = this.#runtime
    const hook = contextOf(options).onCommitted
    const hookedToResult = hook ? withHook(hook, toResult) : toResult
    const need = regionsNeeded(options.write ?? settings.write, settings.members, 'write')
    const timeoutMs = callTimeoutMs(settings, options.timeout)
    const missed = contextOf(options).priorRead?.missed
    if (missed) return this.priorReads.commitAfterMiss(missed, options, commit, hookedToResult, need)
    const { awaitsLinks, caller } = contextOf(options)
    if (need > 1 || (awaitsLinks && this.#runtime.links.size > 0 && writes.hasRoom))
      return writes.run(commit, hookedToResult, {
        need,
        awaitsLinks,
        timeoutMs,
        deadline: deadlineOf(settings, options),
        caller,
      })
    const committing = commit()
    return isThenable(committing)
      ? committing.then((committed) => resultOnceJournaled(committed, hookedToResult))
      : resultOnceJournaled(committing, hookedToResult)
  }

  /** Like {@link commitAndWait}, for a logout, which a power loss must not undo either. */
  async commitLogout<T>(
    options: WriteOptions,
    commit: () => CommitResult | Promise<CommitResult>,
    toResult: (committed: CommitResult) => T,
  ): Promise<T> {
    let synced: Promise<void> | undefined
    const result = await this.commitAndWait(options, commit, (committed) => {
      // The disk works while the other regions are waited for. If that wait fails, its error counts.
      if (committed.entry) synced = Promise.resolve(committed.done).then(() => this.#runtime.store.syncNow())
      synced?.catch(() => {})
      return toResult(committed)
    })
    await synced
    return result
  }

  /** Awaits a commit. If its record is corrupt, requests that from the peers and retries once. */
  async #retryAfterHealing<T>(committed: Promise<T>, key: SessionKey, run: () => T | Promise<T>): Promise<T> {
    try {
      return await committed
    } catch (error) {
      if (!isSojournError(error, 'STORE_CORRUPT')) throw error
      await this.heal(key)
      return run()
    }
  }

  /** Requests a corrupt record from the peers. Returns true if all have responded, even with a corrupt copy. */
  async heal(key: SessionKey): Promise<boolean> {
    const { settings, reads, links } = this.#runtime
    const { answered, failed } = await reads.askRegions(key, 'linked', settings.timeoutMs)
    const isReachable = (peer: string) => links.get(peer) !== undefined && !links.syncTracker.isOutOfReach(peer)
    return [...settings.peers.keys()].every(
      (peer) => answered.includes(peer) || (failed.includes(peer) && isReachable(peer)),
    )
  }

  /** Reads a record, and heals it if it is corrupt. @throws STORE_CORRUPT if no peer has it */
  async #readHealed(key: SessionKey, firstRead = this.#runtime.store.read(key)): Promise<Entry | undefined> {
    let reading = await firstRead
    if (reading.state === 'corrupt') {
      const haveAllResponded = await this.heal(key)
      reading = await this.#runtime.store.read(key)
      if (reading.state === 'corrupt' && haveAllResponded)
        throw new SojournError('STORE_CORRUPT', `${LOST_RECORD_TEXT}. Check the disk. The user must log in again`)
    }
    if (reading.state === 'corrupt') throw UNREADABLE.refusal
    return reading.state === 'held' ? reading : undefined
  }

  /** Returns a live session; synchronous if the record can be read at once. @throws STORE_CORRUPT if no peer has it */
  readSession<T extends object>(id: string, resolved: HashedId): MaybePromise<Session<T> | undefined> {
    return this.#runtime.store.whenJournaled(resolved.key)
      ? this.#readPending<T>(id, resolved)
      : this.#readStored<T>(id, resolved)
  }

  #readPending<T extends object>(id: string, resolved: HashedId): Promise<Session<T> | undefined> {
    const toSession = (reading: RecordRead) => this.#sessionIfLive<T>(id, resolved, reading)
    return this.#afterJournal(resolved.key, toSession, () => this.#readStored<T>(id, resolved))
  }

  #readStored<T extends object>(id: string, resolved: HashedId): MaybePromise<Session<T> | undefined> {
    const reading = this.#runtime.store.readCommitted(resolved.key, 'call', resolved)
    return 'state' in reading && reading.state !== 'corrupt'
      ? this.#sessionIfLive<T>(id, resolved, reading)
      : this.#readHealed(resolved.key, reading).then((entry) => this.#sessionIfLive<T>(id, resolved, entry))
  }

  #sessionIfLive<T extends object>(
    id: string,
    resolved: ResolvedId,
    entry: RecordRead | undefined,
  ): Session<T> | undefined {
    const now = this.#runtime.clock.now()
    const isUnexpired = entry?.state === 'held' && now < entry.expiresAt
    if (!isUnexpired && entry?.state !== 'held') this.#runtime.settings.host?.missed(id)
    if (isUnexpired && this.idOpensSession(resolved, entry, now) && this.#mayShow(resolved.key, entry))
      return this.toSession<T>(id, resolved.key, entry)
    if (entry && this.unknownIds.mayOpenElsewhere(resolved, entry)) this.#runtime.reads.checkStored(resolved.key)
    return undefined
  }

  /** @throws UNAVAILABLE if the storage has refused a peer's logout or newer state of this session */
  #mayShow(key: SessionKey, { record }: Entry): true {
    const refused = this.#runtime.intake.refusedLogouts.refusalOf(key, record)
    if (refused) throw refused.refusal
    this.#runtime.reads.checkStored(key)
    return true
  }

  decideEnd(key: SessionKey, record: SessionRecord | undefined, now: number, reason: EndReason) {
    const { settings, store } = this.#runtime
    const maxLifetimeMs = longestLifetimeMs(settings.lifetimes)
    return endSession(record, now, { key, reason, author: store.actor, maxLifetimeMs })
  }

  /** Wraps a stored entry in the session object that callers receive. @param isAsSaved see `LazySession` */
  toSession<T extends object>(id: string, handle: SessionKey, entry: Entry, isAsSaved = false): Session<T> {
    return new LazySession<T>(new StoredSession(id, handle, entry, this.#runtime, isAsSaved))
  }
}

/** True if a session has had the secret of this id, even if it is superseded. */
const hasSecretOf = (id: string, entry: Entry | undefined, now: number): boolean => {
  const { secret } = resolveId(id)
  if (secret === undefined || entry?.record.kind !== 'live') return false
  return matchSecret(entry.record.identity?.credentials, secret, now) !== 'unknown'
}

// These two are kept outside `commitAndWait`, so that the common write without a hook or a wait allocates no closure.

const withHook =
  <T>(hook: (committed: CommitResult) => void, toResult: (committed: CommitResult) => T) =>
  (committed: CommitResult): T => {
    hook(committed)
    return toResult(committed)
  }

const resultOnceJournaled = <T>(committed: CommitResult, toResult: (committed: CommitResult) => T): MaybePromise<T> => {
  const value = toResult(committed)
  return committed.done ? committed.done.then(() => value) : value
}

/** Supplies the fields of a `LazySession` from a cache entry, each only when the caller reads it. */
class StoredSession implements SessionSource {
  readonly id: string
  readonly handle: SessionKey
  readonly isAsSaved: boolean
  readonly #entry: Entry
  readonly #runtime: Runtime

  /** @param entry holds a live record */
  constructor(id: string, handle: SessionKey, entry: Entry, runtime: Runtime, isAsSaved: boolean) {
    this.isAsSaved = isAsSaved
    this.id = id
    this.handle = handle
    this.#entry = entry
    this.#runtime = runtime
  }

  get #record(): LiveRecord {
    return this.#entry.record as LiveRecord
  }

  get createdAt(): number {
    return this.#entry.createdAt
  }

  get expiresAt(): number {
    return this.#entry.expiresAt
  }

  get lastUsedAt(): number {
    return this.#entry.lastUsedAt
  }

  get isNamed(): boolean {
    return this.#entry.hasSubject
  }

  data(): unknown {
    return this.#runtime.store.viewOf(this.#entry)!.data
  }

  fields(): unknown {
    return this.#runtime.store.viewOf(this.#entry)!.fields
  }

  document(): Uint8Array | undefined {
    const document = documentOf(this.#record)
    return document && documentWithOrder(document, this.#record)
  }

  identity(): LoginInfo {
    this.#entry.login ??= this.#runtime.logins.loginOf(this.#record)
    return this.#entry.login
  }

  written(): string {
    return formatWritePosition({ feed: this.#runtime.store.actor, sequence: this.#entry.sequence })
  }

  now(): number {
    return this.#runtime.clock.now()
  }

  idleTimeoutMs(): number {
    return this.#record.idle.idleTimeoutMs
  }

  opensUntil(): number | undefined {
    return opensUntil(this.#record.identity?.credentials, () => resolveId(this.id).secret)
  }
}

// Caches the hashes of recently used ids, because hashing an id takes as long as the rest of a read.

/** Longer ids are not cached. Our own ids have 45 characters, and the Redis keys of Spring and Laravel up to 90. */
const MAX_CACHED_ID_CHARS = 96

/** The hashes of an id, and a bookmark that speeds up finding its record in the store's cache. */
export type HashedId = ResolvedId & RecordBookmark

/** Hashes an id. @throws INVALID_OPTION if it is not a string */
export const hashId = (id: string): HashedId => {
  const { key, secret } = resolveId(id)
  return { key, secret, slot: undefined }
}

/** Returns the stand-in for the id in a call by handle. It opens the session whatever its secret is. */
export const idOfHandle = (key: SessionKey): HashedId => ({ key, secret: ANY_SECRET, slot: undefined })

/**
 * A cache from ids to their hashes. The hashes depend only on the id, so entries never go stale; each
 * call still checks them against the record. Ids are secrets, so the map is never exposed.
 */
export class IdCache {
  readonly #cache: Cache<HashedId>

  /** @param maxEntries the size of the session cache. Caching more ids than sessions would gain little */
  constructor(maxEntries: number, clock: Pick<Clock, 'monotonic'>) {
    this.#cache = new Cache({ maxEntries, maxBytes: Infinity }, clock)
  }

  /** Returns undefined if the id has not opened a session recently. */
  get(id: string): HashedId | undefined {
    return this.#cache.get(id)
  }

  /** Returns the cached hashes, or computes them. @throws INVALID_OPTION if the id is not a string */
  resolve(id: string): HashedId {
    return this.get(id) ?? hashId(id)
  }

  /** Caches an id. Call it only after the id has opened its session. */
  add(id: string, resolved: HashedId): void {
    if (id.length > MAX_CACHED_ID_CHARS) return
    // Copy the id, because a slice of a longer string, such as a Cookie header, would keep that string in memory.
    this.#cache.set(Buffer.from(id).toString(), resolved)
  }
}
