/**
 * Keeps a copy of the index in the rows, so that opening a store need not scan its records, even after a crash.
 *
 * The copy is a log of numbered *parts* with index entries, in which a later entry replaces an earlier one. Each batch
 * of a checkpoint writes its records, their entries and the *header* atomically, so the log always describes the rows.
 * When too many entries are outdated, a checkpoint *rewrites* the log: it appends all entries, and drops the older parts.
 *
 * A copy at intervals would be simpler, but an opening would have to read a row for each key that has changed since.
 * Serving calls while the index loads would give feeds, digests, subjects and expiry each a state for "not yet".
 */
import { ByteReader, ByteWriter, isSojournError, type Rows, type RowWrite } from '@sojourn/core/internal'
import { checkedWrite, indexRowKey, verifyChecksum, withChecksum } from '../records/row.js'
import type { SessionIndex } from './session-index.js'
import { SLOT_BYTES } from './slots.js'

/**
 * A stored directory may have a whole copy of the index in these rows, instead of a log. The header's checksum has its
 * own seed, so that such a copy is never loaded.
 */
const HEADER_KEY = indexRowKey(0)
const HEADER_SEED = Buffer.from('index log')

/** The log is rewritten when it has this many entries for each record. */
const MAX_ENTRIES_PER_RECORD = 1.5
/** It is also rewritten when its parts are too many for the records, because each part costs a read. */
const MIN_RECORDS_PER_PART = 256
const SPARE_PARTS = 64
/** The parts that are requested together, which saves round trips to a database. */
const PARTS_PER_READ = 16

/** A place in the log: the number of a part, and the count of entries before it. */
interface LogPosition {
  readonly part: number
  readonly entries: number
}

export class SavedIndex {
  readonly #rows: Rows
  readonly #index: SessionIndex
  #start: LogPosition = { part: 1, entries: 0 }
  #end = this.#start
  /** The checkpoint in the state row. Undefined while the log is incomplete, and so has no header. */
  #checkpoint: number | undefined
  /** The start of the running rewrite. */
  #rewriteStart: LogPosition | undefined
  #isRewriteDue = true

  constructor(rows: Rows, index: SessionIndex) {
    this.#rows = rows
    this.#index = index
  }

  get isRewriting(): boolean {
    return this.#rewriteStart !== undefined
  }

  /** Fills the empty index. Returns false, and leaves it empty, unless the log is whole and fits this checkpoint. */
  async load(checkpoint: number): Promise<boolean> {
    const body = await this.#read(HEADER_KEY, HEADER_SEED)
    const header = body && new ByteReader(body, 'STORE_CORRUPT')
    if (header?.uint() !== checkpoint) return false
    const first = header.uint()
    const end = header.uint()
    const records = header.uint()
    this.#index.prepareLoad(records, header.raw(header.left))
    let entries = 0
    for (let next = first; next < end; next += PARTS_PER_READ) {
      const keys = partKeys(next, Math.min(end, next + PARTS_PER_READ))
      for (const part of await Promise.all(keys.map((key) => this.#read(key)))) {
        if (part === undefined) {
          this.#index.clear()
          return false
        }
        this.#index.load(part)
        entries += part.length / SLOT_BYTES
      }
    }
    this.#start = { part: first, entries: 0 }
    this.#end = { part: end, entries }
    this.#checkpoint = checkpoint
    this.#isRewriteDue = false
    return true
  }

  /** Returns undefined for a row that is missing or corrupt. */
  async #read(key: Uint8Array, seed = key): Promise<Uint8Array | undefined> {
    try {
      return verifyChecksum(seed, await this.#rows.get(key))
    } catch (error) {
      if (isSojournError(error, 'STORE_CORRUPT')) return undefined
      throw error
    }
  }

  /** Makes the next checkpoint rewrite the log. */
  requestRewrite(): void {
    this.#isRewriteDue = true
  }

  /** Begins a checkpoint of this many records. If a rewrite is due, it marks all entries of the index as unsaved. */
  begin(changedRecords: number): void {
    const { size } = this.#index
    const isTooLong =
      this.#end.entries - this.#start.entries + changedRecords > size * MAX_ENTRIES_PER_RECORD ||
      this.#end.part - this.#start.part > size / MIN_RECORDS_PER_PART + SPARE_PARTS
    if (!this.#isRewriteDue && !isTooLong) return
    this.#isRewriteDue = false
    this.#rewriteStart = this.#end
    this.#index.markAllUnsaved()
  }

  /** Writes records together with index entries. @throws the errors of the engine */
  append(records: readonly RowWrite[], entries: Uint8Array): Promise<void> {
    const key = indexRowKey(this.#end.part)
    // A failed write may have been applied, so its number is not used again. If it was not, `load` finds the gap.
    this.#end = { part: this.#end.part + 1, entries: this.#end.entries + entries.length / SLOT_BYTES }
    const header = this.#headerWrite(this.#checkpoint, this.#start)
    return this.#rows.write([...records, checkedWrite(key, entries), header], false)
  }

  /** Ends a checkpoint: durably writes its state, and drops the parts before a rewrite. An empty store keeps none. */
  async finish(checkpoint: number, state: readonly RowWrite[]): Promise<void> {
    const isEmpty = this.#index.size === 0
    const start = isEmpty ? this.#end : (this.#rewriteStart ?? this.#start)
    const deletions = partKeys(this.#start.part, start.part).map((key): RowWrite => ({ type: 'del', key }))
    const headerCheckpoint = isEmpty ? undefined : checkpoint
    await this.#rows.write([...state, ...deletions, this.#headerWrite(headerCheckpoint, start)], true)
    this.#start = start
    this.#checkpoint = headerCheckpoint
    this.#rewriteStart = undefined
  }

  #headerWrite(checkpoint: number | undefined, start: LogPosition): RowWrite {
    if (checkpoint === undefined) return { type: 'del', key: HEADER_KEY }
    const header = new ByteWriter().uint(checkpoint).uint(start.part).uint(this.#end.part).uint(this.#index.size)
    const value = withChecksum(HEADER_SEED, header.raw(this.#index.packFeeds()).finish())
    return { type: 'put', key: HEADER_KEY, value }
  }
}

const partKeys = (first: number, end: number): Uint8Array[] =>
  Array.from({ length: end - first }, (_, offset) => indexRowKey(first + offset))
