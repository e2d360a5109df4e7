/**
 * Erases deleted and overwritten data from the files within `erasureInterval`, while the store runs. Otherwise, the
 * journal and LevelDB's tables could keep personal data indefinitely.
 */
import { ByteReader, ByteWriter, isSojournError, Task } from '@sojourn/core/internal'
import type { Checkpoint, CheckpointContext } from '../journal/checkpoint.js'
import { checkedWrite, ERASED_KEY, verifyChecksum } from './row.js'

export const ERASURE_INTERVAL_MS = 12 * 3_600_000

/** The shortest delay after opening, so that an erasure does not slow down the start. */
const MIN_DELAY_MS = 60_000

/** The delay before a failed erasure is retried. */
const RETRY_MS = 3_600_000

export type ErasureContext = CheckpointContext & { readonly checkpoint: Checkpoint }

/** Compacts the rows once per interval if anything was deleted or overwritten. */
export class Erasure {
  readonly #context: ErasureContext
  /** The longest time that deleted data may stay in the files, not counting the erasure itself. */
  readonly #intervalMs: number
  readonly #task: Task
  #isRunning = false
  #hasReplacedData = false
  /** The end of the journal at the start of the last erasure. */
  #lastErasureHead = 0

  constructor(context: ErasureContext) {
    this.#context = context
    this.#intervalMs = context.erasureIntervalMs ?? ERASURE_INTERVAL_MS
    this.#task = new Task(context.clock)
  }

  /** Continues the previous process's interval. Otherwise, frequent restarts would postpone the erasure forever. */
  async start(): Promise<void> {
    const { at: erasedAt, through } = decodeLastErasure(await this.#context.rows.get(ERASED_KEY))
    this.#lastErasureHead = through
    this.#hasReplacedData = true
    this.#schedule(this.#delayAfter(erasedAt))
  }

  /** Returns the delay until the next erasure. It is capped, because the clock may have been wrong at the last one. */
  #delayAfter(erasedAt: number): number {
    const { clock } = this.#context
    return Math.max(MIN_DELAY_MS, Math.min(erasedAt + this.#intervalMs - clock.now(), this.#intervalMs))
  }

  /** Called when a record was deleted or overwritten. */
  onDataReplaced(): void {
    if (this.#hasReplacedData) return
    this.#hasReplacedData = true
    if (!this.#isRunning) this.#schedule(this.#intervalMs)
  }

  #schedule(delayMs: number): void {
    this.#task.after(delayMs, () => {
      this.#isRunning = true
      this.#run().then((nextDelayMs) => {
        this.#isRunning = false
        if (this.#hasReplacedData) this.#schedule(nextDelayMs)
      })
    })
  }

  /** Runs an erasure, and resolves with the delay until the next one. */
  async #run(): Promise<number> {
    const { rows, clock, checkpoint, readers, writer, failed } = this.#context
    const startedAt = clock.now()
    const through = writer.head
    this.#hasReplacedData = false
    try {
      // Release the entries from before the last erasure. Readers have had a whole interval to read them.
      await readers.release(this.#lastErasureHead)
      // The first checkpoint may leave entries that were appended during it; the second drops them.
      await checkpoint.runNow()
      await checkpoint.runNow()
      await rows.compact()
      if (this.#task.isClosed) return this.#intervalMs
      await rows.write([checkedWrite(ERASED_KEY, new ByteWriter().uint(startedAt).uint(through).finish())], false)
      this.#lastErasureHead = through
      this.#hasReplacedData ||= readers.isRetaining
      return this.#delayAfter(startedAt)
    } catch (error) {
      this.#hasReplacedData = true
      if (!this.#task.isClosed && !isSojournError(error, 'REPLICA_CLOSED')) failed(error)
      return Math.min(RETRY_MS, this.#intervalMs)
    }
  }

  /** Stops scheduling. A running erasure ends when the storage is closed. */
  close(): void {
    void this.#task.close()
  }
}

/** Decodes when the last erasure started, and the journal's head at that time. Both are 0 if unknown. */
const decodeLastErasure = (row: Uint8Array | undefined): { readonly at: number; readonly through: number } => {
  const reader = new ByteReader(verifyChecksum(ERASED_KEY, row) ?? new Uint8Array(0), 'STORE_CORRUPT')
  const readNumber = () => (reader.left > 0 ? reader.uint() : 0)
  return { at: readNumber(), through: readNumber() }
}
