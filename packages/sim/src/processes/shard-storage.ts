/**
 * One shard in the simulated database, as the storage (journal and rows) of a replica. Every statement carries the
 * random token of the process's lease, and the database refuses it once the lease has another token. This fences off
 * former owners.
 */
import type { Clock, Journal, JournalEntry, Random, Row, Rows, RowWrite, Storage } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'
import type { SimulatedStatement } from './database.js'
import { type DatabaseLine, LineLost } from './database-line.js'
import { bytesOf, headOf, type ShardTable } from './tables.js'

export interface ShardStorageOptions {
  readonly line: DatabaseLine
  readonly shard: number
  /** The lease token under which the shard was opened. */
  readonly claim: string
  readonly head: number
  readonly bytes: number
  /** Identifies the data: a standby that took over may lack the last writes. */
  readonly place: string
  readonly clock: Clock
  readonly random: Random
  /** How long to retry a statement while the database is unreachable, milliseconds. */
  readonly patienceMs: number
  /** Called at the time at which the database accepts a write. */
  readonly accepted: () => void
}

export const hex = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('hex')
const unhex = (text: string): Uint8Array => Uint8Array.from(Buffer.from(text, 'hex'))

/** The most journal entries or rows in one answer. */
const PAGE = 64
const RETRY_MS = 50

const FENCED = Symbol('another owner')

/**
 * A write whose answer was lost may have been applied, or may still arrive. So the process replaces its lease token,
 * which invalidates every statement sent before, and retries the write. An entry that is already in the journal is
 * recognized by its id.
 */
export class SimulatedShardStorage implements Storage {
  readonly #options: ShardStorageOptions
  readonly journal: Journal
  readonly rows: Rows
  readonly place: string
  #claim: string
  /** The token that is replacing the current one, and may already have. No write may follow until that is known. */
  #next: string | undefined
  #reclaiming: Promise<void> | undefined
  #isClosed = false
  #head: number
  #bytes: number
  /** The last write of rows. Writes are chained, because they must apply in the order of the calls. */
  #writing: Promise<unknown> = Promise.resolve()

  constructor(options: ShardStorageOptions) {
    this.#options = options
    this.#claim = options.claim
    this.#head = options.head
    this.#bytes = options.bytes
    this.place = options.place
    this.journal = this.#journalOf()
    this.rows = this.#rowsOf()
  }

