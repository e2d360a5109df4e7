/**
 * The *scrub* reads all records in the background, so that a corrupt one is repaired before a user needs it. Reading is
 * enough, because the store verifies each checksum, and reports a wrong one.
 *
 * It goes through the keys in 256 *slices*, by their first byte. Its budget is fixed, so a larger store takes longer.
 */
import { Task } from '@sojourn/core/internal'
import { DIGEST_SLICES } from '@sojourn/wire'
import type { ReplicaContext } from '../context.js'
import { scanRecords } from '../record-scan.js'

/** The budget of a whole region. A database gets less: it guards its own files, and its traffic is often billed. */
const BYTES_PER_SECOND = { disk: 256 * 1024, database: 512 }
/** The cost of a read in addition to its record. */
const READ_OVERHEAD_BYTES = 256
/** The pause between two slices, as a multiple of `links.digestInterval`. */
const INTERVALS_PER_SLICE = 5
/** Shorter pauses are saved up. */
const MIN_PAUSE_MS = 100

export class Scrub {
  readonly #context: ReplicaContext
  readonly #task: Task
  /** The pause that the reads so far still call for. */
  #owedMs = 0

  constructor(context: ReplicaContext) {
    this.#context = context
    this.#task = new Task(context.clock)
  }

  /** @param slice by default a random one, so that a store which is restarted often does not only check its first keys */
  start(slice = Number.parseInt(this.#context.store.actor.slice(0, 2), 16)): void {
    const { settings, reportFault } = this.#context
    this.#task.after(INTERVALS_PER_SLICE * settings.digestIntervalMs, () =>
      this.#readSlowly(slice)
        .catch(reportFault)
        .then(() => this.start((slice + 1) % DIGEST_SLICES)),
    )
  }

  async #readSlowly(slice: number): Promise<void> {
    const { store, settings } = this.#context
    const bytesPerMs = BYTES_PER_SECOND[store.isRemote ? 'database' : 'disk'] / settings.shards / 1_000
    const keys = [...store.index.keys(slice)].flat()
    for (const [index, key] of keys.entries()) {
      // A database's budget is too small for a batch.
      if (!store.isRemote && !this.#task.isClosed) await store.loadAhead(keys, index)
      if (this.#task.isClosed) return
      const reading = await store.readCommitted(key, 'scan')
      this.#owedMs += (READ_OVERHEAD_BYTES + (reading.state === 'held' ? reading.size : 0)) / bytesPerMs
      if (this.#owedMs < MIN_PAUSE_MS) continue
      await this.#task.sleep(this.#owedMs)
      this.#owedMs = 0
    }
  }

  /** Reads all records now, without a budget. */
  async readAll(): Promise<void> {
    for await (const _ of scanRecords(this.#context, undefined, () => this.#task.isClosed)) {
      // Reading a record verifies its checksum.
    }
  }

  close(): void {
    void this.#task.close()
  }
}
