/** Named readers of the journal. A checkpoint keeps the entries that they have not read, also across restarts. */
import type { Clock, Journal, JournalEntry, RowWrite } from '@sojourn/core/internal'
import { ByteReader, ByteWriter, SojournError, sleep } from '@sojourn/core/internal'
import type { CompleteStorage } from '../engines/complete.js'
import { READERS_KEY, verifyChecksum, withChecksum } from '../records/row.js'
import { commitsIn, type JournalCommit } from './entry.js'

const MAX_READERS = 16
const MAX_NAME_BYTES = 64
/** The first byte of a row whose positions have bookmarks. Older rows begin with the length of a name. */
const WITH_BOOKMARKS = 0xff
/** A journal that is too large is shortened in this many steps, so that readers lose little more than they must. */
const DROP_STEPS = 16

/** How long readers may take for entries that must go, and how often the store checks. Milliseconds. */
const PATIENCE_MS = 1_000
const STEP_MS = 50

/** The next part of the journal. */
export interface JournalPart {
  /** The last entry of the part. */
  readonly through: number
  /** Undefined: the entries are corrupt, or were dropped because the reader lagged. */
  readonly commits: readonly JournalCommit[] | undefined
}

export interface JournalReader {
  readonly name: string
  /** The last entry that is done. */
  readonly through: number
  /** The numbers that were last passed to {@link done}. */
  readonly bookmark: readonly number[]
  /** The entries after the last one that is done, up to the journal's present end. */
  read(): AsyncIterable<JournalPart>
  /** Marks entries as read. After a crash, the last of them may come again. */
  done(through: number, bookmark?: readonly number[]): void
  /** Forgets the name. @throws STORE_FAILED */
  remove(): Promise<void>
}

/** The positions of readers, by their names. */
export type ReaderPositions = ReadonlyMap<string, Pick<JournalReader, 'through' | 'bookmark'>>

/** The write that stores positions. */
export const readerWrite = (positions: ReaderPositions): RowWrite => {
  if (positions.size === 0) return { type: 'del', key: READERS_KEY }
  const out = new ByteWriter().u8(WITH_BOOKMARKS)
  for (const [name, { through, bookmark }] of positions) {
    out.text(name).uint(through).uint(bookmark.length)
    for (const number of bookmark) out.f64(number)
  }
  return { type: 'put', key: READERS_KEY, value: withChecksum(READERS_KEY, out.finish()) }
}

/** The position of a reader. */
interface ReaderPosition {
  through: number
  bookmark: readonly number[]
  /** True if this process has asked for the reader. */
  isFollowed: boolean
}

export interface JournalReadersOptions {
  readonly storage: CompleteStorage
  readonly clock: Clock
  /** The last entry that is as durable as configured. */
  readonly head: () => number
  /** Bytes of the journal that may be kept for readers. */
  readonly maxBytes: number
}

