/**
 * A write goes to the journal first. In the background, a *checkpoint* makes that part of the journal unnecessary:
 * 1. Write each changed row of the cache (`row-cache.ts`) to the engine, in batches.
 *    The saved index follows with each batch (`saved-index.ts`).
 * 2. Write the state row, which names the last journal entry that the rows cover.
 * 3. Drop the journal through that entry, except for the entries that sinks and peers have yet to read.
 */
import type { RowWrite, SessionKey } from '@sojourn/core/internal'
import { invariant, isSojournError, SojournError, Task, yieldToLoop } from '@sojourn/core/internal'
import type { StoreContext } from '../context.js'
import { encodeRecordRow, recordRowKey, STATE_KEY } from '../records/row.js'
import type { RowCache } from '../records/row-cache.js'
import { encodeState } from '../records/state.js'
import type { FeedLog } from './feed-log.js'
import type { JournalReaders } from './readers.js'
import type { Room } from './room.js'
import type { JournalWriter } from './writer.js'

/** The longest time that a row stays changed, however few there are. */
const MAX_AGE_MS = 300_000

/**
 * After a crash, calls wait while the journal is replayed. So a checkpoint starts early if it is cheap: the journal has
 * grown by `EARLY_BYTES`, and the changed rows take at most `EARLY_SHARE` of that growth.
 */
const EARLY_BYTES = 2 * 1024 * 1024
const EARLY_SHARE = 0.25

/** The delay after a failed checkpoint; it doubles with each further failure. */
const MIN_RETRY_MS = 500
const MAX_RETRY_MS = 10_000

/**
 * The bytes of a batch for a local engine that keeps up. LevelDB copies a batch twice, and the allocator keeps the
 * memory of those copies. A store without cached rows can spare that memory, and large batches save it disk writes.
 */
const SMALL_BATCH_BYTES = 1024 * 1024

export type CheckpointContext = StoreContext & {
  readonly writer: JournalWriter
  readonly readers: JournalReaders
  readonly feedLog: FeedLog
  readonly room: Room
  readonly rowCache: RowCache
}

export class Checkpoint {
  readonly #context: CheckpointContext
  readonly #changes: RowCache['changes']
  #running: Promise<void> | undefined
  /** Schedules the next checkpoint. */
  readonly #task: Task
  #retryMs = MIN_RETRY_MS
  #isBackingOff = false
  /** Callers that wait for {@link whenWritable}. */
  #blockedWriters: (() => void)[] = []
  #checkpointedThrough: number
  #syncedThrough: number | undefined
  /** The baseline for the journal's growth: its size without the entries that the next checkpoint will cover. */
  #baselineBytes: number
  readonly totals = { checkpoints: 0, rows: 0, failed: 0 }

  /** @param through the last entry whose records are all in the rows */
  constructor(context: CheckpointContext, through: number) {
    this.#context = context
    this.#changes = context.rowCache.changes
    this.#task = new Task(context.clock)
    this.#checkpointedThrough = through
    this.#baselineBytes = context.journal.bytes
  }

  /** Resolves at the end of the running checkpoint, if there is one. */
  get running(): Promise<void> | undefined {
    return this.#running
  }

  /** Checks that another change fits. @throws OVERLOADED, before anything is changed */
  admit(): void {
    const { maxUncheckpointedBytes } = this.#context.limits
    if (this.#hasCapacity) return
    throw new SojournError(
      'OVERLOADED',
      `${maxUncheckpointedBytes} bytes wait for a checkpoint (limits.maxUncheckpointedBytes). The storage is slower than the writes: try again later, or raise \`memory\``,
      { limit: maxUncheckpointedBytes },
    )
  }

  get #hasCapacity(): boolean {
    return this.#context.rowCache.backlogBytes < this.#context.limits.maxUncheckpointedBytes
  }

  /** True while changes are refused because checkpoints fail. */
  get isStuck(): boolean {
    return !this.#hasCapacity && this.#retryMs > MIN_RETRY_MS
  }

