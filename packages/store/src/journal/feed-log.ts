/**
 * The journal as peers read it. A peer that has fallen behind gets the commits that it lacks from here, so that a
 * partition costs what has changed, and not a whole record for each change.
 *
 * Peers know their position as a sequence in the *feed* (the numbered commits), while the journal is read by the number
 * of an entry. *Offsets* connect the two: about once a second, the log records the entry at which a sequence begins.
 * The offsets also give the size and the age of a backlog. Each checkpoint stores them, so they survive a restart.
 *
 * Checkpoints keep the entries that the slowest peer still needs, up to a size and an age. Beyond either, that peer's
 * entries are given up altogether, because the rest would be of no use to it. It then gets whole records.
 *
 * A peer that keeps up needs no disk, because the *tail* (`tail.ts`) has the latest commits in memory.
 */

import type { StoreContext } from '../context.js'
import type { FeedOffset, StoredFeedLog } from '../records/state.js'
import { decodeCommits, type JournalCommit } from './commit.js'
import { entriesBetween } from './readers.js'

/** The time, or the bytes of commits, after which the next entry gets an offset. */
const OFFSET_INTERVAL_MS = 1_000
const OFFSET_INTERVAL_BYTES = 256 * 1024
/** The most offsets that are kept. Beyond that, the offset that is closest to its neighbours is removed. */
const MAX_OFFSETS = 128
/** The weight of each new record in the average size of records. */
const RECORD_WEIGHT = 1 / 64

/** The size and age of the commits after a sequence. */
export interface BacklogSize {
  /** The approximate bytes that a peer must be sent. */
  readonly bytes: number
  /** The earliest time at which the first of them can have been made, milliseconds since the epoch. */
  readonly since: number
}

type FeedLogContext = Pick<StoreContext, 'journal' | 'clock' | 'peerPositions' | 'peerAcks'> & {
  /** The longest time for which an entry is kept for a peer. */
  readonly maxAgeMs: number
}

export class FeedLog {
  readonly #context: FeedLogContext
  /** The offsets, oldest first. The journal has all entries after the first one. */
  #offsets: FeedOffset[]
  /** The position after the last entry with commits. Its `time` is that of the last offset. */
  readonly #end: { -readonly [field in keyof FeedOffset]: number }
  #recordBytes: number
  /** The position that is assumed for a peer that has not linked since the store was opened. */
  #startAtOpening = 0
  /** The sequence that each peer had acknowledged at the previous run's last checkpoint. */
  acksAtOpening: ReadonlyMap<string, number>

  /** @param stored undefined if the journal is not known to have every commit since the last checkpoint */
  constructor(context: FeedLogContext, stored: StoredFeedLog | undefined) {
    this.#context = context
    this.#offsets = [...(stored?.offsets ?? [])]
    this.#end = { entry: 0, sequence: 0, ownBytes: 0, allBytes: 0, time: 0, ...this.#offsets.at(-1) }
    this.#recordBytes = stored?.recordBytes ?? 0
    this.acksAtOpening = new Map(stored?.acks)
  }

  /**
   * Checks the offsets at the end of the recovery, after {@link addReplayed} has seen all entries since the checkpoint.
   * They are dropped unless they lead up to the head without a gap.
   * @param head the last sequence of the feed
   * @param isIntact false if recovery found a loss, after which the offsets may name other entries than they did
   */
  finishRecovery(head: number, isIntact: boolean): void {
    const isComplete = isIntact && this.#end.sequence === head
    this.#offsets = isComplete ? this.#offsets.filter(({ sequence }) => sequence < head) : []
    if (!isComplete) this.acksAtOpening = new Map()
    this.#end.sequence = head
    this.#startAtOpening = this.start
  }

  /** The log has all commits after this sequence. */
  get start(): number {
    return this.#offsets[0]?.sequence ?? this.#end.sequence
  }

  /** The average size of the records that were committed lately. 0 if there were none. */
  get recordBytes(): number {
    return this.#recordBytes
  }

  /** Records an entry that the journal has just accepted. */
  add(entry: number, commits: readonly JournalCommit[]): void {
    // A journal that cannot be read while it is written is of no use to peers, so it gets no offsets.
    if (!this.#context.journal.readsAnytime) {
      this.#count(entry, commits)
      return
    }
    const now = this.#context.clock.now()
    const last = this.#offsets.at(-1)
    const isOffsetDue =
      last === undefined ||
      Math.abs(now - last.time) >= OFFSET_INTERVAL_MS ||
      this.#end.allBytes - last.allBytes >= OFFSET_INTERVAL_BYTES
    // An entry with nothing but purges adds nothing to the feed.
    if (isOffsetDue && commits.some(({ item }) => item !== undefined)) {
      this.#end.time = now
      this.#offsets.push({ ...this.#end, entry: entry - 1 })
      if (this.#offsets.length > MAX_OFFSETS) this.#removeClosestOffset()
    }
    this.#count(entry, commits)
  }

  /** Records an entry that recovery replays. It gets no offset, because its time is unknown. */
  addReplayed(entry: number, commits: readonly JournalCommit[]): void {
    this.#count(entry, commits)
  }

  /** Records the size of a committed record. */
  addRecord(bytes: number): void {
    this.#recordBytes += (bytes - this.#recordBytes) * (this.#recordBytes === 0 ? 1 : RECORD_WEIGHT)
  }

  /** Moves the end past an entry. `ownBytes` counts only the commits that were made here, and `allBytes` all. */
  #count(entry: number, commits: readonly JournalCommit[]): void {
    const end = this.#end
    end.entry = entry
    for (const { sequence, item, origin, itemOrigin = origin } of commits) {
      if (item === undefined) continue
      end.sequence = sequence
      end.allBytes += item.length
      if (itemOrigin === undefined) end.ownBytes += item.length
    }
  }

