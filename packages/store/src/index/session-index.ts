/**
 * The in-memory index of a store's records. Without reading a record, it answers:
 * - Does the key exist, and where is it in the *feed* (the records in the order of their latest commits)?
 * - Which record must be checked next for expiry or purge?
 * - Which sessions does a *subject* (a user) have?
 * - What is the sum of the version hashes in a range of keys? Regions compare these *digests* to find differences.
 */
import type { SessionKey, SubjectHash } from '@sojourn/core/internal'
import { FeedSnapshot } from './feed-snapshot.js'
import { FLAG, type IndexChange, type IndexEntry } from './index-entry.js'
import { keysInOrder } from './key-slices.js'
import {
  Columns,
  DUE_AT,
  DueHeap,
  type FeedCursor,
  FeedOrder,
  FLAGS_AT,
  KEY_WORDS,
  KeyTable,
  type Origin,
  RANGE_BITS,
  RangeDigests,
  SLOT_BYTES,
  SUBJECT_AT,
  SubjectLists,
  sortedBySequence,
  type VersionDigest,
  writeKeyWords,
} from './slots.js'

const MIN_CAPACITY = 1_024
/** Growing by less than doubling wastes less memory, and copying is cheap compared with filling the slots. */
const GROWTH = 1.08
/** The entries in each result of {@link SessionIndex.packUnsaved}. */
const SLOTS_PER_CHUNK = 4_096

/** Each record has a *slot*, its position in a set of typed arrays. The index can be rebuilt from the records. */
export class SessionIndex {
  readonly #table: KeyTable
  readonly #order = new FeedOrder()
  readonly #dueHeap = new DueHeap()
  readonly #digests = new RangeDigests()
  readonly #columns = new Columns()
  readonly #subjects = new SubjectLists()
  #capacity = 0
  /** The first slot that was never used. */
  #firstUnusedSlot = 0
  readonly #freeSlots: number[] = []
  /** The slots whose expiry may not be in the journal yet. They are saved as live, so that a crash loses no event. */
  readonly #unconfirmedExpiries = new Set<number>()
  #counts = { records: 0, ended: 0, expired: 0, corrupt: 0, cutoffs: 0 }

  /** @param seed 32 random bits, so that nobody can choose keys that collide */
  constructor(seed: number) {
    this.#table = new KeyTable(seed)
    this.#grow(MIN_CAPACITY)
  }

  get size(): number {
    return this.#counts.records
  }

  /** The numbers of records by state. `sessions` counts live records that have not been reported as expired. */
  get counts(): { readonly sessions: number; readonly expired: number; readonly tombstones: number } {
    const { records, ended, expired } = this.#counts
    return { sessions: records - ended - expired, expired, tombstones: ended }
  }

  /** The number of unreadable records. */
  get corrupt(): number {
    return this.#counts.corrupt
  }

  get cutoffCount(): number {
    return this.#counts.cutoffs
  }

  get bytes(): number {
    return this.#columns.bytes + this.#table.bytes + this.#order.bytes + this.#dueHeap.bytes + this.#subjects.bytes
  }

