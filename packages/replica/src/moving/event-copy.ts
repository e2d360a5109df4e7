/**
 * Copies a shard's retained events to its *child shards*, the shards that replace it after a move or split (ADR 52).
 * Events are stored in the annotations of journal entries, and an entry without an annotation is a *gap*: events are
 * missing there.
 *
 * Many source entries become one entry of a child shard, so the positions of the readers (sinks and the replay history)
 * are translated. If a child shard's entries 2 and 3 cover the source through 40 and 90, position 55 becomes 2.
 */
import { ByteWriter, type SessionKey } from '@sojourn/core/internal'
import type { AnnotatedEntry, ChildShard, ReaderPositions, RecordStore } from '@sojourn/store'
import { decodeEvents, writeEvent } from '../outbox/event-codec.js'
import { renumberEntries } from '../outbox/journal-position.js'

/** Entries are combined into batches up to these limits, because each append takes a round trip. */
const BATCH_MS = 1_000
const BATCH_BYTES = 256 * 1024
const BATCHES_PER_STEP = 16
/** The share of its entries that each journal drops, oldest first, when together they exceed the size limit. */
const DROP_SHARE = 1 / 16

interface ChildShardJournal {
  readonly childShard: ChildShard
  /** The number of the child shard's entry that precedes the first one in {@link sourceEntries}. */
  base: number
  /** For each entry after `base`, the last entry of the source journal that it covers. */
  readonly sourceEntries: number[]
  /** The child shard's journal has dropped its entries through this number. */
  droppedThrough: number
  /** The encoded events for the next entry. */
  readonly events: ByteWriter
}

export interface EventCopyOptions {
  readonly store: RecordStore
  readonly childShards: readonly ChildShard[]
  readonly childShardOf: (key: SessionKey) => ChildShard
  /** The size limit of all the child shards' journals together. */
  readonly maxBytes: number
}

/** Counts the child shard's entries that cover nothing after the source's `entry`. */
const countThrough = (sourceEntries: readonly number[], entry: number): number =>
  sourceEntries.findLastIndex((last) => last <= entry) + 1

export class EventCopy {
  readonly #options: EventCopyOptions
  readonly #targets: ReadonlyMap<ChildShard, ChildShardJournal>
  /** The last source entry that was read. Undefined until a step finds a reader that needs events. */
  #readThrough: number | undefined
  /** The entries that were read since the last append. `since` is the time of the first one. */
  #batch: { readonly since: number; time: number; sequence: number; bytes: number } | undefined
  /** True while every journal ends with a gap entry, which then also covers further gaps. */
  #isInGap = false

  constructor(options: EventCopyOptions) {
    this.#options = options
    const targetOf = (childShard: ChildShard): ChildShardJournal => ({
      childShard,
      base: 0,
      sourceEntries: [],
      droppedThrough: 0,
      events: new ByteWriter(),
    })
    this.#targets = new Map(options.childShards.map((childShard) => [childShard, targetOf(childShard)]))
  }

  /** Copies the next entries. Returns true at the end of the journal. @throws STORE_FAILED, STORE_FENCED */
  async step(): Promise<boolean> {
    const { annotations, parts } = this.#options.store
    const { positions } = parts.readers
    if (positions.size === 0) return true
    const slowestPosition = Math.min(...[...positions.values()].map(({ through }) => through))
    await (this.#readThrough === undefined
      ? this.#initializeJournals(slowestPosition)
      : this.#dropOldEntries(slowestPosition))
    const { head } = annotations
    let batches = 0
    for await (const entries of annotations.read(this.#readThrough!, head))
      for (const entry of entries) {
        if (this.#mustAppendBefore(entry)) {
          await this.#appendBatch()
          if (++batches === BATCHES_PER_STEP) return false
        }
        await this.#copyEntry(entry)
      }
    await this.#appendBatch()
    return true
  }

  /** Starts each journal with an entry without events, followed by a gap if older events are no longer retained. */
  async #initializeJournals(slowestPosition: number): Promise<void> {
    await this.#forEachTarget(async (target) => {
      await target.childShard.appendAnnotation({ time: 0, sequence: 0, bytes: new Uint8Array(0) })
      if (slowestPosition > 1) await target.childShard.appendAnnotation(undefined)
      target.base = target.childShard.journal.head
    })
    this.#readThrough = slowestPosition
  }