  /** Resolves when more changes fit, or after closing. Returns undefined if they fit now. */
  whenWritable(): Promise<void> | undefined {
    if (this.#hasCapacity || this.#task.isClosed) return undefined
    return new Promise((resolve) => this.#blockedWriters.push(resolve))
  }

  #wakeBlockedWriters(): void {
    if (this.#hasCapacity || this.#task.isClosed) for (const resolve of this.#blockedWriters.splice(0)) resolve()
  }

  /** Counts a replayed entry as growth of the journal. Otherwise, each crash would lengthen the next replay. */
  countReplayed(bytes: number): void {
    this.#baselineBytes -= bytes
  }

  /** Starts a checkpoint if one is due. Called after each append. */
  poll(): void {
    const { journal, room, rowCache } = this.#context
    if (this.#running || this.#isBackingOff || this.#task.isClosed) return
    const journalGrowth = journal.bytes - this.#baselineBytes
    const isCheap = journalGrowth >= EARLY_BYTES && rowCache.changedBytes <= journalGrowth * EARLY_SHARE
    if (isCheap || journalGrowth >= room.checkpointBytes || this.#isMuch(rowCache.surplusBytes)) this.#start()
    else if (this.#task.timer === undefined) this.#startIn(MAX_AGE_MS)
  }

  /**
   * True from a quarter of the backlog's limit at the latest, so that writes can continue during the checkpoint. It is
   * true earlier if space is short, because changed rows count as used space.
   */
  #isMuch(changedBytes: number): boolean {
    const { limits, room } = this.#context
    return changedBytes >= Math.min(limits.checkpointBytes, limits.maxUncheckpointedBytes / 4, room.surplusRowBytes)
  }

  /**
   * Writes the changed rows if the cache holds many, because calls wait during the last checkpoint of a handover.
   * Returns undefined if there are few. It never rejects: the last checkpoint tries again.
   */
  prepareToClose(): Promise<void> | undefined {
    const { changedBytes, backlogBytes } = this.#context.rowCache
    if (this.#task.isClosed || !this.#isMuch(changedBytes - backlogBytes)) return undefined
    if (!this.#running && !this.#isBackingOff) this.#start()
    return this.#running
  }

  #startIn(delayMs: number): void {
    this.#task.after(delayMs, () => {
      this.#isBackingOff = false
      if (!this.#running) this.#start()
    })
  }

  #start(): void {
    this.#task.cancel()
    const run = this.run().then(
      () => {
        this.#retryMs = MIN_RETRY_MS
      },
      (error: unknown) => this.#scheduleRetry(error),
    )
    this.#track(run)
  }

  /** Registers a running checkpoint, so that no other one starts until it ends. */
  #track(run: Promise<void>): void {
    this.#running = run.then(() => {
      this.#running = undefined
      this.#wakeBlockedWriters()
      // The changes made during this checkpoint may already call for the next one. Entries that are kept for a peer
      // need one, too, which drops them once they are acknowledged or too old.
      if (this.#changes.size > 0 || this.#context.feedLog.keptBytes > 0) this.poll()
    })
  }

  /**
   * Writes everything that is in the journal now to the rows. It also rewrites the saved index, whose outdated parts
   * must not survive an erasure or a rekey. @throws REPLICA_CLOSED, STORE_FAILED, STORE_CORRUPT
   */
  runNow(): Promise<void> {
    return this.#runNext(() => {
      this.#context.savedIndex.requestRewrite()
      return this.run()
    })
  }

  /**
   * Drops the history beyond its share, which needs no space, and makes a checkpoint. If that fails, it still deletes the
   * rows of purged records. @throws as `runNow`
   */
  freeSpace(): Promise<void> {
    return this.#runNext(async () => {
      const { readers, writer, journal } = this.#context
      const bytesBefore = journal.bytes
      await readers.drop(this.#checkpointedThrough)
      this.#baselineBytes -= Math.max(0, bytesBefore - journal.bytes)
      try {
        if (writer.head > this.#checkpointedThrough) await this.run()
      } catch (error) {
        await this.#deletePurgedRows()
        throw error
      } finally {
        // A dropped file keeps its space until a sync has closed it.
        await journal.sync()
      }
    })
  }

  /** The rows stay changed, because the saved index still lists them. After a crash, the journal purges them again. */
  async #deletePurgedRows(): Promise<void> {
    const deletions = [...this.#changes].flatMap(([key, { row }]): RowWrite[] =>
      row ? [] : [{ type: 'del', key: recordRowKey(key) }],
    )
    await this.#syncJournal()
    while (deletions.length > 0) await this.#context.rows.write(deletions.splice(0, this.#rowsPerBatch), false)
  }

  async #runNext(work: () => Promise<void>): Promise<void> {
    // Wait for a running checkpoint, which does not include the changes since its start.
    while (this.#running) await this.#running
    if (this.#task.isClosed) throw new SojournError('REPLICA_CLOSED', 'the replica was closed')
    const run = work()
    this.#track(run.catch(() => {}))
    await run
  }

  #scheduleRetry(error: unknown): void {
    this.totals.failed++
    this.#context.failed(error)
    this.#isBackingOff = true
    if (isSojournError(error, 'STORE_FENCED')) return
    this.#startIn(this.#retryMs)
    this.#retryMs = Math.min(2 * this.#retryMs, MAX_RETRY_MS)
  }

  /**
   * Writes all changed rows, and drops the journal up to this point.
   * @throws STORE_FENCED if another owner has taken the store, and replayed the journal; STORE_FAILED, STORE_CORRUPT
   */
  async run(): Promise<void> {
    const { writer } = this.#context
    if (writer.fenceError) throw writer.fenceError
    try {
      await this.#run()
    } catch (error) {
      // The entries of the failed batch count as saved.
      this.#context.savedIndex.requestRewrite()
      if (isSojournError(error, 'STORE_FENCED')) writer.fence(error)
      throw error
    }
  }

  async #run(): Promise<void> {
    const { journal, index, savedIndex, clock, writer, readers, feedLog, stateAt } = this.#context
    const through = writer.head
    feedLog.dropOld()
    // Capture the state before writing, because a later one could claim changes that the rows lack.
    const capturedState = { ...stateAt(through), feedLog: feedLog.toStored(through) }
    const extraWrites = this.#context.extraWrites(through)
    this.#baselineBytes = journal.bytes
    savedIndex.begin(this.#changes.size)
    // The entry of a changed record is saved only with its row. Some rows join each chunk, because a rewrite takes long.
    for (const entries of index.packUnsaved((key) => this.#changes.has(key))) {
      await this.#writeBatch(this.#firstBatchOf(this.#changes.keys()), entries)
      await yieldToLoop(clock)
    }
    const keys = [...this.#changes.keys()]
    for (let start = 0; start < keys.length;) {
      const batch = this.#firstBatchOf(keys.slice(start, start + this.#rowsPerBatch))
      start += batch.length
      await this.#writeBatch(batch)
      await yieldToLoop(clock)
    }
    if (through === this.#checkpointedThrough && !readers.isRetaining && !savedIndex.isRewriting) return
    // Sync first: after a power failure, the state must not refer to commits that were lost.
    await this.#syncJournal()
    this.#checkCoverage(capturedState.head)
    await savedIndex.finish(through, [
      { type: 'put', key: STATE_KEY, value: encodeState(capturedState) },
      ...extraWrites,
      ...readers.checkpointWrites(),
    ])
    // A replay would include the entries that were appended meanwhile, so they count towards the next checkpoint.
    const grownBytes = Math.max(0, journal.bytes - this.#baselineBytes)
    await readers.drop(through)
    // Set this last, so that the next checkpoint retries a failed drop even if nothing has changed.
    this.#checkpointedThrough = through
    this.#baselineBytes = journal.bytes - grownBytes
    this.totals.checkpoints++
  }

  /** Checks that the rows can replace the journal through the commit with the sequence `head`. */
  #checkCoverage(head: number): void {
    const { failed } = this.#context
    const isEveryRowWritten = this.#changes.values().every(({ row }) => !row || row.sequence > head)
    invariant(isEveryRowWritten, 'a checkpoint has written the row of every commit that it covers', failed)
  }

  /** Syncs only if there are new entries. A closing store has none, and calls wait for its last checkpoint. */
  async #syncJournal(): Promise<void> {
    const { head } = this.#context.writer
    if (head === this.#syncedThrough) return
    await this.#context.journal.sync()
    this.#syncedThrough = head
  }

  /** Grows with the backlog, to 8 times `checkpointRows`, because a busy process gets to run a batch less often. */
  get #rowsPerBatch(): number {
    const { limits, rowCache } = this.#context
    return (
      limits.checkpointRows * (1 + Math.min(7, Math.floor((8 * rowCache.backlogBytes) / limits.maxUncheckpointedBytes)))
    )
  }

  /** Returns as many of these changed keys as fit into one batch. */
  #firstBatchOf(changedKeys: Iterable<SessionKey>): SessionKey[] {
    const { writer, limits, rowCache } = this.#context
    const isBehind = 2 * rowCache.backlogBytes >= limits.maxUncheckpointedBytes
    let bytesLeft = writer.isRemote || isBehind || rowCache.bytes === 0 ? Number.POSITIVE_INFINITY : SMALL_BATCH_BYTES
    const keys: SessionKey[] = []
    const count = this.#rowsPerBatch
    for (const key of changedKeys) {
      bytesLeft -= this.#changes.get(key)!.bytes
      if (keys.push(key) === count || bytesLeft <= 0) break
    }
    return keys
  }

  /** Writes changed rows with their index entries, and the entries of other records. */
  async #writeBatch(keys: readonly SessionKey[], ...otherEntries: Uint8Array[]): Promise<void> {
    const { index, savedIndex, unverified, rowCache } = this.#context
    const changes = keys.map((key) => [key, this.#changes.get(key)!] as const)
    const entries = Buffer.concat([...otherEntries, index.pack(keys)])
    const writes = changes.map(([key, { row }]): RowWrite => {
      const rowKey = recordRowKey(key)
      return row ? { type: 'put', key: rowKey, value: encodeRecordRow(rowKey, row) } : { type: 'del', key: rowKey }
    })
    // After a power failure, a row must not contain commits that the journal has lost.
    await this.#syncJournal()
    // Save the keys of corrupt records first, because this batch may overwrite the rows that show the corruption.
    const saving = unverified.save()
    if (saving) await saving
    await savedIndex.append(writes, entries)
    this.totals.rows += writes.length
    for (const [key, change] of changes) rowCache.markWritten(key, change)
    this.#wakeBlockedWriters()
  }

  /** Makes a last checkpoint. @throws STORE_FAILED, STORE_CORRUPT; the changes are then still in the journal */
  async close(): Promise<void> {
    void this.#task.close()
    this.#wakeBlockedWriters()
    await this.#running
    await this.run()
  }
}
