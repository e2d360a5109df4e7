/** Copies the retained events of a shard to the journals of its successors, and translates the positions of sinks (ADR 53). */
import { ByteWriter, type SessionKey } from '@sojourn/core/internal'
import type { NotedEntry, ReaderPositions, RecordStore, Successor } from '@sojourn/store'
import { factsIn, writeFact } from '../outbox/fact-codec.js'
import { withEntries } from '../outbox/journal-position.js'

/** Entries are joined within these limits, because each append takes a round trip. */
const BATCH_MS = 1_000
const BATCH_BYTES = 256 * 1024
const BATCHES_A_STEP = 16
/** Journals that are too large lose this share of their entries. */
const DROPPED_SHARE = 1 / 16

/** The journal of a successor. */
interface Target {
  readonly successor: Successor
  /** The entry before the first of {@link ends}. */
  base: number
  /** For each later entry: the last entry of the predecessor that it covers. */
  readonly ends: number[]
  dropped: number
  /** The facts of the next entry. */
  readonly facts: ByteWriter
}

export interface EventCopyOptions {
  readonly store: RecordStore
  readonly successors: readonly Successor[]
  readonly successorOf: (key: SessionKey) => Successor
  /** The limit of all the successors' journals together. */
  readonly maxBytes: number
}

const countThrough = (ends: readonly number[], entry: number): number => ends.findLastIndex((end) => end <= entry) + 1

export class EventCopy {
  readonly #options: EventCopyOptions
  readonly #targets: ReadonlyMap<Successor, Target>
  /** The last entry that was read; undefined before the first step with a reader. */
  #through: number | undefined
  /** The entries that were read since the last append. */
  #batch: { readonly since: number; time: number; sequence: number; bytes: number } | undefined
  /** True while the last entry of every journal is a gap, which then stands for further ones, too. */
  #isInGap = false

  constructor(options: EventCopyOptions) {
    this.#options = options
    const targetOf = (successor: Successor): Target => ({
      successor,
      base: 0,
      ends: [],
      dropped: 0,
      facts: new ByteWriter(),
    })
    this.#targets = new Map(options.successors.map((successor) => [successor, targetOf(successor)]))
  }

  /** Copies the next entries. Returns true if it has reached the end of the journal. @throws STORE_FAILED, STORE_FENCED */
  async step(): Promise<boolean> {
    const { notes, parts } = this.#options.store
    const { positions } = parts.readers
    if (positions.size === 0) return true
    const oldest = Math.min(...[...positions.values()].map(({ through }) => through))
    await (this.#through === undefined ? this.#begin(oldest) : this.#drop(oldest))
    const { head } = notes
    let batches = 0
    for await (const entries of notes.read(this.#through!, head))
      for (const entry of entries) {
        if (this.#isFull(entry)) {
          await this.#append()
          if (++batches === BATCHES_A_STEP) return false
        }
        await this.#take(entry)
      }
    await this.#append()
    return true
  }

  /** As in any journal, the first entry has no events, and a gap stands for those that are no longer retained. */
  async #begin(oldest: number): Promise<void> {
    await this.#each(async (target) => {
      await target.successor.note({ time: 0, sequence: 0, bytes: new Uint8Array(0) })
      if (oldest > 1) await target.successor.note(undefined)
      target.base = target.successor.journal.head
    })
    this.#through = oldest
  }

  #isFull({ notes }: NotedEntry): boolean {
    const batch = this.#batch
    return batch !== undefined && (!notes || batch.bytes >= BATCH_BYTES || notes.time - batch.since >= BATCH_MS)
  }

  async #take({ number, notes }: NotedEntry): Promise<void> {
    if (notes === undefined) return this.#miss(number)
    this.#through = number
    if (notes.bytes.length === 0) return
    const { time, sequence, bytes } = notes
    this.#batch ??= { since: time, time, sequence, bytes: 0 }
    this.#batch.time = Math.max(this.#batch.time, time)
    this.#batch.sequence = Math.max(this.#batch.sequence, sequence)
    this.#batch.bytes += bytes.length
    for (const fact of factsIn(bytes)) {
      fact.time ??= time
      writeFact(this.#targets.get(this.#options.successorOf(fact.key))!.facts, fact)
    }
  }

  async #miss(number: number): Promise<void> {
    await this.#each(async ({ successor, ends }) => {
      if (this.#isInGap && ends.length > 0) ends.pop()
      else await successor.note(undefined)
      ends.push(number)
    })
    this.#isInGap = true
    this.#through = number
  }

  async #append(): Promise<void> {
    if (this.#batch === undefined) return
    const { time, sequence } = this.#batch
    this.#batch = undefined
    this.#isInGap = false
    await this.#each(async ({ successor, ends, facts }) => {
      if (facts.length === 0) return
      await successor.note({ time, sequence, bytes: facts.finish() })
      ends.push(this.#through!)
    })
  }

  /** Drops what no reader needs any more, and what exceeds the limit. */
  async #drop(oldest: number): Promise<void> {
    const { successors, maxBytes } = this.#options
    const isTooLarge = successors.reduce((sum, { journal }) => sum + journal.bytes, 0) > maxBytes
    await this.#each(async (target) => {
      const { successor, ends } = target
      const count = (ends[0] ?? Number.POSITIVE_INFINITY) <= oldest ? countThrough(ends, oldest) : 0
      target.base += ends.splice(0, count).length
      const lost = isTooLarge ? Math.ceil(ends.length * DROPPED_SHARE) : 0
      const through = Math.min(successor.journal.head, Math.max(target.dropped, target.base) + lost)
      if (count + lost === 0) return
      target.dropped = through
      await successor.journal.drop(through)
    })
  }

  async #each(use: (target: Target) => Promise<void>): Promise<void> {
    await Promise.all([...this.#targets.values()].map(use))
  }

  /** A position inside a joined entry moves to its start. */
  positionsIn(successor: Successor): ReaderPositions {
    const { base, ends } = this.#targets.get(successor)!
    const moved = (entry: number) => base + countThrough(ends, entry)
    return new Map(
      [...this.#options.store.parts.readers.positions].map(([name, { through, bookmark }]) => [
        name,
        { through: moved(through), bookmark: withEntries(bookmark, moved) },
      ]),
    )
  }
}
