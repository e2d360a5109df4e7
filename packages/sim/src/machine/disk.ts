/**
 * A simulated disk that implements the storage engine port: a journal and key-value rows, both in memory. Operations
 * take virtual time, and the simulator can fill, stall, corrupt, wipe or restore the disk, or cut its power.
 */
import type {
  Journal,
  JournalEntry,
  LocalRows,
  Row,
  Rows,
  RowWrite,
  Storage,
  StorageEngine,
} from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'
import type { Endpoint } from './network.js'
import type { Prng } from './prng.js'
import type { WorldTime } from './time.js'

type RowMap = Map<string, Uint8Array>

/** A batch of rows that a power failure may undo. */
interface UnsyncedBatch {
  readonly writes: readonly RowWrite[]
  readonly at: number
}

/** A journal entry, with the time of its append. `bytes` is undefined once a fault has corrupted it. */
interface StoredEntry {
  bytes: Uint8Array | undefined
  readonly at: number
}

export interface DiskSpeed {
  /** Average duration of a batch of rows, milliseconds. */
  readonly writeMs: number
  /** Additional duration of a sync, milliseconds. */
  readonly syncMs: number
  /** Average duration of an append, milliseconds; 0 completes it at once, as a local file does. */
  readonly appendMs: number
  /** Average duration of reading a row, milliseconds. Default: 0, which reads synchronously. */
  readonly readMs?: number
}

/** The time from which writes may be lost, in simulated milliseconds; undefined if none are. */
export type LostFrom = number | undefined

/** The two parts of a store. A fault can fill each one separately. */
export type DiskPart = 'journal' | 'rows'

/** The key of the row that holds the store's state: the letter `s`, in hexadecimal. */
const STATE_ROW = '73'

/** An empty journal entry, as another owner of the journal would append it. */
const EMPTY_ENTRY = Uint8Array.of(4)

/**
 * Appends and batches of rows are atomic and ordered. `kill -9` loses none that were accepted. A power failure
 * loses the end of what was not synced, separately for journal and rows.
 */
export class Disk {
  readonly #time: WorldTime
  readonly #random: Prng
  /** The rows that reads return. */
  #rows: RowMap = new Map()
  /** The previous value of each row, for {@link revertRow}. */
  #previousValues = new Map<string, Uint8Array | undefined>()
  /** The synced rows. A power failure keeps these, plus a random number of the later batches. */
  #durableRows: RowMap = new Map()
  #unsyncedBatches: UnsyncedBatch[] = []
  /** The first entry has the number `#droppedEntryCount + 1`. */
  #journal: StoredEntry[] = []
  #droppedEntryCount = 0
  /** A power failure keeps the journal up to this entry. */
  #durableThrough = 0
  /** Writes in progress, oldest first. If the process dies, each may be applied or not. */
  #writesInProgress: { readonly apply: () => void }[] = []
  /** The time at which the last queued operation completes. */
  #idleAt = 0
  /** The process that has the store open. */
  #lockedBy: Endpoint | undefined
  /** The owner that was fenced by {@link fenceOwner}. Its next append must be refused. */
  #fencedOwner: Endpoint | undefined
  #backup: Readonly<{ rows: RowMap; journal: StoredEntry[]; dropped: number; at: number }> | undefined
  readonly speed: DiskSpeed
  /** The parts that refuse writes. */
  readonly fullParts = new Set<DiskPart>()
  /** The free space that the disk reports, if any. At 0, a store accepts only essential commits. */
  freeBytes: number | undefined
  /** True if a second process takes the store over when it opens it, as in a database. Otherwise, it is refused. */
  isShared = false
  /** Writes wait until this time, as on a disk that hangs. */
  stalledUntil = 0
  readonly totals = { batches: 0, appends: 0, refused: 0 }

  constructor(time: WorldTime, random: Prng, speed: DiskSpeed) {
    this.#time = time
    this.#random = random
    this.speed = speed
  }

  /** Returns the storage engine through which one process uses this disk. */
  engine(process: Endpoint): StorageEngine {
    return {
      open: async (location) => {
        if (this.#lockedBy && !this.isShared) throw new SojournError('STORE_LOCKED', location)
        this.#lockedBy = process
        this.#fencedOwner = undefined
        return this.#storageFor(process)
      },
    }
  }

  #storageFor(process: Endpoint): Storage {
    return {
      place: 'the same disk',
      journal: this.#journalFor(process),
      rows: this.#rowsFor(process),
      close: async () => {
        if (this.#lockedBy === process) this.#lockedBy = undefined
      },
    }
  }

  get #head(): number {
    return this.#droppedEntryCount + this.#journal.length
  }

