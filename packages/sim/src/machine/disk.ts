/**
 * A simulated disk that implements the storage engine port: a journal and key-value rows, both in memory. Operations
 * take virtual time, and the simulator can fill, stall, corrupt, wipe or restore the disk, or cut its power.
 */
import type { Journal, JournalEntry, Row, Rows, RowWrite, Storage, StorageEngine } from '@sojourn/core/internal'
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

/** The parts that can be full separately. */
export type DiskPart = 'journal' | 'rows'

const hex = (bytes: Uint8Array): string => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('hex')
const unhex = (text: string): Uint8Array => Uint8Array.from(Buffer.from(text, 'hex'))

/** The key of the row that holds the store's state, in hexadecimal. */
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
  /** The previous value of each row. */
  #previousValues = new Map<string, Uint8Array | undefined>()
  /** The synced rows. A power failure keeps these, plus a random number of the later batches. */
  #durableRows: RowMap = new Map()
  #unsynced: UnsyncedBatch[] = []
  /** The first entry has the number `#droppedEntries + 1`. */
  #journal: StoredEntry[] = []
  #droppedEntries = 0
  /** A power failure keeps the journal up to this entry. */
  #durableThrough = 0
  /** Writes in progress, oldest first. If the process dies, each may be applied or not. */
  #inFlight: { readonly apply: () => void }[] = []
  /** The time at which the last queued operation completes. */
  #idleAt = 0
  #lockedBy: Endpoint | undefined
  /** The owner that was fenced by {@link fenceOwner}. Its next append must be refused. */
  #fencedOwner: Endpoint | undefined
  #backup: Readonly<{ rows: RowMap; journal: StoredEntry[]; dropped: number; at: number }> | undefined
  readonly speed: DiskSpeed
  /** The parts that refuse writes. */
  readonly fullParts = new Set<DiskPart>()
  /** True if opening takes the store over from its owner, as in a shared database. Otherwise, it is refused. */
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
  engine(host: Endpoint): StorageEngine {
    return {
      open: async (location) => {
        if (this.#lockedBy && !this.isShared) throw new SojournError('STORE_LOCKED', location)
        this.#lockedBy = host
        this.#fencedOwner = undefined
        return this.#storage(host)
      },
    }
  }

  #storage(host: Endpoint): Storage {
    return {
      place: 'the same disk',
      journal: this.#journalOf(host),
      rows: this.#rowsOf(host),
      close: async () => {
        if (this.#lockedBy === host) this.#lockedBy = undefined
      },
    }
  }

  get #head(): number {
    return this.#droppedEntries + this.#journal.length
  }

  #journalOf(host: Endpoint): Journal {
    const disk = this
    return {
      get head() {
        return disk.#head
      },
      get bytes() {
        return disk.#journal.reduce((sum, { bytes }) => sum + (bytes?.length ?? 0), 0)
      },
      append: (after, bytes) => this.#append(host, after, new Uint8Array(bytes)),
      sync: () => {
        const through = this.#head
        return this.#enqueue(host, 'journal', this.#random.exponential(this.speed.syncMs), () => {
          this.#durableThrough = Math.max(this.#durableThrough, Math.min(through, this.#head))
        })
      },
      read: (after) => this.#read(host, after),
      readsAnytime: true,
      drop: (through) =>
        this.#enqueue(host, 'journal', 0, () => {
          // Drops whole segments, as files do, so some entries stay.
          const dropCount = Math.max(
            0,
            Math.min(through, this.#durableThrough) - this.#droppedEntries - this.#random.int(0, 3),
          )
          this.#journal.splice(0, dropCount)
          this.#droppedEntries += dropCount
        }),
    }
  }

  #append(host: Endpoint, after: number, bytes: Uint8Array): Promise<void> | undefined {
    const apply = () => {
      if (after !== this.#head)
        throw new SojournError('STORE_FENCED', `the journal ends at entry ${this.#head}, not at ${after}`)
      if (this.#lockedBy !== host) throw new SojournError('STORE_FENCED', 'another owner')
      if (this.#fencedOwner === host) throw new Error('it went on after what another owner has appended')
      this.totals.appends++
      this.#journal.push({ bytes, at: this.#time.now })
    }
    const isIdle = this.#inFlight.length === 0 && this.stalledUntil <= this.#time.now
    if (this.speed.appendMs > 0 || !isIdle || !host.isAlive())
      return this.#enqueue(host, 'journal', this.#random.exponential(Math.max(this.speed.appendMs, 0.01)), apply)
    if (this.fullParts.has('journal')) throw this.#diskFullError()
    apply()
    return undefined
  }

  #diskFullError(): SojournError {
    this.totals.refused++
    return new SojournError('STORE_FAILED', 'no space left on device')
  }

  /** Queues an operation behind the earlier ones, and applies it after `takesMs`. */
  #enqueue(host: Endpoint, part: DiskPart, durationMs: number, apply: () => void): Promise<void> {
    if (!host.isAlive()) return new Promise(() => {})
    this.#inFlight.push({ apply })
    this.#idleAt = Math.max(this.#idleAt, this.#time.now, this.stalledUntil) + durationMs
    return new Promise((resolve, reject) => {
      this.#time.schedule(this.#idleAt - this.#time.now, () => {
        if (!host.isAlive()) return
        this.#inFlight.shift()
        try {
          if (this.fullParts.has(part)) throw this.#diskFullError()
          apply()
          host.deliver(resolve)
        } catch (error) {
          host.deliver(() => reject(error))
        }
      })
    })
  }

  async *#read(host: Endpoint, after: number): AsyncIterable<readonly JournalEntry[]> {
    const entries = this.#journal
      .map(({ bytes }, index) => ({ number: this.#droppedEntries + index + 1, bytes }))
      .filter(({ number }) => number > after)
    while (entries.length > 0) {
      yield entries.splice(0, this.#random.int(1, 16))
      await this.#shortDelay(host)
    }
  }

  #shortDelay(host: Endpoint): Promise<void> {
    return new Promise((resolve) => this.#time.schedule(this.#random.between(0, 0.5), () => host.deliver(resolve)))
  }

  #rowsOf(host: Endpoint): Rows {
    return {
      get: (key) => this.#get(host, hex(key)),
      write: (writes, sync) => {
        const kept = [...writes]
        const { writeMs, syncMs } = this.speed
        const durationMs = this.#random.exponential(writeMs) + (sync ? this.#random.exponential(syncMs) : 0)
        return this.#enqueue(host, 'rows', durationMs, () => {
          if (this.#lockedBy !== host || this.#fencedOwner === host)
            throw new SojournError('STORE_FENCED', 'another owner')
          this.#applyBatch(kept)
          if (sync) this.#sync()
        })
      },
      scan: () => this.#scan(host),
    }
  }

  #get(host: Endpoint, key: string): Uint8Array | undefined | Promise<Uint8Array | undefined> {
    const { readMs = 0 } = this.speed
    if (readMs === 0) return this.#rows.get(key)
    return new Promise((resolve) =>
      this.#time.schedule(this.#random.exponential(readMs), () => host.deliver(() => resolve(this.#rows.get(key)))),
    )
  }

  #applyBatch(writes: readonly RowWrite[]): void {
    this.totals.batches++
    for (const write of writes) {
      const key = hex(write.key)
      this.#previousValues.set(key, this.#rows.get(key))
      if (write.type === 'put') this.#rows.set(key, new Uint8Array(write.value))
      else this.#rows.delete(key)
    }
    this.#unsynced.push({ writes, at: this.#time.now })
  }

  #sync(): void {
    for (const { writes } of this.#unsynced) applyTo(this.#durableRows, writes)
    this.#unsynced = []
  }

  async *#scan(host: Endpoint): AsyncIterable<readonly Row[]> {
    const rows: Row[] = [...this.#rows.keys()].sort().map((key) => [unhex(key), this.#rows.get(key)!])
    while (rows.length > 0) {
      yield rows.splice(0, this.#random.int(1, 64))
      await this.#shortDelay(host)
    }
  }

  /** Handles the death of a process: applies a random prefix of its writes in progress, and releases its lock. */
  handleCrash(host: Endpoint): void {
    if (this.#lockedBy !== host) return
    for (const { apply } of this.#inFlight) {
      if (this.fullParts.size > 0 || this.#random.chance(0.5)) break
      try {
        apply()
      } catch {
        break
      }
    }
    this.#lockedBy = undefined
    this.#inFlight = []
    this.#idleAt = this.#time.now
  }

  /** Simulates a power failure, which loses a random suffix of the unsynced writes. Call {@link handleCrash} first. */
  losePower(): LostFrom {
    const kept = this.#random.int(0, this.#unsynced.length)
    for (const { writes } of this.#unsynced.slice(0, kept)) applyTo(this.#durableRows, writes)
    this.#unsynced = []
    this.#rows = new Map(this.#durableRows)
    this.#previousValues.clear()
    const through = this.#random.int(Math.max(this.#durableThrough, this.#droppedEntries), this.#head)
    const [lost] = this.#journal.splice(through - this.#droppedEntries)
    this.#durableThrough = through
    return lost?.at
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
    this.#unsynced = []
    this.#previousValues.clear()
    this.#journal = journal.map((entry) => ({ ...entry }))
    this.#droppedEntries = dropped
    this.#durableThrough = this.#head
  }

  /** Saves a backup of this disk, or of another, for {@link restore}. */
  takeBackup(source: Disk = this): void {
    const [rows, journal] = [new Map(source.#rows), source.#journal.map((entry) => ({ ...entry }))]
    this.#backup = { rows, journal, dropped: source.#droppedEntries, at: this.#time.now }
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

  /** Flips a bit in the row of a record, and returns its key. */
  corruptRow(): string | undefined {
    const key = this.#pickRow([...this.#rows.keys()])
    const value = key && this.#rows.get(key)!
    if (!value || value.length === 0) return undefined
    this.#overwriteRow(key, this.#withFlippedBit(value))
    return key.slice(2)
  }

  /** Restores an older value or a deleted row of a record, and returns its key. */
  revertRow(): string | undefined {
    const changed = [...this.#previousValues].filter(
      ([key, value]) => value !== undefined && this.#rows.get(key) !== value,
    )
    const key = this.#pickRow(changed.map(([name]) => name))
    if (key === undefined) return undefined
    this.#overwriteRow(key, this.#previousValues.get(key)!)
    return key.slice(2)
  }

  /** Replaces a row's value in the current and the synced rows, and drops unsynced writes that could restore it. */
  #overwriteRow(key: string, value: Uint8Array): void {
    this.#rows.set(key, value)
    this.#durableRows.set(key, value)
    this.#unsynced = this.#unsynced.map(({ writes, at }) => ({
      writes: writes.filter((write) => hex(write.key) !== key),
      at,
    }))
  }

  /** Picks a random row of a session record. Their keys begin with `r`, which is 72 in hexadecimal. */
  #pickRow(keys: readonly string[]): string | undefined {
    const records = keys.filter((key) => key.startsWith('72')).sort()
    return records.length === 0 ? undefined : this.#random.pick(records)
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

  /**
   * Returns a copy with one random bit flipped. Readers keep the original, and `slice` of a Buffer would not copy it.
   */
  #withFlippedBit(value: Uint8Array): Uint8Array {
    const copy = new Uint8Array(value)
    const bit = this.#random.int(0, copy.length * 8 - 1)
    copy[bit >> 3]! ^= 1 << (bit & 7)
    return copy
  }

  /** Loses the end of the journal, even if synced. Returns the time from which writes may be lost. */
  truncateJournal(): LostFrom {
    const through = this.#random.int(this.#droppedEntries, this.#head)
    const [lost] = this.#journal.splice(through - this.#droppedEntries)
    this.#durableThrough = Math.min(this.#durableThrough, through)
    return lost?.at
  }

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

const applyTo = (rows: RowMap, writes: readonly RowWrite[]): void => {
  for (const write of writes) {
    if (write.type === 'put') rows.set(hex(write.key), new Uint8Array(write.value))
    else rows.delete(hex(write.key))
  }
}