  /** The lease tokens that this process may hold, and therefore renews. */
  get claims(): string[] {
    if (this.#isClosed) return []
    return this.#next === undefined ? [this.#claim] : [this.#claim, this.#next]
  }

  #journalOf(): Journal {
    const self = this
    return {
      get head() {
        return self.#head
      },
      get bytes() {
        return self.#bytes
      },
      append: (after, bytes) => this.#append(after, new Uint8Array(bytes)),
      // An answered statement is already durable.
      sync: async () => {},
      read: (after) => this.#read(after),
      readsAnytime: true,
      drop: async (through) => {
        this.#bytes = await this.#write((table) => {
          const count = Math.max(0, Math.min(through, headOf(table)) - table.dropped)
          table.dropped += count
          table.entries.splice(0, count)
          return bytesOf(table)
        })
      },
    }
  }

  async #append(after: number, bytes: Uint8Array): Promise<void> {
    const id = hex(this.#options.random.bytes(8))
    const head = await this.#write((table) => {
      const last = headOf(table)
      if (last === after + 1 && table.entries.at(-1)?.id === id) return last
      if (last === after) table.entries.push({ id, bytes })
      return last === after ? after + 1 : -last
    })
    if (head !== after + 1)
      throw new SojournError('STORE_FENCED', `the journal ends at entry ${-head}, not at ${after}`)
    this.#head = head
    this.#bytes += bytes.length
  }

  async *#read(after: number): AsyncIterable<readonly JournalEntry[]> {
    for (let from = after; ; ) {
      const page = await this.#see(({ entries, dropped }) => {
        const start = Math.max(0, from - dropped)
        return entries
          .slice(start, start + PAGE)
          .map(({ bytes }, index): JournalEntry => ({ number: dropped + start + index + 1, bytes }))
      })
      if (page.length === 0) return
      from = page.at(-1)!.number
      yield page
    }
  }

  #rowsOf(): Rows {
    return {
      get: (key) => this.#see(({ rows }) => rows.get(hex(key))),
      getMany: (keys) => this.#see(({ rows }) => keys.map((key) => rows.get(hex(key)))),
      write: (writes) => {
        const kept = writes.map((write) => ({ ...write, name: hex(write.key) }))
        const work = () => this.#write((table) => applyTo(table, kept))
        const done = this.#writing.then(work, work)
        this.#writing = done
        return done
      },
      scan: () => this.#scan(),
    }
  }

  async *#scan(): AsyncIterable<readonly Row[]> {
    for (let after = ''; ; ) {
      const page = await this.#see(({ rows }) =>
        [...rows.keys()]
          .filter((key) => key > after)
          .sort()
          .slice(0, PAGE)
          .map((key) => [key, rows.get(key)!] as const),
      )
      if (page.length === 0) return
      after = page.at(-1)![0]
      yield page.map(([key, value]): Row => [unhex(key), value])
    }
  }

  /**
   * Reads under the lease, so that a former owner never mixes the next owner's rows with its own.
   * @throws STORE_FENCED
   */
  async #see<T>(look: (table: ShardTable) => T): Promise<T> {
    const { line, shard } = this.#options
    for (;;) {
      const claim = this.#claim
      const seen = await this.#patiently(() =>
        line.ask(({ shards, timeline }) => {
          const table = shards[shard]!
          return isHeldBy(table, claim, timeline) ? look(table) : FENCED
        }),
      )
      if (seen !== FENCED) return seen
      // The process may have replaced the token itself, without having received the answer yet.
      if (this.#next !== undefined) await this.#reclaim()
      else if (claim === this.#claim) throw taken()
    }
  }

  /**
   * Writes under the lease, and retries with a new token if the connection is lost.
   * @throws STORE_FENCED, STORE_FAILED
   */
  async #write<T>(change: (table: ShardTable) => T): Promise<T> {
    const { line, shard, accepted } = this.#options
    let mayHaveApplied = false
    if (this.#next !== undefined) await this.#reclaim()
    for (;;) {
      const claim = this.#claim
      const statement: SimulatedStatement<T | typeof FENCED> = ({ shards, timeline }) => {
        const table = shards[shard]!
        return isHeldBy(table, claim, timeline) ? change(table) : FENCED
      }
      try {
        const answer = await line.ask(statement, (value) => value !== FENCED && accepted())
        if (answer !== FENCED) return answer
        if (claim === this.#claim) throw taken({ mayHaveApplied })
      } catch (error) {
        if (!(error instanceof LineLost)) throw error
        mayHaveApplied = true
        if (claim === this.#claim) await this.#reclaim()
      }
    }
  }

  /** Replaces the lease token, so that earlier statements are refused if they still arrive. */
  #reclaim(): Promise<void> {
    this.#reclaiming ??= this.#replaceClaim().finally(() => {
      this.#reclaiming = undefined
    })
    return this.#reclaiming
  }

  async #replaceClaim(): Promise<void> {
    const { line, shard, random } = this.#options
    const former = this.#claim
    const next = this.#next ?? hex(random.bytes(8))
    this.#next = next
    const replace: SimulatedStatement<boolean> = ({ shards, timeline }) => {
      const table = shards[shard]!
      const { lease } = table
      if (lease === undefined || lease.timeline !== timeline) return false
      if (lease.claim === former) table.lease = { ...lease, claim: next }
      return lease.claim === former || lease.claim === next
    }
    if (!(await this.#patiently(() => line.ask(replace), { mayHaveApplied: true })))
      throw taken({ mayHaveApplied: true })
    this.#claim = next
    this.#next = undefined
  }

  /** Retries an idempotent statement for up to `retryForMs`. */
  async #patiently<T>(ask: () => Promise<T>, more: { readonly mayHaveApplied?: boolean } = {}): Promise<T> {
    const { clock, patienceMs } = this.#options
    const until = clock.monotonic() + patienceMs
    for (;;) {
      try {
        return await ask()
      } catch (cause) {
        if (!(cause instanceof LineLost)) throw cause
        if (clock.monotonic() >= until) {
          const message = `the database has not answered for ${patienceMs} ms: ${cause.message}`
          throw new SojournError('STORE_FAILED', message, { cause, ...more })
        }
        await new Promise<void>((resolve) => void clock.after(RETRY_MS, resolve))
      }
    }
  }

  /** Releases the lease, or leaves it to expire if the database does not answer. */
  async close(): Promise<void> {
    const { line, shard } = this.#options
    const { claims } = this
    this.#isClosed = true
    const release: SimulatedStatement<void> = ({ shards }) => {
      const table = shards[shard]!
      if (table.lease && claims.includes(table.lease.claim)) table.lease = undefined
    }
    await line.ask(release).catch(() => {})
  }
}

const isHeldBy = ({ lease }: ShardTable, claim: string, timeline: number): boolean =>
  lease?.claim === claim && lease.timeline === timeline

const taken = (more: { readonly mayHaveApplied?: boolean } = {}): SojournError =>
  new SojournError('STORE_FENCED', 'another process has taken the shard', more)

const applyTo = ({ rows }: ShardTable, writes: readonly (RowWrite & { readonly name: string })[]): void => {
  for (const write of writes) {
    if (write.type === 'put') rows.set(write.name, new Uint8Array(write.value))
    else rows.delete(write.name)
  }
}
