/**
 * Named readers of the journal, such as event sinks. Like a consumer of a Kafka topic, each has a stored position.
 * Checkpoints retain the entries that a reader has not read yet, up to a size limit and across restarts.
 */
import {
  ByteReader,
  ByteWriter,
  DEFAULT_LIMITS,
  type Journal,
  type JournalEntry,
  type RowWrite,
  SojournError,
  sleep,
} from '@sojourn/core/internal'
import type { StoreContext } from '../context.js'
import { checkedWrite, READERS_KEY, verifyChecksum } from '../records/row.js'

const MAX_READERS = 16
const MAX_NAME_BYTES = 64
/** The first byte of a row whose positions have bookmarks. A stored row without them starts with the length of a name. */
const WITH_BOOKMARKS = 0xff
/** An oversized journal is shortened in this many steps, so that readers lose little more than necessary. */
const DROP_STEPS = 16

/** How long readers get to finish entries that must be dropped, and how often their progress is checked. */
const RELEASE_WAIT_MS = 1_000
const RELEASE_POLL_MS = 50

export interface JournalReader {
  /** The last entry that the reader has marked as done. */
  readonly through: number
  /** Opaque numbers that the reader last passed to {@link done}. They are stored with the position. */
  readonly bookmark: readonly number[]
  /** Marks entries as read. After a crash, the latest of them may be delivered again. */
  done(through: number, bookmark?: readonly number[]): void
}

export type ReaderPositions = ReadonlyMap<string, Pick<JournalReader, 'through' | 'bookmark'>>

/** Returns the write that stores the positions. */
export const positionsWrite = (positions: ReaderPositions): RowWrite => {
  if (positions.size === 0) return { type: 'del', key: READERS_KEY }
  const output = new ByteWriter().u8(WITH_BOOKMARKS)
  for (const [name, { through, bookmark }] of positions) {
    output.text(name).uint(through).uint(bookmark.length)
    for (const number of bookmark) output.f64(number)
  }
  return checkedWrite(READERS_KEY, output.finish())
}

interface ReaderPosition {
  through: number
  bookmark: readonly number[]
  /** True if this process has called `follow` for the reader. */
  isFollowed: boolean
}

interface ReadersContext extends StoreContext {
  /** Its `head` is the last entry that is as durable as configured. */
  readonly writer: { readonly head: number }
  /** The entries that peers need. See `feed-log.ts`. */
  readonly feedLog: { readonly neededAfter: number; dropThrough(entry: number): void }
  readonly room: { readonly historyBytes: number }
}

/** Yields the entries after `after` and through `through`, in chunks. One entry without bytes stands for each gap. */
export const entriesBetween = async function* (
  journal: Journal,
  after: number,
  through: number,
): AsyncGenerator<readonly JournalEntry[]> {
  let last = after
  for await (const entries of journal.read(after)) {
    const chunk: JournalEntry[] = []
    for (const entry of entries) {
      if (entry.number > through) break
      if (entry.number > last + 1) chunk.push({ number: entry.number - 1, bytes: undefined })
      chunk.push(entry)
      last = entry.number
    }
    yield chunk
    if ((entries.at(-1)?.number ?? 0) >= through) break
  }
  if (last < through) yield [{ number: through, bytes: undefined }]
}

export class JournalReaders {
  readonly #context: ReadersContext
  readonly #positions = new Map<string, ReaderPosition>()
  /** True if the stored positions were corrupt, so that any reader may have missed entries. */
  readonly #arePositionsLost: boolean
  #isRetaining = false
  /** Entries through this one are no longer retained for any reader. */
  #releasedThrough = 0

  private constructor(context: ReadersContext, row: Uint8Array | undefined) {
    this.#context = context
    const body = verifyChecksum(READERS_KEY, row)
    this.#arePositionsLost = row !== undefined && body === undefined
    const input = new ByteReader(body ?? new Uint8Array(0), 'STORE_CORRUPT')
    const hasBookmarks = body?.[0] === WITH_BOOKMARKS
    if (hasBookmarks) input.skip(1)
    while (input.left > 0) {
      const name = input.text(MAX_NAME_BYTES)
      const through = input.uint()
      const bookmark = Array.from({ length: hasBookmarks ? input.uint(input.left) : 0 }, () => input.f64())
      this.#positions.set(name, { through, bookmark, isFollowed: false })
    }
  }