  #mustAppendBefore({ annotation }: AnnotatedEntry): boolean {
    const batch = this.#batch
    return (
      batch !== undefined && (!annotation || batch.bytes >= BATCH_BYTES || annotation.time - batch.since >= BATCH_MS)
    )
  }

  async #copyEntry({ number, annotation }: AnnotatedEntry): Promise<void> {
    if (annotation === undefined) return this.#copyGap(number)
    this.#readThrough = number
    if (annotation.bytes.length === 0) return
    const { time, sequence, bytes } = annotation
    this.#batch ??= { since: time, time, sequence, bytes: 0 }
    this.#batch.time = Math.max(this.#batch.time, time)
    this.#batch.sequence = Math.max(this.#batch.sequence, sequence)
    this.#batch.bytes += bytes.length
    for (const event of decodeEvents(bytes)) {
      event.time ??= time
      writeEvent(this.#targets.get(this.#options.childShardOf(event.key))!.events, event)
    }
  }

  async #copyGap(number: number): Promise<void> {
    await this.#forEachTarget(async ({ childShard, sourceEntries }) => {
      if (this.#isInGap && sourceEntries.length > 0) sourceEntries.pop()
      else await childShard.appendAnnotation(undefined)
      sourceEntries.push(number)
    })
    this.#isInGap = true
    this.#readThrough = number
  }

  async #appendBatch(): Promise<void> {
    if (this.#batch === undefined) return
    const { time, sequence } = this.#batch
    this.#batch = undefined
    this.#isInGap = false
    await this.#forEachTarget(async ({ childShard, sourceEntries, events }) => {
      if (events.length === 0) return
      await childShard.appendAnnotation({ time, sequence, bytes: events.finish() })
      sourceEntries.push(this.#readThrough!)
    })
  }

  /** Drops the entries that no reader needs any more, and old ones that exceed the size limit. */
  async #dropOldEntries(slowestPosition: number): Promise<void> {
    const { childShards, maxBytes } = this.#options
    const isTooLarge = childShards.reduce((sum, { journal }) => sum + journal.bytes, 0) > maxBytes
    await this.#forEachTarget(async (target) => {
      const { childShard, sourceEntries } = target
      const consumedCount =
        (sourceEntries[0] ?? Number.POSITIVE_INFINITY) <= slowestPosition
          ? countThrough(sourceEntries, slowestPosition)
          : 0
      target.base += sourceEntries.splice(0, consumedCount).length
      const excessCount = isTooLarge ? Math.ceil(sourceEntries.length * DROP_SHARE) : 0
      const through = Math.min(childShard.journal.head, Math.max(target.droppedThrough, target.base) + excessCount)
      if (consumedCount + excessCount === 0) return
      target.droppedThrough = through
      await childShard.journal.drop(through)
    })
  }

  async #forEachTarget(action: (target: ChildShardJournal) => Promise<void>): Promise<void> {
    await Promise.all([...this.#targets.values()].map(action))
  }

  /** Translates the readers' positions for a child shard. A position inside a combined entry moves to its start. */
  positionsIn(childShard: ChildShard): ReaderPositions {
    const { base, sourceEntries } = this.#targets.get(childShard)!
    const translate = (entry: number) => base + countThrough(sourceEntries, entry)
    return new Map(
      [...this.#options.store.parts.readers.positions].map(([name, { through, bookmark }]) => [
        name,
        { through: translate(through), bookmark: renumberEntries(bookmark, translate) },
      ]),
    )
  }
}
