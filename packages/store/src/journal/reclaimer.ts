/**
 * Frees space when the storage is short of it (`room.ts`). Checkpoints alone would not do: appends start them, and a
 * full storage gets none. A round has three steps, of which the first needs no space:
 * 1. Drop the history that exceeds its share.
 * 2. Make a checkpoint, which deletes the rows of purged records and the rest of the journal.
 * 3. If the storage was full, compact it. LevelDB and PostgreSQL reuse the space of deleted data only then.
 */
import { Task } from '@sojourn/core/internal'
import type { Sweeper } from '../bodies/sweeper.js'
import { recordRowKey } from '../records/row.js'
import type { Checkpoint, CheckpointContext } from './checkpoint.js'

const INTERVAL_MS = 1_000
/** The pause after a round, as a multiple of its duration, so that a storage that stays full is not always compacting. */
const PAUSE_FACTOR = 4
/** The rows from which the size of all is estimated, and the margin of that estimate. */
const SAMPLE_ROWS = 64
const SAMPLE_MARGIN = 1.5

type ReclaimerContext = CheckpointContext & { readonly checkpoint: Checkpoint; readonly sweeper: Sweeper | undefined }

export class Reclaimer {
  readonly #context: ReclaimerContext
  readonly #task: Task
  #recordCount = 0
  /** The state of the store at the last compaction. While it is the same, another one would free nothing. */
  #compactedState = ''

  constructor(context: ReclaimerContext) {
    this.#context = context
    this.#task = new Task(context.clock)
  }

  start(delayMs = INTERVAL_MS): void {
    const { clock } = this.#context
    this.#task.after(delayMs, async () => {
      const startedAt = clock.monotonic()
      await this.#round().catch(this.#report)
      this.start(Math.max(INTERVAL_MS, PAUSE_FACTOR * (clock.monotonic() - startedAt)))
    })
  }

  readonly #report = (error: unknown): void => {
    if (!this.#task.isClosed) this.#context.failed(error)
  }

  async #round(): Promise<void> {
    const { room, journal, checkpoint, writer, index, sweeper } = this.#context
    sweeper?.poll()
    room.measure()
    const { isFull } = room
    if (!isFull) this.#compactedState = ''
    const hasPurged = index.size < this.#recordCount
    this.#recordCount = index.size
    const isOversized = journal.bytes > room.historyBytes + room.checkpointBytes
    if (writer.fenceError || !(isFull || isOversized || (hasPurged && room.wasFullLately))) return
    await checkpoint.freeSpace().catch(this.#report)
    const state = `${journal.head} ${journal.bytes} ${this.#context.rowCache.changes.size}`
    if (!isFull || state === this.#compactedState || this.#task.isClosed) return
    await this.compact()
    this.#compactedState = state
  }

  /** Compacts a full storage. @throws STORE_FAILED */
  async compact(): Promise<void> {
    const { index, rows } = this.#context
    // Keys are hashes, so the first ones are a random sample.
    const [sample = []] = index.keysInBatches(SAMPLE_ROWS)
    const values = await Promise.all(sample.map(async (key) => rows.get(recordRowKey(key))))
    const averageBytes = values.reduce((sum, value) => sum + (value?.length ?? 0) / values.length, 0)
    await rows.compact(Math.ceil(SAMPLE_MARGIN * averageBytes * index.size) + index.bytes)
  }

  /** Stops scheduling. A running compaction ends when the storage is closed. */
  close(): void {
    void this.#task.close()
  }
}
