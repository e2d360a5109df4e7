/** Reads and changes records, with the journal, the rows, the cache and the index behind it. */
import type {
  Ancestor,
  Decided,
  Decision,
  FeedId,
  MaybePromise,
  Row,
  SessionKey,
  SessionRecord,
  View,
} from '@sojourn/core/internal'
import { dueAt, expiresAt, longestLifeMs, materialize, SojournError, viewForCaller } from '@sojourn/core/internal'
import { snapshotRows } from './copies/snapshot.js'
import type { FeedCursor } from './index/feed-order.js'
import type { IndexView } from './index/index-view.js'
import type { Origin, SessionIndex } from './index/session-index.js'
import { type Commit, type Committed, Items, nextState, purgeOf, type TransactOptions } from './journal/commit.js'
import type { JournalReaders } from './journal/readers.js'
import { JournalTail } from './journal/tail.js'
import { closeParts, openParts, type RecordStoreOptions, type StoreParts } from './opening/parts.js'
import type { Recovered } from './opening/recovery.js'
import type { StoreState } from './opening/state.js'
import type { Entry } from './records/entry.js'
import { type Journaled, type ReadFor, type Reading, type RecordBookmark, RecordReader } from './records/reader.js'
import { indexChangeOf, rowOf } from './records/row.js'

export type { RecordStoreOptions } from './opening/parts.js'

type Pending = Commit & { done: Promise<void> }

/**
 * The records of one replica. All reads and changes go through it.
 * @example
 * const store = await RecordStore.open({ engine: levelEngine, location: './data', region: 'eu', …ports })
 * const made = store.transact(key, (reading) => decide(reading))
 */
export class RecordStore {
  readonly actor: FeedId
  readonly lineage: readonly Ancestor[]
  /** The result of the recovery. */
  readonly recovered: Recovered
  readonly tail: JournalTail
  readonly notes: StoreParts<Pending>['notes']
  readonly writeIds: Pick<StoreParts<Pending>['writeIds'], 'has'>
  readonly unverified: StoreParts<Pending>['unverified']
  readonly format: StoreParts<Pending>['format']
  /** The named readers of the journal. */
  readonly readers: Pick<JournalReaders, 'follow' | 'save' | 'release' | 'forgetAbsent'>
  readonly #options: RecordStoreOptions
  readonly #parts: StoreParts<Pending>
  readonly #index: SessionIndex
  readonly #reader: RecordReader<Pending>
  readonly #items: Items
  /** The last assigned sequence. */
  #head: number
  /** Everything up to this sequence is in the journal. */
  #committed: number
  #expiredThrough: number
  #closed = false

