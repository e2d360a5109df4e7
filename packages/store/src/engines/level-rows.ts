/** Rows in LevelDB, which is reopened after corruption and after a full disk. */
import { closeSync, fdatasync, openSync, readdirSync, statfsSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { type Row, type Rows, type RowWrite, SojournError } from '@sojourn/core/internal'
import { Level } from 'level'
import { ONE_OWNER } from '../directory-lock.js'
import { makeFilesPrivate } from '../private-directory.js'

/** In Node.js, `Level` is LevelDB. Its types leave out the methods that browsers lack. */
interface Database extends Level<Uint8Array, Uint8Array> {
  compactRange(start: Uint8Array, end: Uint8Array, options: { readonly keyEncoding: 'view' }): Promise<void>
}
const LevelDb = Level as typeof Level & { repair(directory: string): Promise<void> }

const ENCODINGS = { keyEncoding: 'view', valueEncoding: 'view' } as const
const ROWS_A_CHUNK = 1_024

/**
 * A checkpoint writes each record once, so a larger memory table would not merge many versions, and compression costs
 * more than it saves. With 32 MB, a random update among a million sessions writes 5.5 kB instead of 16 kB, but LevelDB
 * holds two such tables. Bytes.
 */
const TUNING = { compression: false, writeBufferSize: 8 * 1024 * 1024 } as const

/** The free space that LevelDB needs to open, because it first writes its log to a table. Bytes. */
const REOPEN_BYTES = 3 * TUNING.writeBufferSize

/** A compaction runs in this many ranges, so that closing waits for one of them only. */
const COMPACTED_RANGES = 16

/** The first byte of the keys of records; a hash follows. */
const RECORDS = 0x72

/** The boundaries of the ranges: before the first key, among the records, and after the last key. */
const RANGE_ENDS = Array.from({ length: COMPACTED_RANGES + 1 }, (_, range) => {
  if (range === 0) return Uint8Array.of(0)
  return range === COMPACTED_RANGES ? Uint8Array.of(0xff) : Uint8Array.of(RECORDS, (range * 256) / COMPACTED_RANGES)
})

/** LevelDB writes new tables before it removes old ones, about this many bytes at a time. */
const COMPACTION_BYTES = 128 * 1024 * 1024

const codeOf = (error: unknown): string | undefined => (error as { code?: string } | undefined)?.code

/** Converts LevelDB's errors. */
const translate = (error: unknown, doing: string): SojournError => {
  if (error instanceof SojournError) return error
  const inner = codeOf(error) === 'LEVEL_DATABASE_NOT_OPEN' ? ((error as Error).cause ?? error) : error
  const text = `${doing}: ${inner instanceof Error ? inner.message : String(inner)}`
  if (codeOf(inner) === 'LEVEL_LOCKED')
    return new SojournError(
      'STORE_LOCKED',
      `${text}. A process in another container or on another machine has it. ${ONE_OWNER}`,
      { cause: error },
    )
  if (codeOf(inner) === 'LEVEL_CORRUPTION') return new SojournError('STORE_CORRUPT', text, { cause: error })
  return new SojournError('STORE_FAILED', text, { cause: error })
}

const openLevel = async (directory: string): Promise<Database> => {
  const level = new LevelDb<Uint8Array, Uint8Array>(directory, { ...ENCODINGS, ...TUNING }) as Database
  await level.open()
  return level
}

/** After damage to the manifest or a table, LevelDB can rebuild the rest. The peers supply the lost rows. */
const repairLevel = async (directory: string): Promise<Database> => {
  await LevelDb.repair(directory)
  return openLevel(directory)
}

const syncData = promisify(fdatasync)

/**
 * LevelDB syncs only its current log. The previous one was closed without a sync, and its content may not be in a table
 * yet. So a power failure could keep a synced row, but lose rows that were written before it.
 */
const syncLogs = async (directory: string): Promise<void> => {
  for (const name of readdirSync(directory)) {
    if (!name.endsWith('.log')) continue
    let file: number
    try {
      file = openSync(join(directory, name), 'r+')
    } catch (error) {
      // Its content is in a table now.
      if (codeOf(error) === 'ENOENT') continue
      throw error
    }
    try {
      await syncData(file)
    } finally {
      closeSync(file)
    }
  }
}

export class LevelRows implements Required<Omit<Rows, 'getMany'>> {
  readonly #directory: string
  readonly #isTaken: () => boolean
  #level: Database
  /** Resolves when all writes so far have ended. */
  #writing: Promise<void> = Promise.resolve()
  /** Reads wait for it, because the database is closed meanwhile. */
  #reopening: Promise<void> | undefined
  /** After a disk error, LevelDB accepts no writes until it is reopened. */
  #isBroken = false
  #isRepaired: boolean
  #compacting: Promise<void> = Promise.resolve()
  #isClosing = false

  private constructor(directory: string, level: Database, isRepaired: boolean, isTaken: () => boolean) {
    this.#directory = directory
    this.#isTaken = isTaken
    this.#level = level
    this.#isRepaired = isRepaired
  }

  /**
   * @param isTaken returns true if another owner has taken the directory @throws STORE_LOCKED, STORE_CORRUPT,
   * STORE_FAILED
   */
  static async open(directory: string, isTaken = () => false): Promise<LevelRows> {
    try {
      return new LevelRows(directory, await openLevel(directory), false, isTaken)
    } catch (error) {
      const failure = translate(error, `opening ${directory}`)
      if (failure.code !== 'STORE_CORRUPT') throw failure
    }
    try {
      return new LevelRows(directory, await repairLevel(directory), true, isTaken)
    } catch (error) {
      throw translate(error, `opening ${directory} after a repair`)
    }
  }

  get(key: Uint8Array): Uint8Array | undefined | Promise<Uint8Array | undefined> {
    if (this.#reopening)
      return this.#reopening.then(
        () => this.get(key),
        () => this.get(key),
      )
    try {
      return this.#level.getSync(key)
    } catch (error) {
      throw translate(error, 'reading a row')
    }
  }

  /** One after the other, because LevelDB's threads would apply concurrent batches in any order. */
  write(writes: readonly RowWrite[], sync: boolean): Promise<void> {
    const writing = this.#writing.then(() => this.#take(writes, sync))
    this.#writing = writing.catch(() => {})
    return writing
  }

  async #take(writes: readonly RowWrite[], sync: boolean): Promise<void> {
    if (this.#isTaken()) throw new SojournError('STORE_FENCED', `${this.#directory} has another owner by now`)
    if (this.#isBroken) await this.#reopen(openLevel)
    try {
      await this.#write(writes, sync)
    } catch (error) {
      const failure = translate(error, 'writing rows')
      if (failure.code !== 'STORE_CORRUPT' || this.#isRepaired) {
        this.#isBroken = true
        throw failure
      }
      // A compaction found a corrupt table, and LevelDB accepts no writes until it is reopened. It is repaired once.
      this.#isRepaired = true
      await this.#reopen(repairLevel)
      await this.#write(writes, sync)
    }
  }

  async #write(writes: readonly RowWrite[], sync: boolean): Promise<void> {
    if (sync) await syncLogs(this.#directory)
    // A chained batch is four times as fast as an array, whose operations are all copied and inspected.
    const batch = this.#level.batch()
    for (const write of writes) {
      if (write.type === 'put') batch.put(write.key, write.value)
      else batch.del(write.key)
    }
    await batch.write({ sync } as object)
  }

  #hasRoom(bytes = REOPEN_BYTES): boolean {
    const { bavail, bsize } = statfsSync(this.#directory)
    return bavail * bsize >= bytes
  }

  async #reopen(open: (directory: string) => Promise<Database>): Promise<void> {
    if (!this.#hasRoom())
      throw new SojournError(
        'STORE_FAILED',
        `the disk of ${this.#directory} has too little space. The store writes its rows again once the disk has ${REOPEN_BYTES} bytes`,
      )
    const reopening = (async () => {
      await this.#level.close()
      this.#level = await open(this.#directory)
      makeFilesPrivate(this.#directory)
      this.#isBroken = false
    })()
    this.#reopening = reopening
    try {
      await reopening
    } catch (error) {
      this.#isBroken = true
      throw translate(error, `opening ${this.#directory} anew`)
    } finally {
      this.#reopening = undefined
    }
  }

  /** Only before the first write (ADR 13). */
  async *scan(): AsyncIterable<readonly Row[]> {
    const iterator = this.#level.iterator()
    try {
      for (;;) {
        const rows = (await iterator.nextv(ROWS_A_CHUNK)) as [Uint8Array, Uint8Array][]
        if (rows.length === 0) break
        yield rows
      }
    } catch (error) {
      throw translate(error, 'scanning rows')
    } finally {
      await iterator.close()
    }
    // A scan maps all tables into memory. After reopening, LevelDB maps only the tables that are read.
    if (this.#hasRoom()) await this.#reopen(openLevel)
  }

  compact(): Promise<void> {
    const compacting = this.#compacting.then(() => this.#compact())
    this.#compacting = compacting.catch(() => {})
    return compacting
  }

  async #compact(): Promise<void> {
    const bytes = REOPEN_BYTES + Math.min(bytesIn(this.#directory), COMPACTION_BYTES)
    if (!this.#hasRoom(bytes))
      throw new SojournError(
        'STORE_FAILED',
        `the disk of ${this.#directory} has too little space to remove deleted data from the files. That takes ${bytes} bytes`,
      )
    // LevelDB keeps all versions of a row when it writes its memory to a table, and does not rewrite a table that
    // overlaps no other. So this table and the next one are made to span all keys, and LevelDB merges them.
    await this.#span()
    for (let range = 0; range < COMPACTED_RANGES; range++)
      await this.#compactRange(RANGE_ENDS[range]!, RANGE_ENDS[range + 1]!)
    await this.#span()
    await this.#compactRange(RANGE_ENDS[0]!, RANGE_ENDS[COMPACTED_RANGES]!)
    // A concurrent read may have kept a replaced table. LevelDB now looks for such tables again.
    await this.#compactRange(RANGE_ENDS[0]!, RANGE_ENDS[0]!)
    // LevelDB reports errors of a compaction only to the next write.
    await this.#span()
  }

  /**
   * Deletes two keys that do not exist, before the first row and after the last one, so that LevelDB's next table spans
   * all keys.
   */
  async #span(): Promise<void> {
    if (this.#isClosing) return
    const ends = [RANGE_ENDS[0]!, RANGE_ENDS[COMPACTED_RANGES]!]
    await this.write(
      ends.map((key) => ({ type: 'del', key })),
      false,
    )
  }

  async #compactRange(start: Uint8Array, end: Uint8Array): Promise<void> {
    while (this.#reopening) await this.#reopening.catch(() => {})
    if (this.#isClosing) return
    try {
      await this.#level.compactRange(start, end, { keyEncoding: 'view' })
    } catch (error) {
      throw translate(error, 'compacting the rows')
    }
  }

  async close(): Promise<void> {
    this.#isClosing = true
    await this.#compacting
    await this.#writing
    await this.#level.close()
  }
}

const bytesIn = (directory: string): number =>
  readdirSync(directory).reduce((sum, name) => {
    // LevelDB may remove files at any time.
    return sum + (statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0)
  }, 0)
