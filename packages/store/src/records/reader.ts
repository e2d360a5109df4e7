/**
 * The read path of a store. It looks for the latest state of a record in the pending commits, then in the cache, then
 * among the records that wait for a checkpoint, and finally in the rows.
 */
import type { Limits, MaybePromise, Rows, SessionKey, SessionRecord } from '@sojourn/core/internal'
import { decodeRecord, encodeRecord, isSojournError, OWN_LIMITS, RestingRecord, resting } from '@sojourn/core/internal'
import type { FeedCursor } from '../index/feed-order.js'
import type { SessionIndex } from '../index/session-index.js'
import type { Checkpoint } from '../journal/checkpoint.js'
import type { JournalCommit } from '../journal/entry.js'
import type { JournalWriter } from '../journal/writer.js'
import { type Bookmark, Cache } from './cache.js'
import { type Entry, newEntry } from './entry.js'
import { ReadAhead, ROWS_AHEAD } from './read-ahead.js'
import { decodeRecordRow, type RecordRow, recordRowKey } from './row.js'

export type RecordBookmark = Bookmark<Entry>

/** A record that cannot be returned. `corrupt` means that it exists but cannot be read here. */
type Missing = { readonly state: 'absent' } | { readonly state: 'corrupt' }

/** The latest state of a record. */
export type Reading = Entry | Missing

/** The state of a record in the journal. */
export type Journaled = JournaledRecord | Missing

/**
 * The purpose of a read. A `call` counts as a cache hit or miss, and a `decision` does not. A `scan` over many records
 * leaves the cache unchanged. With `memory`, a record that would have to be loaded counts as absent.
 */
export type ReadFor = 'call' | 'decision' | 'scan' | 'memory'

const ABSENT: Missing = { state: 'absent' }
const CORRUPT: Missing = { state: 'corrupt' }

/** A state that is not in the journal yet. */
export interface PendingRecord {
  readonly key: SessionKey
  /** Undefined for a purge. */
  readonly entry: Entry | undefined
  /** True for a commit of a catch-up, which must not displace cached records. */
  readonly isCatchUp: boolean
  readonly bookmark: RecordBookmark | undefined
}

type Waiting = PendingRecord & {
  /** Resolves when the journal has it, and rejects if it was refused. */
  readonly done: Promise<void>
}

export interface RecordReaderOptions {
  readonly rows: Rows
  readonly index: SessionIndex
  readonly checkpoint: Checkpoint
  readonly limits: Limits
  readonly writer: Pick<JournalWriter<PendingRecord & JournalCommit>, 'isRemote' | 'fenced'>
  /** Called once for each unreadable record, until it is healed. */
  readonly corrupt: (key: SessionKey) => void
}

export class RecordReader<P extends Waiting> {
  readonly #options: RecordReaderOptions
  readonly #cache: Cache<Entry>
  /** The latest pending state of each key. It takes precedence over the cache. */
  readonly #pending = new Map<SessionKey, P>()
  readonly #ahead: ReadAhead
  #hits = 0
  #misses = 0

  constructor(options: RecordReaderOptions) {
    this.#options = options
    this.#cache = new Cache(options.limits.maxCacheEntries, options.limits.maxCacheBytes)
    this.#ahead = new ReadAhead(options.rows)
  }

