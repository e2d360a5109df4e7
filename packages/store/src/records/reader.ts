/**
 * The read path of a store. It looks for the latest state of a record in this order:
 * 1. the *pending* commits, which are not in the journal yet;
 * 2. the cache;
 * 3. the row cache's changed rows, which are in the journal and wait for a checkpoint;
 * 4. its clean rows, except for a scan, which must find damage;
 * 5. the engine's rows, which a remote database returns asynchronously.
 */
import {
  Cache,
  decodeTrustedRecord,
  documentOf,
  encodeRecord,
  isSojournError,
  isThenable,
  longestLifeMs,
  type MaybePromise,
  type SessionKey,
  type SessionRecord,
} from '@sojourn/core/internal'
import type { Sweeper } from '../bodies/sweeper.js'
import type { FeedCursor } from '../index/slots.js'
import type { CheckpointContext } from '../journal/checkpoint.js'
import type { PendingCommit } from '../journal/commit.js'
import { ReadAhead, ROWS_AHEAD } from './read-ahead.js'
import {
  decodeRecordRow,
  Entry,
  type MissingRecord,
  type RecordBookmark,
  type RecordRead,
  recordRowKey,
} from './row.js'
import { CachedRow } from './row-cache.js'

/** Like {@link RecordRead}, for a read that ignores pending commits. */
export type JournaledRead = JournaledRecord | MissingRecord

/**
 * The purpose of a read decides how it uses the cache:
 * - `call`: an app's call, which counts as a hit or a miss. `decision`: an internal read, which does not.
 * - `merge`: for a peer's write. Most sessions are used in one region only, so a row that the row cache has gets no entry.
 * - `scan`: one of many reads, whose result is not cached.
 * - `memory`: a record that is neither pending nor cached counts as absent. Its cutoffs are not loaded.
 */
export type ReadPurpose = 'call' | 'decision' | 'merge' | 'scan' | 'memory'

/** The keys of a scan, or its cursor. */
export type ScanSource = readonly SessionKey[] | FeedCursor

const ABSENT: MissingRecord = { state: 'absent' }
const CORRUPT: MissingRecord = { state: 'corrupt' }

type ReaderContext = CheckpointContext & { readonly sweeper: Sweeper | undefined }

export class RecordReader {
  readonly #context: ReaderContext
  readonly #cache: Cache<Entry>
  /** The latest pending state of each key. It takes precedence over the cache. */
  readonly #pending = new Map<SessionKey, PendingCommit>()
  readonly #prefetcher: ReadAhead
  #hits = 0
  #misses = 0

  /** @param onCorrupt called once for each unreadable record, until it is repaired */
  constructor(context: ReaderContext) {
    this.#context = context
    const { maxCacheEntries: maxEntries, maxCacheBytes: maxBytes } = context.limits
    this.#cache = new Cache({ maxEntries, maxBytes }, context.clock)
    this.#prefetcher = new ReadAhead(context.rows)
  }

  /** The size of the cache, and its hits and misses. */
  get cached() {
    return { entries: this.#cache.count, bytes: this.#cache.bytes, hits: this.#hits, misses: this.#misses }
  }

  /**
   * Returns the latest state for decisions, including pending commits. It is a promise only if the engine is asynchronous.
   * @throws STORE_FAILED, STORE_FENCED
   */
  read(key: SessionKey, purpose: ReadPurpose = 'decision', bookmark?: RecordBookmark): MaybePromise<RecordRead> {
    const reading = this.#find(key, purpose, bookmark)
    if (purpose === 'memory') return reading
    return isThenable(reading) ? this.#latestAfter(key, reading) : this.#latestWithCutoffs(key, reading)
  }

  /** Finishes an asynchronous read, during which a commit may have arrived. */
  #latestAfter(key: SessionKey, reading: Promise<RecordRead>): Promise<RecordRead> {
    return reading.then((loaded) => this.#latestWithCutoffs(key, this.#findInMemory(key) ?? loaded))
  }

  #latestWithCutoffs(key: SessionKey, reading: RecordRead): MaybePromise<RecordRead> {
    const loading = this.#withCutoffs(key, reading)
    return isThenable(loading) ? this.#latestAfter(key, loading) : loading
  }