  private constructor(options: RecordStoreOptions, parts: StoreParts<Pending>) {
    const { storage, index, checkpoint, recovered, incarnation } = parts
    this.#options = options
    this.#parts = parts
    this.#index = index
    this.recovered = recovered
    ;({ notes: this.notes, writeIds: this.writeIds, readers: this.readers } = parts)
    ;({ unverified: this.unverified, format: this.format } = parts)
    ;({ actor: this.actor, lineage: this.lineage } = incarnation)
    this.#head = this.#committed = recovered.head
    this.#expiredThrough = recovered.progress.expiredThrough
    this.tail = new JournalTail(options.limits, recovered.head)
    this.#items = new Items(options.limits)
    this.#reader = new RecordReader({
      rows: storage.rows,
      index,
      checkpoint,
      limits: options.limits,
      writer: parts.writer,
      corrupt: (key) => this.markCorrupt(key),
    })
  }

  /** @throws STORE_LOCKED, STORE_FOREIGN, STORE_CORRUPT, STORE_FORMAT, STORE_FAILED */
  static async open(options: RecordStoreOptions): Promise<RecordStore> {
    // The parts call back as soon as they are open, before the store exists.
    let store: RecordStore | undefined
    const parts = await openParts<Pending>(options, {
      progress: () => store?.progress,
      stateAt: (checkpoint) => store!.stateAt(checkpoint),
      appended: (commits) => store?.appended(commits),
      failed: (commits, error) => store?.refused(commits, error),
    })
    store = new RecordStore(options, parts)
    // The recovered commits may already exceed the limit.
    parts.checkpoint.poll()
    return store
  }

  /** @internal For `StoreCopy`. */
  get parts(): StoreParts<Pending> {
    return this.#parts
  }

  get head(): number {
    return this.#head
  }

  get committed(): number {
    return this.#committed
  }

  get inherited(): Uint8Array | undefined {
    return this.#parts.inherited
  }

  get counts() {
    return this.#index.counts
  }

  get cached() {
    return this.#reader.cached
  }

  get pendingCommits(): number {
    return this.#parts.writer.pending
  }

  /** The store's figures, except those of the cache. */
  get figures() {
    const { checkpoint, storage } = this.#parts
    return {
      indexBytes: this.#index.bytes,
      journalBytes: storage.journal.bytes,
      uncheckpointed: { records: checkpoint.count, bytes: checkpoint.bytes },
      checkpoints: { ...checkpoint.totals },
    }
  }

  /** The read-only index. */
  get index(): IndexView {
    return this.#index
  }

  /** The latest state of a record, for decisions; a promise if the engine is asynchronous. @throws STORE_FAILED, STORE_FENCED */
  read(key: SessionKey, why: ReadFor = 'decision'): MaybePromise<Reading> {
    return this.#reader.read(key, why)
  }

  /** The latest state of a record, for answers: the journal has it (ADR 6). @throws STORE_FAILED, STORE_FENCED */
  readCommitted(key: SessionKey, why: ReadFor = 'decision', bookmark?: RecordBookmark): MaybePromise<Reading> {
    return this.#reader.readCommitted(key, why, bookmark)
  }

  /** See {@link RecordReader.readAhead}. */
  readAhead(among: readonly SessionKey[] | FeedCursor, at: number): void {
    this.#reader.readAhead(among, at)
  }

  /** The state of a record in the journal, for sending to peers: the disk may still refuse later commits (ADR 6). @throws STORE_FAILED */
  journaled(key: SessionKey): MaybePromise<Journaled> {
    return this.#reader.journaled(key)
  }

  /**
   * Reads several records, and calls `run` while they are all current: in this turn, unless the engine is asynchronous.
   * Use it for decisions about several records.
   * @throws STORE_FAILED, and the errors of `run`
   * @example store.load([from, to], ([before, room]) => store.enter(to, room!, decide(before!), {}))
   */
  load<T>(
    keys: readonly SessionKey[],
    run: (readings: readonly Reading[]) => T,
    why: ReadFor = 'decision',
  ): MaybePromise<T> {
    return this.#reader.load(keys, run, why)
  }

  /** The visible data of a live record, created once per state. */
  viewOf(entry: Entry): View | undefined {
    if (entry.record.kind !== 'live') return undefined
    entry.view ??= materialize(entry.record.document)
    return viewForCaller(entry.view)
  }

  /**
   * Changes a record: reads it, decides, and commits the decision in one turn. The new state is visible at once, and in
   * the journal when `done` resolves. With an asynchronous engine, the record is read first.
   * @throws the errors of the decision; OVERLOADED, STORE_FENCED, REPLICA_CLOSED; the record is unchanged then
   */
  transact(
    key: SessionKey,
    decide: (reading: Reading) => Decided,
    options: TransactOptions = {},
  ): MaybePromise<Committed> {
    this.#admit(options)
    const why = options.isCatchUp ? 'scan' : options.source === undefined ? 'call' : 'decision'
    const reading = this.#reader.read(key, why, options.bookmark)
    if (!(reading instanceof Promise)) return this.#decide(key, reading, decide, options)
    const late = ([latest]: readonly Reading[]) => {
      this.#admit(options)
      return this.#decide(key, latest!, decide, options)
    }
    return this.#reader.loadLate([key], [reading], late, why)
  }

  #decide(
    key: SessionKey,
    reading: Reading,
    decide: (reading: Reading) => Decided,
    options: TransactOptions,
  ): MaybePromise<Committed> {
    const decided = decide(reading)
    if (!('refusal' in decided)) return this.#commit(key, reading, decided, options)
    // Its reason may be a commit that the journal still refuses.
    const settled = this.#reader.whenSettled(key)
    if (settled === undefined) throw decided.refusal
    return settled.then(() => this.transact(key, decide, options))
  }

  /**
   * Commits a decision that was made in this turn, based on `reading`. Commits of one turn share a promise.
   * @throws OVERLOADED, STORE_FENCED, REPLICA_CLOSED; the record is unchanged then
   */
  enter(key: SessionKey, reading: Reading, decision: Decision, options: TransactOptions): Committed {
    this.#admit(options)
    return this.#commit(key, reading, decision, options)
  }

  /** Items of peers are limited by their acknowledgement, which waits for {@link whenWritable}. */
  #admit({ isAdmitted, source }: TransactOptions): void {
    if (this.#closed) throw new SojournError('REPLICA_CLOSED', 'the replica was closed')
    if (isAdmitted) return
    const { writer, checkpoint } = this.#parts
    writer.admit()
    if (source === undefined) checkpoint.admit()
  }

  /** Resolves when checkpoints have made room for more changes; undefined if there is room now. */
  whenWritable(): Promise<void> | undefined {
    return this.#parts.checkpoint.whenWritable()
  }

  #commit(key: SessionKey, reading: Reading, decision: Decision, options: TransactOptions): Committed {
    const { next } = decision
    if (next === undefined) {
      if (options.writeId) this.#parts.writer.made(options.writeId)
      const entry = reading.state === 'held' ? reading : undefined
      const [sequence, bytes] = [entry?.sequence ?? 0, entry?.size ?? 0]
      return { decision, entry, sequence, bytes, done: this.written(key) }
    }
    const { entry, encoded, item } = nextState(key, reading, decision, next, this.#head + 1)
    options.checkSize?.(encoded.length, next, reading, entry.view)
    const origin = decision.isRevived ? undefined : this.#inherit(key, reading, options.origin)
    if (options.writeId) this.#parts.writer.made(options.writeId)
    this.#head++
    const commit: Commit = {
      key,
      sequence: entry.sequence,
      base: reading.state === 'held' ? reading.sequence : 0,
      entry,
      row: rowOf(key, entry.record, encoded, entry.sequence, origin),
      item: item ?? this.#items.of(key, decision, encoded, options.bytes),
      origin,
      event: decision.event,
      source: options.source ?? 'local',
      isCatchUp: options.isCatchUp ?? false,
      bookmark: options.bookmark,
      done: undefined,
    }
    this.notes.annotator?.(commit, reading, options)
    return { decision, entry, sequence: entry.sequence, bytes: entry.size, done: this.#add(commit) }
  }

  #add(commit: Commit): Promise<void> {
    const pending = commit as Pending
    pending.done = this.#parts.writer.add(pending)
    this.#reader.addPending(pending)
    return pending.done
  }

  /** A record has an origin only if all its content came from there, so that peers may skip it. */
  #inherit(key: SessionKey, reading: Reading, origin: Origin | undefined): Origin | undefined {
    if (origin === undefined || reading.state === 'absent') return origin
    const pending = this.#reader.pending(key)
    const previous = pending ? pending.origin : this.#index.originOf(key)
    return previous?.feed === origin.feed ? origin : undefined
  }

  /** Resolves when the result of {@link read} is in the journal; undefined if it already is. */
  written(key: SessionKey): Promise<void> | undefined {
    return this.#reader.pending(key)?.done
  }

  /** Removes a record and its index data. Purges are not replicated: every store makes its own. */
  purge(key: SessionKey): Promise<void> {
    return this.#add(purgeOf(key, this.#head))
  }

  /** @internal Called when the journal has these commits. */
  appended(commits: readonly Pending[]): void {
    const { clock } = this.#options
    const committedAt = clock.monotonic()
    const now = clock.now()
    for (const commit of commits) {
      const { key, sequence, row, item, origin } = commit
      this.#committed = Math.max(this.#committed, sequence)
      if (row && item) {
        if (!this.#index.put(key, indexChangeOf(row, now))) this.#parts.erasure.replaced()
        this.#parts.checkpoint.put(key, row)
        this.tail.push({ key, sequence, origin, committedAt, item })
      } else {
        if (this.#index.has(key)) this.#parts.erasure.replaced()
        this.#index.remove(key)
        this.#parts.checkpoint.put(key, undefined)
      }
      this.#reader.settled(commit)
    }
    this.#parts.checkpoint.poll()
    this.#options.committed(commits)
  }

  /** @internal Called when the journal has refused these commits. */
  refused(commits: readonly Pending[], error: unknown): void {
    for (const commit of commits) this.#reader.failed(commit)
    this.#options.refused(commits.map(({ key }) => key))
    this.#options.failed(error)
  }

  /** Marks a record as unreadable. A peer heals it, or it is given up when no region can have it any more. */
  markCorrupt(key: SessionKey): void {
    const { clock, maxLifetimeMs, corrupt } = this.#options
    this.#index.markCorrupt(key, clock.now() + longestLifeMs(maxLifetimeMs))
    this.unverified.add(key)
    corrupt(key)
  }

  /** Stores the expiry state of a record and the time of its next check. Returns true if its expiry is new. */
  lookAgain(key: SessionKey, record: SessionRecord | undefined, now: number, at: number): boolean {
    const known = this.#index.get(key)
    const isExpired = record?.kind === 'live' && expiresAt(record) <= now
    this.#index.markPassed(key, isExpired, record !== undefined && dueAt(record) <= now)
    this.#index.setDue(key, at)
    return isExpired && known?.isExpired === false
  }

  postpone(key: SessionKey, at: number): void {
    this.#index.setDue(key, at)
  }

  /** Expiries up to this time have been reported. */
  get expiredThrough(): number {
    return this.#expiredThrough
  }

  advanceExpired(time: number): void {
    if (time === this.#expiredThrough) return
    this.#expiredThrough = time
    this.progressed()
  }

  /** Called after the vector has changed, to write it to the journal soon. */
  progressed(): void {
    this.#parts.writer.progressed()
  }

  /** @internal */
  get progress() {
    return { vector: this.#options.vector(), expiredThrough: this.#expiredThrough }
  }

  /** @internal */
  stateAt(checkpoint: number, indexRows = 0): StoreState {
    const known = { format: this.format.current, actor: this.actor, lineage: this.lineage }
    return { ...known, ...this.progress, head: this.#committed, checkpoint, indexRows, isIndexCurrent: true }
  }

  /** A copy of the store for `fillStore`. No record is older than the first step. */
  rows(): AsyncIterable<readonly Row[]> {
    return snapshotRows(this, this.#options.clock, () => this.#admit({ isAdmitted: true }))
  }

  /**
   * Writes the whole journal to the rows and drops it, even if readers still need it.
   * @throws REPLICA_CLOSED, STORE_FAILED, STORE_FENCED, STORE_CORRUPT
   */
  async checkpoint(): Promise<void> {
    const { readers, writer, checkpoint } = this.#parts
    // An append that timed out may be in the journal, or still arrive. Only a successful append rules that out.
    await writer.write()
    await readers.release(writer.head)
    await checkpoint.now()
  }

  /** Writes pending commits, makes a checkpoint, and closes the storage. */
  async close(): Promise<void> {
    this.#closed = true
    await closeParts(this.#parts, (...last) => this.stateAt(...last), this.#options.handover)
  }
}
