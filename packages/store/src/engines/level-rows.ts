/**
 * Stores rows in LevelDB, and hides LevelDB's quirks from the store:
 * - After a disk error, it accepts no writes until it is reopened. After corruption, it must be repaired.
 * - Only a reopening resizes its write buffer (`write-buffer.ts`), and shortens its manifest (`level-manifest.ts`).
 * - Deleted data stays in its files until a compaction is forced.
 */
import { closeSync, fdatasync, openSync, readdirSync, statfsSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import {
  type LocalRows,
  type Row,
  type Rows,
  type RowWrite,
  SerialQueue,
  SojournError,
  tryOrUndefined,
} from '@sojourn/core/internal'
import { makeFilesPrivate } from '../directory/private-directory.js'
import { bodyKey, END_OF_BODIES, positionOfBody } from '../records/row.js'
import { queueCompaction } from './compaction-queue.js'
import { blameTable, sizeOfFiles, type TruncatedTable } from './level-damage.js'
import { manifestBytesIn, maxManifestBytes } from './level-manifest.js'
import { codeOf } from './level-module.js'
import {
  KEY_AFTER_ALL_ROWS,
  type NativeLevel,
  type OpenedLevel,
  openLevel,
  openOrRepair,
  repairLevel,
  TABLE_BYTES,
  translateError,
} from './level-opening.js'
import {
  bufferedBytesOf,
  hasBodies,
  MIN_BUFFER_BYTES,
  maxBufferBytesOn,
  nextBufferBytes,
  rewrittenBytesIn,
} from './write-buffer.js'

const ROWS_PER_CHUNK = 1_024
const BYTES_PER_CHUNK = 1024 * 1024

/** The size of the buffer is checked again after this many written bytes. */
const RESIZE_CHECK_BYTES = MIN_BUFFER_BYTES / 2

/** A compaction passes the records in this many ranges, and the bodies, too, so that closing waits for one only. */
const COMPACTED_RANGES = 16

/** The first byte of the keys of records; a hash follows. */
const RECORD_KEY_PREFIX = 0x72

/** Unused keys, before the first row and after the last. */
const FIRST_KEY = Uint8Array.of(0)
const LAST_KEY = Uint8Array.of(0xff)

/** The boundaries between the ranges, as shares of all their keys. */
const RANGE_SHARES = Array.from({ length: COMPACTED_RANGES - 1 }, (_, range) => (range + 1) / COMPACTED_RANGES)

/** LevelDB writes new tables before it removes old ones, about this many bytes at a time. */
const COMPACTION_BYTES = 128 * 1024 * 1024

/** A store with no larger reserve is so small that one compaction may rewrite all of it, with its dead bodies. */
const SMALL_RESERVE_BYTES = COMPACTION_BYTES / 2

/** With this much free space, the reserve is too small to be worth measuring. */
const AMPLE_BYTES = 8 * COMPACTION_BYTES

const syncData = promisify(fdatasync)

/**
 * Syncs all of LevelDB's logs. LevelDB itself syncs only the current one; the previous one was closed without a sync,
 * and may not be in a table yet. A power failure could then keep a synced row but lose earlier ones.
 */
const syncLogs = async (directory: string): Promise<void> => {
  for (const name of readdirSync(directory)) {
    if (!name.endsWith('.log')) continue
    let file: number
    try {
      file = openSync(join(directory, name), 'r+')
    } catch (error) {
      // LevelDB has moved its content to a table and deleted it.
      if (codeOf(error) === 'ENOENT') continue
      throw error
    }
    await syncData(file).finally(() => closeSync(file))
  }
}

export class LevelRows implements Required<Omit<Rows, 'getMany'>> {
  readonly local: LocalRows = {
    getMany: (keys) => this.#readInTurn((level) => level.getMany([...keys], { fillCache: false } as object)),
    keyAt: async (edge, start, end) => {
      const range = { gte: start, lt: end, reverse: edge === 'last', limit: 1 }
      const [key] = await this.#readInTurn((level) => level.keys(range).all())
      return key
    },
    compactRange: (start, end) => this.#afterCompactions(() => this.#compactRange(start, end)),
    freeBytes: (deletableBytes) => this.freeBytes(deletableBytes),
    checkSpace: (bytes) => this.#checkSpace(bytes),
    buffer: {
      tableBytes: TABLE_BYTES,
      isNearlyFullWith: (writes) => this.#bufferedBytes + bufferedBytesOf(writes) + TABLE_BYTES > this.#bufferBytes,
      flush: () => void this.#flushBuffer(),
    },
  }
  readonly #directory: string
  readonly #isTakenOver: () => boolean
  readonly #truncatedTable: TruncatedTable | undefined
  #level: NativeLevel
  /** All writes, and the reads that take turns with them. */
  readonly #turns = new SerialQueue()
  /** Set while the database is being reopened. Reads wait for it. */
  #reopening: Promise<void> | undefined
  /** After a disk error, LevelDB accepts no writes until it is reopened. */
  #needsReopen = false
  #wasRepaired: boolean
  readonly #compactions = new SerialQueue()
  #compactionCount = 0
  readonly #closing = new AbortController()
  #maxManifestBytes: number
  /** The size of the write buffer, which LevelDB accepts only when it is opened. */
  #bufferBytes: number
  /** The limit of the write buffer, or undefined to keep its size. */
  #maxBufferBytes: number | undefined
  /** Raises that limit if bodies share the buffer. */
  #lentBytes = 0
  #bytesUntilResizeCheck = 0
  /** An estimate of the bytes in the write buffer. */
  #bufferedBytes = 0

  private constructor(directory: string, opened: OpenedLevel, isTakenOver: () => boolean) {
    const { level, bufferBytes, isRepaired, truncatedTable } = opened
    this.#truncatedTable = truncatedTable
    this.#bufferBytes = bufferBytes
    this.#directory = directory
    this.#isTakenOver = isTakenOver
    this.#level = level
    this.#wasRepaired = isRepaired
    this.#maxManifestBytes = maxManifestBytes(manifestBytesIn(directory))
  }

  /**
   * Opens the database, and repairs it if it is corrupt.
   * @param isTakenOver returns true if another owner has taken the directory
   * @throws STORE_LOCKED, STORE_CORRUPT, STORE_FAILED
   */
  static async open(directory: string, isTakenOver = () => false, hasPeers = false): Promise<LevelRows> {
    return new LevelRows(directory, await openOrRepair(directory, hasPeers), isTakenOver)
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
      throw this.#translateError(error, 'reading a row')
    }
  }

  bufferBytes(): number {
    return this.#level.status === 'open' ? Number(this.#level.getProperty('leveldb.approximate-memory-usage')) : 0
  }

  limitBuffer(maxBytes: number): void {
    this.#maxBufferBytes = maxBytes
    this.#bytesUntilResizeCheck = 0
  }

  lendToBuffer(bytes: number): void {
    this.#lentBytes = bytes
  }

  /** Writes batches one at a time, because LevelDB's threads would apply concurrent ones in any order. */
  write(writes: readonly RowWrite[], sync: boolean): Promise<void> {
    return this.#turns.run(() => this.#writeWithRecovery(writes, sync))
  }

  /** Runs a read that takes a snapshot. No row may be written meanwhile, or deleted ones can come back (ADR 13). */
  #readInTurn<T>(read: (level: NativeLevel) => Promise<T>): Promise<T> {
    return this.#turns.run(async () => {
      try {
        return await read(this.#level)
      } catch (error) {
        throw this.#translateError(error, 'reading rows')
      }
    })
  }

  async #writeWithRecovery(writes: readonly RowWrite[], sync: boolean): Promise<void> {
    this.#checkOwner()
    if (this.#needsReopen) await this.#reopen(openLevel)
    try {
      if (this.#bytesUntilResizeCheck <= 0 || this.#isManifestLong) await this.#renew()
      await this.#write(writes, sync)
    } catch (error) {
      const failure = this.#translateError(error, 'writing rows')
      if (failure.code !== 'STORE_CORRUPT' || this.#wasRepaired) {
        this.#needsReopen = true
        throw failure
      }
      // A background compaction found a corrupt table, which blocks all writes. Repair the database, but only once.
      this.#wasRepaired = true
      // Until the store closes, its index tells which rows are outdated. The next start may lack that index.
      await this.#reopen((directory, bufferBytes) => repairLevel(directory, bufferBytes, 'block'))
      await this.#write(writes, sync)
    }
  }

  #translateError(error: unknown, operation: string): SojournError {
    const failure = translateError(error, operation)
    const isIoError = failure !== error && failure.code === 'STORE_FAILED'
    return isIoError && this.#truncatedTable ? blameTable(failure, this.#truncatedTable) : failure
  }

  #checkOwner(): void {
    if (this.#isTakenOver()) throw new SojournError('STORE_FENCED', `${this.#directory} has another owner by now`)
  }

  get #nextBufferBytes(): number {
    if (this.#maxBufferBytes === undefined) return this.#bufferBytes
    const listing = this.#level.getProperty('leveldb.sstables')
    const maxBytes = this.#maxBufferBytes + (hasBodies(listing) ? this.#lentBytes : 0)
    return nextBufferBytes(this.#bufferBytes, rewrittenBytesIn(listing), Math.min(maxBytes, this.#diskBufferBytes))
  }

  get #diskBufferBytes(): number {
    const disk = tryOrUndefined(() => statfsSync(this.#directory))
    return maxBufferBytesOn(disk ? disk.blocks * disk.bsize : 0)
  }

  get #isManifestLong(): boolean {
    return manifestBytesIn(this.#directory) > this.#maxManifestBytes
  }

  /**
   * Reopens LevelDB if it needs another write buffer or a new manifest, unless a compaction is running or disk space is
   * short. Reads wait during the reopening, so the buffer is flushed first, which leaves no log to replay.
   */
  async #renew(): Promise<void> {
    this.#bytesUntilResizeCheck = RESIZE_CHECK_BYTES
    const bufferBytes = this.#nextBufferBytes
    const isDue = bufferBytes !== this.#bufferBytes || this.#isManifestLong
    if (!isDue || this.#compactionCount > 0 || !this.#hasSpace()) return
    await this.#flushBuffer()
    this.#checkOwner()
    // The flush may have taken the space.
    if (this.#hasSpace()) await this.#reopen(openLevel, bufferBytes)
  }

  /** Writes the buffer to a table. If that fails, the log stays, and the next write or opening reports the cause. */
  async #flushBuffer(): Promise<void> {
    this.#bufferedBytes = 0
    await this.#level.compactRange(KEY_AFTER_ALL_ROWS, KEY_AFTER_ALL_ROWS, { keyEncoding: 'view' }).catch(() => {})
  }

  async #write(writes: readonly RowWrite[], sync: boolean): Promise<void> {
    if (sync) await syncLogs(this.#directory)
    const bytes = bufferedBytesOf(writes)
    this.#bytesUntilResizeCheck -= bytes
    // LevelDB begins a new buffer at the first write after the previous one is full.
    this.#bufferedBytes = bytes + (this.#bufferedBytes < this.#bufferBytes ? this.#bufferedBytes : 0)
    // Not a chained batch: that keeps its copy of the rows, unseen by V8, until the next full collection.
    await this.#level.batch([...writes], { sync } as object)
  }

  /** The free space that LevelDB needs to open, because it first writes its logs to tables. */
  get #reopenBytes(): number {
    const bufferBytes = Math.min(MIN_BUFFER_BYTES, this.#diskBufferBytes)
    return bufferBytes + Math.max(2 * bufferBytes, sizeOfFiles(this.#directory, '.log'))
  }

  #hasSpace(bytes = this.#reopenBytes): boolean {
    const { bavail, bsize } = statfsSync(this.#directory)
    return bavail * bsize >= bytes
  }

  /** The free space that a compaction needs if no row has been deleted. */
  get #compactionBytes(): number {
    return this.#reopenBytes + Math.min(sizeOfFiles(this.#directory), COMPACTION_BYTES)
  }

  /**
   * Leaves out a reserve, because LevelDB can neither open nor free space on a disk that is really full.
   * @param deletableBytes may take up to half of that reserve, but nothing of a small one
   */
  freeBytes(deletableBytes = 0): number | undefined {
    return tryOrUndefined(() => {
      const { bavail, blocks, bsize } = statfsSync(this.#directory)
      // Some network file systems report no size.
      if (blocks === 0) return undefined
      const freeBytes = bavail * bsize
      if (freeBytes >= AMPLE_BYTES) return freeBytes
      const reserveBytes = this.#compactionBytes
      const lendableBytes = Math.min(Math.floor(reserveBytes / 2), Math.max(0, reserveBytes - SMALL_RESERVE_BYTES))
      return Math.max(0, freeBytes - reserveBytes + Math.min(deletableBytes, lendableBytes))
    })
  }

  async #reopen(open: typeof openLevel, bufferBytes = this.#bufferBytes): Promise<void> {
    if (!this.#hasSpace())
      throw new SojournError(
        'STORE_FAILED',
        `the disk of ${this.#directory} has too little space. The store writes its rows again once the disk has ${this.#reopenBytes} bytes`,
      )
    const reopening = (async () => {
      await this.#level.close()
      this.#level = await open(this.#directory, bufferBytes)
      this.#bufferBytes = bufferBytes
      this.#maxManifestBytes = maxManifestBytes(manifestBytesIn(this.#directory))
      makeFilesPrivate(this.#directory)
      this.#needsReopen = false
    })()
    this.#reopening = reopening
    try {
      await reopening
    } catch (error) {
      this.#needsReopen = true
      throw translateError(error, `opening ${this.#directory} anew`)
    } finally {
      this.#reopening = undefined
    }
  }

  /** Yields all rows. Call it only before the first write: LevelDB's iterators can bring deleted rows back (ADR 13). */
  async *scan(): AsyncIterable<readonly Row[]> {
    const iterator = this.#level.iterator({ highWaterMarkBytes: BYTES_PER_CHUNK } as object)
    try {
      let next = iterator.nextv(ROWS_PER_CHUNK)
      for (let rows = await next; rows.length > 0; rows = await next) {
        // LevelDB's thread reads the next chunk while the caller works on this one. A caller may stop before it.
        next = iterator.nextv(ROWS_PER_CHUNK)
        next.catch(() => {})
        yield rows
      }
    } catch (error) {
      throw this.#translateError(error, 'scanning rows')
    } finally {
      await iterator.close()
    }
    // A scan maps all tables into memory. After reopening, LevelDB maps only the tables that are read.
    if (this.#hasSpace()) await this.#reopen(openLevel, this.#nextBufferBytes)
  }

  compact(liveBytes = Number.POSITIVE_INFINITY): Promise<void> {
    return this.#afterCompactions(() => this.#compact(liveBytes))
  }

  #afterCompactions(compact: () => Promise<void>): Promise<void> {
    this.#compactionCount++
    return this.#compactions.run(compact).finally(() => this.#compactionCount--)
  }

  #checkSpace(liveBytes: number): void {
    const bytes = Math.min(this.#compactionBytes, sizeOfFiles(this.#directory, '.log') + liveBytes)
    if (!this.#hasSpace(bytes))
      throw new SojournError(
        'STORE_FAILED',
        `the disk of ${this.#directory} has too little space to remove deleted data from the files. That takes ${bytes} bytes`,
      )
  }

  async #compact(liveBytes: number): Promise<void> {
    this.#checkSpace(liveBytes)
    // LevelDB keeps all versions of a row when it flushes its buffer to a table, and never rewrites a table that
    // overlaps no other. So flush two tables that span all keys, which forces LevelDB to merge everything.
    await this.#touchKeyRangeEnds()
    const recordEnds = RANGE_SHARES.map((share) => Uint8Array.of(RECORD_KEY_PREFIX, share * 256))
    const ends = [FIRST_KEY, ...(await this.#bodyRangeEnds()), ...recordEnds, LAST_KEY]
    for (let range = 1; range < ends.length; range++) await this.#compactRange(ends[range - 1]!, ends[range]!)
    await this.#touchKeyRangeEnds()
    await this.#compactRange(FIRST_KEY, LAST_KEY)
    // A concurrent read may have kept a replaced table alive. An empty compaction makes LevelDB delete such files.
    await this.#compactRange(FIRST_KEY, FIRST_KEY)
    // LevelDB reports the errors of a compaction only to the next write, so make one.
    await this.#touchKeyRangeEnds()
  }

  /** Divides the bodies into ranges. If there are none, or they cannot be read, they are a part of the first range. */
  async #bodyRangeEnds(): Promise<Uint8Array[]> {
    if (this.#closing.signal.aborted) return []
    const keyAt = (edge: 'first' | 'last') => this.local.keyAt(edge, bodyKey(0), END_OF_BODIES).catch(() => undefined)
    const [firstKey, lastKey] = await Promise.all([keyAt('first'), keyAt('last')])
    if (firstKey === undefined || lastKey === undefined) return []
    const first = positionOfBody(firstKey)
    const count = positionOfBody(lastKey) - first
    return [...RANGE_SHARES.map((share) => bodyKey(first + Math.floor(share * count))), END_OF_BODIES]
  }

  /** Deletes the two unused keys, so that the next table spans all keys. */
  async #touchKeyRangeEnds(): Promise<void> {
    if (this.#closing.signal.aborted) return
    await this.write(
      [FIRST_KEY, LAST_KEY].map((key) => ({ type: 'del', key })),
      false,
    )
  }

  #compactRange(start: Uint8Array, end: Uint8Array): Promise<void> {
    return queueCompaction(async () => {
      while (this.#reopening) await this.#reopening.catch(() => {})
      this.#bufferedBytes = 0
      try {
        await this.#level.compactRange(start, end, { keyEncoding: 'view' })
      } catch (error) {
        throw this.#translateError(error, 'compacting the rows')
      }
    }, this.#closing.signal)
  }

  async close(): Promise<void> {
    this.#closing.abort()
    await this.#compactions.idle()
    await this.#turns.idle()
    // Leave no log. A flipped bit in it would drop a whole batch, and bring back the previous states of its rows.
    if (!this.#isTakenOver()) await this.#flushBuffer()
    await this.#level.close()
  }
}