  #journalFor(process: Endpoint): Journal {
    const disk = this
    return {
      get head() {
        return disk.#head
      },
      get bytes() {
        return disk.#journal.reduce((sum, { bytes }) => sum + (bytes?.length ?? 0), 0)
      },
      append: (after, bytes) => this.#append(process, after, new Uint8Array(bytes)),
      sync: () => {
        const through = this.#head
        return this.#enqueue(process, 'journal', this.#random.exponential(this.speed.syncMs), () => {
          this.#durableThrough = Math.max(this.#durableThrough, Math.min(through, this.#head))
        })
      },
      read: (after) => this.#read(process, after),
      readsAnytime: true,
      drop: (through) =>
        this.#enqueue(process, 'journal', 0, () => {
          // Drops whole segments, as files do, so some entries stay.
          const dropCount = Math.max(
            0,
            Math.min(through, this.#durableThrough) - this.#droppedEntryCount - this.#random.int(0, 3),
          )
          this.#journal.splice(0, dropCount)
          this.#droppedEntryCount += dropCount
        }),
    }
  }

  /** Appends an entry behind number `after`. Returns undefined if it completed synchronously, as on a local file. */
  #append(process: Endpoint, after: number, bytes: Uint8Array): Promise<void> | undefined {
    const apply = () => {
      if (after !== this.#head)
        throw new SojournError('STORE_FENCED', `the journal ends at entry ${this.#head}, not at ${after}`)
      if (this.#lockedBy !== process) throw new SojournError('STORE_FENCED', 'another owner')
      if (this.#fencedOwner === process) throw new Error('it went on after what another owner has appended')
      this.totals.appends++
      this.#journal.push({ bytes, at: this.#time.now })
    }
    const isIdle = this.#writesInProgress.length === 0 && this.stalledUntil <= this.#time.now
    if (this.speed.appendMs > 0 || !isIdle || !process.isAlive())
      return this.#enqueue(process, 'journal', this.#random.exponential(Math.max(this.speed.appendMs, 0.01)), apply)
    if (this.fullParts.has('journal')) throw this.#diskFullError()
    apply()
    return undefined
  }

  #diskFullError(): SojournError {
    this.totals.refused++
    return new SojournError('STORE_FAILED', 'no space left on device')
  }

  /**
   * Queues an operation behind the earlier ones, and applies it after `durationMs`. Never settles if the process dies.
   */
  #enqueue(process: Endpoint, part: DiskPart, durationMs: number, apply: () => void): Promise<void> {
    if (!process.isAlive()) return new Promise(() => {})
    this.#writesInProgress.push({ apply })
    this.#idleAt = Math.max(this.#idleAt, this.#time.now, this.stalledUntil) + durationMs
    return new Promise((resolve, reject) => {
      this.#time.schedule(this.#idleAt - this.#time.now, () => {
        if (!process.isAlive()) return
        this.#writesInProgress.shift()
        try {
          if (this.fullParts.has(part)) throw this.#diskFullError()
          apply()
          process.deliver(resolve)
        } catch (error) {
          process.deliver(() => reject(error))
        }
      })
    })
  }

  async *#read(process: Endpoint, after: number): AsyncIterable<readonly JournalEntry[]> {
    const entries = this.#journal
      .map(({ bytes }, index) => ({ number: this.#droppedEntryCount + index + 1, bytes }))
      .filter(({ number }) => number > after)
    while (entries.length > 0) {
      yield entries.splice(0, this.#random.int(1, 16))
      await this.#shortDelay(process)
    }
  }

  /** Waits briefly between two chunks of a read, so that other events can run in between. */
  #shortDelay(process: Endpoint): Promise<void> {
    return new Promise((resolve) => this.#time.schedule(this.#random.between(0, 0.5), () => process.deliver(resolve)))
  }

  #rowsFor(process: Endpoint): Rows {
    return {
      get: (key) => this.#get(process, key.toHex()),
      write: (writes, sync) => {
        const batch = [...writes]
        const { writeMs, syncMs } = this.speed
        const durationMs = this.#random.exponential(writeMs) + (sync ? this.#random.exponential(syncMs) : 0)
        return this.#enqueue(process, 'rows', durationMs, () => {
          if (this.#lockedBy !== process || this.#fencedOwner === process)
            throw new SojournError('STORE_FENCED', 'another owner')
          this.#applyBatch(batch)
          if (sync) this.#sync()
        })
      },
      scan: () => this.#scan(process),
      freeBytes: () => this.freeBytes,
      local: this.isShared ? undefined : this.#localRowsFor(process),
    }
  }

  #localRowsFor(process: Endpoint): LocalRows {
    return {
      getMany: (keys) => Promise.all(keys.map((key) => this.#get(process, key.toHex()))),
      keyAt: async (edge, start, end) => {
        const lowest = start.toHex()
        const highest = end.toHex()
        const keys = [...this.#rows.keys()].filter((key) => key >= lowest && key < highest).sort()
        const key = keys.at(edge === 'first' ? 0 : -1)
        return key === undefined ? undefined : Uint8Array.fromHex(key)
      },
      compactRange: async () => {},
      freeBytes: () => this.freeBytes,
      checkSpace: () => {},
    }
  }

  #get(process: Endpoint, key: string): Uint8Array | undefined | Promise<Uint8Array | undefined> {
    const { readMs = 0 } = this.speed
    if (readMs === 0) return this.#rows.get(key)
    return new Promise((resolve) =>
      this.#time.schedule(this.#random.exponential(readMs), () => process.deliver(() => resolve(this.#rows.get(key)))),
    )
  }

  #applyBatch(writes: readonly RowWrite[]): void {
    this.totals.batches++
    for (const write of writes) {
      const key = write.key.toHex()
      this.#previousValues.set(key, this.#rows.get(key))
      if (write.type === 'put') this.#rows.set(key, new Uint8Array(write.value))
      else this.#rows.delete(key)
    }
    this.#unsyncedBatches.push({ writes, at: this.#time.now })
  }

  #sync(): void {
    for (const { writes } of this.#unsyncedBatches) applyWrites(this.#durableRows, writes)
    this.#unsyncedBatches = []
  }

  async *#scan(process: Endpoint): AsyncIterable<readonly Row[]> {
    const rows: Row[] = [...this.#rows.keys()].sort().map((key) => [Uint8Array.fromHex(key), this.#rows.get(key)!])
    while (rows.length > 0) {
      yield rows.splice(0, this.#random.int(1, 64))
      await this.#shortDelay(process)
    }
  }

  /** Handles the death of a process: applies a random prefix of its writes in progress, and releases its lock. */
  handleCrash(process: Endpoint): void {
    if (this.#lockedBy !== process) return
    for (const { apply } of this.#writesInProgress) {
      if (this.fullParts.size > 0 || this.#random.chance(0.5)) break
      try {
        apply()
      } catch {
        break
      }
    }
    this.#lockedBy = undefined
    this.#writesInProgress = []
    this.#idleAt = this.#time.now
  }

  /** Simulates a power failure, which loses a random suffix of the unsynced writes. Call {@link handleCrash} first. */
  losePower(): LostFrom {
    const survivingBatchCount = this.#random.int(0, this.#unsyncedBatches.length)
    for (const { writes } of this.#unsyncedBatches.slice(0, survivingBatchCount)) applyWrites(this.#durableRows, writes)
    this.#unsyncedBatches = []
    this.#rows = new Map(this.#durableRows)
    this.#previousValues.clear()
    const lastKeptEntry = this.#random.int(Math.max(this.#durableThrough, this.#droppedEntryCount), this.#head)
    const [firstLostEntry] = this.#journal.splice(lastKeptEntry - this.#droppedEntryCount)
    this.#durableThrough = lastKeptEntry
    return firstLostEntry?.at
  }

  /** Erases the disk. */
  wipe(): LostFrom {
    const wasEmpty = this.#rows.size === 0 && this.#journal.length === 0
    this.#setContents(new Map(), [], 0)
    return wasEmpty ? undefined : Number.NEGATIVE_INFINITY
  }

  #setContents(rows: RowMap, journal: StoredEntry[], dropped: number): void {
    this.#rows = new Map(rows)
    this.#durableRows = new Map(rows)
    this.#unsyncedBatches = []
    this.#previousValues.clear()
    this.#journal = journal.map((entry) => ({ ...entry }))
    this.#droppedEntryCount = dropped
    this.#durableThrough = this.#head
  }

  /** Saves a backup of this disk, or of another, for {@link restore}. */
  takeBackup(source: Disk = this): void {
    const rows = new Map(source.#rows)
    const journal = source.#journal.map((entry) => ({ ...entry }))
    this.#backup = { rows, journal, dropped: source.#droppedEntryCount, at: this.#time.now }
  }

  /** Replaces the contents with the backup. */
  restore(): LostFrom {
    if (this.#backup === undefined) return undefined
    const { rows, journal, dropped, at } = this.#backup
    this.#setContents(rows, journal, dropped)
    return at
  }

  /** Appends an entry as another owner of the journal would, which fences the current owner. */
  fenceOwner(): void {
    this.#fencedOwner = this.#lockedBy
    this.#journal.push({ bytes: EMPTY_ENTRY, at: this.#time.now })
  }

  /** Flips a bit in the row of a random session, and returns the session's key; undefined if there is none. */
  corruptRow(): string | undefined {
    const key = this.#pickRow([...this.#rows.keys()])
    const value = key && this.#rows.get(key)!
    if (!value || value.length === 0) return undefined
    this.#overwriteRow(key, this.#withFlippedBit(value))
    return key.slice(2)
  }

  /** Gives a random session's row its previous value, even if it was deleted. Returns the session's key, if any. */
  revertRow(): string | undefined {
    const changedRows = [...this.#previousValues].filter(
      ([key, value]) => value !== undefined && this.#rows.get(key) !== value,
    )
    const key = this.#pickRow(changedRows.map(([rowKey]) => rowKey))
    if (key === undefined) return undefined
    this.#overwriteRow(key, this.#previousValues.get(key)!)
    return key.slice(2)
  }

  /** Replaces a row's value in the current and the synced rows, and drops unsynced writes that could restore it. */
  #overwriteRow(key: string, value: Uint8Array): void {
    this.#rows.set(key, value)
    this.#durableRows.set(key, value)
    this.#unsyncedBatches = this.#unsyncedBatches.map(({ writes, at }) => ({
      writes: writes.filter((write) => write.key.toHex() !== key),
      at,
    }))
  }

  /**
   * Picks a random row of a session. The key of such a row is `r` (72 in hexadecimal), followed by the session's key.
   */
  #pickRow(keys: readonly string[]): string | undefined {
    const sessionRowKeys = keys.filter((key) => key.startsWith('72')).sort()
    return sessionRowKeys.length === 0 ? undefined : this.#random.pick(sessionRowKeys)
  }

  /** Damages a journal entry. Returns the time from which writes may be lost. */
  corruptEntry(): LostFrom {
    if (this.#journal.length === 0) return undefined
    const entry = this.#random.pick(this.#journal)
    entry.bytes = undefined
    return entry.at
  }

  /** Damages the row with the store's state. Returns false if there is none. */
  corruptState(): boolean {
    const value = this.#rows.get(STATE_ROW)
    if (value === undefined) return false
    this.#overwriteRow(STATE_ROW, this.#withFlippedBit(value))
    return true
  }

  /** Damages the header of the saved index, so that the next opening scans the rows. */
  corruptIndex(): void {
    this.#overwriteRow('6900000000', new Uint8Array(0))
  }

  /** Returns a copy with one random bit flipped. The original must not change, because readers may still hold it. */
  #withFlippedBit(value: Uint8Array): Uint8Array {
    const copy = new Uint8Array(value)
    const bit = this.#random.int(0, copy.length * 8 - 1)
    copy[bit >> 3]! ^= 1 << (bit & 7)
    return copy
  }

  /** Loses the end of the journal, even if synced. Returns the time from which writes may be lost. */
  truncateJournal(): LostFrom {
    const lastKeptEntry = this.#random.int(this.#droppedEntryCount, this.#head)
    const [firstLostEntry] = this.#journal.splice(lastKeptEntry - this.#droppedEntryCount)
    this.#durableThrough = Math.min(this.#durableThrough, lastKeptEntry)
    return firstLostEntry?.at
  }

  /** The values of all rows. */
  get values(): Uint8Array[] {
    return [...this.#rows.values()]
  }

  /** Counts the rows by the first byte of their key. */
  countRows(): { readonly [kind: string]: number } {
    const counts: Record<string, number> = {}
    for (const key of this.#rows.keys()) {
      const kind = String.fromCharCode(Number.parseInt(key.slice(0, 2), 16))
      counts[kind] = (counts[kind] ?? 0) + 1
    }
    return counts
  }
}

const applyWrites = (rows: RowMap, writes: readonly RowWrite[]): void => {
  for (const write of writes) {
    if (write.type === 'put') rows.set(write.key.toHex(), new Uint8Array(write.value))
    else rows.delete(write.key.toHex())
  }
}