  #grow(capacity: number): void {
    this.#columns.grow(capacity)
    this.#order.grow(capacity)
    this.#dueHeap.grow(capacity)
    this.#subjects.grow(capacity)
    this.#capacity = capacity
  }

  #find(key: SessionKey): number {
    return this.#table.find(key, this.#columns.words)
  }

  has(key: SessionKey): boolean {
    return this.#find(key) >= 0
  }

  /** Returns the sequence of a record's latest commit, or undefined if there is no record. */
  sequenceOf(key: SessionKey): number | undefined {
    const slot = this.#find(key)
    return slot < 0 ? undefined : this.#columns.sequences[slot]!
  }

  isCorrupt(key: SessionKey): boolean {
    const slot = this.#find(key)
    return slot >= 0 && (this.#columns.flags[slot]! & FLAG.corrupt) !== 0
  }

  /** Returns true if the session is over in every region, so that the record only awaits its purge. */
  isDue(key: SessionKey): boolean {
    const slot = this.#find(key)
    return slot >= 0 && (this.#columns.flags[slot]! & FLAG.due) !== 0
  }

  get(key: SessionKey): IndexEntry | undefined {
    const slot = this.#find(key)
    return slot < 0 ? undefined : this.#entryAt(slot)
  }

  #entryAt(slot: number): IndexEntry {
    const flags = this.#columns.flags[slot]!
    return {
      sequence: this.#columns.sequences[slot]!,
      origin: this.#columns.originAt(slot),
      version: { high: this.#columns.versions[2 * slot]!, low: this.#columns.versions[2 * slot + 1]! },
      isEnded: (flags & FLAG.ended) !== 0,
      isExpired: (flags & FLAG.expired) !== 0,
      isDue: (flags & FLAG.due) !== 0,
      isCutoff: (flags & FLAG.cutoff) !== 0,
    }
  }

  originOf(key: SessionKey): Origin | undefined {
    const slot = this.#find(key)
    return slot < 0 ? undefined : this.#columns.originAt(slot)
  }

  /**
   * Adds or updates a committed record, and moves it to the end of the feed. Returns the sequence of the state that it
   * replaces, or undefined if the key is new.
   */
  put(key: SessionKey, change: IndexChange): number | undefined {
    let slot = this.#find(key)
    const isNew = slot < 0
    const replaced = isNew ? undefined : this.#columns.sequences[slot]!
    if (isNew) slot = this.#addSearched()
    else {
      this.#removeFromTotals(slot)
      this.#order.remove(slot)
    }
    this.#order.append(slot)
    this.#columns.sequences[slot] = change.sequence
    this.#columns.versions[2 * slot] = change.version.high
    this.#columns.versions[2 * slot + 1] = change.version.low
    this.#columns.setOrigin(slot, change.origin)
    this.#subjects.set(slot, change.subject)
    this.#addToTotals(
      slot,
      FLAG.used |
        (change.isEnded ? FLAG.ended : 0) |
        (change.isExpired ? FLAG.expired : 0) |
        (change.isDue ? FLAG.due : 0) |
        (change.isCutoff ? FLAG.cutoff : 0),
    )
    // Nearly every request extends the deadline. Keeping the earlier due time saves a heap update, and the check at
    // that time schedules the next one.
    if (!(this.#dueHeap.timeOf(slot) <= change.dueAt)) this.#dueHeap.set(slot, change.dueAt)
    return replaced
  }

  #addSearched(): number {
    let slot = this.#freeSlots.pop()
    if (slot === undefined) {
      if (this.#firstUnusedSlot === this.#capacity) this.#grow(Math.ceil(this.#capacity * GROWTH))
      slot = this.#firstUnusedSlot++
    }
    this.#table.addSearched(slot, this.#columns.words)
    return slot
  }

  /** Sets a slot's flags, and adds the slot to the counts and digests. `#removeFromTotals` is the inverse. */
  #addToTotals(slot: number, flags: number): void {
    this.#columns.flags[slot] = flags
    this.#adjustTotals(slot, 1)
  }

  #removeFromTotals(slot: number): void {
    this.#adjustTotals(slot, -1)
    this.#columns.flags[slot] = 0
  }

  #adjustTotals(slot: number, delta: 1 | -1): void {
    const { words, versions } = this.#columns
    const flags = this.#columns.flags[slot]!
    if ((flags & (FLAG.due | FLAG.corrupt)) === 0)
      this.#digests.add(words[slot * KEY_WORDS]!, delta * versions[2 * slot]!, delta * versions[2 * slot + 1]!)
    this.#counts.records += delta
    if (flags & FLAG.ended) this.#counts.ended += delta
    else if (flags & FLAG.expired) this.#counts.expired += delta
    if (flags & FLAG.corrupt) this.#counts.corrupt += delta
    if (flags & FLAG.cutoff) this.#counts.cutoffs += delta
  }

  remove(key: SessionKey): void {
    const slot = this.#find(key)
    if (slot >= 0) this.#removeAt(slot)
  }

  #removeAt(slot: number): void {
    this.#unconfirmedExpiries.delete(slot)
    this.#removeFromTotals(slot)
    this.#subjects.set(slot, undefined)
    this.#order.remove(slot)
    this.#dueHeap.remove(slot)
    this.#table.remove(slot, this.#columns.words)
    this.#freeSlots.push(slot)
  }

  #setFlags(slot: number, flagsToSet: number, flagsToClear = 0): void {
    const flags = (this.#columns.flags[slot]! | flagsToSet) & ~flagsToClear
    if (flags === this.#columns.flags[slot]) return
    this.#removeFromTotals(slot)
    this.#addToTotals(slot, flags | FLAG.unsaved)
  }

  /**
   * Marks a record as unreadable. That excludes it from the digests, so anti-entropy finds the difference.
   * @param dueAt when to give up on its repair and purge it, in milliseconds since the epoch
   */
  markCorrupt(key: SessionKey, dueAt: number): void {
    const slot = this.#find(key)
    if (slot < 0 || (this.#columns.flags[slot]! & FLAG.corrupt) !== 0) return
    this.#setFlags(slot, FLAG.corrupt)
    this.#dueHeap.set(slot, dueAt)
  }

  /** Adds a placeholder for a record that cannot be read. */
  putCorrupt(key: SessionKey, sequence: number, dueAt: number): void {
    const version = { high: 0, low: 0 }
    const noFlags = { isEnded: false, isExpired: false, isDue: false, isCutoff: false, subject: undefined }
    this.put(key, { sequence, origin: undefined, version, ...noFlags, dueAt })
    this.markCorrupt(key, dueAt)
  }

  *corruptKeys(): Iterable<SessionKey> {
    if (this.#counts.corrupt > 0) yield* this.#keysWithFlag(FLAG.corrupt)
  }

  *#keysWithFlag(flag: number, withoutFlag = 0): Iterable<SessionKey> {
    for (let slot = 0; slot < this.#firstUnusedSlot; slot++)
      if ((this.#columns.flags[slot]! & (flag | withoutFlag)) === flag) yield this.#columns.keyAt(slot)
  }

  /** Returns the keys of the records that hold *cutoffs*, each of which ends a subject's earlier sessions. */
  cutoffKeys(): Iterable<SessionKey> {
    return this.#keysWithFlag(FLAG.cutoff)
  }

  /** Returns the keys of the cutoffs that may still have live records to end. */
  unappliedCutoffKeys(): Iterable<SessionKey> {
    return this.#keysWithFlag(FLAG.cutoff, FLAG.applied)
  }

  /** Notes that the sessions of a cutoff have been ended, unless it has changed since the commit `sequence`. */
  markApplied(key: SessionKey, sequence: number): void {
    if (this.sequenceOf(key) === sequence) this.#setFlags(this.#find(key), FLAG.applied)
  }

  /** Returns the keys of a subject's live records, unordered. A hash collision can add others, so check each record. */
  keysOfSubject(subject: SubjectHash): SessionKey[] {
    return this.#subjects.slotsOf(subject).map((slot) => this.#columns.keyAt(slot))
  }

  /** Returns the keys of up to `count` live records that have a subject. */
  keysWithSubject(count: number): SessionKey[] {
    const keys: SessionKey[] = []
    for (let slot = 0; slot < this.#firstUnusedSlot && keys.length < count; slot++)
      if (this.#subjects.wordAt(slot) !== 0 && (this.#columns.flags[slot]! & FLAG.expired) === 0)
        keys.push(this.#columns.keyAt(slot))
    return keys
  }

  clear(): void {
    for (const keys of this.keys()) for (const key of keys) this.remove(key)
  }

  /** Sets a record's expiry flags. They can also be cleared, because the clock may have been set back. */
  setExpiryFlags(key: SessionKey, isExpired: boolean, isDue: boolean): void {
    const slot = this.#find(key)
    if (slot < 0) return
    const flags = (isExpired ? FLAG.expired : 0) | (isDue ? FLAG.due : 0)
    if (flags & ~this.#columns.flags[slot]! & FLAG.expired) this.#unconfirmedExpiries.add(slot)
    this.#setFlags(slot, flags, ~flags & (FLAG.expired | FLAG.due))
  }

  /**
   * Marks the expiries so far as reported. Call it when the journal has their events. Returns false if there were none.
   */
  confirmExpiries(): boolean {
    const hasExpiries = this.#unconfirmedExpiries.size > 0
    for (const slot of this.#unconfirmedExpiries) this.#columns.flags[slot]! |= FLAG.unsaved
    this.#unconfirmedExpiries.clear()
    return hasExpiries
  }

  /** Sets when the record must next be checked for expiry or purge. */
  setDue(key: SessionKey, dueAt: number): void {
    const slot = this.#find(key)
    if (slot < 0) return
    this.#dueHeap.set(slot, dueAt)
    this.#columns.flags[slot] = (this.#columns.flags[slot]! & ~FLAG.awaitsPurge) | FLAG.unsaved
  }

  /** Notes that a record's next check is its purge, unless it has changed since the commit `sequence`. */
  markAwaitingPurge(key: SessionKey, sequence: number): void {
    const slot = this.#find(key)
    if (slot >= 0 && this.#columns.sequences[slot] === sequence) this.#columns.flags[slot]! |= FLAG.awaitsPurge
  }

  /** True from {@link markAwaitingPurge} until the record's next commit, or the next {@link setDue}. */
  awaitsPurge(key: SessionKey): boolean {
    const slot = this.#find(key)
    return slot >= 0 && (this.#columns.flags[slot]! & FLAG.awaitsPurge) !== 0
  }

  /** The time of the earliest check, milliseconds since the epoch, or infinity. */
  get nextDue(): number {
    return this.#dueHeap.earliest
  }

  /** Returns the key whose check is earliest, if that is due by `now`. It stays first until {@link setDue} moves it. */
  firstDue(now: number): SessionKey | undefined {
    return this.#dueHeap.earliest <= now ? this.#columns.keyAt(this.#dueHeap.top) : undefined
  }

  markAllUnsaved(): void {
    const { flags } = this.#columns
    for (let slot = 0; slot < this.#firstUnusedSlot; slot++) if (flags[slot] !== 0) flags[slot]! |= FLAG.unsaved
  }

  /** Encodes the origin feeds, to which saved entries refer by number. */
  packFeeds(): Uint8Array {
    return this.#columns.packFeeds()
  }

  /** Encodes the entries of these keys for {@link load}. A key without a record gets an entry without flags. */
  pack(keys: readonly SessionKey[]): Uint8Array {
    const view = new DataView(new ArrayBuffer(keys.length * SLOT_BYTES))
    const words = new Uint32Array(KEY_WORDS)
    for (const [position, key] of keys.entries()) {
      const slot = this.#find(key)
      if (slot >= 0) this.#packSlot(slot, view, position * SLOT_BYTES)
      else {
        writeKeyWords(key, words)
        for (const [at, word] of words.entries()) view.setUint32(position * SLOT_BYTES + 4 * at, word, true)
      }
    }
    return new Uint8Array(view.buffer)
  }

  /** Encodes the unsaved entries in chunks, between which the index may change. */
  *packUnsaved(isSkipped: (key: SessionKey) => boolean): Iterable<Uint8Array> {
    for (let slot = 0; slot < this.#firstUnusedSlot;) {
      const slots: number[] = []
      for (; slot < this.#firstUnusedSlot && slots.length < SLOTS_PER_CHUNK; slot++)
        if (this.#columns.flags[slot]! & FLAG.unsaved && !isSkipped(this.#columns.keyAt(slot))) slots.push(slot)
      const view = new DataView(new ArrayBuffer(slots.length * SLOT_BYTES))
      for (const [position, each] of slots.entries()) this.#packSlot(each, view, position * SLOT_BYTES)
      if (slots.length > 0) yield new Uint8Array(view.buffer)
    }
  }

  #packSlot(slot: number, view: DataView, start: number): void {
    const { flags } = this.#columns
    const isUnconfirmed = this.#unconfirmedExpiries.has(slot)
    flags[slot]! &= ~FLAG.unsaved
    this.#columns.pack(slot, view, start)
    view.setUint8(start + FLAGS_AT, isUnconfirmed ? flags[slot]! & ~FLAG.expired : flags[slot]!)
    view.setFloat64(start + DUE_AT, isUnconfirmed ? 0 : this.#dueHeap.timeOf(slot), true)
    view.setUint32(start + SUBJECT_AT, this.#subjects.wordAt(slot), true)
  }

  /** Allocates space, because growing in steps would make loading slow. @param feeds from {@link packFeeds} */
  prepareLoad(records: number, feeds: Uint8Array): void {
    const capacity = Math.ceil(records * GROWTH)
    if (capacity > this.#capacity) this.#grow(capacity)
    this.#table.reserve(capacity, this.#columns.words)
    this.#columns.unpackFeeds(feeds)
  }

  /** Applies saved entries, each of which replaces or removes that of its key. Call {@link sortFeed} after the last. */
  load(entries: Uint8Array): void {
    const view = new DataView(entries.buffer, entries.byteOffset, entries.byteLength)
    for (let start = 0; start < entries.length; start += SLOT_BYTES) {
      let slot = this.#table.findPacked(view, start, this.#columns.words)
      const flags = view.getUint8(start + FLAGS_AT)
      if (flags === 0) {
        if (slot >= 0) this.#removeAt(slot)
        continue
      }
      if (slot >= 0) this.#removeFromTotals(slot)
      else {
        slot = this.#addSearched()
        this.#order.append(slot)
      }
      this.#columns.unpack(slot, view, start)
      this.#addToTotals(slot, flags)
      this.#dueHeap.set(slot, view.getFloat64(start + DUE_AT, true))
      this.#subjects.setWord(slot, view.getUint32(start + SUBJECT_AT, true))
    }
  }

  /** The sequence at the end of the feed, or 0. */
  get lastSequence(): number {
    return this.#columns.sequences[this.#order.last] ?? 0
  }

  /** Sorts the feed by sequence, after records were added in any order. */
  sortFeed(): void {
    const { sequences } = this.#columns
    const slots = new Int32Array(this.size)
    let isSorted = true
    for (let position = 0, slot = this.#order.first; slot >= 0; position++, slot = this.#order.after(slot)) {
      isSorted &&= position === 0 || sequences[slots[position - 1]!]! < sequences[slot]!
      slots[position] = slot
    }
    if (!isSorted) this.#order.rebuild(sortedBySequence(slots, sequences))
  }

  /** Opens a cursor over the records committed after a sequence. It takes time linear in their number. */
  openFeed(after: number): FeedCursor {
    let slot = this.#order.last
    while (slot >= 0 && this.#columns.sequences[slot]! > after) slot = this.#order.before(slot)
    return this.#order.open(slot)
  }

  /**
   * Lists the records that were last committed after a sequence. It takes time linear in their number.
   * @param kind `ends` lists only tombstones and cutoffs
   */
  snapshotFeed(after: number, kind: 'all' | 'ends' = 'all'): FeedSnapshot {
    const { sequences, flags } = this.#columns
    const flag = kind === 'ends' ? FLAG.ended : FLAG.used
    const visitBackwards = (visit: (slot: number) => void) => {
      for (let slot = this.#order.last; slot >= 0 && sequences[slot]! > after; slot = this.#order.before(slot))
        if (flags[slot]! & flag) visit(slot)
    }
    let count = 0
    visitBackwards(() => count++)
    const slots = new Int32Array(count)
    if (count > 0)
      visitBackwards((slot) => {
        slots[--count] = slot
      })
    return new FeedSnapshot(this.#columns, slots)
  }

  /** Returns up to `count` live sessions whose sequence is below `before`, latest first. */
  latestLive(before: number, count: number): { readonly key: SessionKey; readonly sequence: number }[] {
    const { sequences, flags } = this.#columns
    const found = []
    for (let slot = this.#order.last; slot >= 0 && found.length < count; slot = this.#order.before(slot))
      if (sequences[slot]! < before && (flags[slot]! & (FLAG.ended | FLAG.expired)) === 0)
        found.push({ key: this.#columns.keyAt(slot), sequence: sequences[slot]! })
    return found
  }

  closeFeed(cursor: FeedCursor): void {
    this.#order.close(cursor)
  }

  /** Advances a cursor, and returns the next session. Returns undefined at the end, which later commits may extend. */
  nextInFeed(
    cursor: FeedCursor,
  ): { readonly key: SessionKey; readonly sequence: number; readonly origin: Origin | undefined } | undefined {
    const slot = this.#order.after(cursor.slot)
    if (slot < 0) return undefined
    cursor.slot = slot
    return {
      key: this.#columns.keyAt(slot),
      sequence: this.#columns.sequences[slot]!,
      origin: this.#columns.originAt(slot),
    }
  }

  /** Advances a cursor over up to `count` sessions, and returns their keys. */
  nextKeys(cursor: FeedCursor, count: number): SessionKey[] {
    const keys: SessionKey[] = []
    while (keys.length < count && this.#order.after(cursor.slot) >= 0) keys.push(this.nextInFeed(cursor)!.key)
    return keys
  }

  /** The sum of the version hashes of all records, except due and corrupt ones. */
  get rootDigest(): VersionDigest {
    return this.#digests.total
  }

  /** The low halves of the digests by *range*: the keys that share their first {@link RANGE_BITS} bits. */
  get rangeDigests(): Uint32Array {
    return this.#digests.ranges
  }

  /**
   * Splits ranges (key prefixes of `parentBits` bits) into prefixes of `bits` bits. Returns the digests' low halves.
   */
  digestsBelow(ranges: readonly number[], parentBits: number, bits: number): Uint32Array {
    const childCount = 2 ** (bits - parentBits)
    const offsets = new Map(ranges.map((range, index) => [range, index * childCount]))
    const digests = new Uint32Array(ranges.length * childCount)
    const { words, versions } = this.#columns
    for (let slot = 0; slot < this.#firstUnusedSlot; slot++) {
      const word = words[slot * KEY_WORDS]!
      const offset = offsets.get(word >>> (32 - parentBits))
      if (offset !== undefined && this.#isInDigests(slot))
        digests[offset + ((word >>> (32 - bits)) % childCount)]! += versions[2 * slot + 1]!
    }
    return digests
  }

  /** Returns the version hashes of the records whose first `bits` key bits are one of `ranges`. */
  versionsIn(
    ranges: ReadonlySet<number>,
    bits: number,
  ): { readonly key: SessionKey; readonly high: number; readonly low: number }[] {
    const entries = []
    const { words, versions } = this.#columns
    for (let slot = 0; slot < this.#firstUnusedSlot; slot++)
      if (ranges.has(words[slot * KEY_WORDS]! >>> (32 - bits)) && this.#isInDigests(slot))
        entries.push({ key: this.#columns.keyAt(slot), high: versions[2 * slot]!, low: versions[2 * slot + 1]! })
    return entries
  }

  #isInDigests(slot: number): boolean {
    return (this.#columns.flags[slot]! & (FLAG.used | FLAG.due | FLAG.corrupt)) === FLAG.used
  }

  /** Yields the current keys in order, grouped by first byte. `slice` restricts them to one first byte. */
  keys(slice?: number): Iterable<readonly SessionKey[]> {
    return keysInOrder(this.#columns, this.#firstUnusedSlot, slice)
  }

  /** Like {@link keys}, in batches of `size` keys. Only the last one may be smaller. */
  *keysInBatches(size: number, slice?: number): Iterable<readonly SessionKey[]> {
    const batch: SessionKey[] = []
    for (const keys of this.keys(slice)) for (const key of keys) if (batch.push(key) === size) yield batch.splice(0)
    if (batch.length > 0) yield batch
  }
}

export { type Origin, RANGE_BITS }