/** The entries after one number and through another, in chunks. One entry without bytes stands for each missing run. */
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
  readonly #options: JournalReadersOptions
  readonly #places = new Map<string, ReaderPosition>()
  /** The positions were corrupt, so any reader may have missed entries. */
  readonly #isLost: boolean
  #isKeeping = false
  /** Entries up to this one are kept for nobody. */
  #released = 0

  private constructor(options: JournalReadersOptions, row: Uint8Array | undefined) {
    this.#options = options
    const body = row && verifyChecksum(READERS_KEY, row)
    this.#isLost = row !== undefined && body === undefined
    const from = new ByteReader(body ?? new Uint8Array(0), 'STORE_CORRUPT')
    const hasBookmarks = body?.[0] === WITH_BOOKMARKS
    if (hasBookmarks) from.skip(1)
    while (from.left > 0) {
      const [name, through] = [from.text(MAX_NAME_BYTES), from.uint()]
      const bookmark = Array.from({ length: hasBookmarks ? from.uint(from.left) : 0 }, () => from.f64())
      this.#places.set(name, { through, bookmark, isFollowed: false })
    }
  }

  /** Call it before the first append: a journal that lost its end uses the numbers of the lost entries again. @throws STORE_FAILED */
  static async open(options: JournalReadersOptions): Promise<JournalReaders> {
    const { journal, rows } = options.storage
    const readers = new JournalReaders(options, await rows.get(READERS_KEY))
    const ahead = [...readers.#places.values()].filter(({ through }) => through > journal.head)
    for (const place of ahead) place.through = journal.head
    if (ahead.length > 0) await rows.write(readers.noted(), true)
    return readers
  }

  /**
   * Continues after the entries that this name has read. A new name begins at the journal's present end.
   * @throws INVALID_OPTION if the engine cannot read while it appends; OVERLOADED, STORE_FAILED
   */
  async follow(name: string): Promise<JournalReader> {
    const { storage, head } = this.#options
    if (!storage.journal.readsAnytime)
      throw new SojournError(
        'INVALID_OPTION',
        'the storage engine reads no journal that is written to (`readsAnytime`)',
      )
    if (Buffer.byteLength(name) > MAX_NAME_BYTES)
      throw new SojournError('INVALID_OPTION', `the name of a reader has more than ${MAX_NAME_BYTES} bytes`)
    if (!this.#places.has(name)) {
      if (this.#places.size >= MAX_READERS)
        throw new SojournError('OVERLOADED', `${MAX_READERS} readers follow the journal`, { limit: MAX_READERS })
      this.#places.set(name, { through: this.#isLost ? 0 : head(), bookmark: [], isFollowed: true })
      await this.save(true)
    }
    const place = this.#places.get(name)!
    place.isFollowed = true
    return {
      name,
      get through() {
        return place.through
      },
      get bookmark() {
        return place.bookmark
      },
      read: () => this.#read(place.through),
      done: (through, bookmark = []) => {
        place.through = Math.max(place.through, through)
        place.bookmark = bookmark
      },
      remove: async () => {
        this.#places.delete(name)
        await this.save(true)
      },
    }
  }

  /** Makes room for these names, if necessary, by forgetting the other readers that are furthest behind. */
  forgetAbsent(names: readonly string[]): void {
    const absent = [...this.#places].filter(([name]) => !names.includes(name))
    absent.sort(([, a], [, b]) => b.through - a.through)
    for (const [name] of absent.slice(MAX_READERS - names.length)) this.#places.delete(name)
  }

  async *#read(after: number): AsyncIterable<JournalPart> {
    const { storage, head } = this.#options
    for await (const entries of entriesBetween(storage.journal, after, head()))
      for (const { number, bytes } of entries) yield { through: number, commits: bytes && commitsIn(bytes) }
  }

  get positions(): ReaderPositions {
    return this.#places
  }

  /** The writes that note the positions. */
  noted(): RowWrite[] {
    return this.#places.size === 0 ? [] : [readerWrite(this.#places)]
  }

  /** Stores the positions, as every checkpoint does. @throws STORE_FAILED, STORE_FENCED */
  async save(sync: boolean): Promise<void> {
    await this.#options.storage.rows.write([readerWrite(this.#places)], sync)
  }

  /** True if the last {@link drop} kept entries for a reader. */
  get isKeeping(): boolean {
    return this.#isKeeping
  }

  /** Drops the journal through an entry, except for entries that readers need. If those are too many, the oldest are dropped. @throws STORE_FAILED */
  async drop(through: number): Promise<void> {
    const { storage, maxBytes } = this.#options
    for (let steps = DROP_STEPS; ; steps = Math.max(1, steps - 1)) {
      const [slowest = through, ...others] = this.#behind(through)
      await storage.journal.drop(slowest)
      this.#isKeeping = slowest < through
      if (!this.#isKeeping || storage.journal.bytes <= maxBytes) return
      const next = others.find((other) => other > slowest) ?? through
      this.#released = Math.max(this.#released, Math.min(next, slowest + Math.ceil((through - slowest) / steps)))
    }
  }

  /**
   * The positions before a number after which entries are kept, the lowest first. A reader that nobody follows keeps
   * nothing once it has missed entries.
   */
  #behind(through: number): number[] {
    return [...this.#places.values()]
      .filter((place) => place.isFollowed || place.through >= this.#released)
      .map((place) => Math.max(place.through, this.#released))
      .filter((position) => position < through)
      .sort((a, b) => a - b)
  }

  /** Stops keeping entries through a number: they hold deleted data, or need an old key. Readers get a moment to catch up. */
  async release(through: number): Promise<void> {
    const { clock, head } = this.#options
    for (let waited = 0; waited < PATIENCE_MS && this.#behind(through).length > 0; waited += STEP_MS)
      await sleep(clock, STEP_MS)
    this.#released = Math.max(this.#released, Math.min(through, head()))
  }
}