  /** Removes the offset whose loss costs the least precision. The first and the last one always stay. */
  #removeClosestOffset(): void {
    const offsets = this.#offsets
    const spanAround = (index: number) => offsets[index + 1]!.allBytes - offsets[index - 1]!.allBytes
    let closest = 1
    for (let index = 2; index < offsets.length - 1; index++)
      if (spanAround(index) < spanAround(closest)) closest = index
    offsets.splice(closest, 1)
  }

  /** Returns the index of the offset from which the commits after a sequence are read, or -1 if there is none. */
  #offsetIndexFor(after: number): number {
    return after >= this.#end.sequence ? -1 : this.#offsets.findLastIndex(({ sequence }) => sequence <= after)
  }

  /** Describes the commits after a sequence. Undefined if there are none, or if the log lacks some of them. */
  sizeAfter(after: number): BacklogSize | undefined {
    const offset = this.#offsets[this.#offsetIndexFor(after)]
    return offset && { bytes: this.#bytesAfter(after, 'ownBytes'), since: offset.time }
  }

  /** Estimates the bytes after a sequence, as if all commits between two offsets had the same size. */
  #bytesAfter(after: number, measure: 'ownBytes' | 'allBytes'): number {
    const index = this.#offsetIndexFor(after)
    const offset = this.#offsets[index]
    if (offset === undefined) return 0
    const next = this.#offsets[index + 1] ?? this.#end
    const shareBefore = (after - offset.sequence) / (next.sequence - offset.sequence)
    return Math.round(this.#end[measure] - offset[measure] - shareBefore * (next[measure] - offset[measure]))
  }

  /**
   * Yields the commits after a sequence in their order, through the last one at the time of the call. If entries turn
   * out to be corrupt or dropped, it ends early, and the log then starts after them.
   * @throws STORE_FAILED
   */
  async *read(after: number): AsyncIterable<readonly JournalCommit[]> {
    const offset = this.#offsets[this.#offsetIndexFor(after)]
    if (offset === undefined) return
    for await (const entries of entriesBetween(this.#context.journal, offset.entry, this.#end.entry))
      for (const { number, bytes } of entries) {
        const commits = bytes && decodeCommits(bytes)
        if (commits === undefined) return this.dropThrough(number)
        const later = commits.filter(({ sequence, item }) => item !== undefined && sequence > after)
        if (later.length > 0) yield later
      }
  }

  /** The positions of the peers that lack commits which the log has, lowest first. */
  get #positionsBehind(): number[] {
    return (this.#context.peerPositions?.() ?? [])
      .map((position) => position ?? this.#startAtOpening)
      .filter((position) => this.#offsetIndexFor(position) >= 0)
      .sort((a, b) => a - b)
  }

  /** The bytes of the commits that are kept for the slowest peer. */
  get keptBytes(): number {
    const [slowest] = this.#positionsBehind
    return slowest === undefined ? 0 : this.#bytesAfter(slowest, 'allBytes')
  }

  /** The last entry that no peer needs. Infinity if they need none. */
  get neededAfter(): number {
    const [slowest] = this.#positionsBehind
    return slowest === undefined ? Number.POSITIVE_INFINITY : this.#offsets[this.#offsetIndexFor(slowest)]!.entry
  }

  /** Gives up the entries that have reached the age limit. */
  dropOld(): void {
    const oldestTime = this.#context.clock.now() - this.#context.maxAgeMs
    this.#offsets.splice(0, this.#offsets.findLastIndex(({ time }) => time <= oldestTime) + 1)
  }

  /** Forgets the entries through a number, because the journal drops them or cannot read them. */
  dropThrough(entry: number): void {
    this.#offsets = this.#offsets.filter((offset) => offset.entry >= entry)
  }

  /**
   * Returns the part of the log that a checkpoint stores: the offsets that peers need, and one at the end, from which
   * recovery continues.
   * @param head the journal's last entry
   */
  toStored(head: number): StoredFeedLog {
    const { neededAfter } = this
    const end = { ...this.#end, entry: head, time: this.#context.clock.now() }
    const offsets = [...this.#offsets.filter(({ entry }) => entry >= neededAfter), end]
    const acks = [...(this.#context.peerAcks?.() ?? this.acksAtOpening)]
    return { offsets, recordBytes: Math.round(this.#recordBytes), acks }
  }
}
