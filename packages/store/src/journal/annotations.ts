/**
 * An *annotation* holds opaque bytes that are stored in a journal entry, atomically with its commits. The replica's
 * outbox keeps its events there. This file collects the annotation of the next entry, and caches recent ones for
 * readers.
 */
import { ByteWriter } from '@sojourn/core/internal'
import type { StoreContext } from '../context.js'
import type { Annotator } from './commit.js'
import { type Annotation, decodeAnnotation, type JournalCommit } from './entry.js'
import { entriesBetween } from './readers.js'

/** The memory that a cached entry needs in addition to its annotation. */
const ENTRY_OVERHEAD_BYTES = 256
const SLAB_BYTES = 32 * 1024

export interface AnnotatedEntry {
  readonly number: number
  /** Undefined for a gap that ends at this entry: entries were dropped, are corrupt, or have no annotation. */
  readonly annotation: Annotation | undefined
}

/** The part of `JournalWriter` that annotations need. */
interface EntryWriter {
  readonly head: number
  write(): Promise<void>
}

const memoryBytesOf = ({ annotation }: AnnotatedEntry): number => ENTRY_OVERHEAD_BYTES + annotation!.bytes.length

export class JournalAnnotations {
  readonly #context: StoreContext
  readonly #writer: EntryWriter
  /** Writes the annotation of each commit to {@link out}. Without one, entries have no annotations. */
  annotator: Annotator | undefined
  /** Collects the annotation of the next entry. */
  readonly out = new ByteWriter()
  /** The latest entries, without gaps, so that readers that keep up never touch the storage. */
  readonly #recent: AnnotatedEntry[] = []
  #bytes = 0
  #slab = new Uint8Array(0)
  #slabOffset = 0

  constructor(context: StoreContext, writer: EntryWriter) {
    this.#context = context
    this.#writer = writer
  }

  /** The number of the journal's last entry. */
  get head(): number {
    return this.#writer.head
  }

  /** Writes {@link out} even if no commit follows. Resolves when it is in the journal. */
  write(): Promise<void> {
    return this.#writer.write()
  }

  /** @internal Takes the annotation for an entry with these commits. */
  take(commits: readonly JournalCommit[]): Annotation | undefined {
    if (this.annotator === undefined && this.out.length === 0) return undefined
    return {
      time: this.#context.clock.now(),
      sequence: commits.at(-1)?.sequence ?? 0,
      bytes: this.#moveToSlab(),
    }
  }

  /**
   * Packs the annotation into a slab next to the previous ones. In pooled memory, each could keep a whole pool alive.
   */
  #moveToSlab(): Uint8Array {
    const { length } = this.out
    if (this.#slabOffset + length > this.#slab.length) {
      this.#slab = new Uint8Array(Math.max(SLAB_BYTES, length))
      this.#slabOffset = 0
    }
    this.#slabOffset += length
    return this.out.moveTo(this.#slab, this.#slabOffset - length)
  }

  /** @internal Caches the annotation of an appended entry. An entry without one is a gap, and so clears the cache. */
  onAppended(number: number, annotation: Annotation | undefined): void {
    if (annotation) {
      const entry = { number, annotation }
      this.#recent.push(entry)
      this.#bytes += memoryBytesOf(entry)
      if (this.#bytes > this.#context.limits.maxRecentBytes) this.#evictOldest(Math.ceil(this.#recent.length / 4))
    } else if (this.#bytes > 0) this.#evictOldest(this.#recent.length)
  }

  #evictOldest(count: number): void {
    for (const entry of this.#recent.splice(0, count)) this.#bytes -= memoryBytesOf(entry)
  }

  /** Yields the entries after `after` and through `through`, in chunks. @throws STORE_FAILED */
  async *read(after: number, through: number): AsyncGenerator<readonly AnnotatedEntry[]> {
    if (after >= through) return
    const first = this.#recent[0]?.number ?? Number.POSITIVE_INFINITY
    if (after + 1 >= first) yield this.#recent.slice(after + 1 - first, through + 1 - first)
    else
      for await (const entries of entriesBetween(this.#context.journal, after, through))
        yield entries.map(({ number, bytes }) => ({ number, annotation: bytes && decodeAnnotation(bytes) }))
  }
}