  /** Returns a reading once the cutoffs that can end its session are loaded, so that decisions need not wait. */
  #withCutoffs(key: SessionKey, reading: RecordRead): MaybePromise<RecordRead> {
    if (reading.state !== 'held' || reading.record.kind !== 'live') return reading
    return this.#context.loadCutoffs?.(key, reading.record)?.then(() => reading) ?? reading
  }

  #find(key: SessionKey, purpose: ReadPurpose, bookmark: RecordBookmark | undefined): MaybePromise<RecordRead> {
    this.#checkOwner()
    const inMemory = this.#findInMemory(key, bookmark)
    if (purpose === 'call') {
      const { rowCache, index } = this.#context
      if (inMemory || rowCache.changed(key) || rowCache.clean(key)) this.#hits++
      else if (index.has(key)) this.#misses++
    }
    if (inMemory || purpose === 'memory') return inMemory ?? ABSENT
    if (purpose === 'scan') return this.#readRow(key, entryOf)
    return this.#readRow(key, purpose === 'merge' ? this.#buildEntryForMerge : this.#buildAndCacheEntry)
  }

  /**
   * Prefetches for a scan of a remote engine. Call it before each read, with the number of reads so far: at intervals,
   * it requests the next rows together.
   */
  readAhead(source: ScanSource, readCount: number): void {
    if (!this.#context.writer.isRemote || readCount % ROWS_AHEAD > 0) return
    for (const [key, sequence] of this.#rowsToRead(source, readCount)) this.#prefetcher.request(key, sequence)
  }

  /**
   * Like {@link readAhead}, for a long scan. A directory with split rows reads the next ones in the engine's threads, and
   * the scan must await that. Its reads stay synchronous, so that a call for the same record never waits for a scan.
   */
  loadAhead(source: ScanSource, readCount: number): Promise<void> | undefined {
    const { writer, sweeper } = this.#context
    this.readAhead(source, readCount)
    if (writer.isRemote || !sweeper?.isSplit || this.#rowsToRead(source, readCount, 1).length === 0) return undefined
    const wanted = this.#rowsToRead(source, readCount)
    const loading = sweeper.splitRows.getFirst(wanted.map(([key]) => recordRowKey(key)))
    return loading.then((rows) => this.#prefetcher.addBatch(wanted, rows))
  }

  /** Drops the prefetched rows, because the store's next owner may change them. */
  protected dropPrefetched(): void {
    this.#prefetcher.clear()
  }

  /** Returns the keys and sequences of those of a scan's next records that only the engine has. */
  #rowsToRead(source: ScanSource, readCount: number, count = ROWS_AHEAD): [SessionKey, number][] {
    const { index, rowCache } = this.#context
    // Copy a cursor, so that it does not move.
    const keys = 'slot' in source ? index.nextKeys({ ...source }, count) : source.slice(readCount, readCount + count)
    const rows: [SessionKey, number][] = []
    for (const key of keys) {
      const sequence = index.sequenceOf(key)
      if (sequence === undefined || this.#prefetcher.has(key, sequence)) continue
      if (!index.isCorrupt(key) && !rowCache.changes.has(key) && !this.#findInMemory(key)) rows.push([key, sequence])
    }
    return rows
  }

  /**
   * Like {@link read}, for answers: it never returns a state that is not in the journal yet.
   * @throws STORE_FAILED, STORE_FENCED
   */
  readCommitted(
    key: SessionKey,
    purpose: ReadPurpose = 'decision',
    bookmark?: RecordBookmark,
  ): MaybePromise<RecordRead> {
    const settled = this.whenSettled(key)
    if (settled && purpose === 'call') this.#hits++
    // Wait only for the current commit. Waiting for later ones too could take forever.
    const reading = settled?.then(() => this.readStored(key, purpose)) ?? this.#find(key, purpose, bookmark)
    return isThenable(reading)
      ? reading.then((loaded) => this.#withCutoffs(key, loaded))
      : this.#withCutoffs(key, reading)
  }

  /** Returns the state in the journal through the cache, and ignores pending commits. @throws STORE_FAILED */
  protected readStored(key: SessionKey, purpose: ReadPurpose): MaybePromise<RecordRead> {
    return this.#cache.get(key) ?? this.#readRow(key, purpose === 'scan' ? entryOf : this.#buildAndCacheEntry)
  }

  /** Resolves when the journal has accepted or refused a record's pending commit. Undefined if there is none. */
  protected whenSettled(key: SessionKey): Promise<void> | undefined {
    return this.pending(key)?.done.then(
      () => this.#checkOwner(),
      () => this.#checkOwner(),
    )
  }

  /** Refuses reads once another owner has taken the store, and may have changed any record. @throws STORE_FENCED */
  #checkOwner(): void {
    const { fenceError } = this.#context.writer
    if (fenceError) throw fenceError
  }

  /**
   * Returns the state in the journal for peers, ignoring pending commits, which the disk may still refuse.
   * @throws STORE_FAILED
   */
  journaled(key: SessionKey): MaybePromise<JournaledRead> {
    const entry = this.#cache.get(key)
    const row = this.#context.rowCache.changed(key)
    if (entry || (row && !this.#context.index.isCorrupt(key)))
      return new JournaledRecord((entry ?? row!).sequence, entry?.record, row?.encoded)
    return this.#readRow(key, journaledRecordOf)
  }

  /**
   * Reads records, and calls `run` in a tick in which all of them are still current. That is this tick, unless the
   * engine is asynchronous. Use it for decisions about several records.
   * @throws STORE_FAILED, and the errors of `run`
   * @example store.load([from, to], ([source, target]) => store.commitDecision(to, target!, decide(source!), {}))
   */
  load<T>(
    keys: readonly SessionKey[],
    run: (readings: readonly RecordRead[]) => T,
    purpose: ReadPurpose = 'decision',
  ): MaybePromise<T> {
    const readings: MaybePromise<RecordRead>[] = []
    let isAsync = false
    for (const key of keys) {
      const reading = this.#startRead(key, purpose)
      isAsync ||= isThenable(reading)
      readings.push(reading)
    }
    return isAsync ? this.finishLoad(keys, readings, run, purpose) : run(readings as RecordRead[])
  }

  /** Continues {@link load} after asynchronous reads. Records that changed meanwhile are read again. */
  protected async finishLoad<T>(
    keys: readonly SessionKey[],
    readings: readonly MaybePromise<RecordRead>[],
    run: (readings: readonly RecordRead[]) => MaybePromise<T>,
    purpose: ReadPurpose,
  ): Promise<T> {
    const loaded = await Promise.all(readings)
    const current = keys.map((key, index) =>
      this.#isLatest(key, loaded[index]!) ? loaded[index]! : this.#startRead(key, purpose),
    )
    return current.some((reading) => isThenable(reading))
      ? this.finishLoad(keys, current, run, purpose)
      : run(current as RecordRead[])
  }

  /** Starts one of several reads. If another fails first, nobody awaits this one, so its rejection is suppressed. */
  #startRead(key: SessionKey, purpose: ReadPurpose): MaybePromise<RecordRead> {
    const reading = this.read(key, purpose)
    if (isThenable(reading)) reading.catch(() => {})
    return reading
  }

  #isLatest(key: SessionKey, reading: RecordRead): boolean {
    const { index } = this.#context
    const isSame = reading.state === 'held' && index.sequenceOf(key) === reading.sequence
    return isSame && !this.#pending.has(key) && !index.isCorrupt(key)
  }

  #findInMemory(key: SessionKey, bookmark?: RecordBookmark): RecordRead | undefined {
    const pending = this.pending(key)
    return pending ? (pending.entry ?? ABSENT) : this.#cache.get(key, bookmark)
  }

  /** Reads a record's journaled state, from the rows that await a checkpoint or from the engine. */
  #readRow<Result>(key: SessionKey, fromRow: FromRow<Result>): MaybePromise<Result | MissingRecord> {
    const { index, rowCache, rows, writer } = this.#context
    const sequence = index.sequenceOf(key)
    if (sequence === undefined) return ABSENT
    if (index.isCorrupt(key)) return CORRUPT
    const isCaching = fromRow === this.#buildAndCacheEntry || fromRow === this.#buildEntryForMerge
    const row = rowCache.changed(key) ?? (isCaching ? rowCache.clean(key) : undefined)
    if (row) return this.#build(key, row, fromRow)
    try {
      const rowKey = recordRowKey(key)
      const value = this.#prefetcher.take(key, sequence) ?? rows.get(rowKey)
      // An older version, which a damaged engine may return, is treated as corrupt.
      const buildIfIntact = (bytes: Uint8Array | undefined) => {
        const stored = decodeRecordRow(rowKey, bytes)
        if (stored?.sequence !== sequence) return undefined
        return this.#build(key, isCaching ? rowCache.keep(key, stored) : stored, fromRow, bytes)
      }
      if (!isThenable(value)) return buildIfIntact(value) ?? this.#reportCorrupt(key)
      // If the record changed meanwhile, the row is out of date.
      const isOutdated = () => {
        this.#checkOwner()
        return index.sequenceOf(key) !== sequence
      }
      // A database may instead have lost its last writes in a failover. An append reveals that, and fences the store.
      const onWrongRow = async () => {
        if (writer.isRemote) await writer.write().catch(() => {})
        return isOutdated() ? this.#readRow(key, fromRow) : this.#reportCorrupt(key)
      }
      return value.then<Result | MissingRecord, Result | MissingRecord>(
        (loaded) => (isOutdated() ? this.#readRow(key, fromRow) : (buildIfIntact(loaded) ?? onWrongRow())),
        (error: unknown) => (isOutdated() ? this.#readRow(key, fromRow) : this.#handleReadError(key, error)),
      )
    } catch (error) {
      return this.#handleReadError(key, error)
    }
  }

  /** A row that the engine reports as corrupt is treated like one with a wrong checksum. */
  #handleReadError(key: SessionKey, error: unknown): MissingRecord {
    if (isSojournError(error, 'STORE_CORRUPT')) return this.#reportCorrupt(key)
    throw error
  }

  #reportCorrupt(key: SessionKey): MissingRecord {
    const { index } = this.#context
    if (!index.has(key)) return ABSENT
    if (!index.isCorrupt(key)) this.markCorrupt(key)
    return CORRUPT
  }

  /** Marks a record as unreadable. A peer repairs it, or it is purged when no region can have it any more. */
  markCorrupt(key: SessionKey): void {
    const { index, unverified, clock, maxLifetimeMs, purgeGraceMs = 0, corrupt } = this.#context
    index.markCorrupt(key, clock.now() + longestLifeMs(maxLifetimeMs) + purgeGraceMs)
    unverified.add(key)
    corrupt(key)
  }

  #build<Result>(
    key: SessionKey,
    row: CachedRow,
    fromRow: FromRow<Result>,
    value?: Uint8Array,
  ): Result | MissingRecord {
    try {
      return fromRow(row, key, value)
    } catch (error) {
      return this.#handleReadError(key, error)
    }
  }

  readonly #buildAndCacheEntry: FromRow<Entry> = (row, key) => {
    const entry = entryOf(new CachedRow(row))
    this.#cache.set(key, entry, entry.size)
    return entry
  }

  readonly #buildEntryForMerge: FromRow<Entry> = (row, key, value) =>
    value === undefined ? entryOf(row) : this.#buildAndCacheEntry(row, key, value)

  protected pending(key: SessionKey): PendingCommit | undefined {
    return this.#pending.size > 0 ? this.#pending.get(key) : undefined
  }

  protected addPending(pending: PendingCommit): void {
    this.#pending.set(pending.key, pending)
  }

  /** Moves a pending state to the cache, once the journal has its commit. */
  protected onJournaled(pending: PendingCommit): void {
    const { key, entry, source, bookmark } = pending
    // A peer's write must not displace the sessions that are in use here.
    if (entry && (source === 'local' || this.#cache.has(key))) this.#cache.set(key, entry, entry.size, bookmark)
    else this.#cache.delete(key)
    if (this.#pending.get(key) === pending) this.#pending.delete(key)
  }

  /** Discards a pending state that the journal has refused, so that the previous state applies again. */
  protected discardPending({ key }: PendingCommit): void {
    this.#pending.delete(key)
    this.#cache.delete(key)
  }
}

/** Builds the result of a read from a row, and from its value if the engine was read. @throws STORE_CORRUPT */
type FromRow<Result> = (row: CachedRow, key: SessionKey, value: Uint8Array | undefined) => Result

/** The row's checksum is right, and its document was validated before it was written. */
const entryOf = ({ encoded, sequence }: CachedRow): Entry =>
  new Entry(decodeTrustedRecord(encoded), sequence, encoded.length)

/** Wraps a row without decoding it. Its checksum has been verified, so its bytes can go to a peer as they are. */
const journaledRecordOf: FromRow<JournaledRecord> = ({ encoded, sequence }, _, value) =>
  new JournaledRecord(sequence, undefined, encoded, value)

/** A record as an object, as bytes, or both. The missing form is computed on first use. */
class JournaledRecord {
  readonly state = 'held'
  readonly sequence: number
  /** The verified value of the record's row, if it was read from the engine. */
  readonly rowValue: Uint8Array | undefined
  #record: SessionRecord | undefined
  #encoded: Uint8Array | undefined

  constructor(
    sequence: number,
    record: SessionRecord | undefined,
    encoded: Uint8Array | undefined,
    rowValue?: Uint8Array,
  ) {
    this.sequence = sequence
    this.rowValue = rowValue
    this.#record = record
    this.#encoded = encoded
  }

  get record(): SessionRecord {
    this.#record ??= decodeTrustedRecord(this.#encoded!)
    return this.#record
  }

  get encoded(): Uint8Array {
    this.#encoded ??= encodeRecord(this.#record!, documentOf(this.#record!))
    return this.#encoded
  }
}
