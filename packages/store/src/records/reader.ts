/** Reads the latest state of records from pending commits, the cache, the checkpoint's queue or the rows. */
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

/** `corrupt`: the record exists but cannot be read here. */
type Missing = { readonly state: 'absent' } | { readonly state: 'corrupt' }

/** The latest state of a record. */
export type Reading = Entry | Missing

/** The state of a record in the journal. */
export type Journaled = JournaledRecord | Missing

/**
 * Why a record is read. A `call` counts as a cache hit or miss. A `scan` over many records does not change the cache.
 * For `memory`, a record that would have to be loaded is absent.
 */
export type ReadFor = 'call' | 'decision' | 'scan' | 'memory'

const ABSENT: Missing = { state: 'absent' }
const CORRUPT: Missing = { state: 'corrupt' }

/** A state that is not in the journal yet. */
export interface PendingRecord {
  readonly key: SessionKey
  /** Undefined for a purge. */
  readonly entry: Entry | undefined
  /** True for a scan, which does not change the cache. */
  readonly passing: boolean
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
  /** The latest pending state of each key, which has priority. */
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

  /** The latest state; a promise if the engine is asynchronous. @throws STORE_FAILED, STORE_FENCED */
  read(key: SessionKey, why: ReadFor, bookmark?: RecordBookmark): MaybePromise<Reading> {
    const reading = this.#find(key, why, bookmark)
    // A commit may have come meanwhile.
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
    return this.#load(key, why === 'scan' ? entryOf : this.#kept)
  }

  /**
   * Call it before each read of many records, in their order: from time to time, it requests the next ones together
   * from a remote engine.
   * @param among the keys of the records, or the cursor that leads to them
   * @param at the number of earlier reads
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

  /** Like {@link read}, but never gives a state that the journal lacks (ADR 6). @throws STORE_FAILED, STORE_FENCED */
  readCommitted(key: SessionKey, why: ReadFor, bookmark?: RecordBookmark): MaybePromise<Reading> {
    const unsure = this.unsure(key)
    if (unsure === undefined) return this.#find(key, why, bookmark)
    if (why === 'call') this.#hits++
    // Later commits do not matter. Waiting for them, too, could take forever.
    return unsure.then(() => this.#cache.get(key) ?? this.#load(key, why === 'scan' ? entryOf : this.#kept))
  }

  /** Resolves when the journal has accepted or refused the latest state of a record; undefined if it is certain. */
  unsure(key: SessionKey): Promise<void> | undefined {
    return this.pending(key)?.done.then(
      () => this.#checkOwner(),
      () => this.#checkOwner(),
    )
  }

  /** A former owner does not know what the next one has written. @throws STORE_FENCED */
  #checkOwner(): void {
    const { fenced } = this.#options.writer
    if (fenced) throw fenced
  }