  get cached() {
    return { entries: this.#cache.count, bytes: this.#cache.bytes, hits: this.#hits, misses: this.#misses }
  }

  /**
   * Returns the latest state, including pending commits. It is a promise only if the engine is asynchronous.
   * @throws STORE_FAILED, STORE_FENCED
   */
  read(key: SessionKey, why: ReadFor, bookmark?: RecordBookmark): MaybePromise<Reading> {
    const reading = this.#find(key, why, bookmark)
    // A commit may have arrived during the read.
    return reading instanceof Promise ? reading.then((late) => this.#inMemory(key) ?? late) : reading
  }

  #find(key: SessionKey, why: ReadFor, bookmark: RecordBookmark | undefined): MaybePromise<Reading> {
    this.#checkOwner()
    const known = this.#inMemory(key, bookmark)
    if (why === 'call') {
      if (known) this.#hits++
      else if (this.#options.index.has(key)) this.#misses++
    }
    if (known || why === 'memory') return known ?? ABSENT
    return this.#load(key, why === 'scan' ? entryOf : this.#cacheEntry)
  }

  /**
   * Prefetches for a scan. Call it before each read: at intervals, it requests the next rows together from a remote
   * engine.
   * @param among the keys of the scan, or its cursor
   * @param at the number of reads so far
   */
  readAhead(among: readonly SessionKey[] | FeedCursor, at: number): void {
    const { writer, index, checkpoint } = this.#options
    if (!writer.isRemote || at % ROWS_AHEAD > 0) return
    for (const key of 'slot' in among ? keysAfter(index, among) : among.slice(at, at + ROWS_AHEAD)) {
      const sequence = index.sequenceOf(key)
      const isStored = sequence !== undefined && !index.isCorrupt(key) && !checkpoint.has(key)
      if (isStored && !this.#inMemory(key)) this.#ahead.request(key, sequence)
    }
  }

  /**
   * Like {@link read}, but never returns a state that is not in the journal yet (ADR 6).
   * @throws STORE_FAILED, STORE_FENCED
   */
  readCommitted(key: SessionKey, why: ReadFor, bookmark?: RecordBookmark): MaybePromise<Reading> {
    const settled = this.whenSettled(key)
    if (settled === undefined) return this.#find(key, why, bookmark)
    if (why === 'call') this.#hits++
    // Wait only for the current commit. Waiting for later ones too could take forever.
    return settled.then(() => this.#cache.get(key) ?? this.#load(key, why === 'scan' ? entryOf : this.#cacheEntry))
  }

  /** Resolves when the journal has accepted or refused a record's pending commit. Undefined if there is none. */
  whenSettled(key: SessionKey): Promise<void> | undefined {
    return this.pending(key)?.done.then(
      () => this.#checkOwner(),
      () => this.#checkOwner(),
    )
  }

  /** Refuses reads after a fence, because the next owner may have changed any record. @throws STORE_FENCED */
  #checkOwner(): void {
    const { fenced } = this.#options.writer
    if (fenced) throw fenced
  }

  /**
   * Returns the state in the journal, ignoring pending commits, which the disk may still refuse (ADR 6).
   * @throws STORE_FAILED
   */
  journaled(key: SessionKey): MaybePromise<Journaled> {
    const entry = this.#cache.get(key)
    const row = this.#options.checkpoint.row(key)
    if (entry || (row && !this.#options.index.isCorrupt(key)))
      return new JournaledRecord((entry ?? row!).sequence, entry?.record, row?.encoded)
    return this.#load(key, decoded)
  }

  /**
   * Reads records, and calls `run` in a tick in which all of them are still current. That is this tick, unless the
   * engine is asynchronous.
   * @throws STORE_FAILED, and the errors of `run`
   */
  load<T>(
    keys: readonly SessionKey[],
    run: (readings: readonly Reading[]) => MaybePromise<T>,
    why: ReadFor,
  ): MaybePromise<T> {
    const readings: MaybePromise<Reading>[] = []
    let isAsync = false
    for (const key of keys) {
      const reading = this.#startRead(key, why)
      isAsync ||= reading instanceof Promise
      readings.push(reading)
    }
    return isAsync ? this.loadLate(keys, readings, run, why) : run(readings as Reading[])
  }

  /** Continues {@link load} after asynchronous reads. Records that changed meanwhile are read again. */
  async loadLate<T>(
    keys: readonly SessionKey[],
    readings: readonly MaybePromise<Reading>[],
    run: (readings: readonly Reading[]) => MaybePromise<T>,
    why: ReadFor,
  ): Promise<T> {
    const before = await Promise.all(readings)
    const now = keys.map((key, at) => (this.#isLatest(key, before[at]!) ? before[at]! : this.#startRead(key, why)))
    return now.some((reading) => reading instanceof Promise)
      ? this.loadLate(keys, now, run, why)
      : run(now as Reading[])
  }

  /** Starts one of several reads. If another fails first, nobody awaits this one, so its rejection is suppressed. */
  #startRead(key: SessionKey, why: ReadFor): MaybePromise<Reading> {
    const reading = this.read(key, why)
    if (reading instanceof Promise) reading.catch(() => {})
    return reading
  }

  #isLatest(key: SessionKey, reading: Reading): boolean {
    const { index } = this.#options
    const isSame = reading.state === 'held' && index.sequenceOf(key) === reading.sequence
    return isSame && !this.#pending.has(key) && !index.isCorrupt(key)
  }

  #inMemory(key: SessionKey, bookmark?: RecordBookmark): Reading | undefined {
    const pending = this.pending(key)
    return pending ? (pending.entry ?? ABSENT) : this.#cache.get(key, bookmark)
  }

  #load<H>(key: SessionKey, fromRow: FromRow<H>): MaybePromise<H | Missing> {
    const { index, checkpoint, rows } = this.#options
    const sequence = index.sequenceOf(key)
    if (sequence === undefined) return ABSENT
    if (index.isCorrupt(key)) return CORRUPT
    const row = checkpoint.row(key)
    if (row) return this.#build(key, row, fromRow)
    try {
      const value = this.#ahead.take(key, sequence) ?? rows.get(recordRowKey(key))
      if (!(value instanceof Promise)) return this.#checked(key, value, fromRow)
      // If the record changed meanwhile, the row is out of date.
      const isOld = () => {
        this.#checkOwner()
        return index.sequenceOf(key) !== sequence
      }
      return value.then(
        (late) => (isOld() ? this.#load(key, fromRow) : this.#checked(key, late, fromRow)),
        (error: unknown) => (isOld() ? this.#load(key, fromRow) : this.#unreadable(key, error)),
      )
    } catch (error) {
      return this.#unreadable(key, error)
    }
  }

  /** A row that the engine reports as corrupt is treated like one with a wrong checksum. */
  #unreadable(key: SessionKey, error: unknown): Missing {
    if (isSojournError(error, 'STORE_CORRUPT')) return this.#foundCorrupt(key)
    throw error
  }

  /** Verifies a row against the index. An older version, which a damaged engine may return, is treated as corrupt. */
  #checked<H>(key: SessionKey, value: Uint8Array | undefined, fromRow: FromRow<H>): H | Missing {
    const row = value && decodeRecordRow(recordRowKey(key), value)
    if (row && row.sequence === this.#options.index.sequenceOf(key)) return this.#build(key, row, fromRow)
    return this.#foundCorrupt(key)
  }

  #foundCorrupt(key: SessionKey): Missing {
    const { index, corrupt } = this.#options
    if (!index.has(key)) return ABSENT
    if (!index.isCorrupt(key)) corrupt(key)
    return CORRUPT
  }

  #build<H>(key: SessionKey, row: RecordRow, fromRow: FromRow<H>): H | Missing {
    try {
      return fromRow(row, key)
    } catch (error) {
      return this.#unreadable(key, error)
    }
  }

  readonly #cacheEntry: FromRow<Entry> = (row, key) => {
    const entry = entryOf(row)
    this.#cache.set(key, entry)
    return entry
  }

  /** Returns the pending state of a key. */
  pending(key: SessionKey): P | undefined {
    return this.#pending.size > 0 ? this.#pending.get(key) : undefined
  }

  addPending(pending: P): void {
    this.#pending.set(pending.key, pending)
  }

  /** Moves a pending state to the cache, once the journal has its commit. */
  settled(pending: P): void {
    const { key, entry, isCatchUp, bookmark } = pending
    if (entry && (!isCatchUp || this.#cache.has(key))) this.#cache.set(key, entry, bookmark)
    else this.#cache.delete(key)
    if (this.#pending.get(key) === pending) this.#pending.delete(key)
  }

  /** Discards a pending state that the journal has refused, so that the previous state applies again. */
  failed({ key }: P): void {
    this.#pending.delete(key)
    this.#cache.delete(key)
  }
}

/** Yields the next keys of the feed without moving the cursor. */
const keysAfter = function* (index: SessionIndex, cursor: FeedCursor): Iterable<SessionKey> {
  const ahead = { ...cursor }
  for (let count = 0; count < ROWS_AHEAD; count++) {
    const next = index.nextInFeed(ahead)
    if (next === undefined) return
    yield next.key
  }
}

/** Builds the result of a read from a row. @throws STORE_CORRUPT */
type FromRow<H> = (row: RecordRow, key: SessionKey) => H

const entryOf = ({ encoded, sequence }: RecordRow): Entry => {
  const record = resting(decodeRecord(encoded, OWN_LIMITS, 'STORE_CORRUPT'), encoded)
  return newEntry(record, sequence, encoded.length)
}

/** Decodes the record at once, so that damaged bytes are never sent to a peer. */
const decoded: FromRow<JournaledRecord> = ({ encoded, sequence }) =>
  new JournaledRecord(sequence, decodeRecord(encoded, OWN_LIMITS, 'STORE_CORRUPT'), encoded)

/** Returns the encoded document of a record, if it is available without encoding. */
export const documentOf = (record: SessionRecord): Uint8Array | undefined =>
  record instanceof RestingRecord ? record.bytes : undefined

/** A record as an object, as bytes, or both. The missing form is computed on first use. */
class JournaledRecord {
  readonly state = 'held'
  /** Its latest sequence in this store's feed. */
  readonly sequence: number
  #record: SessionRecord | undefined
  #encoded: Uint8Array | undefined

  constructor(sequence: number, record: SessionRecord | undefined, encoded: Uint8Array | undefined) {
    this.sequence = sequence
    this.#record = record
    this.#encoded = encoded
  }

  get record(): SessionRecord {
    this.#record ??= decodeRecord(this.#encoded!, OWN_LIMITS, 'STORE_CORRUPT')
    return this.#record
  }

  get encoded(): Uint8Array {
    this.#encoded ??= encodeRecord(this.#record!, documentOf(this.#record!))
    return this.#encoded
  }
}
