/**
 * Implements the storage ports of one shard, its journal and its rows, on top of a `Database`. Appends and row reads of
 * all shards in a process are batched into common requests.
 */
import type { Journal, JournalEntry, Rows, RowWrite, SharedStorageOptions, Storage } from '@sojourn/core/internal'
import { SerialQueue, SojournError } from '@sojourn/core/internal'
import { Batcher } from './batcher.js'
import type { Append, ConfirmedShard, Database, OpenedShard, RowKey, ShardEnd } from './database.js'
import { isFullFailure } from './failure.js'
import { lostWritesMessage, TAKEN_OVER_MESSAGE } from './fencing.js'
import { PAGE_ROWS } from './pages.js'

const MAX_APPENDS_PER_BATCH = 256
const MAX_READS_PER_BATCH = 1_024
/** Read batches in flight at once. Append batches go one at a time, because each waits for the disk. */
const MAX_READS_IN_FLIGHT = 4
/** How long a database counts as full after it has refused a write, so that all shards notice it and free space. */
const FULL_FOR_MS = 2_000

export type SharedRequests = Readonly<ReturnType<typeof createSharedRequests>>

/** Returns the database and the batchers, which all shards of a process share. */
export const createSharedRequests = (database: Database, region: SharedStorageOptions, maxWaiting: number) => {
  const { clock, random, lost } = region
  const idPrefix = random.bytes(8).toHex()
  let writeCount = 0
  let fullUntil = Number.NEGATIVE_INFINITY
  return {
    database,
    freeBytes: () => (clock.monotonic() < fullUntil ? 0 : database.freeBytes),
    /** Notes if a write has failed for lack of space, and throws its error again. */
    onWriteFailed(error: unknown): never {
      if (isFullFailure(error)) fullUntil = clock.monotonic() + FULL_FOR_MS
      throw error
    },
    onWritesLost: lost,
    /** Returns a unique id for a write. */
    newId: () => `${idPrefix}${++writeCount}`,
    appends: new Batcher<Append, undefined>({
      ...{ clock, maxWaiting, maxItems: MAX_APPENDS_PER_BATCH },
      sizeOf: ({ bytes }) => bytes.length,
      send: (appends) => database.append(appends),
    }),
    reads: new Batcher<RowKey, Uint8Array | undefined>({
      ...{ clock, maxWaiting, maxBatches: MAX_READS_IN_FLIGHT, maxItems: MAX_READS_PER_BATCH },
      sizeOf: ({ key }) => key.length,
      send: (keys) => database.readRows(keys),
    }),
  }
}

export class ShardStorage implements Storage {
  readonly journal: Journal
  readonly rows: Rows
  /** The id of the physical database, which differs in a clone. */
  readonly place: string | undefined
  readonly #opening: OpenedShard
  readonly #requests: SharedRequests
  /** The number of the last confirmed write of rows. */
  #written: number
  /** Writes go one at a time, so that a retry can tell by its id whether it was applied. */
  readonly #writes = new SerialQueue()
  #isOpen = true
  #isLossReported = false

  constructor(opening: OpenedShard, requests: SharedRequests) {
    this.#opening = opening
    this.#requests = requests
    this.#written = opening.written
    this.place = opening.storageId
    this.journal = new ShardJournal(opening, requests, () => this.confirmed)
    this.rows = {
      get: (key) => requests.reads.add({ opening, key }),
      write: (writes) => this.#writes.run(() => this.#writeRows(writes)),
      compact: async (liveBytes) => await requests.database.compact?.(liveBytes !== undefined),
      freeBytes: requests.freeBytes,
      scan: () => requests.database.scanRows(opening),
    }
  }

  async #writeRows(writes: readonly RowWrite[]): Promise<void> {
    if (writes.length === 0) return
    const { database, newId, onWriteFailed } = this.#requests
    const latestPerKey = [...new Map(writes.map((write) => [write.key.toHex(), write])).values()]
    // A shard that runs only moves data from its journal to its rows. Without a journal, it is being filled with a copy.
    const write = { opening: this.#opening, after: this.#written, id: newId(), isEssential: this.journal.head > 0 }
    await database.writeRows(write, latestPerKey).catch(onWriteFailed)
    this.#written++
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  get confirmed(): ConfirmedShard {
    const { shard, run } = this.#opening
    return { opening: this.#opening, shard, run, head: this.journal.head, written: this.#written }
  }

  /** Returns true if the database has lost writes: its logs end at `end`, before writes that it had confirmed. */
  detectLostWrites(end: ShardEnd, { head, written } = this.confirmed): boolean {
    const lostWrites = Math.max(0, head - end.head) + Math.max(0, written - end.written)
    if (lostWrites === 0) return false
    if (!this.#isLossReported)
      this.#requests.onWritesLost?.(
        new SojournError('STORE_FENCED', `shard ${end.shard}: ${lostWritesMessage(lostWrites)}`),
      )
    this.#isLossReported = true
    return true
  }

  /** Releases the lease. If that fails, the lease expires by itself. */
  async close(): Promise<void> {
    this.#isOpen = false
    await this.#requests.database.leases.release(this.#opening).catch(() => {})
  }
}

class ShardJournal implements Journal {
  readonly readsAnytime = true
  head: number
  bytes: number
  readonly #opening: OpenedShard
  readonly #requests: SharedRequests
  readonly #confirmed: () => ConfirmedShard
  #firstEntry: number
  #isAppending = false

  constructor(opening: OpenedShard, requests: SharedRequests, confirmed: () => ConfirmedShard) {
    this.#opening = opening
    this.#requests = requests
    this.#confirmed = confirmed
    this.head = opening.head
    this.#firstEntry = opening.firstEntry
    this.bytes = opening.bytes
  }

  async append(after: number, bytes: Uint8Array, isEssential = false): Promise<void> {
    if (after !== this.head || this.#isAppending)
      throw new SojournError('STORE_FENCED', `the journal ends at entry ${this.head}, not at ${after}`)
    const { appends, newId, onWriteFailed } = this.#requests
    this.#isAppending = true
    try {
      await appends.add({ opening: this.#opening, after, id: newId(), bytes, isEssential })
      this.head++
      this.bytes += bytes.length
    } catch (error) {
      onWriteFailed(error)
    } finally {
      this.#isAppending = false
    }
  }

  /** Does nothing, because a confirmed append is already as durable as the database can make it. */
  async sync(): Promise<void> {}

  async *read(after: number): AsyncGenerator<readonly JournalEntry[]> {
    for (let last = after; ;) {
      const entries = await this.#requests.database.readEntries(this.#opening, Math.max(last, this.#firstEntry - 1))
      if (entries.length === 0) return
      yield entries
      last = entries.at(-1)!.number
    }
  }

  async drop(through: number): Promise<void> {
    while (this.#firstEntry <= through) {
      const last = Math.min(through, this.#firstEntry + PAGE_ROWS - 1)
      const bytes = await this.#requests.database.dropEntries(this.#confirmed(), this.#firstEntry, last)
      if (bytes === undefined)
        throw new SojournError('STORE_FENCED', `${TAKEN_OVER_MESSAGE}, or the database has lost writes`)
      this.bytes -= bytes
      this.#firstEntry = last + 1
    }
  }
}