  /** The state in the journal. The disk may still refuse a later commit (ADR 6). @throws STORE_FAILED */
  journaled(key: SessionKey): MaybePromise<Journaled> {
    const entry = this.#cache.get(key)
    const row = this.#options.checkpoint.row(key)
    if (entry || (row && !this.#options.index.isCorrupt(key)))
      return new JournaledRecord((entry ?? row!).sequence, entry?.record, row?.encoded)
    return this.#load(key, decoded)
  }

  /**
   * Reads records, and calls `run` in a turn in which nothing has changed since: in this one, unless the engine answers with promises.
   * @throws STORE_FAILED, and what `run` throws
   */
  load<T>(
    keys: readonly SessionKey[],
    run: (readings: readonly Reading[]) => MaybePromise<T>,
    why: ReadFor,
  ): MaybePromise<T> {
    const readings: MaybePromise<Reading>[] = []
    let isLate = false
    for (const key of keys) {
      const reading = this.#begin(key, why)
      isLate ||= reading instanceof Promise
      readings.push(reading)
    }
    return isLate ? this.loadLate(keys, readings, run, why) : run(readings as Reading[])
  }

  /** Like {@link load}, with pending reads. Records that change meanwhile are read again, unless they are in memory. */
  async loadLate<T>(
    keys: readonly SessionKey[],
    readings: readonly MaybePromise<Reading>[],
    run: (readings: readonly Reading[]) => MaybePromise<T>,
    why: ReadFor,
  ): Promise<T> {
    const before = await Promise.all(readings)
    const now = keys.map((key, at) => (this.#isLatest(key, before[at]!) ? before[at]! : this.#begin(key, why)))
    return now.some((reading) => reading instanceof Promise)
      ? this.loadLate(keys, now, run, why)
      : run(now as Reading[])
  }

  /** Begins one of several reads. If another one fails first, nobody awaits this one, and its failure must not end the process. */
  #begin(key: SessionKey, why: ReadFor): MaybePromise<Reading> {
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

  #load<H>(key: SessionKey, held: Held<H>): MaybePromise<H | Missing> {
    const { index, checkpoint, rows } = this.#options
    const sequence = index.sequenceOf(key)
    if (sequence === undefined) return ABSENT
    if (index.isCorrupt(key)) return CORRUPT
    const row = checkpoint.row(key)
    if (row) return this.#made(key, row, held)
    try {
      const value = this.#ahead.take(key, sequence) ?? rows.get(recordRowKey(key))
      if (!(value instanceof Promise)) return this.#checked(key, value, held)
      // If the record changed meanwhile, the row is out of date.
      const isOld = () => {
        this.#checkOwner()
        return index.sequenceOf(key) !== sequence
      }
      return value.then(
        (late) => (isOld() ? this.#load(key, held) : this.#checked(key, late, held)),
        (error: unknown) => (isOld() ? this.#load(key, held) : this.#unreadable(key, error)),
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

  /** The row must match the index. An older version, which a damaged engine may return, is treated as corrupt. */
  #checked<H>(key: SessionKey, value: Uint8Array | undefined, held: Held<H>): H | Missing {
    const row = value && decodeRecordRow(recordRowKey(key), value)
    if (row && row.sequence === this.#options.index.sequenceOf(key)) return this.#made(key, row, held)
    return this.#foundCorrupt(key)
  }

  #foundCorrupt(key: SessionKey): Missing {
    const { index, corrupt } = this.#options
    if (!index.has(key)) return ABSENT
    if (!index.isCorrupt(key)) corrupt(key)
    return CORRUPT
  }

  #made<H>(key: SessionKey, row: RecordRow, held: Held<H>): H | Missing {
    try {
      return held(row, key)
    } catch (error) {
      return this.#unreadable(key, error)
    }
  }

  readonly #kept: Held<Entry> = (row, key) => {
    const entry = entryOf(row)
    this.#cache.set(key, entry)
    return entry
  }

  /** The pending state of a key. */
  pending(key: SessionKey): P | undefined {
    return this.#pending.size > 0 ? this.#pending.get(key) : undefined
  }

  pend(pending: P): void {
    this.#pending.set(pending.key, pending)
  }

  /** Called when the journal has the commit. */
  settled(pending: P): void {
    const { key, entry, passing, bookmark } = pending
    if (entry && (!passing || this.#cache.has(key))) this.#cache.set(key, entry, bookmark)
    else this.#cache.delete(key)
    if (this.#pending.get(key) === pending) this.#pending.delete(key)
  }

  /** Called when the journal has refused the commit; the previous state is valid again. */
  failed({ key }: P): void {
    this.#pending.delete(key)
    this.#cache.delete(key)
  }
}

/** The next keys of a feed. The cursor stays. */
const keysAfter = function* (index: SessionIndex, cursor: FeedCursor): Iterable<SessionKey> {
  const ahead = { ...cursor }
  for (let count = 0; count < ROWS_AHEAD; count++) {
    const next = index.nextInFeed(ahead)
    if (next === undefined) return
    yield next.key
  }
}

/** Makes the result of a read from a row. @throws STORE_CORRUPT */
type Held<H> = (row: RecordRow, key: SessionKey) => H

const entryOf = ({ encoded, sequence }: RecordRow): Entry => {
  const record = resting(decodeRecord(encoded, OWN_LIMITS, 'STORE_CORRUPT'), encoded)
  return newEntry(record, sequence, encoded.length)
}

/** Decoded at once, so that damaged bytes are never sent to a peer. */
const decoded: Held<JournaledRecord> = ({ encoded, sequence }) =>
  new JournaledRecord(sequence, decodeRecord(encoded, OWN_LIMITS, 'STORE_CORRUPT'), encoded)

/** The encoded document of a record, if it is available. */
export const documentOf = (record: SessionRecord): Uint8Array | undefined =>
  record instanceof RestingRecord ? record.bytes : undefined

/** Holds the record, its bytes, or both, and makes the missing one when it is needed. */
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