  /**
   * Loads the positions. Call it before the first append: a journal that lost its tail reuses the lost numbers, so
   * positions beyond its end must be moved back.
   * @throws STORE_FAILED
   */
  static async open(context: ReadersContext): Promise<JournalReaders> {
    const { journal, rows } = context
    const readers = new JournalReaders(context, await rows.get(READERS_KEY))
    const readersAhead = [...readers.#positions.values()].filter(({ through }) => through > journal.head)
    for (const reader of readersAhead) reader.through = journal.head
    if (readersAhead.length > 0) await rows.write(readers.checkpointWrites(), true)
    return readers
  }

  /**
   * Returns the reader with this name, which continues where it stopped. A new one starts at the journal's end.
   * @throws INVALID_OPTION if the engine cannot read while it appends; OVERLOADED, STORE_FAILED
   */
  async follow(name: string): Promise<JournalReader> {
    const { journal, writer } = this.#context
    if (!journal.readsAnytime)
      throw new SojournError(
        'INVALID_OPTION',
        'the storage engine reads no journal that is written to (`readsAnytime`)',
      )
    if (Buffer.byteLength(name) > MAX_NAME_BYTES)
      throw new SojournError('INVALID_OPTION', `the name of a reader has more than ${MAX_NAME_BYTES} bytes`)
    if (!this.#positions.has(name)) {
      if (this.#positions.size >= MAX_READERS)
        throw new SojournError('OVERLOADED', `${MAX_READERS} readers follow the journal`, { limit: MAX_READERS })
      this.#positions.set(name, { through: this.#arePositionsLost ? 0 : writer.head, bookmark: [], isFollowed: true })
      await this.save(true)
    }
    const reader = this.#positions.get(name)!
    reader.isFollowed = true
    return {
      get through() {
        return reader.through
      },
      get bookmark() {
        return reader.bookmark
      },
      done: (through, bookmark = []) => {
        reader.through = Math.max(reader.through, through)
        reader.bookmark = bookmark
      },
    }
  }

  /** Makes room for these names within the limit of readers, by removing the unlisted ones that lag the most. */
  forgetAbsent(names: readonly string[]): void {
    const unlisted = [...this.#positions].filter(([name]) => !names.includes(name))
    unlisted.sort(([, a], [, b]) => b.through - a.through)
    for (const [name] of unlisted.slice(MAX_READERS - names.length)) this.#positions.delete(name)
  }

  get positions(): ReaderPositions {
    return this.#positions
  }

  checkpointWrites(): RowWrite[] {
    return this.#positions.size === 0 ? [] : [positionsWrite(this.#positions)]
  }

  /** Stores the positions, as every checkpoint does. @throws STORE_FAILED, STORE_FENCED */
  async save(sync: boolean): Promise<void> {
    await this.#context.rows.write([positionsWrite(this.#positions)], sync)
  }

  /** True if the last {@link drop} kept entries for a reader or a peer. */
  get isRetaining(): boolean {
    return this.#isRetaining
  }

  /**
   * Drops the journal through an entry, except for entries that readers or peers still need. If those exceed their size
   * limit or their share of the free space, the oldest are dropped anyway.
   * @throws STORE_FAILED
   */
  async drop(through: number): Promise<void> {
    const { journal, limits, feedLog, room } = this.#context
    const { historyBytes } = room
    for (let stepsLeft = DROP_STEPS; ; stepsLeft = Math.max(1, stepsLeft - 1)) {
      const [slowest = through, ...otherPositions] = this.#positionsBehind(through)
      const dropped = Math.min(slowest, feedLog.neededAfter)
      feedLog.dropThrough(dropped)
      await journal.drop(dropped)
      this.#isRetaining = dropped < through
      if (dropped < slowest) {
        // A peer is further behind than all readers, so its limit applies.
        if (journal.bytes <= Math.min(historyBytes, limits.maxBacklogBytes ?? DEFAULT_LIMITS.maxBacklogBytes)) return
        feedLog.dropThrough(dropped + 1)
        continue
      }
      if (!this.#isRetaining || journal.bytes <= Math.min(historyBytes, limits.maxHeldJournalBytes)) return
      // Still too large: give up the next step of the slowest reader's backlog, but do not pass the next reader.
      const nextSlowest = otherPositions.find((position) => position > slowest) ?? through
      this.#releasedThrough = Math.max(
        this.#releasedThrough,
        Math.min(nextSlowest, slowest + Math.ceil((through - slowest) / stepsLeft)),
      )
    }
  }

  /**
   * Returns the positions of the readers that are behind `through`, lowest first. A stored reader that this process
   * does not follow is left out once it has missed entries.
   */
  #positionsBehind(through: number): number[] {
    return [...this.#positions.values()]
      .filter((reader) => reader.isFollowed || reader.through >= this.#releasedThrough)
      .map((reader) => Math.max(reader.through, this.#releasedThrough))
      .filter((position) => position < through)
      .sort((a, b) => a - b)
  }

  /**
   * Stops retaining entries through a number, because they contain deleted data or need an old key. Readers first get a
   * moment to catch up.
   */
  async release(through: number): Promise<void> {
    const { clock, writer, feedLog } = this.#context
    for (
      let waitedMs = 0;
      waitedMs < RELEASE_WAIT_MS && this.#positionsBehind(through).length > 0;
      waitedMs += RELEASE_POLL_MS
    )
      await sleep(clock, RELEASE_POLL_MS)
    this.#releasedThrough = Math.max(this.#releasedThrough, Math.min(through, writer.head))
    feedLog.dropThrough(this.#releasedThrough)
  }
}
